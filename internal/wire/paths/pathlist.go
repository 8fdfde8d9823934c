package paths

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"path"
	"slices"
	"strings"
)

// FORMERLY Package pathlist is the list of paths of a load, as a job stores it and as people save it.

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
