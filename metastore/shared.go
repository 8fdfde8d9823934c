package metastore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"
	"path"
	"slices"
	"strings"
	"syscall"
)

// Snapshots of trees share their files. A snapshot's directories are ordinary inodes, and its files ([ShareFiles]) are not:
//
//   - A record has the attributes of a file and its origin, the path that it had in the live tree. Its key is the id under which workers
//     cache the bytes, with a variant in the place of a block's index. That id is the live file's, if there was one. All snapshots
//     with an equal file use one record.
//   - A page lists the records of some files of one directory, by name, in about a byte each. It owns a range of ids, one for each
//     file. So every path still has an id of its own, and [Inode.Content] has that of the bytes.
//
// Reads see these files as inodes. Commands do not, and so cannot change them. A record counts no references, which each snapshot would have
// to rewrite: it goes with a page unless some snapshot still shows it at its origin. Only pages in the trash can lack their records.
// An id is not reported as removed while a record has it.
const (
	sharedRecords = string(rune(sharing)) + "r" // container (5) + variant (3) → origin, behind its length, + InodeRecord
	sharedPages   = string(rune(sharing)) + "p" // directory's id (8) + last name → a [sharedPage]
	sharedRanges  = string(rune(sharing)) + "i" // last id of a page (8) → the page's key
)

// Snapshots are the mounts in snapshotDir whose URIs are snapshotScheme and the path of the tree.
const (
	snapshotDir    = "/.snapshots"
	snapshotScheme = "snapshot://"
)

func sharedKey(kind string, n int64, rest string) string { return kind + idKey(n)[1:] + rest }

// variantsOf is the prefix of the records of some bytes.
func variantsOf(content int64) string {
	return sharedRecords + idKey(content)[1:9-containerShift/8]
}

// ContentID is the id under which workers cache a file's bytes.
func (n *Inode) ContentID() int64 { return cmp.Or(n.Content, n.ID) }

type sharedPage struct {
	dir     int64
	first   int64 // the container of the first file's own id
	created int64
	records []int64
}

func (p sharedPage) id(i int) int64 { return idOf(p.first + int64(i)) }

// encode writes each container as twice its distance from the one before, plus 1 if a variant follows.
func (p sharedPage) encode() []byte {
	b, last := binary.AppendVarint(binary.AppendVarint(nil, p.first), p.created), int64(0)
	for _, record := range p.records {
		variant := record & containerMask
		if b = binary.AppendVarint(b, (containerOf(record)-last)<<1|min(variant, 1)); variant != 0 {
			b = binary.AppendVarint(b, variant)
		}
		last = containerOf(record)
	}
	return b
}

func decodePage(key string, raw []byte) sharedPage {
	next := func() int64 {
		n, size := binary.Varint(raw)
		if size <= 0 {
			panic(&Damage{What: "a page of a snapshot"})
		}
		raw = raw[size:]
		return n
	}
	dir, _ := splitNumber(key[1:])
	p := sharedPage{dir: int64(dir), first: next(), created: next(), records: make([]int64, 0, len(raw))}
	for container := int64(0); len(raw) > 0; {
		step, variant := next(), int64(0)
		if container += step >> 1; step&1 != 0 {
			variant = next()
		}
		p.records = append(p.records, container<<containerShift|variant)
	}
	return p
}

// seesShared reports whether a read has to look for shared files.
func (t *namespace) seesShared() bool { return t.reading && t.s.mounts[snapshotDir].ID != 0 }

// sharedRecord returns no origin if there is no such record.
func (t *namespace) sharedRecord(record int64) (origin string, inode []byte) {
	part, inode := cutSized(t.get(sharedKey(sharedRecords, record, "")))
	return string(part), inode
}

// sharedEntry returns a file of a page as the space of entries would have it; no value if its record is gone.
func (t *namespace) sharedEntry(p sharedPage, i int) (name string, raw []byte) {
	origin, inode := t.sharedRecord(p.records[i])
	if origin == "" {
		return "", nil
	}
	raw = append(appendInt(make([]byte, 0, len(inode)+40), 1, containerOf(p.id(i))), inode...)
	raw = appendInt(appendInt(raw, 8, p.created), 10, p.created) // the times of creation and access
	return path.Base(origin), appendInt(raw, contentField, containerOf(p.records[i]))
}

