package draft

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"goosefs/fuse/salvage"
	"goosefs/internal/client"
	"goosefs/internal/extent"
)

// A process may be killed while files are written. What they are is in a journal, and their bytes in files with names, so that the next
// process goes on with them, see [Files.Resume]. That needs no sync. What is to outlive the host too is synced by save.go.

const (
	journalName = "journal"
	markName    = "synced" // has the length of the journal at the last save, as a mark of package salvage
	journalMost = 8 << 20  // bytes that it gets before it is written anew
)

// journal notes each change of a file, after the bytes were written and before anybody is told. Its methods do nothing if it is nil.
// [entry.line] has the form of its lines.
type journal struct {
	path string
	dir  *os.File // locked, so that nobody removes it for its age

	mu      sync.Mutex
	file    *os.File
	size    int64
	most    int64
	durable bool // it has been synced, and so must be the one that replaces it
}

// entry is a line of the journal.
type entry struct {
	File      int64        // its number
	Now       *state       `json:",omitempty"` // all but Opens
	New       *state       `json:",omitempty"` // see [state.isOld]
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
	Doubt    *doubt       `json:",omitempty"`
	Appended uint64       `json:",omitempty"`
	Fillings fillings     `json:",omitempty"`
	Streamed *savedUpload `json:",omitempty"`
	Length   int64        `json:",omitempty"` // of the file
	Origin   Origin       `json:",omitzero"`  // if it is saved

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
		if s.Unsaved.IsZero() {
			s.Unsaved = e.Time
		}
		s.Length, s.Time, s.Appended = max(s.Length, e.Written.To), e.Time, cmp.Or(e.Request, s.Appended)
	}
}

// openJournal opens the journal of a folder, and tells what it says. A damaged one is left as it is.
func openJournal(dir string) (j *journal, c contents, err error) {
	j = &journal{path: filepath.Join(dir, journalName)}
	if j.dir, err = os.Open(dir); err != nil {
		return nil, c, err
	}
	if err = syscall.Flock(int(j.dir.Fd()), syscall.LOCK_SH); err == nil {
		j.file, err = os.OpenFile(j.path, os.O_CREATE|os.O_WRONLY, 0o600)
	}
	var text []byte
	if err == nil {
		text, err = readText(j.path)
	}
	if err != nil {
		j.close()
		return nil, c, err
	}
	text = withoutHalfLine(text)
	c = readJournal(text, len(text))
	j.size, j.most, j.durable = int64(len(text)), max(journalMost, 2*c.needed), len(c.saved()) > 0
	return j, c, j.file.Truncate(j.size)
}

// rewrite puts a journal in the place of the one that is there, which says only what files are now.
func (j *journal) rewrite() error {
	before, err := readText(j.path)
	if err != nil {
		return err
	}
	var text []byte
	open := make(map[int64]*state)
	all, damaged := linesByFile(before, len(before))
	if damaged {
		return errDamagedJournal // which the next process must find
	}
	for _, of := range all {
		if len(of.lines) == 1 {
			text = append(text, of.lines[0]...)
		} else if err := replay(of.lines, open); err != nil {
			return err
		}
	}
	return j.replace(text, open)
}

