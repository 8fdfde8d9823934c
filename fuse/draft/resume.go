package draft

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/extent"

	"golang.org/x/sys/unix"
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
func (f *sendingFile) note() error { return f.noteAs(f.info, f.changes) }

// noteAs has it take the file for a version with changes.
func (f *sendingFile) noteAs(info client.Info, c changes) error {
	if f.files.journal == nil {
		return nil
	}
	return f.noteState(f.stateAs(info, c))
}

func (f *sendingFile) stateAs(info client.Info, c changes) *state {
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

func (f *sendingFile) noteState(s *state) error {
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
func (f *sendingFile) noteIfPossible() { _ = f.note() }

// OpenNumbers lists the files that are open.
func (x *Files) OpenNumbers() (numbers []int64) {
	for _, f := range x.openFiles() {
		numbers = append(numbers, f.number)
	}
	return numbers
}

// listData returns the names of the data files in a folder, by the number of their draft.
func listData(dir string) (map[int64][]string, error) {
	entries, err := os.ReadDir(dir)
	names := make(map[int64][]string)
	for _, e := range entries {
		first, _, _ := strings.Cut(e.Name(), ".")
		if number, err := strconv.ParseInt(first, 10, 64); err == nil {
			names[number] = append(names[number], filepath.Join(dir, e.Name()))
		}
	}
	return names, err
}

// resume opens the segments that an earlier process left under some of these names. They must have the written ranges.
func (d *dataFile) resume(names []string, written extent.Spans) (err error) {
	defer func() {
		if err != nil {
			for _, s := range d.segments {
				s.file.Close()
			}
		}
	}()
	plain := d.files.nameOf(d.number)
	d.split = !slices.Contains(names, plain)
	for _, name := range names {
		if start, _ := strconv.ParseInt(strings.TrimPrefix(name, plain+"."), 10, 64); name == d.nameOf(start) {
			if err := d.reopen(start); err != nil {
				return err
			}
		}
	}
	for _, s := range d.segments {
		_, next := d.find(s.start)
		s.end = min(s.end, next)
	}
	for _, span := range written {
		for at := span.From; at < span.To; {
			s, _ := d.find(at)
			if s == nil || s.end <= at {
				return fmt.Errorf("%s lacks the bytes at %d: %w", plain, at, io.ErrUnexpectedEOF)
			}
			at = s.end
		}
	}
	return nil
}

// reopen opens a segment. The journal does not say which ones were offered to a worker, so each that may have been is frozen.
func (d *dataFile) reopen(start int64) error {
	file, err := openData(d.nameOf(start), 0)
	if err != nil {
		return err
	}
	var st unix.Stat_t
	err = unix.Fstat(int(file.Fd()), &st)
	s := &segment{file: file, start: start, end: start + st.Size, frozen: d.split && (st.Size <= d.blockSize || st.Nlink > 1)}
	d.segments = slices.Insert(d.segments, d.after(start), s)
	return err
}

// removeUnusedDataLocked removes the data files that an earlier process left, and that no file goes on with.
func (x *Files) removeUnusedDataLocked(left map[int64][]string) {
	for number, names := range left {
		used := make(map[string]bool)
		if f := x.mu.numbers[number]; f != nil && f.data != nil {
			for _, s := range f.data.segments {
				used[f.data.nameOf(s.start)] = true
			}
		}
		for _, name := range names {
			if !used[name] {
				os.Remove(name)
			}
		}
	}
}
