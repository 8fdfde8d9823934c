package draft

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/extent"

	"golang.org/x/sys/unix"
)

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