func (t *namespace) sharedFile(p sharedPage, i int) *Inode {
	name, raw := t.sharedEntry(p, i)
	if raw == nil {
		return nil
	}
	return decodeInode(p.dir, name, raw, nil)
}

// findShared finds a name in the pages of a directory.
func (t *namespace) findShared(dir int64, name string) (p sharedPage, i int, found bool) {
	key := sharedKey(sharedPages, dir, name)
	raw := t.get(key)
	if raw == nil {
		if key, raw = t.first(sharedKey(sharedPages, dir, ""), key); raw == nil {
			return p, 0, false
		}
	}
	p = decodePage(key, raw)
	i, found = slices.BinarySearchFunc(p.records, name, func(record int64, name string) int {
		origin, _ := t.sharedRecord(record)
		return strings.Compare(path.Base(origin), name)
	})
	return p, i, found
}

func (t *namespace) sharedChild(dir int64, name string) *Inode {
	if t.seesShared() {
		if p, i, found := t.findShared(dir, name); found {
			return t.sharedFile(p, i)
		}
	}
	return nil
}

// sharedInode finds a shared file by its own id.
func (t *namespace) sharedInode(id int64) *Inode {
	if !t.seesShared() || id <= 0 || id&containerMask != containerMask {
		return nil
	}
	_, key := t.first(sharedRanges, sharedKey(sharedRanges, id-1, ""))
	if key == nil {
		return nil
	}
	if p := decodePage(string(key), t.get(string(key))); id >= p.id(0) {
		return t.sharedFile(p, int(containerOf(id)-p.first))
	}
	return nil
}

// entriesIn goes through the names and records of a directory's children that come after a name, in order.
func (t *namespace) entriesIn(dir int64, after string) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		prefix, next := entryKey(dir, ""), t.sharedCursor(dir, after)
		name, raw := next()
		for key, own := range t.scan(prefix, prefix+after) {
			for ; raw != nil && name < key[len(prefix):]; name, raw = next() {
				if !yield(name, raw) {
					return
				}
			}
			if !yield(key[len(prefix):], own) {
				return
			}
		}
		for raw != nil && yield(name, raw) {
			name, raw = next()
		}
	}
}

// sharedCursor returns a function that gives the next shared file of a directory, and no record at the end.
func (t *namespace) sharedCursor(dir int64, after string) func() (name string, raw []byte) {
	if !t.seesShared() {
		return func() (string, []byte) { return "", nil }
	}
	var p sharedPage
	key, i := sharedKey(sharedPages, dir, after), 0
	return func() (name string, raw []byte) {
		for ; name <= after; i++ {
			if i == len(p.records) {
				if key, raw = t.first(sharedKey(sharedPages, dir, ""), key); raw == nil {
					return "", nil
				}
				p, i = decodePage(key, raw), 0
			}
			name, raw = t.sharedEntry(p, i)
		}
		return name, raw
	}
}

// snapshots returns their mounts, the newest first.
func (t *namespace) snapshots() (all []Mount) {
	for _, m := range t.s.mounts {
		if strings.HasPrefix(m.UFS, snapshotScheme) && m.Path != snapshotDir {
			all = append(all, m)
		}
	}
	slices.SortFunc(all, func(a, b Mount) int { return cmp.Compare(b.ID, a.ID) })
	return all
}

// shownIn returns the path at which a snapshot shows a record; "" if it does not.
func (t *namespace) shownIn(snapshot Mount, record int64, origin string) string {
	tree := strings.TrimPrefix(snapshot.UFS, snapshotScheme)
	if origin == tree || !inside(origin, tree) {
		return ""
	}
	at := ChildPath(snapshot.Path, relative(origin, tree))
	if dir := t.walk(path.Dir(at)).inode; dir != nil {
		if p, i, found := t.findShared(dir.ID, path.Base(at)); found && p.records[i] == record {
			return at
		}
	}
	return ""
}

func (t *namespace) isShared(content int64) bool {
	key, _ := t.first(variantsOf(content), variantsOf(content))
	return key != ""
}

// IsShared reports whether a snapshot needs the bytes that have an id.
func (s *Store) IsShared(content int64) (is bool) {
	s.peek(func(t *tree) {
		is = t.isShared(content)
	})
	return is
}

