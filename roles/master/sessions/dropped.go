package sessions

import (
	"context"
	"slices"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/protobuf/proto"
)

const (
	mostDrops    = 4 * wire.MostDropReports // of all mounts; beyond that the oldest is forgotten
	mostDropPath = 4096                     // bytes
)

// drop is a mount's report of bytes that it could not publish. It outlives its session.
type drop struct {
	*clusterpb.DroppedWrite
	session uint64
	about   about
	ended   bool // it stays until the mount withdraws it, so that a mount which has missed the notice cannot bring it back
}

// resetDropsLocked forgets what a session has reported before a first report, which has all that still counts.
func (t *Table) resetDropsLocked(id uint64, s *session) {
	t.drops = slices.DeleteFunc(t.drops, func(d *drop) bool { return d.session == id && !d.ended })
	for _, d := range t.drops {
		if d.session == id {
			tellEndedLocked(s, d)
		}
	}
}

func tellEndedLocked(s *session, d *drop) {
	n := s.noticeLocked()
	n.EndedDrops = append(n.EndedDrops, d.GetId())
}

// noteDropsLocked applies a report of a session.
func (t *Table) noteDropsLocked(id uint64, s *session, r *clusterpb.SessionReport) {
	for _, w := range r.GetDropped()[:min(len(r.GetDropped()), mostDrops)] {
		known := slices.ContainsFunc(t.drops, func(d *drop) bool { return d.session == id && d.GetId() == w.GetId() })
		if !known {
			t.drops = append(t.drops, &drop{DroppedWrite: bounded(w), session: id, about: s.about})
		}
	}
	if withdrawn := r.GetWithdrawn(); len(withdrawn) > 0 {
		ids := setOf(withdrawn)
		t.drops = slices.DeleteFunc(t.drops, func(d *drop) bool { return d.session == id && ids[d.GetId()] })
	}
	if len(t.drops) > mostDrops {
		t.drops = slices.Delete(t.drops, 0, len(t.drops)-mostDrops)
	}
}

// bounded copies a report, with texts of a limited length.
func bounded(w *clusterpb.DroppedWrite) *clusterpb.DroppedWrite {
	return &clusterpb.DroppedWrite{
		Id: w.GetId(), Number: w.GetNumber(), Revision: w.GetRevision(), Bytes: max(w.GetBytes(), 0),
		Path: slices.Clone(w.GetPath()[:min(len(w.GetPath()), mostDropPath)]), Reason: wire.CleanDropReason(w.GetReason()),
	}
}

func setOf(ids []uint64) map[uint64]bool {
	set := make(map[uint64]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// Drops returns copies of the reports that have not been ended, oldest first. It first waits for the mounts of the previous leader, until
// their leases end.
func (t *Table) Drops(ctx context.Context, q *clusterpb.DroppedQuery) (reports []*clusterpb.DroppedWrite) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.awaitAbsentLocked(ctx)
	for _, d := range t.drops {
		if !d.ended && (q.GetPoint() == "" || d.about.point == q.GetPoint() && d.about.host == q.GetHost()) {
			reports = append(reports, proto.CloneOf(d.DroppedWrite))
		}
	}
	return reports
}

// FilesWithDrops returns the numbers that reports follow. A file that the namespace forgot would count as removed.
func (t *Table) FilesWithDrops() map[int64]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	numbers := map[int64]bool{}
	for _, d := range t.drops {
		if !d.ended {
			numbers[d.GetNumber()] = true
		}
	}
	return numbers
}

// EndDrops ends some reports, and tells their mounts, which would otherwise take them to the next leader.
func (t *Table) EndDrops(reports []uint64) (told Pending) {
	ids := setOf(reports)
	t.mu.Lock()
	defer t.mu.Unlock()
	last := map[*session]uint64{}
	for _, d := range t.drops {
		if !ids[d.GetId()] {
			continue
		}
		d.ended = true
		if s := t.sessions[d.session]; s != nil {
			tellEndedLocked(s, d)
			last[s] = s.sent
		}
	}
	for s, sequence := range last {
		told = append(told, acknowledgement{s, sequence, s.leased})
	}
	return told
}
