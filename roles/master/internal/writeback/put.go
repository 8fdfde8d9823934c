package writeback

import (
	"context"
	"errors"
	"syscall"

	"goosefs/internal/uploads"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"
)

// mostRelayed is the length of the longest file whose bytes the leader writes itself, where no worker may make that request. An upload takes three.
const mostRelayed = 1 << 20

func draftOf(r *metastore.Record) ufs.Draft {
	return ufs.Draft{Name: r.Name, Over: ufs.Version(r.Over.Version), Token: r.Token, Size: r.Length, Mode: modeOf(r), ModTime: timeOf(r.ModTime)}
}

func (t *try) put(s store, k *task) error {
	info, err := t.write(s, k)
	if err == nil {
		k.upload, k.settled.Version, k.settled.Weak = "", string(info.Version), info.Weak
		k.noteDescribed(info)
	}
	return err
}

// write gives the store a file, unless an earlier try has.
func (t *try) write(s store, k *task) (ufs.Info, error) {
	d := draftOf(k.Record)
	d.Attributes, d.Headers = t.attributes(s, k), t.headers(k)
	if k.Link != "" {
		return t.link(s, k, d)
	}
	if info, err := t.earlier(s, k, d); ufs.Errno(err) != syscall.ENOENT {
		return info, err
	}
	if k.IsCopy() {
		return t.copyStored(s, k, d)
	}
	if k.Multipart != 0 {
		return t.join(s, k, d)
	}
	if k.Receipt != "" {
		if info, err := t.complete(s, k, d, k.Receipt); ufs.Errno(err) != syscall.ENOENT {
			return info, err
		}
	}
	if k.Held == "" && (k.repeated || k.upload != "") {
		if err := s.Cancel(t.ctx, d, k.upload); err != nil {
			return ufs.Info{}, err
		}
		k.upload = ""
	}
	if content := t.Store.Content(k.File); content != nil || k.Length == 0 {
		t.cancelUpload(k)
		t.keepCached(k.Record, content)
		return t.putFile(s, k, d, content)
	}
	if k.Held != "" {
		return t.adopt(s, k, d, ufs.Staged(k.Name, k.File))
	}
	return t.upload(s, k, d)
}

// earlier finds what an earlier try has made; ENOENT if it has not.
func (t *try) earlier(s store, k *task, d ufs.Draft) (ufs.Info, error) {
	if k.Placed != "" {
		if info, err := s.Moved(t.ctx, k.Name, ufs.Version(k.Placed)); ufs.Errno(err) != syscall.ESTALE && ufs.Errno(err) != syscall.ENOENT {
			return info, err
		}
	}
	if !k.repeated && k.Receipt == "" || !k.unsure && t.older == nil {
		return ufs.Info{}, syscall.ENOENT
	}
	info, err := s.Landed(t.ctx, d, k.Receipt)
	if ufs.Errno(err) == syscall.ENOENT && (k.Receipt != "" || s.Copies()) { // a folder cannot tell of a small file
		k.unsure = false
	}
	return info, err
}

func (t *try) link(s store, k *task, d ufs.Draft) (ufs.Info, error) {
	if d.Attributes != nil {
		return t.putFile(s, k, d, []byte(k.Link))
	}
	linker, able := s.plain.(ufs.Linker)
	if !able {
		return ufs.Info{}, errorf(k.Name, syscall.EOPNOTSUPP, "the under file system of %s has no symbolic links", t.mount.Path)
	}
	if err := t.confirm(k); err != nil {
		return ufs.Info{}, err
	}
	version, err := linker.PutLink(t.ctx, d, k.Link)
	return ufs.Info{Version: version}, err
}

// keepCached gives a worker the bytes that the masters are about to drop.
func (t *try) keepCached(r *metastore.Record, content []byte) {
	if _, _, err := t.Store.Get(r.File); err == nil && len(content) > 0 {
		t.Workers.CacheOn(&clusterpb.FileSource{FileId: r.File, Length: r.Length, BlockSize: r.BlockSize, Content: content})
	}
}

func (t *try) putFile(s store, k *task, d ufs.Draft, content []byte) (ufs.Info, error) {
	if err := t.confirm(k); err != nil {
		return ufs.Info{}, err
	}
	return s.PutFile(t.ctx, d, content)
}

func (t *try) complete(s store, k *task, d ufs.Draft, receipt string) (ufs.Info, error) {
	if err := t.confirm(k); err != nil {
		return ufs.Info{}, err
	}
	return s.Complete(t.ctx, d, k.upload, receipt)
}

