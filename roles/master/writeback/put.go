package writeback

import (
	"context"
	"errors"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/uploads"
)

func draftOf(r *metastore.Record) ufs.Draft {
	return ufs.Draft{
		Name: r.Name, Over: ufs.Version(r.Over.Version), Strict: r.Conditional, Token: r.Token, Size: r.Length, Mode: modeOf(r), ModTime: timeOf(r.ModTime),
		Edit: r.Edit != metastore.NoEdit, Chmod: r.Edit.SetsMode(), Owner: ownerOf(r), AfterRemoval: r.AfterRemoval,
	}
}

// noter keeps the receipts of a task's edit in the log.
type noter struct {
	t *try
	k *task
}

// Note implements [ufs.Draft.Noter].
func (n noter) Note(receipt string) error { return n.t.note(n.k, receipt) }

// draft is the draft of a task, for a request that may change the store.
func (t *try) draft(k *task) ufs.Draft {
	d := draftOf(k.Record)
	d.Noter = noter{t, k}
	return d
}

func (t *try) put(s store, k *task) error {
	info, err := t.write(s, k)
	if err == nil {
		k.upload, k.settled.Version, k.settled.Weak = "", string(info.Version), info.Weak
		k.noteDescribed(info)
		t.followDenials(s, k, info)
		if linker, able := s.plain.(ufs.HardLinker); able && info.Aliased && t.SyncPath != nil {
			t.log.otherNames.refresh(t.mount, linker, info.Version)
		}
	} else if k.Conditional && k.unsure && judge(k.Record, err) == conflict { // its caller must not take that for a defeat
		at := t.pathOf(k.Record)
		return judged{errorf(at, syscall.EIO, "%s has been written, and the under file system cannot tell whether by this request", at), conflict}
	}
	return err
}

// write gives the store a file, unless an earlier try has.
func (t *try) write(s store, k *task) (ufs.Info, error) {
	d := t.draft(k)
	d.Attributes, d.Headers = t.attributes(s, k), t.headers(k)
	merged := t.inherit(s, k, &d)
	info, err := t.writeDraft(s, k, d)
	return merged.described(info), err
}

func (t *try) writeDraft(s store, k *task, d ufs.Draft) (ufs.Info, error) {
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
		if info, err := t.completeAgain(s, k, d); ufs.Errno(err) != syscall.ENOENT {
			return info, err
		}
	}
	streamed := k.Held != "" && !k.Conditional // its writer has filled the upload
	if streamed && k.Length > 0 && t.Store.Content(k.File) == nil {
		return ufs.Info{}, t.uploadLost(k)
	}
	if !streamed && (k.repeated || k.upload != "") {
		t.logCutShort(k)
		if err := s.Cancel(t.ctx, d, k.upload); err != nil {
			return ufs.Info{}, err
		}
		k.upload = ""
	}
	return t.sendBytes(s, k, d)
}

// sendBytes finds out the situation of a file, and takes the way that follows from it.
func (t *try) sendBytes(s store, k *task, d ufs.Draft) (ufs.Info, error) {
	if k.HeldDamaged() {
		return ufs.Info{}, t.log.Senders.errDamaged(k.Record)
	}
	content := t.Store.Content(k.File)
	if held := k.HeldPut().Content; len(held) > 0 {
		content = held
	}
	now := situation{length: k.Length, inJournal: content != nil, failures: k.failures}
	if now.way() == byJournal {
		t.cancelUpload(k)
		t.keepCached(k.Record, content)
		return t.putFile(s, k, d, content)
	}
	now.incomparable = !s.Copies() && t.log.Senders.buildsOnStored(k.Record)
	compares := k.unsure && k.Length <= mostRelayed && !t.log.Senders.buildsOnStored(k.Record) // only its bytes tell the file of an earlier try
	if (k.Park == metastore.Conflict || k.Patched != 0) && !compares {                         // which may need bytes of what it replaces
		if err := stillTaken(t.ctx, s, d); err != nil {
			return ufs.Info{}, err
		}
	}
	worker, err := t.log.Senders.chooseSender(k.Record)
	if err != nil {
		return ufs.Info{}, err
	}
	bucket, isBucket := s.plain.(uploads.Bucket)
	now.takesParts = isBucket
	early, check := (*metastore.Record)(nil), uploads.PutCheck{End: func() {}}
	if now.takesParts {
		early, check = t.earlyOf(k), bucket.CheckPut(t.ctx, d)
		now.early, now.partial, now.conditions = early != nil, t.log.Senders.needsObject(k.Record), check.Conditions
	}
	defer check.End()
	if now.way() == byWorker {
		info, err := bucket.PutVia(t.ctx, d, holder{t, k, worker})
		if !errors.Is(err, uploads.ErrNotSent) {
			return info, err
		}
		now.conditions = uploads.Unchecked // for this object
	}
	if now.way() == byRelay {
		return t.relay(s, k, d, worker, check)
	}
	check.End()
	if now.way() == byParts {
		return t.putParts(s, bucket, k, d, worker, early)
	}
	return t.putStream(s, k, d, worker)
}