// SharedAt goes through the paths in snapshots whose [Inode.Content] is an id, from the newest snapshot on. The loop may use the store.
func (s *Store) SharedAt(content int64) iter.Seq[string] {
	return func(yield func(string) bool) {
		var records []int64
		var snapshots []Mount
		s.peek(func(t *tree) {
			for key := range t.scan(variantsOf(content), variantsOf(content)) {
				record, _ := splitNumber(key[1:])
				records = append(records, int64(record))
			}
			if len(records) > 0 {
				snapshots = t.snapshots()
			}
		})
		for _, snapshot := range snapshots {
			for _, record := range records {
				var at string
				s.peek(func(t *tree) {
					if origin, _ := t.sharedRecord(record); origin != "" {
						at = t.shownIn(snapshot, record, origin)
					}
				})
				if at != "" && !yield(at) {
					return
				}
			}
		}
	}
}

// reapShared removes one page of a directory in the trash, and returns how many files it had.
func (t *editor) reapShared(dir *Inode) int {
	prefix := sharedKey(sharedPages, dir.ID, "")
	key, raw := t.first(prefix, prefix)
	if key == "" {
		return 0
	}
	p, snapshots := decodePage(key, raw), t.snapshots()
	t.put(key, nil)
	t.put(sharedKey(sharedRanges, p.id(len(p.records)-1), ""), nil)
	for i, record := range p.records {
		t.reaped = append(t.reaped, p.id(i)) // clients of earlier releases read under that id
		origin, _ := t.sharedRecord(record)
		if origin == "" {
			continue
		}
		if user := slices.IndexFunc(snapshots, func(m Mount) bool { return t.shownIn(m, record, origin) != "" }); user >= 0 {
			snapshots[0], snapshots[user] = snapshots[user], snapshots[0] // it probably shows the next one, too
		} else {
			t.put(sharedKey(sharedRecords, record, ""), nil)
		}
		if content := record | containerMask; t.inode(content) == nil {
			t.reaped = append(t.reaped, content)
		} else {
			t.surviving = append(t.surviving, content)
		}
	}
	rest := *dir
	rest.Children -= int64(len(p.records))
	t.update(&rest)
	return len(p.records)
}

// shared checks the pages and the records, and counts the shared files of each directory.
func (c *checker) shared() {
	c.sharedFiles = map[int64]int64{}
	used, ranges := map[string]bool{}, 0
	c.each(sharing, func(key string, raw []byte) {
		switch key[:len(sharedPages)] {
		case sharedRanges:
			ranges++
		case sharedPages:
			p := decodePage(key, raw)
			last, named := p.id(len(p.records)-1), c.path(p.dir) != ""
			c.sharedFiles[p.dir] += int64(len(p.records))
			c.children, c.maxID, ranges = c.children-int64(len(p.records)), max(c.maxID, last), ranges-1
			if c.inode(p.dir) == nil || string(c.get(sharedKey(sharedRanges, last, ""))) != key {
				c.bad("the page %q lacks its directory or its ids", key)
			}
			for _, record := range p.records {
				at := sharedKey(sharedRecords, record, "")
				if used[at] = true; named && c.get(at) == nil {
					c.bad("the page %q lacks record %d", key, record)
				}
			}
		case sharedRecords:
			if !used[key] {
				c.bad("no page has the record %q", key)
			}
		}
	})
	if ranges != 0 {
		c.bad("%d more ranges of ids than pages", ranges)
	}
}

// pageFiles is how many files a [sharedPage] has at most.
const pageFiles = 250

// ShareFiles adds files to a directory of a snapshot that is being made: see shared.go. They are sorted by name, and come after those
// of earlier commands. Each has what a snapshot keeps of it, with its ACL whole. Its ID is that of the same bytes in a live file or another
// snapshot; if there are none by now, the bytes get a new id.
type ShareFiles struct {
	Header
	Dir   string
	DirID int64 // ESTALE if Dir is no longer this one
	Files []Inode
}

// Encode is the command as the log holds it.
func (c ShareFiles) Encode() []byte { return encode(c) }

func (c ShareFiles) name() string { return "share" }

