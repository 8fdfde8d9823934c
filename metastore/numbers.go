package metastore

import "slices"

func (t *tree) numbering() bool { return t.s.mu.state.format >= filesFormat }

// FileNumber is what the file is known by, whatever its name and version are. A change in the UFS makes another file of it.
func (n *Inode) FileNumber() int64 {
	if n.Number != 0 {
		return n.Number
	}
	return n.ID
}

// numberOf is the [Inode.Number] that a record has as a container.
func numberOf(container int64) int64 {
	if container == 0 {
		return 0
	}
	return idOf(container)
}

// entriesOf finds all inodes of a file, with or without a path. The id of a present version stands for its file too.
func (t *tree) entriesOf(number int64) (all []*Inode) {
	if n := t.inode(number); n != nil {
		if !n.Linked {
			return []*Inode{n}
		}
		number = n.Number
	}
	prefix := numberKey(numbers, uint64(number), "")
	for key := range t.scan(prefix, prefix) {
		all = append(all, t.child(splitEntryKey(string(rune(entries))+key[len(prefix):])))
	}
	return all
}

// namesOf finds the inodes of a file that paths lead to.
func (t *tree) namesOf(number int64) (names []found) {
	for _, n := range t.entriesOf(number) {
		if p, named := t.pathOf(n); named {
			names = append(names, found{path: p, inode: n})
		}
	}
	return names
}

// File is a file or directory that was found by its number.
type File struct {
	Inode
	Path string // one of its names, or the last that it had
	Gone bool   // it has none any more, and is kept for programs that have it open
}

// File finds a file by its number; ENOENT if there is none.
func (s *Store) File(number int64) (f File, err error) {
	err = s.read(func(t *tree) error {
		if names := t.namesOf(number); len(names) > 0 {
			f = File{Inode: *names[0].inode, Path: names[0].path}
		} else if n := t.retained(number); n != nil {
			f = fileOfRetained(n)
		} else {
			return errNoInode("get", number)
		}
		return nil
	})
	return f, err
}

// Links counts the names of a file.
func (s *Store) Links(n *Inode) (links int) {
	if !n.Linked {
		return 1
	}
	_ = s.read(func(t *tree) error { // a closed store has none
		links = len(t.namesOf(n.Number))
		return nil
	})
	return links
}

// changedFile notes a file for [Result.Files].
func (t *tree) changedFile(n *Inode) {
	if t.numbering() && !slices.Contains(t.files, n.FileNumber()) {
		t.files = append(t.files, n.FileNumber())
	}
}

// mirror gives the attributes of an inode to the other names of its file, and calls each, unless that is nil.
func (t *tree) mirror(n *Inode, each func(old, now *Inode)) {
	if t.changedFile(n); !n.Linked {
		return
	}
	for _, other := range t.namesOf(n.Number) {
		if other.inode.ID == n.ID {
			continue
		}
		now := *other.inode
		now.Mode, now.Owner, now.Group, now.Xattr, now.ACL = n.Mode, n.Owner, n.Group, n.Xattr, n.ACL
		now.ModTime, now.ModNanos, now.AccessTime, now.AccessNanos = n.ModTime, n.ModNanos, n.AccessTime, n.AccessNanos
		t.update(t.stamp(&now))
		if t.otherNames = append(t.otherNames, other.path); each != nil {
			each(other.inode, &now)
		}
	}
}

// pathsOfFile are the names of the file that a command changes under all of them.
func (t *tree) pathsOfFile(c command) (paths []string) {
	var number int64
	switch c := c.(type) {
	case PatchFile:
		number = c.Number
	case PublishFile:
		number = c.Replaces
	case CopyStored:
		number = c.Replaces
	}
	if number != 0 {
		for _, f := range t.namesOf(number) {
			paths = append(paths, f.path)
		}
	}
	return paths
}
