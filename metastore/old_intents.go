package metastore

import (
	"context"
	"path"
	"slices"
	"syscall"

	"goosefs/metastore/metapb"
)

// The following replays journals of formats 2 to 7, and reads their databases.

// Intent is a change of a directory that the namespace has made and the mount's under file system has not followed yet: a
// move, or a removal if To is empty. Names are paths within the mount. No two intents overlap: a change of what one is about
// has to wait for it. Formats 2 to 7 have them; [OpenLog] makes records of them.
type Intent struct {
	From, To   string
	KeepHidden bool // a removal leaves what no listing shows
	// Newest is when the newest object was modified that a removal takes, by the UFS's clock: others put what came later. 0: it
	// takes all.
	Newest int64
}

// place is where the UFS has what is called rel: the files of a directory that is being moved are read and written at its old
// name until all are at the new one.
func (m Mount) place(rel string) string {
	for _, i := range m.Intents {
		if i.To != "" && inside(rel, i.To) {
			return i.From + rel[len(i.To):]
		}
	}
	return rel
}

// Vacated says whether what the UFS has at a path, if anything, is no longer there in the namespace.
func (m Mount) Vacated(p string) bool {
	return slices.ContainsFunc(m.Intents, func(i Intent) bool { return inside(p, path.Join(m.Path, i.From)) })
}

// Arriving says whether a path is, or holds, a directory that the UFS may not have there yet.
func (m Mount) Arriving(p string) bool {
	return slices.ContainsFunc(m.Intents, func(i Intent) bool { return i.To != "" && inside(path.Join(m.Path, i.To), p) })
}

// FinishIntent says that the UFS has followed. A move has copied everything then: what has the old name is to be removed, which
// is another intent. Its Result has the Mount.
type FinishIntent struct {
	Header
	Mount    string // its path
	From, To string
	Newest   int64 // of a move: of the removal that follows
}

// Encode is the command as the log holds it.
func (c FinishIntent) Encode() []byte { return encode(c) }

func (c FinishIntent) name() string { return "finishintent" }

func (c FinishIntent) apply(t *tree) (*Result, error) {
	f, m, err := t.existingMount(c.name(), c.Mount)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(m.Intents, func(i Intent) bool { return i.From == c.From && i.To == c.To })
	if at < 0 {
		return nil, errorf(c.name(), path.Join(f.path, c.From), syscall.ENOENT, "No change of %s is pending", path.Join(f.path, c.From))
	}
	m.Intents = slices.Delete(slices.Clone(m.Intents), at, at+1)
	if c.To != "" {
		m.Intents = append(m.Intents, Intent{From: c.From, Newest: c.Newest})
	}
	t.s.setMount(&t.records, m)
	return &Result{Inode: *f.inode, Path: f.path, Mount: m}, nil
}

// intend records a change of a directory that the UFS is to follow.
func (t *tree) intend(from, to string, i Intent) {
	m := t.s.mounts.nearest(from)
	if m.ID == 0 {
		return
	}
	i.From = relative(from, m.Path)
	if to != "" {
		i.To = relative(to, m.Path)
	}
	m.Intents = append(slices.Clone(m.Intents), i)
	t.s.setMount(&t.records, m)
}

func intentRecords(list []Intent) (records []*metapb.Intent) {
	for _, i := range list {
		records = append(records, &metapb.Intent{From: i.From, To: i.To, KeepHidden: i.KeepHidden, Newest: i.Newest})
	}
	return records
}

func intentsOf(records []*metapb.Intent) (list []Intent) {
	for _, r := range records {
		list = append(list, Intent{From: r.From, To: r.To, KeepHidden: r.KeepHidden, Newest: r.Newest})
	}
	return list
}

// The following opens the write-back log of a new journal, and converts the pending work that formats up to 7 have stored.

// OpenLog begins the write-back log. The work that format 7 kept elsewhere becomes records: all [Intent]s at once, and the files that
// are to be persisted in as many commands as the leader likes. Commands log their changes from the last one on.
type OpenLog struct {
	Header
	Files    []int64
	Last     bool
	Restored bool // the intents come from a backup
}

// Encode is the command as the log holds it.
func (c OpenLog) Encode() []byte { return encode(c) }

func (c OpenLog) name() string { return "openlog" }

func (c OpenLog) apply(t *tree) (*Result, error) {
	for _, m := range append(t.s.mounts.below("/"), t.s.mounts["/"]) {
		for _, i := range m.Intents {
			t.appendRecord(c.recordOf(t, m, i))
		}
		if len(m.Intents) > 0 {
			m.Intents = nil
			t.s.setMount(&t.records, m)
		}
	}
	for _, id := range c.Files {
		if r := t.olderPut(id); r != nil {
			unplaced := *t.inode(id)
			unplaced.Version, r.Time = "", c.Time
			t.update(&unplaced)
			t.logFile(r)
		}
	}
	if st := &t.s.state.log; c.Last {
		st.open, st.restored = true, false
	}
	return &Result{}, nil
}

func (c OpenLog) recordOf(t *tree, m Mount, i Intent) *Record {
	r := &Record{Mount: m.ID, Kind: RemoveTree, Name: i.From, Dir: true, Time: c.Time, Older: true, Restored: c.Restored}
	if i.To == "" {
		r.Newest, r.Unchecked = i.Newest, !i.KeepHidden
		return r.parkedIfRestored()
	}
	r.Kind, r.Name, r.From, r.Copies = Move, i.To, i.From, true
	if n := t.walk(ChildPath(m.Path, i.To)).inode; n != nil {
		r.File = n.ID
	}
	return r // of a backup, the leader first compares it with the UFS
}

// Unlogged returns the records that [OpenLog] would make, without their numbers.
func (s *Store) Unlogged(ctx context.Context) (records []*Record, err error) {
	files, err := s.Unfinished(ctx)
	if err != nil {
		return nil, err
	}
	err = s.read(func(t *tree) error {
		for _, m := range t.s.mounts {
			for _, i := range m.Intents {
				records = append(records, OpenLog{Restored: t.s.state.log.restored}.recordOf(t, m, i))
			}
		}
		for _, id := range files {
			if r := t.olderPut(id); r != nil {
				records = append(records, r)
			}
		}
		return nil
	})
	return records, err
}

// olderPut is the put of a file that is to be persisted and has no record; else nil.
func (t *tree) olderPut(id int64) *Record {
	n := t.inode(id)
	if n == nil || !n.queued() || t.log().putOf(id) != nil {
		return nil
	}
	p, named := t.pathOf(n)
	if !named || t.s.mounts.nearest(p).ID == 0 {
		return nil
	}
	r := t.putRecord(p, n, Stored{Version: n.Outdated})
	r.Older, r.Placed, r.Time = true, n.Version, max(n.CreateTime, n.ChangeTime)
	return r
}
