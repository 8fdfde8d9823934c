package object

import (
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"goosefs/ufs/object/store"
)

// Attributes are metadata of objects, which no listing shows. So they are read only where a listing says that there may be some:
//
//   - A directory that goosefs did not make, or the mount's root, gets an empty key ".goosefs-attrs-T/" before its first entry with
//     attributes. This is a mark. T is a time of the store's clock, in seconds. Objects that are older than the earliest mark have none.
//   - A directory that goosefs made is its own: its marker says so in its metadata, and all its entries may have attributes. That marker is
//     itself an entry with attributes in the parent, so it is read only below a marked or own directory.
//   - A directory that s3fs made is read like an own one. No listing tells its marker from that of another program, so the markers of
//     unmarked directories are probed, within a [probeBudget].
//   - So is a directory whose newest file has a mode, as rclone --metadata gives it. That file is probed within the same budget. A time
//     alone does not count: rclone gives one to every object, and large datasets would cost a HEAD for each.
//
// Marks are never rewritten, so writers need not agree on them. They are hidden, and move and go with their directory.
// A reader that misses a mark, as in a late listing, leaves the entries undescribed, and the next listing describes them.

const (
	markPrefix = ".goosefs-attrs-"
	madeKey    = "Goosefs-Made" // in the metadata of a marker
	never      = math.MaxInt64
)

func markName(since int64) string { return markPrefix + strconv.FormatInt(since, 10) }

// parseMark returns the time in the name of a mark.
func parseMark(element string) (since int64, ok bool) {
	digits, ok := strings.CutPrefix(element, markPrefix)
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 10, 63)
	return int64(n), err == nil
}

// markOf returns the prefix of the directory that a key marks, and the mark's time.
func markOf(key string) (folder string, since int64, ok bool) {
	name, ok := strings.CutSuffix(key, "/")
	if !ok {
		return "", 0, false
	}
	at := strings.LastIndexByte(name, '/') + 1
	since, ok = parseMark(name[at:])
	return name[:at], since, ok
}

func isMark(key string) bool {
	_, _, ok := markOf(key)
	return ok
}

// marking is what a mount knows of the marks of one directory. Numbers are times of the store's clock.
type marking struct {
	listed  time.Time // when the listing began that showed its marks; zero: none has
	checked int64     // the same moment, or a little earlier
	mark    int64     // of the earliest mark, or never
	marker  int64     // when its marker was written; 0: none was listed

	read      int64 // own is known for a marker that is no newer than this
	own       bool
	s3fs      bool      // known whenever own is. Writers still mark such a directory: a reader may not probe it
	modes     bool      // another program has given a file a mode
	probed    int64     // the time of the newest file that was looked at for that
	confirmed time.Time // when a request last wrote or showed what makes it marked or own
}

// since returns the time from which on entries may have attributes.
func (m marking) since() int64 {
	if m.own {
		return 0
	}
	return m.mark
}

// readSince is since for a reader.
func (m marking) readSince() int64 {
	if m.s3fs || m.modes {
		return 0
	}
	return m.since()
}

// markings remembers the directories that were used last, by their prefixes. The zero value is empty.
type markings struct {
	mu struct {
		sync.Mutex
		recent, older map[string]marking
	}
}

// mostMarkings is the size of each generation. It exceeds the directories in one batch of a tree's listing.
const mostMarkings = 1 << 14

// update changes what is known of a directory, and returns the result. change may be nil.
func (s *markings) update(folder string, change func(*marking)) marking {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, known := s.mu.recent[folder]
	if !known {
		if m, known = s.mu.older[folder]; !known {
			m.mark = never
		}
		if s.mu.recent == nil || len(s.mu.recent) >= mostMarkings {
			s.mu.recent, s.mu.older = map[string]marking{}, s.mu.recent
		}
	}
	if change != nil {
		change(&m)
	}
	s.mu.recent[folder] = m
	return m
}

// forget drops what is known of directories that were removed.
func (s *markings) forget(gone func(folder string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, generation := range []map[string]marking{s.mu.recent, s.mu.older} {
		for folder := range generation {
			if gone(folder) {
				delete(generation, folder)
			}
		}
	}
}

// markScan learns the marks of directories from the keys of a listing, which come in order.
type markScan struct {
	u     *UFS
	began time.Time
	open  []scannedDir // whose marks may still come, each within the one before
}

type scannedDir struct {
	folder       string
	mark, marker int64
}

// enter is called before the first key of a directory.
func (s *markScan) enter(folder string) {
	s.open = append(s.open, scannedDir{folder: folder, mark: never})
}

// add notes a key of the directory that was entered last.
func (s *markScan) add(o store.Object) {
	if len(s.open) == 0 {
		return
	}
	dir := &s.open[len(s.open)-1]
	if folder, since, ok := markOf(o.Key); ok && folder == dir.folder {
		dir.mark = min(dir.mark, since)
	} else if o.Key == dir.folder {
		dir.marker = max(o.LastModified.Unix(), 1)
	}
}

// pass records the directories whose marks would have come before a key; all of them if it is empty.
func (s *markScan) pass(key string) {
	for len(s.open) > 0 {
		dir := s.open[len(s.open)-1]
		if rest, inside := strings.CutPrefix(key, dir.folder); key != "" && inside && rest < markPrefix+"~" {
			return
		}
		s.open = s.open[:len(s.open)-1]
		checked := s.u.clock.now() - int64(time.Since(s.began)/time.Second) - 2
		s.u.markings.update(dir.folder, func(m *marking) { m.learn(dir, s.began, checked) })
	}
}

// learn takes in what a listing has shown, unless the mount has heard something newer.
func (m *marking) learn(dir scannedDir, began time.Time, checked int64) {
	if m.listed.After(began) {
		return
	}
	m.listed, m.checked = began, checked
	if !m.confirmed.Before(began) {
		m.mark, m.marker = min(m.mark, dir.mark), max(m.marker, dir.marker)
		return
	}
	m.mark, m.marker, m.confirmed = dir.mark, dir.marker, began
	if dir.marker == 0 || dir.marker > m.read {
		m.own, m.s3fs, m.read = false, false, 0
	}
}
