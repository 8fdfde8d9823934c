package metastore

import (
	"slices"

	"goosefs/metastore/metapb"
)

// Persistence says whether a file's bytes are in its under file system.
type Persistence uint8

// The numbers are those of metapb.Persistence. Do not reorder.
const (
	NotPersisted  Persistence = iota // only cached
	ToBePersisted                    // only cached, and somebody is to write it
	Persisted                        // in the under file system
	Lost                             // was only cached, and the cache lost it
)

// String is the state's name as users see it.
func (p Persistence) String() string { return metapb.Persistence(p).String() }

// Inode is a file, a directory or a symbolic link.
//
// Inodes are handed out by value, but Xattr and the lists are shared with the
// store: they are not to be modified.
type Inode struct {
	ID int64 // container<<24 | 0xFFFFFF; of a file also its version
	// Number is what the file is known by in all its versions and under all its names: the id of the first. 0 stands for ID; see
	// [Inode.FileNumber].
	Number   int64
	ParentID int64  // 0 for the root
	Name     string // "" for the root
	Dir      bool
	// Symlink is what a symbolic link leads to, as it was given; "" for what is none.
	// A link is complete, and as long as its target's text. It has a Version once a UFS has it. It is Persisted only in a UFS that
	// [KeepsMetadata]: the listings of others show what it leads to.
	Symlink string
	// FollowedLink is the target of a symbolic link that the UFS shows as the file or directory which it leads to; see [Store.FollowedLinkAt].
	FollowedLink string

	Length    int64 // 0 for directories and for files that are not completed
	BlockSize int64 // 0 for directories
	Mode      uint32
	Owner     string
	Group     string

	CreateTime int64 // this and all times: ms since 1970
	ModTime    int64
	AccessTime int64
	ChangeTime int64 // of name or attributes; 0: they are as they were made or found
	// StatusTime is that of any change, in nanoseconds; see attributes.go. 0 stands for the later of ChangeTime and ModTime.
	StatusTime int64
	// ModNanos and AccessNanos are what those times have beyond whole milliseconds.
	ModNanos, AccessNanos int64

	History
	Patched bool // the bytes are those of a list of extents, see patch_file.go
	Linked  bool // it has had a second name
	Origin  Origin
	Content int64 // of a file in a snapshot: the id of its bytes, which others share; see shared.go

	Completed   bool // always true for directories
	Persistence Persistence
	Withheld    bool   // the UFS gets the file when its writer has closed it; see [Withholding]
	Version     string // opaque token of the UFS object that the bytes come from; "" if there is none
	Weak        bool   // the UFS gives no good validator
	CopyOf      int64  // id of the file that a job copied here; 0: none
	// Outdated is the version of the object that the UFS still has under the name of a file that it has not got yet: an
	// earlier version of the file. The file replaces it when it is persisted. "" if there is none, or if a record of the
	// write-back log says it.
	Outdated string
	Edit     Edit // of Outdated

	// MountID is the mount whose root this directory is, or 0.
	MountID int64
	// ChildrenLoaded: all children of the UFS directory are known.
	ChildrenLoaded bool
	// SyncTime is when the file, or the directory's listing, was last compared
	// with the UFS; 0 is never. See also [Unverified].
	SyncTime int64
	// Described is the time of the UFS's clock up to which the attributes here are those of a UFS that [KeepsMetadata]. It is 0 if they
	// were never stored or read, or else [NamespaceOnly].
	Described int64
	// Children counts the known children of a directory.
	Children int64

	Xattr map[string][]byte

	// ACL is what the access control list says beyond the mode: named users, the owning
	// group, named groups. Where there is any, the mode's bits for the group are the
	// mask. See [Inode.FullACL].
	ACL []ACLEntry
	// DefaultACL is the list, whole, that is inherited by what is made in a directory.
	DefaultACL []ACLEntry
}

// RootID is the id of "/".
const RootID int64 = firstContainer<<containerShift | containerMask

// DefaultBlockSize is the block size of files whose command names none.
const DefaultBlockSize = 64 << 20

const (
	firstContainer = 1
	containerShift = 24
	containerMask  = 1<<containerShift - 1

	// trashID is the parent of deleted trees that wait to be reaped. It is also
	// the root's parent; the root's name is empty, theirs is their id.
	trashID int64 = 0
	// keptID is the parent of deleted trees that the UFS still has: they say which versions may be removed there.
	keptID int64 = -1
	// openID is the parent of files that have lost their last name while programs may have them open. Their names are their ids.
	openID int64 = -2
)

// nameless says whether no path leads to the children of a parent.
func nameless(parent int64) bool { return parent == trashID || parent == keptID || parent == openID }

func idOf(container int64) int64 { return container<<containerShift | containerMask }

func containerOf(id int64) int64 { return id >> containerShift }

// unpersisted: losing the inode would lose something the UFS does not have.
func (n *Inode) unpersisted() bool {
	return n.Persistence == NotPersisted || n.Persistence == ToBePersisted
}

// rare: the inode has what few have, which is encoded and decoded by package proto.
func (n *Inode) rare() bool {
	return len(n.Xattr)+len(n.ACL)+len(n.DefaultACL) > 0 || n.Symlink != "" || n.Outdated != "" || n.Edit != NoEdit || n.FollowedLink != ""
}

const (
	modeBits        = 0o7777
	defaultFileMode = 0o644
	defaultDirMode  = 0o755
	defaultLinkMode = 0o777
)

func modeOr(mode, otherwise uint32) uint32 {
	if mode &= modeBits; mode != 0 {
		return mode
	}
	return otherwise
}

func (t *records) numbering() bool { return t.db.state.format >= filesFormat }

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
func (t *namespace) entriesOf(number int64) (all []*Inode) {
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
func (t *namespace) namesOf(number int64) (names []found) {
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
	s.peek(func(t *tree) {
		links = len(t.namesOf(n.Number))
	})
	return links
}

// changedFile notes a file for [Result.Files].
func (t *editor) changedFile(n *Inode) {
	if t.numbering() && !slices.Contains(t.files, n.FileNumber()) {
		t.files = append(t.files, n.FileNumber())
	}
}

// mirror gives the attributes of an inode to the other names of its file, and calls each, unless that is nil.
func (t *editor) mirror(n *Inode, each func(old, now *Inode)) {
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
func (t *namespace) pathsOfFile(c command) (paths []string) {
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

// Nameless returns those of some ids that no path leads to, and that no snapshot needs. It reads only the inodes of directories, so a
// worker's report of millions of files displaces no cached ones.
func (s *Store) Nameless(ids []int64) (nameless []int64) {
	for page := range slices.Chunk(ids, listPage) {
		s.peek(func(t *tree) {
			dirs := map[int64]bool{}
			for _, id := range page {
				if !t.inNamedDir(id, dirs) && !t.hasPath(id) && !t.isShared(id) {
					nameless = append(nameless, id)
				}
			}
		})
	}
	return nameless
}

// inNamedDir reports whether an id is that of an entry whose directory has a path. dirs has earlier answers.
func (t *namespace) inNamedDir(id int64, dirs map[int64]bool) bool {
	where := t.get(idKey(id))
	if where == nil {
		return false
	}
	dir, _ := splitEntryKey(string(rune(entries)) + string(where))
	if _, known := dirs[dir]; !known {
		dirs[dir] = t.hasPath(dir)
	}
	return dirs[dir]
}

func (t *namespace) hasPath(id int64) (has bool) {
	if n := t.inode(id); n != nil {
		_, has = t.pathOf(n)
	}
	return has
}
