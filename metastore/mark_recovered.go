package metastore

import (
	"syscall"

	"goosefs/metastore/metapb"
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
func (s *Store) PlanGap(cached []int64, random uint64, now int64) (Gap, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g := Gap{From: s.mu.state.nextContainer, Seen: s.mu.state.nextContainer, Mount: s.mu.state.nextMount + mountGap, Time: now}
	for _, id := range cached {
		if c := containerOf(id); c < g.From+8*idGap { // clients can write blocks under any id
			g.Seen = max(g.Seen, c)
		}
	}
	if g.To = g.Seen + idGap + int64(random%(idGap/2)); g.To > lastFloor {
		return g, errorf("recover", "/", syscall.EOVERFLOW, "Cannot recover: earlier recoveries have used up the file ids. Start a new cluster")
	}
	return g, nil
}

// OfLaterRecovery says whether a file id is so far ahead of this state that a recovery from another master must have given it out.
func (s *Store) OfLaterRecovery(id int64) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return containerOf(id) >= s.mu.state.nextContainer+idGap/2
}

// MarkRecovered says that the state is that of a surviving master, and that later commands may be lost. It is called while no command is
// applied, and may be repeated.
//
//   - Ids of the lost tail are never given out again.
//   - Clients may still hold ids that the lost tail reserved for them. These count as reserved, so that their files can be published.
//   - The UFS may have followed the lost tail. So records that would remove something are parked, and directories are listed again.
func (s *Store) MarkRecovered(g Gap) error {
	s.batch.Lock()
	s.mu.Lock()
	t := s.treeLocked()
	if st := &s.mu.state; st.nextContainer < g.To {
		first := (st.nextContainer + ReservedIDs - 1) >> groupShift
		t.reserveGroups(first, first+heldGroups, g.Time)
		t.reserveGroups(max(first, g.Seen>>groupShift-heldGroups), g.Seen>>groupShift+heldGroups, g.Time)
		st.nextContainer, st.nextMount = g.To, max(st.nextMount, g.Mount)
	}
	t.unload(RootID)
	_ = t.eachBelow(t.inode(RootID), func(n *Inode) error { // which never fails
		if n.Dir && n.ChildrenLoaded {
			t.unload(n.ID)
		}
		return nil
	})
	t.close()
	s.mu.Unlock()
	s.batch.Unlock()
	return s.markRecordsRestored()
}

// reserveGroups reserves the groups from first to before end, of which no id is in use.
func (t *tree) reserveGroups(first, end, now int64) {
	for group := first; group < end; group++ {
		t.setReserved(group, &metapb.ReservedRecord{Time: now, Used: make([]byte, ReservedIDs/8)})
	}
}
