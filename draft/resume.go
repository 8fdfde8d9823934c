package draft

import (
	"errors"
	"os"
)

// Resume has the files outlive this process, in a folder of their own, and goes on with those that an earlier one left there, if they are
// still known by their numbers. It is called before anything else.
func (x *Files) Resume(dir string, known map[int64]bool) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	j, files, err := openJournal(dir)
	if err != nil {
		return err
	}
	x.opts.Dir, x.journal = dir, j
	x.mu.Lock()
	defer x.mu.Unlock()
	for number, s := range files {
		if !known[number] {
			_ = j.note(entry{File: number, Forgotten: true})
			continue
		}
		f, err := x.resume(number, s)
		if err != nil {
			continue
		}
		x.addLocked(f)
		if f.sent != 0 {
			x.mu.versions[f.sent] = f // it may be published
		}
	}
	x.releaseEarlierClaims()
	return x.removeUnusedDataLocked()
}

// resume is the file that an earlier process wrote. Without its bytes there is none.
func (x *Files) resume(number int64, s *state) (*File, error) {
	f := newFile(x, s.Published.info())
	f.number, f.opens, f.resumed, f.sent = number, s.Opens, s.Opens > 0, s.Sent
	f.removed, f.whole, f.dirty = s.Removed, s.Whole, s.Dirty
	f.based, f.length, f.time, f.written = s.Based, s.Length, s.Time, s.Written
	f.unannounced.Store(s.Unannounced)
	if len(f.written) == 0 {
		return f, nil
	}
	var err error
	f.data, err = os.OpenFile(x.nameOf(number), os.O_RDWR, 0)
	return f, err
}

// Resumed says whether an earlier process had the file open, and this one goes on with it.
func (f *File) Resumed() bool { return f.resumed }

// End removes what [Files.Resume] would go on with: no program has a file open any more.
func (x *Files) End() error {
	x.endClaims()
	if x.journal == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, data := range x.mu.spares {
		data.Close()
	}
	return errors.Join(x.journal.close(), os.RemoveAll(x.opts.Dir))
}

// note has the next process know what the file is now.
func (f *File) note() error {
	if f.files.journal == nil {
		return nil
	}
	s := &state{
		Published: versionOf(f.info), Sent: f.sent, Removed: f.removed, Whole: f.whole, Dirty: f.dirty, Based: f.based, Length: f.length, Time: f.time, Written: f.written,
		Unannounced: f.unannounced.Load(),
	}
	return f.files.journal.note(s.entry(f.number))
}

// noteIfPossible is for changes that cannot be taken back. If the journal is not written, they are lost only if this process is killed.
func (f *File) noteIfPossible() { _ = f.note() }
