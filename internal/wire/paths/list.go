package paths

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/flate"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"unicode/utf8"
)

// Limits of the list of one job. Its encoding has to fit into an entry of the journal.
const (
	MaxListBytes = 3 << 20
	maxText      = 256 << 20
	maxPaths     = 4 << 20
)

// ErrListTooLong says that a list has to be divided among several jobs.
var ErrListTooLong = errors.New("the list of paths is too long for one job")

var errMalformed = errors.New("the list of paths is malformed")

// Compare orders clean paths as a walk of the tree does: all that is below a directory comes before its next sibling.
func Compare(a, b string) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}

// Within reports whether a clean path is at or below another.
func Within(p, dir string) bool {
	rest, ok := strings.CutPrefix(p, dir)
	return ok && (rest == "" || rest[0] == '/' || dir == "/")
}

// Normalize cleans and sorts absolute paths, and leaves out those that others cover.
func Normalize(paths []string) []string {
	all := make([]string, len(paths))
	for i, p := range paths {
		all[i] = path.Clean(p)
	}
	slices.SortFunc(all, Compare)
	kept := all[:0]
	for _, p := range all {
		if len(kept) == 0 || !Within(p, kept[len(kept)-1]) {
			kept = append(kept, p)
		}
	}
	return kept
}

// Root is the deepest path that covers a normalized list, which is not empty.
func Root(paths []string) string {
	root := paths[0]
	for len(root) > 1 && !Within(paths[len(paths)-1], root) {
		root = path.Dir(root)
	}
	return root
}

// EncodeList compresses a normalized list. Each path is a byte for how much of the one before it repeats, the rest, and a zero byte.
func EncodeList(paths []string) ([]byte, error) {
	var text []byte
	last, size := "", 0
	for _, p := range paths {
		same := 0
		for same < min(len(p), len(last), math.MaxUint8) && p[same] == last[same] {
			same++
		}
		text, last, size = append(append(append(text, byte(same)), p[same:]...), 0), p, size+len(p)+2
	}
	if size > maxText || len(paths) > maxPaths {
		return nil, ErrListTooLong
	}
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, flate.DefaultCompression) // neither the level nor the buffer can fail
	_, _ = w.Write(text)
	if _ = w.Close(); b.Len() > MaxListBytes {
		return nil, ErrListTooLong
	}
	return b.Bytes(), nil
}

// DecodeList yields the paths of a list. It ends with an error unless they are normalized, within the limits, and within a root.
func DecodeList(list, root string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		r := bufio.NewReaderSize(flate.NewReader(strings.NewReader(list)), 64<<10)
		for n, size, last := 0, 0, ""; ; n++ {
			same, err := r.ReadByte()
			if err == io.EOF {
				return
			}
			rest, restErr := r.ReadSlice(0)
			if err != nil || restErr != nil || int(same) > len(last) {
				yield("", errMalformed)
				return
			}
			p := last[:same] + string(rest[:len(rest)-1])
			switch size += len(p) + 2; {
			case len(list) > MaxListBytes || size > maxText || n == maxPaths:
				err = ErrListTooLong
			case !Within(p, root):
				err = fmt.Errorf("the listed path %q is not below %s", p, root)
			case p != path.Clean(p) || n > 0 && (Compare(last, p) >= 0 || Within(p, last)):
				err = errMalformed
			}
			if last = p; !yield(p, err) || err != nil {
				return
			}
		}
	}
}

// ListParser reads a list as people save it: a path on each line, a column of a table, or JSON. Commas, spaces and quotes may also be
// parts of names, so it takes the reading under which most of a sample of the entries exist, and the plainest of several.
type ListParser struct {
	Resolve func(entry string) (path string, err error)
	Exists  func(path string) bool
	Skipped func(line int, text string) // is told of the headings
}

const (
	samples      = 8
	mostColumns  = 32
	mostHeadings = 5
)

// line is one that is neither empty nor a comment.
type line struct {
	number int
	text   string
}

// reading takes the entry out of a line.
type reading func(text string) string

