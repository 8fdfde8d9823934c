package sessions

import (
	"context"
	"maps"
	"slices"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/protobuf/proto"
)

// writers knows which mounts may hold unpublished changes of a file, or may have mapped it. Only they get a demand before a patch.
//
// A mount registers before it opens a file for writing. The confirmation names the patches under way, whose demands it has missed. A
// create registers its mount implicitly, for one lease: the mount cannot renew that without reporting the file.
type writers struct {
	writing  index[int64]      // by file number, as are the following
	creators map[int64]creator // of new files
	patches  map[int64][]patch // under way
	demands  uint64            // the id of the last one
}

type creator struct {
	client string
	until  time.Time
}

type patch struct {
	client string
	demand *clusterpb.Demand
}

// demand is one that is under way. Table.mu guards it.
type demand struct {
	message  *clusterpb.Demand
	declined bool // by any mount
}

// registerLocked applies the changes of a report to the files that a session writes.
func (t *Table) registerLocked(s *session, r *clusterpb.SessionReport) {
	for _, number := range r.GetWriting() {
		s.writing[number] = true
		t.writing.add(number, s)
		for _, p := range t.patches[number] {
			if p.client != s.client {
				n := s.stream.noticeLocked()
				n.UnderWay = append(n.UnderWay, p.demand)
			}
		}
	}
	for _, number := range r.GetStoppedWriting() {
		delete(s.writing, number)
		t.writing.remove(number, s)
	}
}

// Create is called before a client's new file gets a name.
func (t *Table) Create(client string, number int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.clients[client]) > 0 { // otherwise the first report has the file
		t.creators[number] = creator{client, time.Now().Add(wire.SessionLease)}
	}
}

// BeginPatch sends a demand to the other writers of a file, and returns when they have met it or their time is over. client sends the
// patch, and path is where the file is. end is called when the patch has been pushed, or has failed.
func (t *Table) BeginPatch(ctx context.Context, client, path string, d *clusterpb.Demand) (declined bool, end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	number := d.GetFile()
	t.patches[number] = append(t.patches[number], patch{client, d})
	asked := t.concernedLocked([]string{path}, nil)
	// A mount that is disconnected cannot register.
	maps.DeleteFunc(asked, func(s *session, _ bool) bool { return s.stream != nil })
	maps.Copy(asked, t.writing[number])
	if c, ok := t.creators[number]; ok {
		maps.Copy(asked, t.clients[c.client])
	}
	delete(asked, t.onlySessionLocked(client))
	return t.demandLocked(ctx, asked, d), func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.patches[number] = slices.DeleteFunc(t.patches[number], func(p patch) bool { return p.demand == d })
		if len(t.patches[number]) == 0 {
			delete(t.patches, number)
		}
	}
}

// demandLocked returns when the writable ones of the sessions have met a demand, or their leases have ended. A demand has an answer of its
// own, apart from acknowledgements: it leads to changes that other mounts have to acknowledge.
func (t *Table) demandLocked(ctx context.Context, asked map[*session]bool, d *clusterpb.Demand) (declined bool) {
	maps.DeleteFunc(asked, func(s *session, _ bool) bool { return s.demands == nil })
	if len(asked) == 0 {
		return false
	}
	t.demands++
	d.Id = t.demands
	open := &demand{message: d}
	for s := range asked {
		s.demands[d.Id] = open
		if s.stream != nil { // the others get it when they connect
			n := s.stream.noticeLocked()
			n.Demands = append(n.Demands, d)
		}
	}
	ctx, stop := context.WithTimeout(ctx, wire.DemandWait)
	defer stop()
	for s := range asked {
		began, met := time.Now(), func() bool { return s.demands[d.Id] == nil }
		for !met() && time.Now().Before(s.leased) && ctx.Err() == nil {
			t.awaitLocked(ctx, s, s.leased, met)
		}
		if !met() { // otherwise the time went into a publication
			t.recordDelayLocked(s, began)
		}
		delete(s.demands, d.Id)
	}
	return open.declined
}

// HasWriter reports whether a mount has registered to write a file.
func (t *Table) HasWriter(number int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.writing[number]) > 0
}

// WriterOf reports whether a mount may be writing a file, and whether one that does is in touch with this leader.
func (t *Table) WriterOf(number int64) (possible, present bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	writers := t.writing[number]
	if c, created := t.creators[number]; created && len(writers) == 0 {
		writers = t.clients[c.client]
	}
	for s := range writers {
		present = present || s.stream != nil && time.Now().Before(s.leased)
	}
	return len(writers)+len(t.absent) > 0, present
}

// WrittenFiles returns the numbers of the files that have a registered writer. It first waits for the mounts of the previous leader, until
// their leases end.
func (t *Table) WrittenFiles(ctx context.Context) []int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.awaitAbsentLocked(ctx)
	return slices.Concat(slices.Collect(maps.Keys(t.writing)), slices.Collect(maps.Keys(t.creators)))
}

func (t *Table) awaitAbsentLocked(ctx context.Context) {
	for _, s := range slices.Collect(maps.Keys(t.absent)) {
		t.awaitLocked(ctx, s, s.leased, func() bool { return !t.absent[s] })
	}
}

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
