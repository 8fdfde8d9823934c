package draft

import (
	"cmp"
	"context"
	"errors"
	"syscall"

	"goosefs/client"
)

const (
	piece     = 1 << 20   // bytes that are sent at once
	aheadFrom = 4 << 20   // bytes that a file has before it is sent while it is written
	backlog   = 128 << 20 // bytes that a writer may be ahead of the workers
	tries     = 4         // to write a file to workers, some of which may die
)

// upload is the way of a file to workers, under an id that is to be its next version.
type upload struct {
	info     client.Info
	to       *client.Writer
	sent     int64 // bytes from the start on that are on their way
	spoiled  bool  // some of them were changed, or did not arrive
	stopping bool  // what follows is sent by others
	ended    bool
	err      error
}

// sendAhead has what is written from an offset on sent, once a file is long, and begins anew if it was sent already.
func (f *File) sendAhead(off int64) {
	if u := f.upload; u != nil {
		u.spoiled = u.spoiled || off < u.sent
		f.changed.Broadcast()
		return
	}
	if f.written.prefix() != f.length || f.length < aheadFrom || f.length > off+piece {
		return // only what is written in order
	}
	u := f.newUpload()
	f.upload = u
	go f.run(u)
}

// waitForRoom returns when the workers have followed far enough. If they take no more it says so.
func (f *File) waitForRoom() error {
	for u := f.upload; u != nil && u == f.upload && !u.ended && !u.spoiled && f.written.prefix()-u.sent > backlog; {
		f.changed.Wait()
	}
	if u := f.upload; u != nil && errors.Is(u.err, syscall.ENOSPC) {
		return u.err
	}
	return nil
}

// run sends the start of a file while it is written.
func (f *File) run(u *upload) {
	ctx := context.Background()
	err := f.begin(ctx, u)
	buf := make([]byte, piece)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		u.to.ResendFrom(f.checked())
	}
	lend := err == nil && u.info.BlockSize <= backlog && u.to.CanLend()
	for err == nil && !u.spoiled && !u.stopping {
		step := int64(piece)
		if lend {
			step = u.info.BlockSize
		}
		if min(f.written.prefix(), f.length)-u.sent < step {
			f.changed.Wait()
			continue
		}
		data, checked, at := f.data, f.checked(), u.sent
		u.sent += step
		f.mu.Unlock()
		if lend {
			u.to.LendChecked(data, step, f.sums.of(at, step))
		} else if _, err = checked.ReadAt(buf, at); err == nil {
			_, err = u.to.Write(buf)
		}
		lend = lend && u.to.CanLend()
		f.mu.Lock()
		f.changed.Broadcast()
	}
	u.err, u.ended = err, true
	f.changed.Broadcast()
}

func (f *File) newUpload() *upload { return &upload{info: client.Info{Path: f.info.Path}} }

func (f *File) begin(ctx context.Context, u *upload) error {
	info, err := f.files.fs.Reserve(ctx)
	if err != nil {
		return err
	}
	info.Path = u.info.Path
	u.info = info
	u.to = f.files.fs.Fill(ctx, u.info, client.AsyncThrough) // to the cache: the write type counts when it is published
	return nil
}

// endUpload stops what is under way, and gives it back if all that was sent is right.
func (f *File) endUpload() *upload {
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
	if u.err == nil && !u.spoiled {
		return u
	}
	f.discard(u)
	return nil
}

// discard has the workers forget an upload.
func (f *File) discard(u *upload) {
	if u.to == nil {
		return
	}
	u.to.Cancel()
	u.info.Length = u.sent
	if u.sent > 0 {
		go f.files.fs.Discard(context.Background(), u.info) // or the masters do, a day later
	}
}

// Publish makes the file at a path, which is where it is now, be what was written. If nothing was, it does nothing.
//
// If another client has changed the file meanwhile, one that was written as a whole replaces what is there. One that was changed in part fails
// with ESTALE: it is made of what is no more. So does one whose path is empty, which says that it is not known where the file is.
func (f *File) Publish(ctx context.Context, path string) error {
	f.publishing.Lock()
	defer f.publishing.Unlock()
	if err := f.announce(ctx, true); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.publishLocked(ctx, path)
}

