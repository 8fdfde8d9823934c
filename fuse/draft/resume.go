package draft

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"goosefs/internal/client"
)

// Resume has the files outlive this process, in a folder of their own, and goes on with those that an earlier one left there, if they are
// still known by their numbers. It is called before anything else.
func (x *Files) Resume(dir string, known map[int64]bool) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	x.ledger().Resume(filepath.Join(dir, ledgerFile))
	names, err := listData(dir)
	if err != nil {
		return err
	}
	j, c, err := openJournal(dir)
	if err != nil {
		return err
	}
	files := c.files
	for number, s := range files {
		if known[number] && s.isOld() && (s.Opens > 0 || s.Dirty || s.Removed) {
			return errors.Join(fmt.Errorf("%s: %w", s.Published.Path, ErrOldDraft), j.close())
		}
	}
	if c.damaged {
		if err := x.parkDamaged(dir, j, c, names); err != nil {
			return errors.Join(err, j.close())
		}
	}
	x.opts.Dir, x.journal = dir, j
	x.mu.Lock()
	defer x.mu.Unlock()
	for number, s := range files {
		unused, inDoubt := s.left()
		if !known[number] || s.isOld() {
			for _, left := range slices.Concat(unused, inDoubt) {
				go x.free(left)
			}
			x.dropEarlier(number, s, errNotPublished)
			continue
		}
		f, err := x.resume(number, s, names[number])
		f.fillings = slices.Concat(unused, inDoubt)
		for _, left := range unused { // when all is set up. The bytes are sent anew
			defer func() { go f.unfill(left.ID, 0) }()
		}
		if err != nil {
			x.dropEarlier(number, s, err)
			continue
		}
		if x.addLocked(f); f.opens > 0 {
			x.mu.open[f] = true
		}
		if f.sent != 0 {
			x.mu.versions[f.sent] = f // it may be published
		}
		f.resumeThrough(s.Streamed)
	}
	x.removeUnusedDataLocked(names)
	return nil
}

// resume is the file that an earlier process wrote. Without its bytes there is none.
func (x *Files) resume(number int64, s *state, names []string) (*File, error) {
	f := newFile(x, s.Published.info())
	f.number, f.opens, f.resumed, f.sent, f.dropped = number, s.Opens, s.Opens > 0, s.Sent, s.Dropped
	f.changes, f.doubt, f.appended, f.whole, f.time = s.changes, s.Doubt, s.Appended, s.Whole, s.Time
	if f.status = s.Time; s.Time.After(time.Now()) { // a program has set it
		f.status = time.Now()
	}
	f.pledge = s.pledge()
	f.mappable.Store(f.resumed) // it may be
	f.cached.addAll()
	if f.Anew {
		f.rewriting = &rewriting{}
	}
	switch {
	case s.Removed:
		f.stage = removed
	case f.resumed: // it may be withheld
		f.stage, f.closedAt = unfinished, time.Now()
	}
	if len(f.Written) == 0 {
		return f, nil
	}
	f.data, f.held = x.newData(number, f.info.BlockSize), f.Written.Bytes()
	return f, f.data.resume(names, f.local())
}

// Resumed says whether an earlier process had the file open, and this one goes on with it.
func (f *File) Resumed() bool { return f.resumed }

// End removes what [Files.Resume] would go on with: no program has a file open any more. Saved drafts stay for the next mount.
func (x *Files) End() error {
	if x.journal == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, data := range x.mu.spares {
		data.Close()
	}
	err := x.journal.close()
	if c, _ := readAbandoned(x.opts.Dir); len(c.saved()) > 0 {
		return errors.Join(err, abandon(x.opts.Dir))
	}
	return errors.Join(err, os.RemoveAll(x.opts.Dir))
}

// note has the next process know what the file is now.
func (f *File) note() error { return f.noteAs(f.info, f.changes) }

// noteAs has it take the file for a version with changes.
func (f *File) noteAs(info client.Info, c changes) error {
	if f.files.journal == nil {
		return nil
	}
	return f.noteState(f.stateAs(info, c))
}

func (f *File) stateAs(info client.Info, c changes) *state {
	s := &state{
		Published: versionOf(info), Sent: f.sent, Removed: f.stage == removed, Whole: f.whole, Dropped: f.dropped, Time: f.time,
		changes: c, Doubt: f.doubt, Appended: f.appended, Length: c.length(info.Length), form: form{Patches: true},
		Fillings: f.fillings, Streamed: f.upload.Save(c.Released),
	}
	if c.Saved {
		s.Origin = f.files.origin()
	}
	return s
}

func (f *File) noteState(s *state) error {
	if err := f.files.journal.note(entry{File: f.number, Now: s}); err != nil {
		return err
	}
	if f.pledge.isBrokenBy(s.pledge()) {
		_ = f.files.journal.sync() // or a power cut has the draft parked
	}
	f.pledge = s.pledge()
	return nil
}

// noteIfPossible is for changes that cannot be taken back. If the journal is not written, they are lost only if this process is killed.
func (f *File) noteIfPossible() { _ = f.note() }

// OpenNumbers lists the files that are open.
func (x *Files) OpenNumbers() (numbers []int64) {
	for _, f := range x.openFiles() {
		numbers = append(numbers, f.number)
	}
	return numbers
}
