package writeback

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"

	"golang.org/x/sync/errgroup"
)

// A file that is written through has its upload from the start, and a worker fills it while the client writes. CompleteFile is then
// held by a put that has nothing left to do but to complete the upload.

// BeginUpload begins the upload of an incomplete file, and returns its name in the store and its handle.
func (l *Log) BeginUpload(ctx context.Context, r metastore.Resolution) (name, upload string, err error) {
	draft := &metastore.Record{Name: nameIn(r.Mount, r.Path), Token: l.Cluster + "-" + rand.Text(), Length: -1, Mode: r.Inode.UFSMode()}
	if err := l.AwaitName(ctx, r.Mount, r.Path); err != nil {
		return "", "", err
	}
	l.awaitRemovals(ctx, r.Mount, draft.Name)
	// The log has the token first: by that the upload is canceled if the store's answer never arrives.
	begin := metastore.BeginUpload{Header: l.Leader.Header(), File: r.Inode.ID, Name: draft.Name, Token: draft.Token}
	if _, err := l.Leader.ProposeReserved(ctx, begin); err != nil {
		return "", "", err
	}
	err = l.use(r.Mount, func(s store) (err error) {
		d := draftOf(draft)
		if s.keeper() != nil {
			d.Attributes = &ufs.Attributes{Mode: r.Inode.StoredMode(), HasMode: true}
		}
		upload, err = s.Begin(ctx, d)
		return err
	})
	if err != nil {
		return "", "", errorf(r.Path, ufs.Errno(forCallers(draft, r.Path, err)), "cannot write %s to the under file system: %v", r.Path, err)
	}
	begin.Header, begin.Upload = l.Leader.Header(), upload
	if _, err := l.Leader.ProposeReserved(l.ctx, begin); err != nil {
		_ = l.cancelUpload(r.Mount, draft, upload) // it has no byte
		return "", "", err
	}
	return draft.Name, upload, nil
}

// CheckVacant returns EEXIST if the store has something at the path of an incomplete file, once the pending removals of that name are done.
func (l *Log) CheckVacant(ctx context.Context, r metastore.Resolution) error {
	name := nameIn(r.Mount, r.Path)
	l.awaitRemovals(ctx, r.Mount, name)
	return l.Leader.UseSource(r.Mount, func(u ufs.UFS) error {
		switch _, err := u.Stat(ctx, name); {
		case err == nil:
			return errorf(r.Path, syscall.EEXIST, "%s already exists in the under file system", r.Path)
		case ufs.Errno(err) != syscall.ENOENT:
			return err
		}
		return nil
	})
}

// AwaitName returns when the directory of a path has its name in a store that keeps unfinished files beside their targets.
func (l *Log) AwaitName(ctx context.Context, m metastore.Mount, path string) error {
	if l.Abilities(m)&metastore.CopiesToMove != 0 {
		return nil
	}
	return l.AwaitPath(ctx, m, path)
}

// awaitRemovals waits for the pending removals and moves of a name, because Amazon completes no upload whose key was removed after it
// began. It gives up when one fails: the completion waits for that, too, and reports it.
func (l *Log) awaitRemovals(ctx context.Context, m metastore.Mount, name string) {
	for seq := l.Store.LastTouching(m.ID, name); seq != 0; seq = l.Store.LastTouchingBefore(m.ID, name, seq) {
		r, _ := l.Store.Record(seq)
		if r != nil && r.Destructive() && strings.HasPrefix(name+"/", cmp.Or(r.From, r.Name)+"/") && l.await(ctx, seq) != nil {
			return
		}
	}
}

// CheckUpload is nil unless the store has another length of an incomplete file.
func (l *Log) CheckUpload(r metastore.Resolution, length int64) error {
	u := l.Store.RecordOf(r.Inode.ID, metastore.Upload)
	switch {
	case u == nil || u.Length == length && u.Name == nameIn(r.Mount, r.Path):
		return nil
	case u.Length == length:
		return errorf(r.Path, syscall.ESTALE, "%s was renamed while it was written to the under file system: write it again", r.Path)
	}
	return errShort(r.Path, u.Length, length)
}

// Abandon waits until the store has dropped the upload of an incomplete file that has been removed.
func (l *Log) Abandon(ctx context.Context, file int64) {
	if r := l.Store.RecordOf(file, metastore.Upload); r != nil {
		_ = l.await(ctx, r.Seq) // the log goes on with it
	}
}