// earlier finds what an earlier try has made; ENOENT if it has not.
func (t *try) earlier(s store, k *task, d ufs.Draft) (ufs.Info, error) {
	if k.Placed != "" { // stored by journal format 7
		if info, err := s.Moved(t.ctx, k.Name, ufs.Version(k.Placed)); ufs.Errno(err) != syscall.ESTALE && ufs.Errno(err) != syscall.ENOENT {
			return info, err
		}
	}
	if !k.repeated && k.Receipt == "" || !k.unsure {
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

func (t *try) complete(s store, k *task, d ufs.Draft, receipt string) (ufs.Info, error) {
	if err := t.confirm(k); err != nil {
		return ufs.Info{}, err
	}
	return s.Complete(t.ctx, d, k.upload, receipt)
}

// completeAgain completes an upload that an earlier try may have asked for, or of which the cache has no copy. A store that was interrupted
// may confirm that without having made the object, so it is looked at.
func (t *try) completeAgain(s store, k *task, d ufs.Draft) (ufs.Info, error) {
	info, err := t.complete(s, k, d, k.Receipt)
	if err == nil && s.Copies() {
		_, err = s.Landed(t.ctx, d, k.Receipt)
	}
	return info, err
}

// begin begins the upload of a task. The log knows of it before it has a byte, and of its receipt before it is completed.
func (t *try) begin(s store, k *task, d ufs.Draft) (err error) {
	if k.upload, err = s.Begin(t.ctx, d); err != nil {
		return err
	}
	return t.note(k, "")
}

// putStream stores a file [byStream].
func (t *try) putStream(s store, k *task, d ufs.Draft, worker int64) (ufs.Info, error) {
	if err := t.begin(s, k, d); err != nil {
		return ufs.Info{}, err
	}
	sent, err := t.send(k, worker)
	if err != nil {
		return ufs.Info{}, err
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

// uploadLost returns the error of a held put that has no upload to complete. The cache has no copy of its bytes.
func (t *try) uploadLost(k *task) error {
	at := t.pathOf(k.Record)
	if u := t.Store.RecordOf(k.File, metastore.Upload); u != nil && u.Early != 0 {
		t.log.Early.giveUp(u.Seq)
		return judged{errorf(at, syscall.ENOSPC, "%s is larger than the cache, and the under file system has lost its upload", at), refused}
	}
	return errShort(at, 0, k.Length)
}

func errShort(path string, has, wanted int64) error {
	return errorf(path, syscall.EIO, "%s has %d bytes in the under file system, not %d: it was not written completely", path, has, wanted)
}

func (t *try) note(k *task, receipt string) error {
	err := t.advance(metastore.Step{Seq: k.Seq, Kind: metastore.Note, Token: k.Token, Upload: k.upload, Receipt: receipt})
	if r, _ := t.Store.Record(k.Seq); err != nil || r == nil || r.Upload != k.upload {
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
	t.logCutShort(k)
	if err := t.stores.cancelUpload(t.mount, k.Record, k.upload); err != nil {
		return false
	}
	k.upload = ""
	return true
}

// way is how the bytes of a file reach its store. The table in docs/internals/architecture.md describes them.
type way uint8

const (
	byJournal way = iota // the leader has them, and makes the one request
	byRelay              // it fetches them from a worker first
	byWorker             // a worker makes the one request, which the leader prepares and confirms
	byParts              // workers make the numbered parts of an upload, and the leader completes that
	byStream             // a worker fills an upload from start to end, and the leader completes that
)

const (
	// mostRelayed is the length of the longest file that is relayed because no worker may make its request. An upload takes three.
	mostRelayed = 1 << 20
	// failuresToRelay is how often a worker's request may fail before the other ways are tried: it alone may be unable to reach the bucket.
	failuresToRelay = 2
)

// situation is all that decides the way of a file.
type situation struct {
	length    int64
	inJournal bool // the masters have its bytes
	early     bool // an upload has parts of it
	partial   bool // the store has bytes of it that the cache lacks
	// incomparable says that only the receipt of an upload can tell a repeated try its result. A folder keeps no token with a file, and
	// the bytes of a version cannot be compared once it has replaced the file that it builds on.
	incomparable bool

	takesParts bool               // the store is a bucket
	conditions uploads.Conditions // of one request, as far as a worker may make that
	failures   int                // of earlier tries
}

func (s situation) way() way {
	single := s.takesParts && s.failures < failuresToRelay && (!s.partial || s.length <= uploads.MinPart)
	switch {
	case s.inJournal || s.length == 0:
		return byJournal
	case s.takesParts && s.early:
		return byParts
	case single && s.conditions == uploads.Checked:
		return byWorker
	case single && s.conditions == uploads.Untested, s.length <= mostRelayed && !s.incomparable:
		return byRelay
	case s.takesParts:
		return byParts
	}
	return byStream
}

// fetchStep is how many bytes of a file one answer of a worker carries. A master may refuse larger messages.
const fetchStep = 3 << 20

// holder is the worker that has the file of a task, for [byWorker].
//
// Its request makes the file visible, so three things guard it: the record is claimed, the store checks the version that it replaces, and
// the worker asks the leader right before it sends its first and its last byte.
type holder struct {
	try    *try
	task   *task
	worker int64
}

// Send implements [uploads.Holder].
func (h holder) Send(request []byte) (string, error) {
	t, k := h.try, h.task
	answer, err := t.sendOrder(k, h.worker, func(o *clusterpb.UploadOrder) { o.Put, o.Cache = request, t.keepsWhole(k) })
	return answer.GetReceipt(), err
}

// relay stores a file [byRelay].
func (t *try) relay(s store, k *task, d ufs.Draft, worker int64, check uploads.PutCheck) (ufs.Info, error) {
	content, err := t.fetch(k, worker)
	if err != nil {
		return ufs.Info{}, err
	}
	if k.Patched != 0 && k.Length <= metastore.OwnBytes {
		t.keepCached(k.Record, content)
	}
	if check.Test == nil {
		return t.putFile(s, k, d, content)
	}
	if err := t.confirm(k); err != nil {
		return ufs.Info{}, err
	}
	return check.Test(t.ctx, content)
}

func (t *try) fetch(k *task, worker int64) ([]byte, error) {
	content := make([]byte, 0, k.Length)
	for off := int64(0); off < k.Length; off += fetchStep {
		piece := &clusterpb.PartRange{Offset: off, Size: min(fetchStep, k.Length-off)}
		answer, err := t.sendOrder(k, worker, func(o *clusterpb.UploadOrder) {
			o.Ranges, o.Cache = []*clusterpb.PartRange{piece}, off == 0 && t.worthCaching(k)
		})
		if err != nil {
			return nil, err
		}
		content = append(content, answer.GetContent()...)
		if int64(len(content)) != off+piece.Size {
			return nil, errShort(t.pathOf(k.Record), int64(len(content)), k.Length)
		}
	}
	return content, nil
}

// keepCached gives a worker the bytes that the masters are about to drop.
func (t *try) keepCached(r *metastore.Record, content []byte) {
	if _, _, err := t.Store.Get(r.File); (err == nil || r.Conditional) && len(content) > 0 {
		t.Workers.CacheOn(&clusterpb.FileSource{FileId: r.File, Length: r.Length, BlockSize: r.BlockSize, Content: content})
	}
}

func (t *try) putFile(s store, k *task, d ufs.Draft, content []byte) (ufs.Info, error) {
	if err := t.confirm(k); err != nil {
		return ufs.Info{}, err
	}
	return s.PutFile(t.ctx, d, content)
}
