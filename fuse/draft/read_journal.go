package draft

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"slices"
	"strconv"

	"goosefs/fuse/salvage"
)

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
		if s != nil && !(s.Written.Valid() && s.OnlyMapped.Valid() && s.Released.Valid() && s.OnDisk.Valid() && s.Digest.Of.Valid() && marksValid(s.Unchanged)) {
			return false
		}
	}
	const mostWritten = 1 << 31 // by one call
	w := e.Written
	return marksValid(e.Unchanged) && (w == nil || 0 <= w.From && w.From <= w.To && w.To-w.From <= mostWritten && w.To < noEnd-marksSize)
}