// CopyVersion has the store copy a version of a file over what the namespace knows at a path, for which nothing is pending. The copy is
// one conditional step and needs no record: if the leader is lost, the file is found as any other program's is. ENOTSUP says that the store
// cannot do it, or does not have the version.
func (l *Log) CopyVersion(ctx context.Context, from ufs.Object, target metastore.Resolution) (info ufs.Info, err error) {
	if err := stopped(target.Mount); err != nil {
		return info, err
	}
	to := ufs.Object{Name: target.Rel}
	if target.Inode != nil {
		to.Version = ufs.Version(target.Inode.Version)
	}
	err = l.use(target.Mount, func(s store) (err error) {
		versioner, able := s.plain.(ufs.Versioner)
		if !able {
			return syscall.ENOTSUP
		}
		info, err = versioner.CopyVersion(l.loggingCopies(ctx, target.Mount.ID), from, to)
		return err
	})
	switch ufs.Errno(err) {
	case syscall.ENOTSUP, syscall.ENOENT, syscall.ESTALE, syscall.EINVAL:
		return info, errorf(target.Path, syscall.ENOTSUP, "The store cannot copy to %s: %v", target.Path, err)
	case syscall.EEXIST:
		return info, errorf(target.Path, syscall.EEXIST, "Another program has written %s in the source", target.Path)
	}
	return info, err
}

// Parts of a multipart upload that the cache has no room for go through a worker to the store, where nothing of them is visible
// ([metastore.BeginPart]). The completion is then a held put: it sends the parts that are cached, joins all, and completes the upload.

// Whole is the number of a part that is all of its object. It may be longer than a bucket allows a part to be.
const Whole = 0

// partsAtOnce is how many cached parts of one upload are sent at the same time.
const partsAtOnce = 4

// BeginPart has the store take the part that is written under an id, and returns its handle.
func (l *Log) BeginPart(ctx context.Context, u metastore.Multipart, file int64, number int) (handle string, err error) {
	m := l.Store.MountAt(u.Path)
	if err := stopped(m); err != nil {
		return "", err
	}
	err = l.use(m, func(s store) (err error) {
		handle, err = l.beginPart(ctx, s, u, file, number)
		return err
	})
	return handle, err
}

func (l *Log) beginPart(ctx context.Context, s store, u metastore.Multipart, file int64, number int) (string, error) {
	part := ufs.Part{Number: number, Token: l.Cluster + "-" + rand.Text()}
	if _, takes := s.plain.(ufs.PartTaker); takes && number == Whole {
		return l.beginInBucket(ctx, s, u, file)
	} else if takes {
		shared, err, _ := l.sharedUploads.Do(strconv.FormatInt(u.ID, 16), func() (any, error) {
			if r := l.Store.PartRecord(u.ID, u.ID); r != nil {
				return r.Upload, nil
			}
			return l.beginInBucket(l.ctx, s, u, u.ID) // not the caller's context: others wait for it
		})
		if err != nil {
			return "", err
		}
		part.Upload = shared.(string)
	}
	_, err := l.Leader.ProposeReserved(ctx, metastore.BeginPart{Header: l.Leader.Header(), Path: u.Path, Multipart: u.ID, File: file, Token: part.Token, Upload: part.Handle()})
	return part.Handle(), err
}

// beginInBucket begins the bucket's own upload, and logs it under an id.
func (l *Log) beginInBucket(ctx context.Context, s store, u metastore.Multipart, file int64) (string, error) {
	m := l.Store.MountAt(u.Path)
	draft := &metastore.Record{Name: nameIn(m, u.Path), Token: l.Cluster + "-" + rand.Text(), Length: -1}
	d := draftOf(draft)
	d.Headers = headersOf(u.Description)
	l.awaitRemovals(ctx, m, draft.Name)
	upload, err := s.Begin(ctx, d)
	if err != nil {
		return "", forCallers(draft, u.Path, err)
	}
	_, err = l.Leader.ProposeReserved(l.ctx, metastore.BeginPart{Header: l.Leader.Header(), Path: u.Path, Multipart: u.ID, File: file, Token: draft.Token, Upload: upload})
	if errors.As(err, new(*metastore.Error)) { // after any other error the log may have it
		_ = l.cancelUpload(m, draft, upload) // it has no byte
	}
	return upload, err
}

