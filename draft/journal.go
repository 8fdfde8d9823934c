package draft

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"goosefs/client"
)

// A process may be killed while files are written. What they are is in a journal, and their bytes in files with names, so that the next
// process goes on with them, see [Files.Resume]. Both are to outlive a process, not the host: nothing is synced.

// journalMost is how many bytes the journal gets before it is written anew.
const journalMost = 64 << 20

// journal notes each change of a file, after the bytes were written and before anybody is told. Its methods do nothing if it is nil.
type journal struct {
	path string
	dir  *os.File // locked, so that nobody removes it for its age

	mu   sync.Mutex
	file *os.File
	size int64
	most int64
}

// entry is a line of the journal.
type entry struct {
	File      int64     // its number
	Now       *state    `json:",omitempty"` // all but Opens
	Opens     *int      `json:",omitempty"`
	Written   *span     `json:",omitempty"` // and so the last change was at Time
	Time      time.Time `json:",omitzero"`
	Forgotten bool      `json:",omitempty"`
}

// state is what the next process must know of a file.
type state struct {
	Opens     int         `json:",omitempty"`
	Published client.Info // without what the masters tell anew
	Sent      int64       `json:",omitempty"` // see [File]
	Removed   bool        `json:",omitempty"`
	Whole     bool        `json:",omitempty"`
	Dirty     bool        `json:",omitempty"`
	Based     int64       `json:",omitempty"`
	Length    int64       `json:",omitempty"`
	Time      time.Time
	Written   ranges `json:",omitempty"`
}

// apply is what an entry makes of the files.
func (e entry) apply(files map[int64]*state) {
	s := files[e.File]
	switch {
	case e.Forgotten:
		delete(files, e.File)
	case e.Now != nil:
		if s != nil {
			e.Now.Opens = s.Opens
		}
		files[e.File] = e.Now
	case s == nil:
	case e.Opens != nil:
		s.Opens = *e.Opens
	case e.Written != nil:
		s.Written = s.Written.add(e.Written.From, e.Written.To)
		s.Length, s.Dirty, s.Time = max(s.Length, e.Written.To), true, e.Time
	}
}

// openJournal opens the journal of a folder, and tells what it says.
func openJournal(dir string) (*journal, map[int64]*state, error) {
	lock, err := os.Open(dir)
	if err != nil {
		return nil, nil, err
	}
	j := &journal{path: filepath.Join(dir, "journal"), dir: lock}
	files, err := j.read()
	if err == nil {
		err = syscall.Flock(int(lock.Fd()), syscall.LOCK_SH)
	}
	if err == nil {
		err = j.rewrite(files)
	}
	return j, files, err
}

func (j *journal) read() (map[int64]*state, error) {
	files := make(map[int64]*state)
	file, err := os.Open(j.path)
	if errors.Is(err, fs.ErrNotExist) {
		return files, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	for lines := json.NewDecoder(file); ; {
		var e entry
		switch err := lines.Decode(&e); {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF): // the last one may be half written: nobody was told
			return files, nil
		case err != nil:
			return nil, err
		}
		e.apply(files)
	}
}

// rewrite puts a journal in the place of the one that is there, which says only what files are now.
func (j *journal) rewrite(files map[int64]*state) error {
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	for number, s := range files {
		if err := errors.Join(lines.Encode(entry{File: number, Now: s}), lines.Encode(entry{File: number, Opens: &s.Opens})); err != nil {
			return err
		}
	}
	next := j.path + ".next"
	file, err := os.OpenFile(next, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(text.Bytes())
	if err == nil {
		err = os.Rename(next, j.path)
	}
	if err != nil {
		return errors.Join(err, file.Close())
	}
	if j.file != nil {
		j.file.Close()
	}
	j.file, j.size = file, int64(text.Len())
	j.most = max(journalMost, 2*j.size)
	return nil
}

func (j *journal) note(e entry) error {
	if j == nil {
		return nil
	}
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if _, err := j.file.WriteAt(append(line, '\n'), j.size); err != nil {
		return errors.Join(err, j.file.Truncate(j.size))
	}
	j.size += int64(len(line)) + 1
	if j.size < j.most {
		return nil
	}
	files, err := j.read()
	if err == nil {
		err = j.rewrite(files)
	}
	if err != nil {
		j.most = 2 * j.size // the one that is there is as good
	}
	return nil
}

func (j *journal) close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return errors.Join(j.file.Close(), j.dir.Close())
}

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
			os.Remove(x.nameOf(number))
			continue
		}
		f, err := x.resume(number, s)
		if err != nil {
			continue
		}
		x.mu.numbers[number], x.mu.versions[f.published] = f, f
		if f.sent != 0 {
			x.mu.versions[f.sent] = f // it may be published
		}
	}
	return nil
}

// resume is the file that an earlier process wrote. Without its bytes there is none.
func (x *Files) resume(number int64, s *state) (*File, error) {
	f := newFile(x, s.Published)
	f.number, f.opens, f.resumed, f.sent = number, s.Opens, s.Opens > 0, s.Sent
	f.removed, f.whole, f.dirty = s.Removed, s.Whole, s.Dirty
	f.based, f.length, f.time, f.written = s.Based, s.Length, s.Time, s.Written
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
	if x.journal == nil {
		return nil
	}
	return errors.Join(x.journal.close(), os.RemoveAll(x.opts.Dir))
}

// nameOf is where the bytes of a file are.
func (x *Files) nameOf(number int64) string {
	return filepath.Join(x.opts.Dir, strconv.FormatInt(number, 10))
}

// note has the next process know what the file is now.
func (f *File) note() error {
	if f.files.journal == nil {
		return nil
	}
	info := f.info
	info.Blocks, info.Xattr, info.ACL, info.DefaultACL = nil, nil, nil, nil
	return f.files.journal.note(entry{File: f.number, Now: &state{
		Published: info, Sent: f.sent, Removed: f.removed, Whole: f.whole, Dirty: f.dirty, Based: f.based, Length: f.length, Time: f.time, Written: f.written,
	}})
}

// noteIfPossible is for changes that cannot be taken back. If the journal is not written, they are lost only if this process is killed.
func (f *File) noteIfPossible() { _ = f.note() }