// Parse returns the paths of a text, or an error that names a line.
func (p ListParser) Parse(text string) (paths []string, err error) {
	lines := linesOf(text)
	if len(lines) == 0 {
		return nil, nil
	}
	read := p.choose(lines)
	for i, l := range lines {
		entry := read(l.text)
		path, err := p.Resolve(entry)
		switch {
		case len(paths) == 0 && i < min(mostHeadings, len(lines)-1) && !strings.Contains(l.text, "/") && (err != nil || i == 0 && !strings.Contains(entry, ".") && !p.Exists(path)):
			p.Skipped(l.number, l.text)
		case !utf8.ValidString(entry):
			return nil, fmt.Errorf("line %d is not UTF-8; save the list as UTF-8, or name its code page in the first line, e.g. # coding: gbk", l.number)
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", l.number, err)
		default:
			paths = append(paths, path)
		}
	}
	return paths, nil
}

// linesOf splits a text. The elements of a JSON array count as lines, and so does what zero bytes separate.
func linesOf(text string) (lines []line) {
	var array []json.RawMessage
	if json.Unmarshal([]byte(text), &array) == nil {
		for i, element := range array {
			lines = append(lines, line{i + 1, string(element)})
		}
		return lines
	}
	end := "\x00"
	if !strings.Contains(text, end) {
		text, end = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n"
	}
	for i, l := range strings.Split(text, end) {
		l = strings.TrimPrefix(l, "\uFEFF") // of files that were joined
		if bare := strings.TrimSpace(strings.Trim(l, " \t,;\"\x1a")); bare != "" && bare[0] != '#' {
			lines = append(lines, line{i + 1, l})
		}
	}
	return lines
}

func (p ListParser) choose(lines []line) (best reading) {
	var sample []string
	for i, n := 0, min(samples, len(lines)); i < n; i++ {
		sample = append(sample, lines[(i+1)*len(lines)/n-1].text)
	}
	if i := slices.IndexFunc(lines, func(l line) bool { return trimmed(l.text) != l.text }); i >= 0 {
		sample = append(sample, lines[i].text)
	}
	scores, most := map[string]int{}, -1
	for _, read := range readings(lines[len(lines)/2].text) {
		sum := 0
		for _, text := range sample {
			entry := read(text)
			if _, known := scores[entry]; !known {
				scores[entry] = p.score(entry)
			}
			sum += scores[entry]
		}
		if sum > most {
			best, most = read, sum
		}
		if sum == len(sample)*existsScore {
			break
		}
	}
	return best
}

const existsScore = 100

func (p ListParser) score(entry string) int {
	switch path, err := p.Resolve(entry); {
	case err != nil:
		return 0
	case !p.Exists(path):
		return 1
	}
	return existsScore
}

// readings are those that a typical line allows, the plainest first.
func readings(typical string) []reading {
	all := []reading{trimmed, func(text string) string { return text }, func(text string) string { return strings.ReplaceAll(trimmed(text), `\`, "/") }}
	for _, key := range slices.Sorted(maps.Keys(objectOf(typical))) {
		all = append(all, func(text string) string {
			value, _ := objectOf(text)[key].(string)
			return value
		})
	}
	for _, separator := range "\t,;| " {
		for column := range min(len(cells(typical, separator)), mostColumns) {
			all = append(all, func(text string) string {
				if row := cells(text, separator); column < len(row) {
					return trimmed(row[column])
				}
				return ""
			})
		}
	}
	return all
}

// trimmed removes the blanks and the quotes around an entry.
func trimmed(text string) string {
	text = strings.TrimSpace(text)
	if len(text) < 2 || text[0] != text[len(text)-1] || text[0] != '"' && text[0] != '\'' {
		return text
	}
	inner := strings.ReplaceAll(text[1:len(text)-1], `""`, `"`)
	_ = json.Unmarshal([]byte(text), &inner) // or it has no escapes
	return inner
}

func objectOf(text string) (object map[string]any) {
	_ = json.Unmarshal([]byte(text), &object) // or it has no keys
	return object
}

func cells(text string, separator rune) []string {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma, r.LazyQuotes, r.TrimLeadingSpace = separator, true, separator != '\t'
	row, _ := r.Read() // lazy quotes accept all
	return row
}
