package proxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/roles/proxy/s3api"
)

func (q *request) putObject() error {
	d, err := descriptionOf(q.r.Header)
	if err != nil {
		return err
	}
	b, err := q.body()
	if err != nil {
		return err
	}
	if _, err := q.put(b, d); err != nil {
		return err
	}
	setETag(q.w.Header(), d)
	setChecksum(q.w.Header(), d)
	q.begin(http.StatusOK)
	return nil
}

// putRequest has the path and the conditions of the request.
func (q *request) putRequest(d *clusterpb.ObjectDescription) (*clusterpb.PutObjectRequest, error) {
	match, err := writeCondition(q.r.Header, "If-Match")
	noneMatch, other := writeCondition(q.r.Header, "If-None-Match")
	return &clusterpb.PutObjectRequest{Path: q.path(), Description: d, IfMatch: match, IfNoneMatch: noneMatch}, errors.Join(q.checkNew(), err, other)
}

// put gives the key of the request a body, and completes its description.
func (q *request) put(b *body, d *clusterpb.ObjectDescription) (modified time.Time, err error) {
	req, err := q.putRequest(d)
	switch {
	case err != nil:
		return modified, err
	case q.directory():
		return time.Now(), q.putDirectory(b, req)
	case b.length < 0 || b.length > client.MaxContent: // else the bytes come with the call, and cost nothing if it is refused
		req.Bytes = &clusterpb.NewBytes{Size: max(b.length, 0)}
		if err := q.fs.CheckObject(q.ctx, req); errnoOf(err) == syscall.EFBIG {
			return q.putLarge(b, req)
		} else if err != nil {
			return modified, err
		}
	}
	err = q.store(b, nil, func(ctx context.Context, written *clusterpb.NewBytes) error {
		req.Bytes, req.Description = written, b.describe(d)
		info, err := q.publish(ctx, req)
		modified = info.Modified
		return err
	})
	return modified, err
}

// putDirectory makes the directory that a key with a slash at its end stands for.
func (q *request) putDirectory(b *body, req *clusterpb.PutObjectRequest) error {
	switch n, err := fill(b, make([]byte, 1)); {
	case n > 0:
		return s3api.InvalidArgument.Errorf("The key %s ends with a slash, so it is a directory, which has no bytes.", q.key)
	case err != io.EOF:
		return err
	case req.GetIfMatch() != "" || req.GetIfNoneMatch() != "" && req.GetIfNoneMatch() != "*":
		return s3api.NotImplemented.Errorf("The only condition for a directory is If-None-Match: *.")
	}
	if _, err := q.statBucket(q.bucket); err != nil {
		return err
	}
	exclusive, d := req.GetIfNoneMatch() != "", b.describe(req.GetDescription())
	if _, err := q.fs.Stat(q.ctx, q.path(), client.StatOptions{}); isAbsent(err) {
		err := q.fs.MarkDirectory(q.ctx, &clusterpb.MarkDirectoryRequest{Path: q.path(), Description: d, Create: true, Exclusive: exclusive})
		if errno := errnoOf(err); errno != syscall.ENOTDIR && errno != syscall.EEXIST && errno != syscall.EISDIR { // else another came first
			return err
		}
	}
	return q.markDirectory(d, exclusive)
}

// markDirectory makes an object of a directory that most likely exists.
func (q *request) markDirectory(d *clusterpb.ObjectDescription, exclusive bool) error {
	for try := 1; ; try++ {
		err := q.fs.Mkdir(q.ctx, q.path(), client.MkdirOptions{Recursive: true, AllowExists: !exclusive})
		if errnoOf(err) == syscall.EEXIST && exclusive {
			return errPrecondition()
		} else if err != nil {
			return err
		}
		switch err := q.fs.MarkDirectory(q.ctx, &clusterpb.MarkDirectoryRequest{Path: q.path(), Description: d}); {
		case errnoOf(err) == syscall.EACCES: // clients make all parents of their directory again, whoever owns them
			return nil
		case try == readTries || errnoOf(err) != syscall.ENOTDIR && errnoOf(err) != syscall.ESTALE && !isAbsent(err): // else it has gone with its last file just now
			return err
		}
	}
}

// fill reads until p is full, or there is an error, such as io.EOF.
func fill(from io.Reader, p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var more int
		more, err = from.Read(p[n:])
		n += more
	}
	return n, err
}

// store reads a body to its end, and only then has commit tell the masters of it. A part has a placer. Without one a few bytes go along
// with that call; others are written to workers first.
func (q *request) store(b *body, place placer, commit func(context.Context, *clusterpb.NewBytes) error) (err error) {
	defer func() {
		if err == nil {
			q.proxy.counts.received.Add(b.read)
		}
	}()
	buffer, done := q.buffer()
	defer done()
	n, ended := fill(b, buffer)
	if ended != nil && ended != io.EOF {
		return ended
	}
	err = q.storeReserved(b, buffer, n, ended, place, commit)
	if errors.Is(err, history.ErrEnded) && b.read == int64(n) { // the id was reserved in an earlier history, and all that was read is at hand
		err = q.storeReserved(b, buffer, n, ended, place, commit)
	}
	return err
}