// replace makes the journal some lines, and the states of some files.
func (j *journal) replace(text []byte, files map[int64]*state) (err error) {
	for number, s := range files {
		for _, e := range []entry{{File: number, Now: s}, {File: number, Opens: &s.Opens}} {
			line, err := e.line()
			if err != nil {
				return err
			}
			text = append(text, line...)
		}
	}
	next := j.path + ".next"
	file, err := os.OpenFile(next, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if _, err = file.Write(text); err == nil {
		err = j.prepareSuccessor(file)
	}
	if err == nil {
		err = os.Rename(next, j.path)
	}
	if err != nil {
		return errors.Join(err, file.Close())
	}
	j.file.Close()
	j.file, j.size = file, int64(len(text))
	j.most = max(journalMost, 2*j.size)
	if j.durable && j.dir.Sync() == nil {
		_ = j.mark(j.size) // or the next save does
	}
	return nil
}

// prepareSuccessor makes it safe to lose power during the rename. The mark must not be ahead of either journal.
func (j *journal) prepareSuccessor(next *os.File) error {
	if !j.durable {
		if err := os.Remove(j.markPath()); !errors.Is(err, os.ErrNotExist) { // an earlier process may have left one
			return err
		}
		return nil
	}
	return errors.Join(next.Sync(), j.mark(0))
}

func (j *journal) note(e entry) error {
	if j == nil {
		return nil
	}
	line, err := e.line()
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if _, err := j.file.WriteAt(line, j.size); err != nil {
		return errors.Join(err, j.file.Truncate(j.size))
	}
	j.size += int64(len(line))
	if j.size < j.most {
		return nil
	}
	if err := j.rewrite(); err != nil {
		j.most = 2 * j.size // the one that is there is as good
	}
	return nil
}

// sync returns when the disk has all entries so far. Others are noted meanwhile.
func (j *journal) sync() error {
	j.mu.Lock()
	file, size := j.file, j.size
	j.durable = true
	j.mu.Unlock()
	err := file.Sync()
	j.mu.Lock()
	defer j.mu.Unlock()
	if file != j.file { // its successor is synced
		return nil
	}
	if err != nil {
		return err
	}
	return j.mark(size)
}

func (j *journal) markPath() string { return filepath.Join(filepath.Dir(j.path), markName) }

func (j *journal) mark(size int64) error {
	file, err := os.OpenFile(j.markPath(), os.O_CREATE|os.O_WRONLY|syscall.O_DSYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(salvage.Mark(nil, uint64(size)))
	return errors.Join(err, file.Close())
}

func (j *journal) close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return errors.Join(j.file.Close(), j.dir.Close())
}

// A line of the journal is a JSON object. Its first key is File, and its last one has the CRC-32 of all before it. Release 0.7 writes no
// checksum, and ignores it.
const (
	lineStart = `{"File":`
	sumStart  = `,"Sum":"`
	sumSize   = len(sumStart + "01234567" + "\"}\n")
)

var errDamagedJournal = errors.New("the journal of the mount's drafts is damaged; check the disk")

func (e entry) line() ([]byte, error) {
	object, err := json.Marshal(e)
	if err != nil {
		return nil, err
	}
	return appendSum(object[:len(object)-1], object[:len(object)-1]), nil
}

func appendSum(b, of []byte) []byte {
	return fmt.Appendf(b, sumStart+"%08x\"}\n", crc32.ChecksumIEEE(of))
}

// decodeLine returns the line at the beginning of some bytes, and its size. That is 0 if there is none.
func decodeLine(b []byte) (line []byte, size int) {
	if !bytes.HasPrefix(b, []byte(lineStart)) {
		return nil, 0
	}
	line = b[:bytes.IndexByte(b, '\n')+1]
	if at := len(line) - sumSize; at > 0 && bytes.Equal(line[at:], appendSum(make([]byte, 0, sumSize), line[:at])) ||
		!bytes.Contains(line, []byte(sumStart)) && json.Valid(line) {
		return line, len(line)
	}
	return nil, 0
}

func readText(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	return salvage.Read(file, info.Size()), nil
}

// withoutHalfLine cuts off the beginning of a line that a killed process was writing. Nobody was told of that change. Any other end stays.
func withoutHalfLine(text []byte) []byte {
	end := bytes.LastIndexByte(text, '\n') + 1
	half := text[end:]
	begins := bytes.HasPrefix(half, []byte(lineStart)) || bytes.HasPrefix([]byte(lineStart), half)
	if !begins || slices.ContainsFunc(half, func(b byte) bool { return b < ' ' || b == 0xff }) || len(half) > 0 && json.Valid(half[:len(half)-1]) {
		return text
	}
	return text[:end]
}

// contents are what a journal says.
type contents struct {
	files   map[int64]*state
	needed  int64          // bytes of their states
	damaged bool           // some lines are lost, of whichever files
	suspect map[int64]bool // the files that have no state behind the damage
}

// saved are the files that a mount is to recover.
func (c contents) saved() map[int64]*state {
	saved := maps.Clone(c.files)
	maps.DeleteFunc(saved, func(_ int64, s *state) bool { return !s.pledge().saved })
	return saved
}

// readJournal reads a journal that must be intact up to an offset.
func readJournal(text []byte, promised int) contents {
	c := contents{files: map[int64]*state{}, suspect: map[int64]bool{}}
	var all map[int64]*fileLines
	all, c.damaged = linesByFile(text, promised)
	for number, of := range all {
		if err := replay(of.lines, c.files); err != nil || of.suspect {
			c.damaged, c.suspect[number] = true, true
		}
		c.needed += int64(len(of.lines[0]))
	}
	return c
}

// fileLines are the lines of a file that still count: the last state, what was written since, and how often it is open, if it is.
type fileLines struct {
	lines   [][]byte
	opens   []byte
	suspect bool
}

// linesByFile tells lines apart by their beginnings, which is many times faster than to decode them.
func linesByFile(text []byte, promised int) (all map[int64]*fileLines, damaged bool) {
	all = make(map[int64]*fileLines)
	end := 0
	skipped := func() {
		if end < promised {
			damaged = true
			for _, of := range all {
				of.suspect = true
			}
		}
	}
	for line, at := range salvage.Scan(text, decodeLine) {
		if at.From > end {
			skipped()
		}
		end = at.To
		file, rest, _ := bytes.Cut(line[len(lineStart):], []byte(","))
		number, _ := strconv.ParseInt(string(file), 10, 64)
		isState := bytes.HasPrefix(rest, []byte(`"Now"`)) || bytes.HasPrefix(rest, []byte(`"New"`))
		switch of := all[number]; {
		case isState && of == nil:
			all[number] = &fileLines{lines: [][]byte{line}}
		case of == nil:
		case isState:
			of.lines, of.suspect = append(of.lines[:0], line), false
		case bytes.HasPrefix(rest, []byte(`"Forgotten"`)):
			delete(all, number)
		case bytes.HasPrefix(rest, []byte(`"Opens":0`)):
			of.opens = nil
		case bytes.HasPrefix(rest, []byte(`"Opens"`)):
			of.opens = line
		default:
			of.lines = append(of.lines, line)
		}
	}
	skipped()
	for _, of := range all {
		if of.opens != nil {
			of.lines = append(of.lines, of.opens)
		}
	}
	return all, damaged
}

func replay(lines [][]byte, files map[int64]*state) error {
	for _, line := range lines {
		var e entry
		if err := json.Unmarshal(line, &e); err != nil {
			return err
		}
		if !e.valid() {
			return errDamagedJournal
		}
		e.apply(files)
	}
	return nil
}

// valid rejects the ranges and marks that damage may have made of a line without a checksum.
func (e entry) valid() bool {
	marksValid := func(u unchanged) bool {
		return !slices.ContainsFunc(slices.Collect(maps.Values(u)), func(m marks) bool { return len(m) != marksSize/8 })
	}
	for _, s := range []*state{e.Now, e.New} {
		if s != nil && !(s.Written.Valid() && s.OnlyMapped.Valid() && s.Released.Valid() && s.OnDisk.Valid() && s.Digest.Of.Valid() && s.Digest.Chunk >= 0 && marksValid(s.Unchanged)) {
			return false
		}
	}
	const mostWritten = 1 << 31 // by one call
	w := e.Written
	return marksValid(e.Unchanged) && (w == nil || 0 <= w.From && w.From <= w.To && w.To-w.From <= mostWritten && w.To < noEnd-marksSize)
}

// This file recognizes the drafts of releases before 0.7. A process of 0.7 that has taken one over keeps it in such a form until it is
// published, or the kernel forgets the file. Only that program can go on with it.

// ErrOldDraft is the error of [Files.Resume] if such a draft is in use. Nothing has been changed then.
var ErrOldDraft = errors.New("a release before 0.7 has written to a file that is still in use")

// form has the keys of a [state] that tell them from present ones.
type form struct {
	Patches bool `json:",omitempty"` // true in all present ones

	Unnumbered, Inherited, Outdated bool      `json:",omitempty"`
	Unannounced                     *struct{} `json:",omitempty"`
}

func (s *state) isOld() bool {
	return s.form != form{Patches: true} || s.Streamed != nil && !s.Streamed.Layout.Follows
}
