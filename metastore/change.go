package metastore

import (
	"slices"
	"strconv"
)

// editor changes the inodes of a namespace for one command at a time, and keeps the counters, the cache and the feed in step.
type editor struct {
	namespace

	header     Header
	listed     *ListedChange    // that is being applied; nil: the command is not in a list
	reaped     []int64          // ids of files that the command removed for good
	surviving  []int64          // see [Result.Surviving]
	ended      []patchedVersion // that may be needed no more
	files      []int64          // see [Result.Files]
	otherNames []string         // paths of hard links that it changed along
}

// begin starts a command.
func (t *editor) begin(h Header) {
	// Many come from the same user: inodes share his name.
	if h.User == t.header.User {
		h.User = t.header.User
	}
	if h.Group == t.header.Group {
		h.Group = t.header.Group
	}
	t.header, t.reaped, t.ended, t.files, t.otherNames, t.surviving = h, nil, nil, nil, nil, nil
}

// insert adds a new inode. The parent's record is the caller's to update.
func (t *editor) insert(n *Inode) {
	t.vanished().drop(n.ParentID, n.Name)
	t.recordChange(nil, n)
	t.account(n, 1)
	t.add(entryKey(n.ParentID, n.Name), encodeInode(n))
	t.s.cache.put(n)
	t.add(idKey(n.ID), idValue(n.ParentID, n.Name))
}

// update replaces the inode of the same place; its id may be another one.
func (t *editor) update(n *Inode) {
	old := t.child(n.ParentID, n.Name)
	t.recordChange(old, n)
	t.account(old, -1)
	t.account(n, 1)
	if old.ID != n.ID || n.Persistence == Persisted {
		t.dropContent(old)
	}
	if old.Patched && (old.ID != n.ID || !n.Patched) {
		t.ended = append(t.ended, patchedVersion{old.Number, old.ID})
	}
	if old.ID != n.ID {
		t.put(idKey(old.ID), nil)
		t.put(idKey(n.ID), idValue(n.ParentID, n.Name))
	}
	t.writeEntry(n)
}

// remove takes an inode away. The parent's record is the caller's to update, and
// so are children that it has.
func (t *editor) remove(n *Inode) {
	t.recordChange(n, nil)
	t.account(n, -1)
	t.put(entryKey(n.ParentID, n.Name), nil)
	t.put(idKey(n.ID), nil)
	t.dropContent(n)
	if n.Patched {
		t.ended = append(t.ended, patchedVersion{n.Number, n.ID})
	}
	t.touchUpload(n.ID)
	if n.Dir {
		t.vanished().dropIn(n.ID)
		t.s.usage.drop(n.ID)
	}
	t.s.cache.drop(n.ParentID, n.Name)
}

// move puts an inode elsewhere, and so all that is below it. The records of both
// parents are the caller's to update.
func (t *editor) move(n *Inode, parent int64, name string) *Inode {
	t.account(n, -1)
	t.put(entryKey(n.ParentID, n.Name), nil)
	t.s.cache.drop(n.ParentID, n.Name)
	t.vanished().drop(parent, name)
	moved := *n
	moved.ParentID, moved.Name = parent, name
	t.recordChange(n, &moved)
	t.account(&moved, 1)
	t.add(entryKey(parent, name), encodeInode(&moved))
	t.s.cache.put(&moved)
	t.put(idKey(n.ID), idValue(parent, name))
	return &moved
}

func (t *editor) writeEntry(n *Inode) {
	t.put(entryKey(n.ParentID, n.Name), encodeInode(n))
	t.s.cache.put(n)
}

// account keeps what is known of all inodes together: sign is 1 for an inode that
// comes, -1 for one that goes.
func (t *editor) account(n *Inode, sign int64) {
	t.s.state.account(n, sign)
	t.s.unfinished.account(n, sign)
	t.s.usage.account(n, sign)
	switch {
	case n.Number == 0:
	case sign > 0:
		t.put(nameKey(n), []byte{1})
	default:
		t.put(nameKey(n), nil)
	}
}

// account keeps the counters: sign is 1 for an inode that comes, -1 for one that
// goes.
func (st *state) account(n *Inode, sign int64) {
	if n.Dir {
		st.dirs += sign
	} else {
		st.files += sign
	}
	if n.unpersisted() {
		st.unpersisted += sign
	}
	if n.ParentID == trashID && n.ID != RootID {
		st.trash += sign
	}
}

// touchDir notes that children came or went in a directory, now.
func (t *editor) touchDir(id int64, children int64) {
	dir := *t.inode(id)
	dir.Children += children
	dir.ModTime, dir.ModNanos = t.shownTime(), 0
	t.update(t.stampStatus(&dir))
}

// persistUp marks an inode's directories, up to the mount's root, as being in
// the UFS too, as they must be when it is. The directory id comes first.
func (t *editor) persistUp(id int64) {
	for !nameless(id) {
		n := t.inode(id)
		if n.Persistence == Persisted || n.MountID != 0 || n.ID == RootID {
			return
		}
		dir := *n
		dir.Persistence = Persisted
		t.update(&dir)
		id = n.ParentID
	}
}

// reapLimit is how many inodes a command reaps at most. What it deletes itself
// is among them, so deleting a small tree is over when the command is.
const reapLimit = 4096

// trash takes a directory, and all below it, out of the namespace.
func (t *editor) trash(n *Inode) {
	t.move(n, trashID, strconv.FormatInt(n.ID, 16))
}

// reap removes inodes from the trash for good, up to the limit. Trees are taken
// apart from the top: their directories become trash of their own.
func (t *editor) reap() {
	budget := reapLimit
	for budget > 0 && t.s.state.trash > 0 {
		top := t.page(trashID, "", 1)[0] // the root's name is "", which is not after ""
		if files := t.reapShared(top); files > 0 {
			budget -= 8 * files // each is looked up in the other snapshots
			continue
		}
		page := t.page(top.ID, "", budget)
		for _, n := range page {
			if n.Dir && n.Children > 0 {
				t.trash(n)
			} else {
				t.forget(n)
			}
		}
		if len(page) == budget {
			rest := *top
			rest.Children -= int64(len(page))
			t.update(&rest)
			return
		}
		t.forget(top)
		budget -= len(page) + 1
	}
}

// forget removes an inode that has no children.
func (t *editor) forget(n *Inode) {
	t.remove(n)
	if !n.Dir {
		t.reaped = append(t.reaped, n.ID)
	}
}

// takeReaped returns the ids of the files that are gone, in order. Those that a record, a list or a snapshot needs come when it does no more.
func (t *editor) takeReaped() []int64 {
	for _, v := range t.ended {
		t.dropUnneededList(v)
	}
	slices.Sort(t.reaped)
	return slices.DeleteFunc(slices.Compact(t.reaped), func(id int64) bool {
		if t.isShared(id) {
			t.surviving = append(t.surviving, id)
			return true
		}
		return t.log().putOf(id) != nil || t.lists().source(id) != nil
	})
}
