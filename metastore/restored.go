package metastore

import (
	"context"
	"slices"
	"syscall"
)

// A recovery continues from the state of one master. The others may have applied more commands, which are lost: the lost tail.

const (
	// idGap is the least number of file ids that a recovery skips. The lost tail cannot have given out so many.
	idGap = 1 << 31
	// mountGap is the same for mounts, by whose ids workers know their sources.
	mountGap = 1 << 20
	// lastFloor leaves 2^36 ids to a cluster after its last recovery.
	lastFloor = 1<<(63-containerShift) - 1<<36
	// heldGroups is how many groups of ids count as reserved at each place where the lost tail may have ended.
	heldGroups = 32
)

// Gap says which ids a recovery skips. It has absolute numbers, so that applying it twice changes nothing.
type Gap struct {
	From, Seen, To int64 // containers: the next of the survivor, the highest that the lost tail is known to have used, the next from now on
	Mount          int64 // the next from now on
	Time           int64 // Unix ms
}

// PlanGap decides which ids a recovery from this state skips. cached are ids of files that workers hold. random keeps two recoveries
// from different survivors apart.
func (c *core) PlanGap(cached []int64, random uint64, now int64) (Gap, error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	g := Gap{From: c.state.nextContainer, Seen: c.state.nextContainer, Mount: c.state.nextMount + mountGap, Time: now}
	for _, id := range cached {
		if container := containerOf(id); container < g.From+8*idGap { // clients can write blocks under any id
			g.Seen = max(g.Seen, container)
		}
	}
	if g.To = g.Seen + idGap + int64(random%(idGap/2)); g.To > lastFloor {
		return g, errorf("recover", "/", syscall.EOVERFLOW, "Cannot recover: earlier recoveries have used up the file ids. Start a new cluster")
	}
	return g, nil
}

// OfLaterRecovery says whether a file id is so far ahead of this state that a recovery from another master must have given it out.
func (c *core) OfLaterRecovery(id int64) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return containerOf(id) >= c.state.nextContainer+idGap/2
}

// MarkRecovered says that the state is that of a surviving master, and that later commands may be lost. It is called while no command is
// applied, and may be repeated.
//
//   - Ids of the lost tail are never given out again.
//   - Clients may still hold ids that the lost tail reserved for them. These count as reserved, so that their files can be published.
//   - The UFS may have followed the lost tail. So records that would remove something are parked, and directories are listed again.
func (s *Store) MarkRecovered(g Gap) error {
	s.amend(func(t *tree) {
		if st := &s.state; st.nextContainer < g.To {
			first := (st.nextContainer + ReservedIDs - 1) >> groupShift
			t.reserved().addGroups(first, first+heldGroups, g.Time)
			t.reserved().addGroups(max(first, g.Seen>>groupShift-heldGroups), g.Seen>>groupShift+heldGroups, g.Time)
			st.nextContainer, st.nextMount = g.To, max(st.nextMount, g.Mount)
		}
		t.unload(RootID)
		_ = t.eachBelow(t.inode(RootID), func(n *Inode) error { // which never fails
			if n.Dir && n.ChildrenLoaded {
				t.unload(n.ID)
			}
			return nil
		})
	})
	return s.markRecordsRestored()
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
	s.amend(func(t *tree) {
		for _, m := range s.mounts {
			if len(m.Intents) > 0 {
				s.state.log.restored = true
				t.s.setMount(&t.records, m) // so that there is something to flush
			}
			for _, seq := range slices.Clone(t.log().of(m.ID).all) {
				r := *t.log().records[seq]
				if r.Restored, r.Older = true, r.Older && r.Kind != Move; r.Held != "" {
					r = *r.unheld()
				}
				t.setRecord(r.parkedIfRestored())
			}
		}
	})
	return s.Checkpoint()
}

// A backup has the bytes of small pending files only. The workers that have the others belong to the old cluster, and set them aside when
// they join the new one. So the puts of those files are parked at once, which shows them to the operator. They are tried like all parked
// puts, and only the operator drops them.

// parkWithoutBytes parks the puts that need bytes from a worker. An unclosed file gets its put first: its writer cannot go on.
func (s *Store) parkWithoutBytes() error {
	unclosed, err := s.Withheld(context.Background())
	if err != nil {
		return err
	}
	s.amend(func(t *tree) {
		for _, f := range unclosed {
			if t.needsWorker(f.ID, f.Length) {
				t.begin(Header{Client: "unclosed " + f.Path})
				t.endWithholding(t.inode(f.ID))
			}
		}
		for _, m := range s.mounts {
			for _, seq := range slices.Clone(t.log().of(m.ID).all) {
				if r := *t.log().records[seq]; r.Held == "" && r.Bytes() > 0 && t.needsWorker(r.File, r.Length) {
					r.Park, r.Reason = BytesLost, "a pending file's bytes are not in the backup, and no worker has them"
					t.setRecord(&r)
				}
			}
		}
	})
	return nil
}

// needsWorker reports whether a pending version has bytes that are neither here nor in a UFS.
func (t *tree) needsWorker(id, length int64) bool {
	if number, _ := t.patchedOf(id); number != 0 {
		return slices.ContainsFunc(t.partsOf(id), func(p Part) bool { return !p.Stored })
	}
	return length > 0 && t.get(contentKey(id)) == nil
}

// restoreGap bounds how many ids a restored cluster skips.
const restoreGap = 1 << 28

// SkipIDs skips a random number of ids, for a cluster that begins with this state as its backup. The cluster that wrote the backup went on
// from the same id. Without the gap, later versions of one file in the two clusters could get the same id, and so the same ETag, which S3
// clients keep without its history. It is called while no command is applied.
func (s *Store) SkipIDs(random uint64) error {
	s.amend(func(t *tree) {
		if next := s.state.nextContainer + int64(random%restoreGap); next <= lastFloor {
			s.state.nextContainer = next
			t.writeEntry(t.inode(RootID)) // so that there is something to flush
		}
	})
	return s.Checkpoint()
}
