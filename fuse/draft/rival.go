package draft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/extent"
)

// Hosts that have all emptied a file may be the ranks of one job, or rivals that each write all of it. The work of ranks is merged, as on a
// local disk. Rivals must not mix, so the shorter one cuts off the rest of the longer one. That needs all of this:
//
//   - both have written the file from its start without a gap, and nobody else has written to it;
//   - they have written different bytes to the same place, which ranks do not;
//   - the shorter one closes its last descriptor of the file, so it has nothing more to write.

// rewriting is the work of a program that has made or emptied the file, for as long as that may become all of it.
type rewriting struct {
	end      int64 // of what is published
	revision int64 // that has those bytes
	differs  bool  // it has overwritten a longer version with other bytes
}

// rewrites says whether the changes go on with a rewrite, if the file is at a revision.
func (f *localFile) rewrites(revision int64) bool {
	r := f.rewriting
	if r == nil || f.Tail != nil || f.Cut != nil && *f.Cut > 0 || r.end > 0 && revision != r.revision {
		return false
	}
	return len(f.Written) == 0 && f.Least == 0 || len(f.Written) == 1 && f.Written[0].From == r.end && f.Written[0].To >= f.Least
}

// rewritten notes that a new version has the changes below an offset.
func (f *localFile) rewritten(info client.Info, upTo int64) {
	if !f.rewrites(info.Revision - 1) {
		f.rewriting = nil
		return
	}
	f.rewriting.end, f.rewriting.revision = max(f.rewriting.end, min(upTo, f.Written.End())), info.Revision
}

// Cooperate notes that a program works on the file together with others, as it does under a lock. So it is not their rival.
func (f *localFile) Cooperate() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rewriting = nil
}

// ReadByWriter is called when a program reads the file by a descriptor that also writes. One that sees the work of others cooperates.
func (f *localFile) ReadByWriter() {
	f.mu.RLock()
	sees := f.rewriting != nil && f.kept(f.info.Length) > f.rewriting.end
	if f.mu.RUnlock(); sees {
		f.Cooperate()
	}
}

// endsInside says whether a patch is that of a rewrite, and is shorter than what others have written since.
func endsInside(p client.Patch, latest client.Info) bool {
	return p.Rewrite && len(p.Writes) > 0 && extent.Spans(p.Writes).End() < latest.Length
}

// compare finds out whether the patch of a rewrite differs from the latest version, and says whether it replaces that.
func (f *File) compare(ctx context.Context, p client.Patch, latest client.Info, why occasion) (replaces bool, err error) {
	r := f.rewriting
	if r == nil {
		return false, nil
	}
	if !r.differs {
		version, written := f.files.fs.OpenChecked(latest), f.checked()
		defer version.Close()
		var differs bool
		switch f.unlocked(func() { differs, err = overwrites(written, versionReader{ctx, version}, p.Writes[0]) }); {
		case errors.Is(err, syscall.ESTALE):
			return false, err
		case err != nil: // which must not look like an answer of the masters
			return false, fmt.Errorf("cannot compare %s with what another host has written: %v: %w", latest.Path, err, syscall.EIO)
		}
		r.differs = differs
	}
	return r.differs && r.end == 0 && why == closing && f.isOver(r), nil
}

// isOver says whether a close ends a rewrite.
func (f *File) isOver(r *rewriting) bool {
	over := true
	if last := f.turn.last; last != nil {
		f.unlocked(func() { over = last() })
	}
	return over && f.rewriting == r
}

// overwrites says whether written bytes differ from those of a version. Zeros there do not count: a rank may have left them for another.
func overwrites(written, version io.ReaderAt, in extent.Span) (bool, error) {
	size := min(piece, in.To-in.From)
	ours, theirs := make([]byte, size), make([]byte, size)
	for at := in.From; at < in.To; at += size {
		n := min(size, in.To-at)
		if _, err := written.ReadAt(ours[:n], at); err != nil {
			return false, err
		}
		if _, err := version.ReadAt(theirs[:n], at); err != nil {
			return false, err
		}
		for i, b := range theirs[:n] {
			if b != 0 && b != ours[i] {
				return true, nil
			}
		}
	}
	return false, nil
}

// cutRival ends a rewrite that was published before its close, by fsync for example. The file stays as it is if anybody has written since.
func (f *File) cutRival(ctx context.Context) error {
	r := f.rewriting
	if r == nil || !r.differs || f.Dirty || f.stage == removed || !f.info.Rewritten || f.info.Revision != r.revision || f.info.Length <= r.end {
		return nil
	}
	if !f.isOver(r) {
		return nil
	}
	p := client.Patch{Number: f.info.FileNumber(), Base: r.revision, Cut: new(r.end), Exact: true, Rewrite: true, Modified: f.time, Changed: f.status, Default: f.files.opts.Type}
	var err error
	if p.Bytes, err = f.send(ctx, nil, nil, true); err != nil {
		return err
	}
	done, err := f.apply(ctx, p, &doubt{})
	switch {
	case errors.Is(err, syscall.ESTALE), errors.Is(err, syscall.EIDRM), errors.Is(err, syscall.ENOENT):
		return nil
	case err != nil:
		return err
	}
	f.step(eventOf(done))
	f.adopt(done.Info, true)
	r.revision = done.Revision
	f.noteIfPossible()
	return done.Unstored
}
