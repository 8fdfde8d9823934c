package writeback

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"

	"golang.org/x/sync/errgroup"
)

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
	worker, err := t.chooseSender(r)
	if err != nil {
		return nil, err
	}
	if r.Upload, err = t.beginPart(ctx, s, u, p.ID, int(p.Number)); err != nil {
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
	worker, err := t.chooseSender(&metastore.Record{Seq: k.Seq, Mount: k.Mount, Name: k.Name}) // which needs no cached byte
	if err != nil {
		return "", "", err
	}
	if err := t.begin(s, k, d); err != nil {
		return "", "", err
	}
	sent, err := t.send(&task{Record: k.Record, upload: k.upload, parts: receipts}, worker)
	return k.upload, sent.GetReceipt(), err
}
