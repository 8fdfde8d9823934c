package metastore

import (
	"slices"
	"strconv"
)

// put writes one record; nil removes it. Every change of the state's records
// goes through here, so the sum is always right.
func (t *tree) put(key string, value []byte) {
	sum := &t.s.mu.state.sum
	if old := t.get(key); old != nil {
		sum.subtract(key, old)
	}
	if value != nil {
		sum.add(key, value)
	}
	t.s.mu.active.set(key, value)
	t.s.mu.watches.note(key)
}

// add writes a record of a key that has none.
func (t *tree) add(key string, value []byte) {
	t.s.mu.state.sum.add(key, value)
	t.s.mu.active.set(key, value)
	t.s.mu.watches.note(key)
}

// newID takes the next container.
func (t *tree) newID() int64 {
	id := idOf(t.s.mu.state.nextContainer)
	t.s.mu.state.nextContainer++
	return id
}

// insert adds a new inode. The parent's record is the caller's to update.
func (t *tree) insert(n *Inode) {
	t.dropVanished(n.ParentID, n.Name)
	t.recordChange(nil, n)
	t.account(n, 1)
	t.add(entryKey(n.ParentID, n.Name), encodeInode(n))
	t.s.cache.put(n)
	t.add(idKey(n.ID), idValue(n.ParentID, n.Name))
}

// update replaces the inode of the same place; its id may be another one.
func (t *tree) update(n *Inode) {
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
func (t *tree) remove(n *Inode) {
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
		t.dropVanishedIn(n.ID)
		t.s.usage.drop(n.ID)
	}
	t.s.cache.drop(n.ParentID, n.Name)
}

// move puts an inode elsewhere, and so all that is below it. The records of both
// parents are the caller's to update.
func (t *tree) move(n *Inode, parent int64, name string) *Inode {
	t.account(n, -1)
	t.put(entryKey(n.ParentID, n.Name), nil)
	t.s.cache.drop(n.ParentID, n.Name)
	t.dropVanished(parent, name)
	moved := *n
	moved.ParentID, moved.Name = parent, name
	t.recordChange(n, &moved)
	t.account(&moved, 1)
	t.add(entryKey(parent, name), encodeInode(&moved))
	t.s.cache.put(&moved)
	t.put(idKey(n.ID), idValue(parent, name))
	return &moved
}

func (t *tree) writeEntry(n *Inode) {
	t.put(entryKey(n.ParentID, n.Name), encodeInode(n))
	t.s.cache.put(n)
}

// account keeps what is known of all inodes together: sign is 1 for an inode that
// comes, -1 for one that goes.
func (t *tree) account(n *Inode, sign int64) {
	t.s.mu.state.account(n, sign)
	t.s.mu.unfinished.account(n, sign)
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
func (t *tree) touchDir(id int64, children int64) {
	dir := *t.inode(id)
	dir.Children += children
	dir.ModTime, dir.ModNanos = t.shownTime(), 0
	t.update(t.stampStatus(&dir))
}

// persistUp marks an inode's directories, up to the mount's root, as being in
// the UFS too, as they must be when it is. The directory id comes first.
func (t *tree) persistUp(id int64) {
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

// setMount writes a mount's record.
func (t *tree) setMount(m Mount) {
	t.put(mountKey(m.Path), marshal(mountRecord(m)))
	t.s.mu.mounts = t.s.mu.mounts.with(m)
	t.countMountChange()
}

// removeMount removes it.
func (t *tree) removeMount(m Mount) {
	t.put(mountKey(m.Path), nil)
	t.s.mu.mounts = t.s.mu.mounts.without(m.Path)
	t.countMountChange()
}

// reapLimit is how many inodes a command reaps at most. What it deletes itself
// is among them, so deleting a small tree is over when the command is.
const reapLimit = 4096

// trash takes a directory, and all below it, out of the namespace.
func (t *tree) trash(n *Inode) {
	t.move(n, trashID, strconv.FormatInt(n.ID, 16))
}

// reap removes inodes from the trash for good, up to the limit. Trees are taken
// apart from the top: their directories become trash of their own.
func (t *tree) reap() {
	budget := reapLimit
	for budget > 0 && t.s.mu.state.trash > 0 {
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
func (t *tree) forget(n *Inode) {
	t.remove(n)
	if !n.Dir {
		t.reaped = append(t.reaped, n.ID)
	}
}

// takeReaped returns the ids of the files that are gone, in order. Those that a record, a list or a snapshot needs come when it does no more.
func (t *tree) takeReaped() []int64 {
	for _, v := range t.ended {
		t.dropUnneededList(v)
	}
	slices.Sort(t.reaped)
	return slices.DeleteFunc(slices.Compact(t.reaped), func(id int64) bool {
		if t.isShared(id) {
			t.surviving = append(t.surviving, id)
			return true
		}
		return t.log().putOf(id) != nil || t.source(id) != nil
	})
}
