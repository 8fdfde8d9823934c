package metastore

import (
	"context"

	"goosefs/metastore/metapb"
)

// This file opens the write-back log of a new journal, and converts the pending work that formats up to 7 have stored.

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

func (c OpenLog) fill(m *metapb.Command) {
	m.Body = &metapb.Command_OpenLog{OpenLog: &metapb.OpenLog{Files: c.Files, Last: c.Last, Restored: c.Restored}}
}

func (c OpenLog) apply(t *tree) (*Result, error) {
	for _, m := range append(t.s.mu.mounts.below("/"), t.s.mu.mounts["/"]) {
		for _, i := range m.Intents {
			t.appendRecord(c.recordOf(t, m, i))
		}
		if len(m.Intents) > 0 {
			m.Intents = nil
			t.setMount(m)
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
	if st := &t.s.mu.state.log; c.Last {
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
	if n := t.walk(join(m.Path, i.To)).inode; n != nil {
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
		for _, m := range t.s.mu.mounts {
			for _, i := range m.Intents {
				records = append(records, OpenLog{Restored: t.s.mu.state.log.restored}.recordOf(t, m, i))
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
	if !named || t.s.mu.mounts.nearest(p).ID == 0 {
		return nil
	}
	r := t.putRecord(p, n, Stored{Version: n.Outdated})
	r.Older, r.Placed, r.Time = true, n.Version, max(n.CreateTime, n.ChangeTime)
	return r
}