// join gives the store the file of a held put. If a part is gone, that is ENODATA.
func (t *try) join(s store, k *task, d ufs.Draft) (ufs.Info, error) {
	if err := s.Cancel(t.ctx, d, k.upload); err != nil { // that of an earlier leader
		return ufs.Info{}, err
	}
	k.upload = ""
	if err := stillTaken(t.ctx, s, d); err != nil {
		return ufs.Info{}, err
	}
	parts, err := t.storeParts(s, k)
	var upload, receipt string
	if err == nil {
		upload, receipt, err = t.assemble(s, k, d, parts)
	}
	if err != nil {
		return ufs.Info{}, t.explainGone(k, err, syscall.ESTALE)
	}
	if err := t.note(k, receipt); err != nil {
		return ufs.Info{}, err
	}
	if err := t.confirm(k); err != nil {
		return ufs.Info{}, err
	}
	info, err := s.Complete(t.ctx, d, upload, receipt)
	return info, t.explainGone(k, err, syscall.ENOENT)
}

// explainGone words ENOENT, and one more errno, as the loss of a part.
func (t *try) explainGone(k *task, err error, also syscall.Errno) error {
	if errno := ufs.Errno(err); errno != syscall.ENOENT && errno != also || ufs.Retryable(err) {
		return err
	}
	at := t.pathOf(k.Record)
	return judged{errorf(at, syscall.ENODATA, "The under file system cannot make %s of its parts: upload it again (%v)", at, err), refused}
}

// storeParts has workers send the parts of a put that only they have. It returns the records of all parts, each with its receipt.
func (t *try) storeParts(s store, k *task) ([]*metastore.Record, error) {
	parts, err := t.Store.PartsJoinedBy(k.Record)
	if err != nil {
		return nil, err
	}
	u, err := t.Store.Multipart(t.pathOf(k.Record), k.Multipart)
	if err != nil {
		return nil, err
	}
	records := make([]*metastore.Record, len(parts))
	group, ctx := errgroup.WithContext(t.ctx)
	group.SetLimit(partsAtOnce)
	for i, p := range parts {
		if records[i] = t.Store.PartRecord(u.ID, p.ID); records[i] == nil || records[i].Receipt == "" {
			group.Go(func() (err error) {
				records[i], err = t.storePart(ctx, s, k, u, p)
				return err
			})
		}
	}
	return records, group.Wait()
}

func (t *try) storePart(ctx context.Context, s store, k *task, u metastore.Multipart, p metastore.UploadedPart) (*metastore.Record, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	r := &metastore.Record{Seq: k.Seq, Mount: k.Mount, Kind: metastore.Put, Name: k.Name, File: p.ID, Length: p.Length, BlockSize: p.BlockSize}
	worker, err := t.log.Senders.chooseSender(r)
	if err != nil {
		return nil, err
	}
	if r.Upload, err = t.log.beginPart(ctx, s, u, p.ID, int(p.Number)); err != nil {
		return nil, err
	}
	sent, err := t.send(&task{Record: r, upload: r.Upload}, worker)
	if err != nil {
		return nil, err
	}
	r.Receipt = sent.GetReceipt()
	_, err = t.Leader.ProposeReserved(ctx, metastore.BeginUpload{Header: t.Leader.Header(), File: p.ID, Upload: r.Upload, Receipt: r.Receipt, Length: p.Length})
	return r, err
}

// assemble returns a filled upload that consists of some parts. Unless the store has taken them into its own, a worker copies them into a
// new one, which is the task's.
func (t *try) assemble(s store, k *task, d ufs.Draft, parts []*metastore.Record) (upload, receipt string, err error) {
	var receipts []string
	for _, p := range parts {
		receipts = append(receipts, p.Receipt)
	}
	if taker, takes := s.plain.(ufs.PartTaker); takes {
		first, isPart := ufs.ParsePart(parts[0].Upload)
		if !isPart && len(parts) == 1 { // it is [Whole]
			return parts[0].Upload, parts[0].Receipt, nil
		}
		receipt, err = taker.JoinParts(d.Name, first.Upload, receipts)
		return first.Upload, receipt, err
	}
	worker, err := t.log.Senders.chooseSender(&metastore.Record{Seq: k.Seq, Mount: k.Mount, Name: k.Name}) // which needs no cached byte
	if err != nil {
		return "", "", err
	}
	if err := t.begin(s, k, d); err != nil {
		return "", "", err
	}
	sent, err := t.send(&task{Record: k.Record, upload: k.upload, parts: receipts}, worker)
	return k.upload, sent.GetReceipt(), err
}