// storeReserved is store under one reserved id. The buffer has the first n bytes of the body; ended is io.EOF if they are all.
func (q *request) storeReserved(b *body, buffer []byte, n int, ended error, place placer, commit func(context.Context, *clusterpb.NewBytes) error) error {
	file, err := q.fs.Reserve(q.ctx)
	if err != nil {
		return err
	}
	lasting := history.Pin(context.WithoutCancel(q.ctx), file.ClusterID) // the outcome decides whether the bytes are freed
	if place == nil && ended == io.EOF && (n == 0 || q.fs.TakesContent(int64(n))) {
		if err := commit(lasting, &clusterpb.NewBytes{Id: file.ID, Size: int64(n), Content: buffer[:n]}); errnoOf(err) != syscall.E2BIG {
			return err
		}
	}
	file.Path = q.path()
	kind := client.AsyncThrough // to the cache: the write type counts when the file gets its name
	if place != nil {
		at, err := place(history.Pin(q.ctx, file.ClusterID), file.ID)
		if err != nil {
			return err
		}
		if at.GetUfsPath() != "" {
			file.MountID, file.UFSPath, kind = at.GetMountId(), at.GetUfsPath(), client.Through
		}
	}
	w := q.fs.Fill(wire.WaitForRoom(q.ctx), file, kind)
	w.Expect(b.length)
	err = copyRest(w, b, buffer, n, ended)
	if file.Length = b.read; err != nil {
		w.Cancel()
		if kind != client.Through {
			err = q.explainFull(err, max(b.length, b.read))
		}
	} else if err = commit(lasting, &clusterpb.NewBytes{Id: file.ID, Size: file.Length}); !refused(err) {
		if err == nil && w.LacksCopy() {
			err = q.fs.AwaitStored(q.ctx, file.Path)
		}
		return err
	}
	freeing, cancel := context.WithTimeout(lasting, q.proxy.options.Timeout)
	defer cancel()
	_ = q.fs.Discard(freeing, file) // or the masters do, a day later
	return err
}

// explainFull answers for a worker that has no room for an object of some length. Clients repeat the request, unless it can never fit.
func (q *request) explainFull(err error, length int64) error {
	if errnoOf(err) != syscall.ENOSPC {
		return err
	}
	cause, _, _ := strings.Cut(err.Error(), "; ") // the worker's advice is for other writers
	if workers, failed := q.fs.Workers(q.ctx); failed != nil || length < capacityOf(workers) {
		return s3api.SlowDown.Errorf("%s. If this lasts, see goosefs fsadmin doctor writes.", cause)
	}
	return s3api.InsufficientStorage.Errorf("%s. An object that no source gets must fit into the workers' caches: "+
		"increase their quota, or choose a write type with a source.", cause)
}

func capacityOf(workers []client.Worker) (bytes int64) {
	for _, w := range workers {
		for _, t := range w.Tiers {
			if w.Live {
				bytes += t.Quota
			}
		}
	}
	return bytes
}

// copyRest writes the n bytes in buffer, after which from has returned ended, and all that follow.
func copyRest(w *client.Writer, from io.Reader, buffer []byte, n int, ended error) error {
	for ; ended == nil || ended == io.EOF; n, ended = fill(from, buffer) {
		if _, err := w.Write(buffer[:n]); err != nil {
			return err
		}
		if ended == io.EOF {
			return w.Finish()
		}
	}
	return ended
}

// refused says whether the leader has answered that it does not take bytes. After any other error a file may have them.
func refused(err error) bool {
	if _, answered := errors.AsType[*wire.Error](err); !answered {
		return false
	}
	switch errnoOf(err) {
	case syscall.EALREADY, syscall.EACCES, syscall.EROFS, syscall.ENOENT, syscall.EIDRM, syscall.EISDIR, syscall.ENOTDIR, syscall.EDQUOT:
		return true
	}
	return false
}

// placer asks where the bytes go that are written under an id.
type placer func(ctx context.Context, id int64) (*clusterpb.PartPlace, error)

// placePart is the placer for a part of an upload. Number 0 says that it is the whole object.
func (q *request) placePart(upload int64, number int32, length int64) placer {
	return func(ctx context.Context, id int64) (*clusterpb.PartPlace, error) {
		place, err := q.fs.PlacePart(ctx, &clusterpb.PlacePartRequest{Path: q.path(), Upload: upload, Number: number, Id: id, Length: length})
		if errnoOf(err) == syscall.ENOTSUP { // no under file system takes parts there, so the cache does
			return nil, nil
		}
		return place, err
	}
}

// putLarge puts an object that is too large for the cache, as an upload of one part.
func (q *request) putLarge(b *body, req *clusterpb.PutObjectRequest) (modified time.Time, err error) {
	if req.Upload, err = q.fs.StartMultipart(q.ctx, &clusterpb.StartMultipartRequest{Path: q.path(), Description: req.GetDescription()}); err != nil {
		return modified, err
	}
	lasting := context.WithoutCancel(q.ctx)
	err = q.store(b, q.placePart(req.Upload, 0, b.length), func(ctx context.Context, written *clusterpb.NewBytes) error {
		req.Parts = []int64{written.GetId()}
		return q.fs.AddPart(ctx, &clusterpb.AddPartRequest{Path: q.path(), Upload: req.Upload, Number: 1, Bytes: written})
	})
	if err == nil {
		req.Bytes, req.Description = nil, b.describe(req.GetDescription())
		info, failed := q.publish(lasting, req)
		modified, err = info.Modified, failed
	}
	if err != nil {
		aborting, cancel := context.WithTimeout(lasting, q.proxy.options.Timeout)
		defer cancel()
		_ = q.fs.AbortMultipart(aborting, &clusterpb.AbortMultipartRequest{Path: q.path(), Upload: req.Upload}) // or the masters do, a day later
	}
	return modified, err
}
