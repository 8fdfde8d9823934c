package draft

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sort"
	"syscall"

	"goosefs/client"
	"goosefs/internal/extent"
)

const (
	piece     = 1 << 20   // bytes that are sent at once
	aheadFrom = 4 << 20   // bytes that are written in order before they are sent while more follow
	backlog   = 128 << 20 // bytes that a writer may be ahead of the workers
	tries     = 4         // to write bytes to workers, some of which may die
)

// upload is the way of new bytes to workers, under an id of their own.
type upload struct {
	info client.Info
	to   *client.Writer
	sent int64 // bytes that are on their way

	// These are of one that runs while the file is written.
	from     int64 // offset of its first byte
	spoiled  bool  // some of them were changed, or did not arrive
	stopping bool  // what follows is sent by others
	ended    bool
	err      error
}

// sendAhead is told of a change at an offset. It has a long run of bytes sent while it is written, and notes if one was sent already.
func (f *File) sendAhead(off int64) {
	if u := f.upload; u != nil {
		u.spoiled = u.spoiled || off < u.from+u.sent
		f.changed.Broadcast()
		return
	}
	run, is := f.run()
	if !is || run.To-run.From < aheadFrom || run.To > off+piece || f.turn != nil || f.doubt != nil || f.cache != 0 || f.stage == removed {
		return
	}
	f.upload = &upload{from: run.From}
	go f.runAhead(f.upload, f.info.Path)
}

// ready is how many bytes an upload could send now.
func (f *File) ready(u *upload) int64 {
	if to, written := f.Written.Next(u.from, noEnd); written {
		return to - u.from - u.sent
	}
	return 0
}

// awaitWorkers returns when the workers have followed far enough. If they take no more it says so.
func (f *File) awaitWorkers() error {
	for u := f.upload; u != nil && u == f.upload && !u.ended && !u.spoiled && f.ready(u) > backlog; {
		f.changed.Wait()
	}
	if u := f.upload; u != nil && errors.Is(u.err, syscall.ENOSPC) {
		return u.err
	}
	return nil
}

// runAhead sends bytes while more are written.
func (f *File) runAhead(u *upload, path string) {
	info, to, err := f.files.begin(context.Background(), path)
	buf := make([]byte, piece)
	f.mu.Lock()
	defer f.mu.Unlock()
	if u.info, u.to = info, to; err == nil {
		f.fills(info)
	}
	source := io.NewSectionReader(f.checked(), u.from, noEnd-u.from)
	if err == nil {
		u.to.ResendFrom(source)
	}
	lend := err == nil && u.from == 0 && u.info.BlockSize <= backlog && u.to.CanLend()
	for err == nil && !u.spoiled && !u.stopping {
		step := int64(piece)
		if lend {
			step = u.info.BlockSize
		}
		if f.ready(u) < step {
			f.changed.Wait()
			continue
		}
		data, at := f.data, u.sent
		u.sent += step
		f.unlocked(func() {
			if lend {
				data.lend(u.to, at, step, &f.sums)
			} else if _, err = source.ReadAt(buf, at); err == nil {
				_, err = u.to.Write(buf)
			}
			lend = lend && u.to.CanLend()
		})
		f.changed.Broadcast()
	}
	u.err, u.ended = err, true
	f.changed.Broadcast()
}

func (x *Files) begin(ctx context.Context, path string) (client.Info, *client.Writer, error) {
	info, err := x.fs.Reserve(ctx)
	if err != nil {
		return info, nil, err
	}
	info.Path = path
	return info, x.fs.Fill(ctx, info, client.AsyncThrough), nil // to the cache: the write type counts when it is published
}

// endUpload stops what is under way, and gives it back if what it has sent is the beginning of some spans.
func (f *File) endUpload(spans extent.Spans) *upload {
	u := f.upload
	if u == nil {
		return nil
	}
	u.stopping = true
	f.changed.Broadcast()
	for !u.ended {
		f.changed.Wait()
	}
	f.upload = nil
	if u.err == nil && !u.spoiled && len(spans) > 0 && spans[0].From == u.from && spans[0].To >= u.from+u.sent {
		return u
	}
	f.filling = nil
	go f.files.discard(u)
	return nil
}

// filling is the id under which bytes of a file are going to workers. They keep those for a day, unless they are told otherwise.
type filling struct{ ID, BlockSize int64 }

// fills has the next process know of such an id, to give its room back.
func (f *File) fills(reserved client.Info) {
	f.filling = &filling{reserved.ID, reserved.BlockSize}
	f.noteIfPossible()
}

// discard has the workers forget an upload.
func (x *Files) discard(u *upload) {
	if u.to == nil {
		return
	}
	u.to.Cancel()
	if u.info.Length = u.sent; u.sent > 0 {
		_ = x.fs.Discard(context.Background(), u.info) // or the masters do, a day later
	}
}

