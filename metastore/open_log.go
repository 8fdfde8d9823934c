package metastore

import (
	"context"
	"slices"

	"goosefs/metastore/metapb"
)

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

func (r *Record) parkedIfRestored() *Record {
	if r.Restored && r.Destructive() {
		r.Park, r.Reason = Restored, "it comes from a backup or a recovered journal, and the under file system may have changed since"
	}
	return r
}

// MarkRestored says that the state is that of a backup, which begins a new cluster. What it would remove in a UFS is parked, and so
// are the pending files whose bytes only workers had. It is called before any command is applied.
func (s *Store) MarkRestored() error {
	if err := s.parkWithoutBytes(); err != nil {
		return err
	}
	return s.markRecordsRestored()
}

// markRecordsRestored says of all records that a UFS may be ahead of them, and makes the state durable.
func (s *Store) markRecordsRestored() error {
	s.batch.Lock()
	s.mu.Lock()
	t := s.treeLocked()
	for _, m := range s.mu.mounts {
		if len(m.Intents) > 0 {
			s.mu.state.log.restored = true
			t.setMount(m) // so that there is something to flush
		}
		for _, seq := range slices.Clone(t.log().of(m.ID).all) {
			r := *t.log().records[seq]
			if r.Restored, r.Older = true, r.Older && r.Kind != Move; r.Held != "" {
				r = *r.unheld()
			}
			t.setRecord(r.parkedIfRestored())
		}
	}
	t.close()
	s.mu.Unlock()
	s.batch.Unlock()
	return s.Checkpoint()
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
