package metastore

import (
	"context"
	"maps"
	"slices"

	"goosefs/metastore/metapb"
)

// Withholding keeps a file that is being written from its UFS, where readers would take it for complete. Clients of the cluster see it.
//
// A withheld file is ToBePersisted, and as durable as any pending one. It has no put, so no other change waits for it, and
// [Inode.Outdated] names the object that it will replace. The exception is a close that may be the last one. The program goes on at once,
// and its next changes must come behind the file. So the put is logged, but is not claimed before the writer has said which it was.
//
// A withheld version has no bytes of a version that was not withheld. So it depends on no object in the UFS, and holds back nothing that
// has been synced or closed.
type Withholding uint8

// The states. They are stored and sent: do not reorder.
const (
	NotWithheld     Withholding = iota
	WithheldOpen                // it has no put
	WithheldClosing             // its put keeps a place in the log
)

// SetWithholding moves a withheld version to another state. It does nothing to any other.
type SetWithholding struct {
	Header
	File int64 // id
	To   Withholding
}

// Encode is the command as the log holds it.
func (c SetWithholding) Encode() []byte { return encode(c) }

func (c SetWithholding) name() string { return "withhold" }

func (c SetWithholding) fill(m *metapb.Command) {
	m.Body = &metapb.Command_SetWithholding{SetWithholding: &metapb.SetWithholding{File: c.File, Withholding: uint32(c.To)}}
}

func (c SetWithholding) apply(t *tree) (*Result, error) {
	n, p := t.withheld(c.File)
	switch {
	case n == nil:
	case c.To == WithheldOpen:
		t.withdrawPut(n)
	case c.To != WithheldClosing:
		t.endWithholding(n)
	case t.log().putOf(n.ID) == nil:
		t.logPut(p, n, t.stored(n))
	}
	return &Result{}, nil
}

// withheld returns a version and its path if it is withheld, and otherwise nil. One that has lost its name is not.
func (t *tree) withheld(id int64) (*Inode, string) {
	if n := t.inode(id); n != nil && n.Withheld && n.queued() {
		if p, named := t.pathOf(n); named {
			return n, p
		}
	}
	return nil, ""
}

// awaitsClose reports whether a record only keeps the place of a withheld file.
func (t *tree) awaitsClose(r *Record) bool {
	if r.Kind != Put {
		return false
	}
	n, _ := t.withheld(r.File)
	return n != nil
}

// endWithholding has the UFS get a file, and returns its inode.
func (t *tree) endWithholding(old *Inode) *Inode {
	if !old.Withheld {
		return old
	}
	n, over := *old, t.stored(old)
	n.Withheld = false
	t.update(&n)
	if r := t.log().putOf(n.ID); r != nil {
		t.s.mu.logWatch.note(r.Seq)
		t.merge(r)
	} else if p, named := t.pathOf(&n); named {
		t.logPut(p, &n, over)
	}
	t.putUnderKey(n.ID)
	return t.inode(n.ID)
}

// mayStayWithheld reports whether a file is withheld, and no other change depends on its put.
func (t *tree) mayStayWithheld(n *Inode) bool {
	r := t.log().putOf(n.ID)
	return n.Withheld && (r == nil || r.mergeable() && r.From == "" && len(t.log().byFile[n.ID].after(r.Seq)) == 0)
}

// withdrawPut takes the put of a withheld file out of the log, or else lets it run. It returns the file's inode.
func (t *tree) withdrawPut(old *Inode) *Inode {
	if !t.mayStayWithheld(old) {
		return t.endWithholding(old)
	}
	r := t.log().putOf(old.ID)
	if r == nil {
		return old
	}
	t.endRecord(r)
	n := *old
	n.Outdated, n.Edit = t.outdated(r.Over), r.Edit
	t.update(&n)
	return &n
}

// withholding decides the state of the version that a patch makes of a file.
func (c PatchFile) withholding(t *tree, old *Inode) Withholding {
	switch {
	case !c.Persist || old.Linked || c.kept(old) > 0 && !t.mayStayWithheld(old):
		return NotWithheld
	case !c.Same || !old.Withheld:
		return c.Withholding
	case t.log().putOf(old.ID) != nil:
		return WithheldClosing
	}
	return WithheldOpen
}

// replacedOpenFile returns the id of the retained file whose object a withheld one will replace, or 0. The put waits until that is cached.
func (t *tree) replacedOpenFile(n *Inode) int64 {
	if !n.Withheld || n.Outdated == "" {
		return 0
	}
	p, _ := t.pathOf(n)
	for open := range t.children(openID, "") {
		if open.Version == n.Outdated && fileOfRetained(open).Path == p {
			return open.ID
		}
	}
	return 0
}

// AwaitsClose reports whether a record cannot be claimed because its file is withheld.
func (s *Store) AwaitsClose(r *Record) (awaits bool) {
	_ = s.read(func(t *tree) error { // a closed store claims nothing either
		awaits = t.awaitsClose(r)
		return nil
	})
	return awaits
}

// Withheld lists the withheld files, by rising id.
func (s *Store) Withheld(ctx context.Context) (files []File, err error) {
	if err := s.findUnfinished(ctx, func(st *state) bool { return st.unpersisted == 0 || st.format < withholdingFormat }); err != nil {
		return nil, err
	}
	err = s.read(func(t *tree) error {
		for _, id := range slices.Sorted(maps.Keys(s.mu.unfinished.withheld)) {
			if n, p := t.withheld(id); n != nil {
				files = append(files, File{Inode: *n, Path: p})
			}
		}
		return nil
	})
	return files, err
}