func (f *File) publishLocked(ctx context.Context, path string) error {
	switch {
	case f.removed, !f.dirty && !f.unfinished:
		return nil
	case !f.dirty:
		return f.finish(ctx, cmp.Or(path, f.info.Path))
	}
	if f.upload == nil && f.files.fs.TakesContent(f.length) {
		if err := f.publish(ctx, path, f.enclose); !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	return f.publish(ctx, path, f.send)
}

// publish makes a version of the bytes that fill brings on their way.
func (f *File) publish(ctx context.Context, path string, fill func(context.Context, *client.Publication) error) error {
	p := client.Publication{Path: cmp.Or(path, f.info.Path), Over: client.OverThisFile, Replaces: f.info.ID, Mode: f.info.Mode, Modified: f.time, Default: f.files.opts.Type, Quiet: f.unfinished}
	err := fill(ctx, &p)
	if errors.Is(err, syscall.ESTALE) && f.readSent(ctx, p.Path) {
		p.Replaces = f.info.ID
		err = fill(ctx, &p)
	}
	if err != nil {
		return err
	}
	before := f.sent
	f.sent = p.Written.ID
	f.noteIfPossible()
	info, err := f.files.fs.Publish(ctx, p)
	if errors.Is(err, syscall.ESTALE) || errors.Is(err, syscall.ENOENT) {
		info, err = f.resolve(ctx, p, before, f.whole && path != "", err)
	}
	if errors.Is(err, errors.ErrUnsupported) { // it is known that this one is not published
		f.sent = before
	}
	if err != nil || f.removed {
		return err
	}
	f.files.republished(f, info.ID)
	length := f.length
	f.rebase(info)
	f.length, f.unfinished = length, false
	f.noteIfPossible()
	return nil
}

// readSent has the file be read from what an earlier process published, if that was killed before it could note so: the version before is gone,
// and what was written since is here.
func (f *File) readSent(ctx context.Context, path string) bool {
	if f.sent == 0 {
		return false
	}
	now, err := f.files.fs.Stat(ctx, path, client.StatOptions{})
	if err != nil || now.ID != f.sent {
		return false
	}
	f.closeBase()
	f.info = now
	return true
}

// resolve publishes a file that is not at its path any more. What is there may be what an earlier try published, of which no answer came.
func (f *File) resolve(ctx context.Context, p client.Publication, earlier int64, mayReplace bool, why error) (client.Info, error) {
	now, err := f.files.fs.Stat(ctx, p.Path, client.StatOptions{})
	switch {
	case errors.Is(err, syscall.ENOENT):
		f.removed = true
		return f.info, nil
	case err != nil:
		return client.Info{}, err
	case earlier != 0 && now.ID == earlier:
		p.Replaces = earlier
		return f.files.fs.Publish(ctx, p)
	case !mayReplace:
		return client.Info{}, why
	}
	p.Over, p.Quiet = client.OverAnyFile, false
	return f.files.fs.Publish(ctx, p)
}

// lockedReader reads a file for somebody who holds its lock.
type lockedReader struct {
	ctx context.Context
	*File
}

// ReadAt implements [io.ReaderAt].
func (r lockedReader) ReadAt(p []byte, off int64) (int, error) { return r.readAt(r.ctx, p, off) }

func (f *File) content(ctx context.Context) ([]byte, error) {
	all := make([]byte, f.length)
	if n, err := f.readAt(ctx, all, 0); n < len(all) {
		return nil, err
	}
	return all, nil
}

// enclose puts all of a small file into its publication.
func (f *File) enclose(ctx context.Context, p *client.Publication) (err error) {
	if p.Content, err = f.content(ctx); err != nil {
		return err
	}
	p.Written, err = f.files.fs.Reserve(ctx)
	p.Written.Length = f.length
	return err
}

// send brings all of the file to workers. One that dies takes bytes along, which are here still.
func (f *File) send(ctx context.Context, p *client.Publication) error {
	u := f.endUpload()
	for try := 1; ; try++ {
		var err error
		if u == nil {
			u = f.newUpload()
			err = f.begin(ctx, u)
		}
		if err == nil {
			err = f.sendRest(ctx, u)
		}
		if err == nil {
			u.info.Length = f.length
			p.Written = u.info
			return nil
		}
		f.discard(u)
		u = nil
		if try == tries || ctx.Err() != nil || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.ESTALE) {
			return err
		}
	}
}

func (f *File) sendRest(ctx context.Context, u *upload) error {
	u.to.ResendFrom(lockedReader{ctx, f})
	for u.sent < f.length && f.written.prefix() >= f.length && u.to.CanLend() {
		n := min(u.info.BlockSize, f.length-u.sent)
		u.to.LendChecked(f.data, n, f.sums.of(u.sent, n))
		u.sent += n
	}
	buf := make([]byte, min(piece, f.length-u.sent))
	for u.sent < f.length {
		part := buf[:min(int64(len(buf)), f.length-u.sent)]
		if n, err := f.readAt(ctx, part, u.sent); n < len(part) {
			return err
		}
		if _, err := u.to.Write(part); err != nil {
			return err
		}
		u.sent += int64(len(part))
	}
	return u.to.Finish()
}
