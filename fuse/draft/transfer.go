package draft

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sort"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/extent"
)

const (
	piece     = 1 << 20   // bytes that are sent at once
	aheadFrom = 4 << 20   // bytes that are written in order before they are sent while more follow
	backlog   = 128 << 20 // bytes that a writer may be ahead of the workers
	tries     = 4         // to write bytes to workers, some of which may die
)

// transfer is the way of new bytes to workers, under an id of their own.
type transfer struct {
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

// wholeBlocks returns the blocks that the first n bytes of the transfer fill.
func (t *transfer) wholeBlocks(n int64) uploadSource {
	return uploadSource{ID: t.info.ID, Span: extent.Span{From: t.from, To: t.from + n/t.info.BlockSize*t.info.BlockSize}}
}

// sendAhead is told of a change at an offset. It has a long run of bytes sent while it is written, and notes if one was sent already.
func (f *sendingFile) sendAhead(off int64) {
	if t := f.transfer; t != nil {
		t.spoiled = t.spoiled || off < t.from+t.sent
		f.changed.Broadcast()
		return
	}
	run, is := f.run()
	if !is || run.To-run.From < aheadFrom || run.To > off+piece || f.turn != nil || f.doubt != nil || f.space.cache != 0 || f.stage == removed {
		return
	}
	f.transfer = &transfer{from: run.From}
	go f.runAhead(f.transfer, f.info.Path, f.cacheOnly())
}

// ready is how many bytes a transfer could send now.
func (f *sendingFile) ready(t *transfer) int64 {
	if to, written := f.Written.Next(t.from, noEnd); written {
		return to - t.from - t.sent
	}
	return 0
}

// awaitWorkers returns when the workers have followed far enough. If they take no more it says so.
func (f *sendingFile) awaitWorkers() error {
	for t := f.transfer; t != nil && t == f.transfer && !t.ended && !t.spoiled && f.ready(t) > backlog; {
		f.changed.Wait()
	}
	if t := f.transfer; t != nil && errors.Is(t.err, syscall.ENOSPC) {
		return t.err
	}
	return nil
}

// runAhead sends bytes while more are written.
func (f *sendingFile) runAhead(t *transfer, path string, cacheOnly bool) {
	info, to, err := f.files.begin(context.Background(), path, cacheOnly)
	if err == nil {
		f.fills(info, 0)
	}
	buf := make([]byte, piece)
	f.mu.Lock()
	defer f.mu.Unlock()
	t.info, t.to = info, to
	source := io.NewSectionReader(f.checked(), t.from, noEnd-t.from)
	if err == nil {
		t.to.ResendFrom(source)
	}
	lend := err == nil && t.from == 0 && t.info.BlockSize <= backlog && t.to.CanLend()
	for err == nil && !t.spoiled && !t.stopping {
		step := int64(piece)
		if lend {
			step = t.info.BlockSize
		}
		if f.ready(t) < step {
			f.changed.Wait()
			continue
		}
		data, at := f.data, t.sent
		t.sent += step
		f.unlocked(func() {
			if lend {
				data.lend(t.to, at, step, &f.sums)
			} else if _, err = source.ReadAt(buf, at); err == nil {
				_, err = t.to.Write(buf)
			}
			lend = lend && t.to.CanLend()
		})
		f.changed.Broadcast()
		f.showUpload()
	}
	t.err, t.ended = err, true
	f.showUpload()
	f.changed.Broadcast()
}

// cacheOnly reports whether a write type keeps the file from the under file system.
func (f *localFile) cacheOnly() bool {
	return !f.stored() && (f.info.MountID != 0 || f.files.opts.Type == client.MustCache)
}

func (x *Files) begin(ctx context.Context, path string, cacheOnly bool) (client.Info, *client.Writer, error) {
	info, err := x.fs.Reserve(ctx)
	if err != nil {
		return info, nil, err
	}
	info.Path = path
	to := x.fs.Fill(ctx, info, client.AsyncThrough) // to the cache: the write type counts when it is published
	if cacheOnly {
		to.SkipSpareCopies()
	}
	return info, to, nil
}

// endTransfer stops what is under way, and gives it back if what it has sent is the beginning of some spans.
func (f *sendingFile) endTransfer(spans extent.Spans) *transfer {
	t := f.transfer
	if t == nil {
		return nil
	}
	t.stopping = true
	f.changed.Broadcast()
	for !t.ended {
		f.changed.Wait()
	}
	if f.transfer != t { // another caller has it
		return nil
	}
	f.transfer = nil
	if t.err == nil && !t.spoiled && len(spans) > 0 && spans[0].From == t.from && spans[0].To >= t.from+t.sent {
		return t
	}
	go f.files.discard(t, f)
	return nil
}

// discard has the workers forget a transfer. of is the file that has noted it, or nil.
func (x *Files) discard(t *transfer, of *sendingFile) {
	if t.to == nil {
		return
	}
	t.to.Cancel()
	if of != nil {
		of.unfill(t.info.ID, t.sent)
		return
	}
	_ = x.free(filling{t.info.ID, t.info.BlockSize, t.sent, t.info.ClusterID}) // or the masters do, a day later
}

// send makes new bytes of some spans of the file, in its turn. With inline a few of them go to no worker.
func (f *sendingFile) send(ctx context.Context, from io.ReaderAt, spans extent.Spans, inline bool) (b client.NewBytes, err error) {
	if len(f.Released) > 0 {
		return b, cmp.Or(f.lostParts(), errReleased)
	}
	if len(f.Unchanged) > 0 { // the data file does not have the bytes that are to be sent
		f.endTransfer(nil)
	}
	s := shipment{path: f.info.Path, from: newSpanReader(from, spans), inline: inline, cacheOnly: f.cacheOnly(), begun: f.endTransfer(spans), file: f}
	if to, written := f.Written.Next(0, noEnd); len(f.Unchanged) == 0 && written && len(spans) == 1 && spans[0].From == 0 && to >= spans[0].To {
		s.data, s.sums = f.data, &f.sums
	}
	if s.begun != nil {
		f.finishing = s.begun.wholeBlocks(spans[0].To - spans[0].From)
		f.showUpload()
	}
	f.unlocked(func() { b, err = f.files.send(ctx, s) })
	f.finishing = uploadSource{}
	return b, err
}

// shipment is bytes that are to go to the cluster.
type shipment struct {
	path   string
	from   spanReader
	inline bool      // a few bytes go along with the call
	begun  *transfer // nil: none of them is sent
	data   *dataFile // has all of them at their offsets, and can be lent to a worker; nil: no file has
	sums   *checksums
	file   *sendingFile // notes each new transfer; nil: none does

	cacheOnly bool // see [localFile.cacheOnly]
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
	for try, t := 1, s.begun; ; try, t = try+1, nil {
		var err error
		if t == nil {
			t = &transfer{}
			if t.info, t.to, err = x.begin(ctx, s.path, s.cacheOnly); err == nil && s.file != nil {
				s.file.fills(t.info, size)
			}
		}
		if err == nil {
			if err = s.sendRest(t); err == nil {
				if s.file != nil && t.to.LacksCopy() {
					s.file.lacksCopy.Store(true)
				}
				return client.NewBytes{ID: t.info.ID, Size: size}, nil
			}
		}
		if errors.Is(err, syscall.ENOSPC) {
			x.discard(t, s.file) // at once: the room may be wanted for a smaller piece
			return client.NewBytes{}, noRoom{err}
		}
		go x.discard(t, s.file)
		if try == tries || ctx.Err() != nil || errors.Is(err, syscall.ESTALE) {
			return client.NewBytes{}, err
		}
	}
}

func (s shipment) sendRest(t *transfer) error {
	size := s.from.size()
	t.to.ResendFrom(s.from)
	for t.sent < size && s.data != nil && t.to.CanLend() {
		n := min(t.info.BlockSize, size-t.sent)
		s.data.lend(t.to, t.sent, n, s.sums)
		t.sent += n
	}
	buf := make([]byte, min(piece, size-t.sent))
	for t.sent < size {
		part := buf[:min(int64(len(buf)), size-t.sent)]
		if _, err := s.from.ReadAt(part, t.sent); err != nil {
			return err
		}
		t.sent += int64(len(part))
		if _, err := t.to.Write(part); err != nil {
			return err
		}
	}
	return t.to.Finish()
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