func (c ShareFiles) apply(t *tree) (*Result, error) {
	f, err := t.existing(c.name(), c.Dir)
	if err != nil {
		return nil, err
	}
	files, err := c.inodes(t, f)
	if err != nil {
		return nil, err
	}
	mount := t.s.mounts.nearest(f.path)
	origin := path.Join(strings.TrimPrefix(mount.UFS, snapshotScheme), relative(f.path, mount.Path))
	for some := range slices.Chunk(files, pageFiles) {
		p := sharedPage{dir: c.DirID, first: t.s.state.nextContainer, created: c.Time}
		t.s.state.nextContainer += int64(len(some))
		for _, n := range some {
			t.s.usage.account(n, 1)
			p.records = append(p.records, t.intern(ChildPath(origin, n.Name), *n))
		}
		key := sharedKey(sharedPages, p.dir, some[len(some)-1].Name)
		t.add(key, p.encode())
		t.add(sharedKey(sharedRanges, p.id(len(some)-1), ""), []byte(key))
	}
	dir := *f.inode
	dir.Children += int64(len(files))
	t.update(&dir)
	return &Result{Inode: dir, Path: f.path}, nil
}

// inodes checks the command, and returns its files without anything that would differ from one snapshot to the next.
func (c ShareFiles) inodes(t *tree, f found) (files []*Inode, err error) {
	switch {
	case f.inode.ID != c.DirID:
		return nil, errStale(c.name(), f.path, f.inode.ID, c.DirID)
	case !f.inode.Dir || !t.inSnapshot(f.path) || len(c.Files) == 0:
		return nil, errorf(c.name(), f.path, syscall.EINVAL, "%s is no directory of a snapshot, or gets no files", f.path)
	}
	if p, _, _ := t.findShared(c.DirID, c.Files[0].Name); p.records != nil {
		return nil, errorf(c.name(), f.path, syscall.EEXIST, "%s has %q or later names already", f.path, c.Files[0].Name)
	}
	for i, in := range c.Files {
		if !validName(in.Name) || i > 0 && in.Name <= c.Files[i-1].Name || in.Length < 0 || in.BlockSize < 0 || t.child(c.DirID, in.Name) != nil {
			return nil, errorf(c.name(), f.path, syscall.EINVAL, "%q cannot be the next file of %s", in.Name, f.path)
		}
		n := &Inode{
			ID: in.ID, ParentID: c.DirID, Name: in.Name, Length: in.Length, BlockSize: cmp.Or(in.BlockSize, t.s.options.BlockSize), Version: in.Version,
			Mode: in.Mode & modeBits, Owner: cmp.Or(in.Owner, f.inode.Owner), Group: cmp.Or(in.Group, f.inode.Group), Xattr: in.UserXattr(),
			ModTime: in.ModTime, ModNanos: in.ModNanos, Completed: true, Persistence: Persisted,
		}
		if set := (SetACL{Action: ACLReplace, Entries: in.ACL}); len(in.ACL) > 0 {
			if err = set.check(ChildPath(f.path, n.Name)); err == nil {
				n, err = set.changed(n, ChildPath(f.path, n.Name))
			}
			if err != nil {
				return nil, err
			}
		}
		files = append(files, n)
	}
	return files, t.writable(c.name(), f.path)
}

// intern returns the record of a file, which it adds unless there is an equal one.
func (t *editor) intern(origin string, n Inode) (record int64) {
	content, like := n.ID, t.inode(n.ID)
	if like == nil {
		if _, raw := t.first(variantsOf(content), variantsOf(content)); raw != nil {
			_, inode := cutSized(raw)
			like = decodeInode(0, "", inode, nil)
		}
	}
	if like != nil && !like.Dir && like.Persistence == Persisted && !like.Patched && like.Length == n.Length {
		n.BlockSize = like.BlockSize
	} else {
		content = t.newID()
	}
	n.ID = 0
	value := append(appendSized(nil, origin), encodeInode(&n)...)
	record = content &^ containerMask
	for key, raw := range t.scan(variantsOf(content), variantsOf(content)) {
		other, _ := splitNumber(key[1:])
		if bytes.Equal(raw, value) {
			return int64(other)
		}
		if int64(other) == record { // the first free variant
			record++
		}
	}
	t.add(sharedKey(sharedRecords, record, ""), value)
	return record
}