// send makes new bytes of some spans of the file, in its turn. With inline a few of them go to no worker.
func (f *File) send(ctx context.Context, from io.ReaderAt, spans extent.Spans, inline bool) (b client.NewBytes, err error) {
	if len(f.Released) > 0 {
		return b, cmp.Or(f.lostParts(), errReleased)
	}
	if len(f.Unchanged) > 0 { // the data file does not have the bytes that are to be sent
		f.endUpload(nil)
	}
	s := shipment{path: f.info.Path, from: newSpanReader(from, spans), inline: inline, begun: f.endUpload(spans)}
	if to, written := f.Written.Next(0, noEnd); len(f.Unchanged) == 0 && written && len(spans) == 1 && spans[0].From == 0 && to >= spans[0].To {
		s.data, s.sums = f.data, &f.sums
	}
	s.begins = func(reserved client.Info) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.fills(reserved)
	}
	f.unlocked(func() { b, err = f.files.send(ctx, s) })
	f.filling = nil
	return b, err
}

// shipment is bytes that are to go to the cluster.
type shipment struct {
	path   string
	from   spanReader
	inline bool      // a few bytes go along with the call
	begun  *upload   // nil: none of them is sent
	data   *dataFile // has all of them at their offsets, and can be lent to a worker; nil: no file has
	sums   *checksums
	begins func(reserved client.Info) // is told of each new upload; may be nil
}

// send brings bytes to workers, or into memory. A worker that dies takes bytes along, which are here still.
func (x *Files) send(ctx context.Context, s shipment) (client.NewBytes, error) {
	size := s.from.size()
	if s.begun == nil && (size == 0 || s.inline && x.fs.TakesContent(size)) {
		content := make([]byte, size)
		if _, err := s.from.ReadAt(content, 0); err != nil {
			return client.NewBytes{}, err
		}
		info, err := x.fs.Reserve(ctx)
		return client.NewBytes{ID: info.ID, Size: size, Content: content}, err
	}
	for try, u := 1, s.begun; ; try, u = try+1, nil {
		var err error
		if u == nil {
			u = &upload{}
			if u.info, u.to, err = x.begin(ctx, s.path); err == nil && s.begins != nil {
				s.begins(u.info)
			}
		}
		if err == nil {
			if err = s.sendRest(u); err == nil {
				return client.NewBytes{ID: u.info.ID, Size: size}, nil
			}
		}
		if errors.Is(err, syscall.ENOSPC) {
			x.discard(u) // at once: the room may be wanted for a smaller piece
			return client.NewBytes{}, noRoom{err}
		}
		go x.discard(u)
		if try == tries || ctx.Err() != nil || errors.Is(err, syscall.ESTALE) {
			return client.NewBytes{}, err
		}
	}
}

func (s shipment) sendRest(u *upload) error {
	size := s.from.size()
	u.to.ResendFrom(s.from)
	for u.sent < size && s.data != nil && u.to.CanLend() {
		n := min(u.info.BlockSize, size-u.sent)
		s.data.lend(u.to, u.sent, n, s.sums)
		u.sent += n
	}
	buf := make([]byte, min(piece, size-u.sent))
	for u.sent < size {
		part := buf[:min(int64(len(buf)), size-u.sent)]
		if _, err := s.from.ReadAt(part, u.sent); err != nil {
			return err
		}
		u.sent += int64(len(part))
		if _, err := u.to.Write(part); err != nil {
			return err
		}
	}
	return u.to.Finish()
}

// spanReader reads spans of a file as if they followed each other.
type spanReader struct {
	from  io.ReaderAt
	spans extent.Spans
	ends  []int64 // of each span here
}

func newSpanReader(from io.ReaderAt, spans extent.Spans) spanReader {
	r := spanReader{from: from, spans: spans}
	for _, s := range spans {
		r.ends = append(r.ends, r.size()+s.To-s.From)
	}
	return r
}

func (r spanReader) size() int64 {
	if len(r.ends) == 0 {
		return 0
	}
	return r.ends[len(r.ends)-1]
}

// ReadAt implements [io.ReaderAt].
func (r spanReader) ReadAt(p []byte, off int64) (n int, err error) {
	for i := sort.Search(len(r.ends), func(i int) bool { return r.ends[i] > off }); n < len(p); i++ {
		if i == len(r.spans) {
			return n, io.EOF
		}
		left := r.ends[i] - off - int64(n)
		part := p[n : n+int(min(left, int64(len(p)-n)))]
		got, err := r.from.ReadAt(part, r.spans[i].To-left)
		if n += got; got < len(part) {
			return n, err
		}
	}
	return n, nil
}
