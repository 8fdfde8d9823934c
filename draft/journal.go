package draft

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"goosefs/client"
	"goosefs/draft/internal/upload"
	"goosefs/internal/extent"
)

// A process may be killed while files are written. What they are is in a journal, and their bytes in files with names, so that the next
// process goes on with them, see [Files.Resume]. Both are to outlive a process, not the host: nothing is synced.

const (
	journalName = "journal"
	journalMost = 8 << 20 // bytes that it gets before it is written anew
)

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
	File      int64        // its number
	Now       *state       `json:",omitempty"` // all but Opens
	New       *state       `json:",omitempty"` // see old_journal.go
	Opens     *int         `json:",omitempty"`
	Written   *extent.Span `json:",omitempty"` // and so the last change was at Time
	Appended  bool         `json:",omitempty"` // by Request
	Request   uint64       `json:",omitempty"`
	Mapped    bool         `json:",omitempty"` // a mapping has written it
	Unchanged unchanged    `json:",omitempty"` // marks as they are now
	Time      time.Time    `json:",omitzero"`
	Fills     *filling     `json:",omitempty"`
	Freed     int64        `json:",omitempty"` // the id of one
	Forgotten bool         `json:",omitempty"`
}

// state is what the next process must know of a file.
type state struct {
	Opens     int `json:"-"`
	Published version
	Sent      int64 `json:",omitempty"` // see [File]
	Removed   bool  `json:",omitempty"`
	Whole     bool  `json:",omitempty"`
	Dropped   bool  `json:",omitempty"`
	Time      time.Time
	changes
	Doubt    *doubt        `json:",omitempty"`
	Appended uint64        `json:",omitempty"`
	Fillings fillings      `json:",omitempty"`
	Streamed *upload.Saved `json:",omitempty"`
	Length   int64         `json:",omitempty"` // of the file

	form
}

// version is a [client.Info] without what the masters tell anew.
type version struct {
	Path                  string
	ID, Length, BlockSize int64
	Mode                  uint32
	Owner, Group          string
	Modified              time.Time
	Completed, Cacheable  bool
	ReadPolicy            client.ReadPolicy `json:",omitempty"`
	Number, Revision      int64             `json:",omitempty"`
	Patched               bool              `json:",omitempty"`
}

func versionOf(i client.Info) version {
	return version{i.Path, i.ID, i.Length, i.BlockSize, i.Mode, i.Owner, i.Group, i.Modified, i.Completed, i.Cacheable, i.ReadPolicy, i.Number, i.Revision, i.Patched}
}

func (v version) info() client.Info {
	return client.Info{
		Path: v.Path, Name: path.Base(v.Path), ID: v.ID, Length: v.Length, BlockSize: v.BlockSize, Mode: v.Mode, Owner: v.Owner, Group: v.Group,
		Modified: v.Modified, Completed: v.Completed, Cacheable: v.Cacheable, ReadPolicy: v.ReadPolicy,
		Number: v.Number, Revision: v.Revision, Patched: v.Patched,
	}
}

// apply is what an entry that counts makes of the files.
func (e entry) apply(files map[int64]*state) {
	s := files[e.File]
	switch {
	case e.Now != nil || e.New != nil:
		files[e.File] = cmp.Or(e.Now, e.New)
	case s == nil:
	case e.Opens != nil:
		s.Opens = *e.Opens
	case e.Fills != nil:
		s.Fillings = append(s.Fillings, *e.Fills)
	case e.Freed != 0:
		s.Fillings = s.Fillings.without(e.Freed)
	case e.Written == nil:
		s.Unchanged.update(e.Unchanged)
	default:
		if e.Mapped {
			s.byMapping(*e.Written)
			s.Unchanged.clear(e.Written.From, e.Written.To)
			s.Unchanged.update(e.Unchanged)
		} else {
			s.byCall(*e.Written)
		}
		s.write(*e.Written, s.Length, e.Appended)
		s.Length, s.Time, s.Appended = max(s.Length, e.Written.To), e.Time, cmp.Or(e.Request, s.Appended)
	}
}

// openJournal opens the journal of a folder, and tells what it says.
func openJournal(dir string) (*journal, map[int64]*state, error) {
	lock, err := os.Open(dir)
	if err != nil {
		return nil, nil, err
	}
	j := &journal{path: filepath.Join(dir, journalName), dir: lock}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_SH); err != nil {
		return nil, nil, err
	}
	if j.file, err = os.OpenFile(j.path, os.O_CREATE|os.O_WRONLY, 0o600); err != nil {
		return nil, nil, err
	}
	text, err := os.ReadFile(j.path)
	if err != nil {
		return nil, nil, err
	}
	text = wholeLines(text)
	files, needed := make(map[int64]*state), int64(0)
	for _, lines := range linesByFile(text) {
		if err := replay(lines, files); err != nil {
			return nil, nil, err
		}
		needed += int64(len(lines[0]))
	}
	j.size, j.most = int64(len(text)), max(journalMost, 2*needed)
	return j, files, j.file.Truncate(j.size)
}

// wholeLines cuts off a last line that is half written. Nobody was told of that change.
func wholeLines(text []byte) []byte { return text[:bytes.LastIndexByte(text, '\n')+1] }

// linesByFile are the lines that still count: of each file the last state, what was written since, and how often it is open, if it is. They
// are told apart by their beginnings, which is many times faster than to decode them.
func linesByFile(text []byte) (files [][][]byte) {
	type kept struct {
		lines [][]byte
		opens []byte
	}
	all := make(map[string]*kept)
	for line := range bytes.Lines(text) {
		file, rest, _ := bytes.Cut(line, []byte(","))
		isState := bytes.HasPrefix(rest, []byte(`"Now"`)) || bytes.HasPrefix(rest, []byte(`"New"`))
		switch k := all[string(file)]; {
		case isState && k == nil:
			all[string(file)] = &kept{lines: [][]byte{line}}
		case k == nil:
		case isState:
			k.lines = append(k.lines[:0], line)
		case bytes.HasPrefix(rest, []byte(`"Forgotten"`)):
			delete(all, string(file))
		case bytes.HasPrefix(rest, []byte(`"Opens":0`)):
			k.opens = nil
		case bytes.HasPrefix(rest, []byte(`"Opens"`)):
			k.opens = line
		default:
			k.lines = append(k.lines, line)
		}
	}
	for _, k := range all {
		if k.opens != nil {
			k.lines = append(k.lines, k.opens)
		}
		files = append(files, k.lines)
	}
	return files
}

func replay(lines [][]byte, files map[int64]*state) error {
	for _, line := range lines {
		var e entry
		if err := json.Unmarshal(line, &e); err != nil {
			return err
		}
		e.apply(files)
	}
	return nil
}

// rewrite puts a journal in the place of the one that is there, which says only what files are now.
func (j *journal) rewrite() error {
	before, err := os.ReadFile(j.path)
	if err != nil {
		return err
	}
	var text bytes.Buffer
	open := make(map[int64]*state)
	for _, lines := range linesByFile(before) {
		if len(lines) == 1 {
			text.Write(lines[0])
		} else if err := replay(lines, open); err != nil {
			return err
		}
	}
	lines := json.NewEncoder(&text)
	for number, s := range open {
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
	j.file.Close()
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
	if err := j.rewrite(); err != nil {
		j.most = 2 * j.size // the one that is there is as good
	}
	return nil
}

func (j *journal) close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return errors.Join(j.file.Close(), j.dir.Close())
}
