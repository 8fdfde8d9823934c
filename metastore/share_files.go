package metastore

import (
	"bytes"
	"cmp"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/metastore/metapb"
)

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

func (c ShareFiles) fill(m *metapb.Command) {
	body := &metapb.ShareFiles{Dir: c.Dir, DirId: c.DirID}
	for _, n := range c.Files {
		body.Files = append(body.Files, &metapb.SharedFile{Name: n.Name, Inode: inodeRecord(&n)})
	}
	m.Body = &metapb.Command_ShareFiles{ShareFiles: body}
}

func shareFilesOf(h Header, m *metapb.ShareFiles) ShareFiles {
	c := ShareFiles{Header: h, Dir: m.Dir, DirID: m.DirId}
	for _, f := range m.Files {
		c.Files = append(c.Files, *inodeOf(0, f.Name, cmp.Or(f.Inode, &metapb.InodeRecord{})))
	}
	return c
}

func (c ShareFiles) apply(t *tree) (*Result, error) {
	f, err := t.existing(c.name(), c.Dir)
	if err != nil {
		return nil, err
	}
	files, err := c.inodes(t, f)
	if err != nil {
		return nil, err
	}
	mount := t.s.mu.mounts.nearest(f.path)
	origin := path.Join(strings.TrimPrefix(mount.UFS, snapshotScheme), relative(f.path, mount.Path))
	for some := range slices.Chunk(files, pageFiles) {
		p := sharedPage{dir: c.DirID, first: t.s.mu.state.nextContainer, created: c.Time}
		t.s.mu.state.nextContainer += int64(len(some))
		for _, n := range some {
			t.s.usage.account(n, 1)
			p.records = append(p.records, t.intern(join(origin, n.Name), *n))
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
			if err = set.check(join(f.path, n.Name)); err == nil {
				n, err = set.changed(n, join(f.path, n.Name))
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
func (t *tree) intern(origin string, n Inode) (record int64) {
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