// upload has a worker send a file. The log knows of the upload before it has a byte, and of its receipt before it is completed.
func (t *try) upload(s store, k *task, d ufs.Draft) (ufs.Info, error) {
	if (k.Park == metastore.Conflict || k.Patched != 0) && !t.mustCompare(k) { // which may need bytes of what it replaces
		if err := stillTaken(t.ctx, s, d); err != nil {
			return ufs.Info{}, err
		}
	}
	worker, current, err := t.chooseSender(k.Record)
	if err != nil {
		return ufs.Info{}, err
	}
	if bucket, is := s.plain.(uploads.Bucket); is && t.older == nil && t.Workers.SendRanges() {
		if early := t.earlyOf(k); early != nil {
			return t.finishEarly(s, bucket, k, d, early, worker)
		}
		if info, err := t.putVia(bucket, k, d, worker); !errors.Is(err, uploads.ErrNotSent) {
			return info, err
		}
	}
	if current && k.Length > mostRelayed {
		if k.upload, err = s.Begin(t.ctx, d); err != nil {
			return ufs.Info{}, err
		}
		if err := t.note(k, ""); err != nil {
			return ufs.Info{}, err
		}
	}
	sent, err := t.send(k, worker, current)
	switch {
	case err != nil:
		return ufs.Info{}, err
	case !current:
		return t.adopt(s, k, d, sent.GetStaged())
	case k.upload == "":
		if k.Patched != 0 {
			t.keepCached(k.Record, sent.GetContent())
		}
		return t.relay(s, k, d, sent.GetContent())
	}
	return t.completeFilled(s, k, d, sent.GetReceipt())
}

// completeFilled logs the receipt of an upload that this try has filled, and completes it.
func (t *try) completeFilled(s store, k *task, d ufs.Draft, receipt string) (ufs.Info, error) {
	if err := t.note(k, receipt); err != nil {
		return ufs.Info{}, err
	}
	k.filled = true
	info, err := t.complete(s, k, d, receipt)
	if ufs.Errno(err) == syscall.ENOENT { // the next try begins anew
		k.restarts++
		if k.restarts >= restartsToPark {
			err = judged{errorf(t.pathOf(k.Record), syscall.EIO, "%d uploads were in vain: %v", k.restarts, err), refused}
		}
	}
	return info, err
}

// restartsToPark is how many uploads of one file a store may discard before that counts as a refusal.
const restartsToPark = 3

// stillTaken is EEXIST if a conflict lasts, which saves an upload.
func stillTaken(ctx context.Context, s store, d ufs.Draft) error {
	info, err := s.plain.Stat(ctx, d.Name)
	if err != nil || info.Version == d.Over && !info.Dir {
		return nil
	}
	if _, err := s.Moved(ctx, d.Name, d.Over); err == nil && d.Over != "" {
		return nil
	}
	return syscall.EEXIST
}

// adopt completes what a worker of an older version has staged.
func (t *try) adopt(s store, k *task, d ufs.Draft, staged string) (ufs.Info, error) {
	upload, receipt, size, err := s.Adopt(t.ctx, staged)
	if err != nil && ufs.Errno(err) != syscall.ENOENT {
		return ufs.Info{}, err
	}
	if size != k.Length {
		return ufs.Info{}, errShort(t.pathOf(k.Record), size, k.Length)
	}
	k.upload = upload
	if err := t.note(k, receipt); err != nil {
		return ufs.Info{}, err
	}
	return t.complete(s, k, d, receipt)
}

func errShort(path string, has, wanted int64) error {
	return errorf(path, syscall.EIO, "%s has %d bytes in the under file system, not %d: it was not written completely", path, has, wanted)
}

func (t *try) note(k *task, receipt string) error {
	err := t.advance(metastore.Step{Seq: k.Seq, Kind: metastore.Note, Token: k.Token, Upload: k.upload, Receipt: receipt})
	if r, _ := t.Store.Record(k.Seq); t.older == nil && (err != nil || r == nil || r.Upload != k.upload) {
		t.cancelUpload(k) // nobody else may know of it
		return judged{errorf(k.Name, syscall.EAGAIN, "the upload could not be noted in the log"), later}
	}
	return nil
}

// cancelUpload forgets the upload of a task, and says whether nothing is left of it.
func (t *try) cancelUpload(k *task) bool {
	if k.upload == "" {
		return true
	}
	if err := t.Log.cancelUpload(t.mount, k.Record, k.upload); err != nil {
		return false
	}
	k.upload = ""
	return true
}

// cancelUpload also works when the leadership has just ended: the upload is this cluster's alone.
func (l *Log) cancelUpload(m metastore.Mount, r *metastore.Record, upload string) error {
	if now := l.mountOf(m.ID); now.ID != 0 && stopped(now) != nil {
		return stopped(now)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(l.ctx), cancelLimit)
	defer cancel()
	return l.use(m, func(s store) error { return s.Cancel(ctx, draftOf(r), upload) })
}
