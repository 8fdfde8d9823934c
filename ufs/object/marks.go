package object

import (
	"cmp"
	"context"
	"math"
	"path"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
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
	lister *lister
	began  time.Time
	open   []scannedDir // whose marks may still come, each within the one before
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
		checked := s.lister.clock.now() - int64(time.Since(s.began)/time.Second) - 2
		s.lister.markings.update(dir.folder, func(m *marking) { m.learn(dir, s.began, checked) })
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

const (
	longestTarget = 4095 // of a link, in bytes
	marksPage     = 64   // keys at the start of a directory, which nearly always include its marks

	// unmarkedFor is for how many seconds a lookup of a directory believes that its parent has no mark. A file's own time tells that.
	unmarkedFor = 60
)

// Describe implements [ufs.AttributeKeeper].
func (ms *markers) Describe(ctx context.Context, dir string, entries []ufs.Info, began time.Time, wanted func(ufs.Info) bool) error {
	dir, err := ms.enter(ctx, "stat", dir)
	if err != nil || len(entries) == 0 {
		return err
	}
	if lister, lists := ms.store.(store.MetadataLister); lists {
		return ms.describeListed(ctx, lister, dir, entries, began, wanted)
	}
	var newest int64
	for _, e := range entries {
		if e.Dir {
			newest = max(newest, ms.clock.now()-unmarkedFor)
		} else {
			newest = max(newest, e.ModTime.Unix())
		}
	}
	var since int64
	if !ms.opt.AllAttributes {
		since, err = ms.attributesSince(ctx, dir, began, newest)
	}
	if err == nil && since > 0 {
		since, err = ms.probeFiles(ctx, dir, entries, since)
	}
	if err != nil || since == never {
		return err
	}
	group, inner := ms.Link().Group(ctx)
	for i := range entries {
		e := &entries[i]
		if e.Omitted != nil || !e.Dir && e.ModTime.Unix() < since || !wanted(*e) {
			continue
		}
		group.Go(func() error { return ms.describeByHead(inner, path.Join(dir, e.Name), e) })
	}
	return group.Wait()
}

// describeListed is Describe for a store whose listings show attributes. Only links, and what the store has not kept in mind, cost requests.
func (ms *markers) describeListed(ctx context.Context, lister store.MetadataLister, dir string, entries []ufs.Info, began time.Time, wanted func(ufs.Info) bool) error {
	group, inner := ms.Link().Group(ctx)
	for i := range entries {
		e, name := &entries[i], path.Join(dir, entries[i].Name)
		key := ms.key(name)
		if e.Dir {
			key += "/"
		}
		switch o, known := lister.Listed(key, began); {
		case e.Omitted != nil || known && o.Key == "" || !wanted(*e):
		case !known || !e.Dir && (ms.pinOf(o).version() != e.Version || store.IsLink(o.Metadata)):
			group.Go(func() error { return ms.describeByHead(inner, name, e) })
		default:
			e.ModTime, e.Attributes, e.Described = o.LastModified.UTC(), store.DecodeAttributes(o.Metadata), describedAt(o)
		}
	}
	return group.Wait()
}

func (ms *markers) describeByHead(ctx context.Context, name string, e *ufs.Info) error {
	if e.Dir {
		return ms.describeDir(ctx, name, e)
	}
	return ms.describeFile(ctx, name, e)
}

// attributesSince returns the time from which on the entries of a directory may have attributes, or never. It relies on a listing from began
// on, or on any that is later than the newest entry in question.
func (ms *markers) attributesSince(ctx context.Context, dir string, began time.Time, newest int64) (int64, error) {
	m := ms.lister.markings.update(ms.folder(dir), nil)
	if m.readSince() > newest && m.listed.Before(began) && m.checked <= newest {
		var err error
		if m, err = ms.lister.listMarks(ctx, dir); err != nil && !ufs.Refused(err) { // as above the prefix that a policy allows
			return 0, err
		}
	}
	if m.marker <= m.read {
		return m.readSince(), nil
	}
	var above int64
	var err error
	if dir != "" {
		if above, err = ms.attributesSince(ctx, ufs.Parent(dir), began, m.marker); err != nil {
			return m.since(), err
		}
	}
	since := m.since()
	read := func() bool {
		_, m, err = ms.readMarker(ctx, dir)
		since = m.readSince()
		return since == 0
	}
	if above > m.marker {
		ms.probes.spend(ctx, read)
	} else {
		read()
	}
	return since, cmp.Or(err, ctx.Err())
}

// probeFiles looks at the newest of the files that are older than a time. It returns 0 if that has a mode, and else that time.
// The listing does not depend on the store's answer.
func (ms *markers) probeFiles(ctx context.Context, dir string, entries []ufs.Info, since int64) (int64, error) {
	var newest ufs.Info
	for _, e := range entries {
		if !e.Dir && e.Omitted == nil && e.ModTime.Unix() < since && e.ModTime.After(newest.ModTime) {
			newest = e
		}
	}
	if newest.ModTime.Unix() <= ms.lister.markings.update(ms.folder(dir), nil).probed {
		return since, nil
	}
	ms.probes.spend(ctx, func() bool {
		o, err := ms.head(ctx, "stat", path.Join(dir, newest.Name))
		if err != nil && !unreadable(err) { // the next listing tries again
			return false
		}
		a := store.DecodeAttributes(o.Metadata)
		found := a != nil && a.HasMode
		if ms.lister.markings.update(ms.folder(dir), func(m *marking) { m.probed, m.modes = newest.ModTime.Unix(), m.modes || found }).modes {
			since = 0
		}
		return since == 0
	})
	return since, ctx.Err()
}

// readMarker looks up the marker of a directory, and notes whether that is goosefs's own. Its Key is empty if there is none to read.
func (ms *markers) readMarker(ctx context.Context, dir string) (store.Object, marking, error) {
	name, asked := dir+"/", time.Now()
	if dir == "" {
		name = ""
	}
	o, err := ms.head(ctx, "stat", name)
	if unreadable(err) {
		o, err = store.Object{}, nil
	}
	if err != nil {
		return o, marking{mark: never}, err
	}
	m := ms.lister.markings.update(ms.folder(dir), func(m *marking) {
		if o.Key == "" && m.confirmed.After(asked) { // it has been written meanwhile
			return
		}
		m.s3fs = store.MadeDirectory(o.Metadata)
		if m.own, m.read = o.Metadata[madeKey] != "", max(m.marker, o.LastModified.Unix()); m.own {
			m.confirmed = asked
		}
	})
	return o, m, nil
}

// unreadable reports whether the store has nothing to tell of one object. It may be listed all the same.
func unreadable(err error) bool {
	return ufs.Errno(err) == syscall.ENOENT || ufs.Refused(err)
}

// describedAt returns the time up to which a HEAD has shown the attributes of an object. The store's times are whole seconds, so an object
// that is new could change again without getting a later one.
func describedAt(o store.Object) time.Time {
	modified := o.LastModified.Truncate(time.Second)
	if !o.Date.Truncate(time.Second).After(modified) {
		return modified.Add(-time.Millisecond)
	}
	return modified
}

func (ms *markers) describeDir(ctx context.Context, name string, e *ufs.Info) error {
	if ms.CheckName("stat", name+"/") != nil {
		return nil
	}
	o, _, err := ms.readMarker(ctx, name)
	if e.Described = time.Unix(ms.clock.now()-1, 0); o.Key != "" {
		e.ModTime, e.Attributes, e.Described = o.LastModified, store.DecodeAttributes(o.Metadata), describedAt(o)
	}
	return err
}

func (ms *markers) describeFile(ctx context.Context, name string, e *ufs.Info) error {
	const op = "stat"
	for range 3 {
		o, err := ms.head(ctx, op, name)
		if unreadable(err) {
			e.Described = e.ModTime
			return nil
		} else if err != nil {
			return err
		}
		found := ms.info(name, o)
		if ms.pinOf(o).etag == "" || found.Version == e.Version { // what a HEAD lacks stays as it was listed
			found = *e
		}
		found.Attributes, found.Described = store.DecodeAttributes(o.Metadata), describedAt(o)
		if store.IsLink(o.Metadata) {
			found.Attributes, err = ms.readLink(ctx, name, found)
		}
		switch errno := ufs.Errno(err); {
		case errno == syscall.ESTALE || errno == syscall.ENOENT:
			continue
		case unreadable(err):
			found.Omitted = err
		case err != nil:
			return err
		}
		*e = found
		return nil
	}
	return ms.unsettled(change{op: op, name: name})
}
