package workers

import (
	"cmp"
	"context"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/ring"
)

// Registry knows the workers, and which of them holds what: soft state, from the reports of the workers themselves.
// Each master has its own.
type Registry struct {
	timeout      time.Duration // without a report a worker is lost
	since        time.Time     // workers report
	virtualNodes int           // places of the largest worker on the ring

	// Sole says that the cluster has one worker, and can have no other. It is set before the first report.
	Sole bool

	mu struct {
		sync.Mutex
		workers   map[int64]*worker // by id
		locations locations
		doubled   map[int64]bool       // files in locations of which two hosts have kept a block
		ring      *ring.Ring           // of live workers; nil: to be made
		nodes     map[string][]*worker // by host: those of the ring that tell it
		changed   chan struct{}        // closed and replaced when places go away
		clones    map[string]refusal   // by the address of the refused worker
	}
}

// worker is one worker. The registry's lock guards it.
type worker struct {
	id          int64
	host        string
	port        int
	node        string // the host that it is on, by a name that need be no address; empty: not known
	socket      string // where it hands descriptors out, on its host
	started     int64  // ms
	tiers       []*clusterpb.TierUsage
	counters    *clusterpb.Counters
	lastSeen    time.Time
	session     *Session     // nil: lost
	reportedAll bool         // it has told all that it holds since it last began anew
	slot        int          // in the locations
	blocks      int64        // that it holds
	substitutes []substitute // copies that others have fetched of its blocks while it was away
	writing     []int64      // files that are being written on it
	retained    []*clusterpb.RetainedBlocks
	departure   *clusterpb.Departure // it leaves; nil: it stays
	health      *clusterpb.WorkerHealth
	silent      bool           // it has a session, and its reports are overdue
	dismissed   bool           // it is lost, and an administrator has said that it is gone
	kept        map[int64]bool // blocks that it has reported as not persisted
}

// Session is one report stream. Orders wait in it until the stream sends them. The registry's lock guards what is not a
// channel.
type Session struct {
	Commands        chan *clusterpb.WorkerOrders
	Wake            chan struct{}          // a token: there is something else to tell
	wantsFullReport bool                   // an order did not fit, so the worker is to report anew
	ticket          uint64                 // the last ticket
	sent            uint64                 // number of the last order
	acked           uint64                 // the last one that the worker has carried out
	closed          bool                   // the stream ended
	shares          *clusterpb.CacheShares // that the worker was told last; nil: it was told none
}

// commandQueue is how many orders wait for one worker.
const commandQueue = 4096

func NewSession() *Session {
	return &Session{Commands: make(chan *clusterpb.WorkerOrders, commandQueue), Wake: make(chan struct{}, 1)}
}

// holder is a worker with bytes of a block.
type holder struct {
	worker int64
	bytes  int64
	near   bool  // a near copy: no replica
	tier   int32 // its place in the worker's tiers
}

func New(timeout time.Duration, virtualNodes int, now time.Time) *Registry {
	r := &Registry{timeout: timeout, since: now, virtualNodes: virtualNodes}
	r.mu.workers = make(map[int64]*worker)
	r.mu.doubled = make(map[int64]bool)
	r.mu.changed = make(chan struct{})
	return r
}

// Report takes in what a worker says on its stream s. It returns the files of which the worker says it holds something
// more than before, for the caller to look for orphans among them, and those that it keeps since they are nowhere else.
func (r *Registry) Report(s *Session, in *clusterpb.WorkerReport, now time.Time) (files, kept []int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.closed {
		return nil, nil
	}
	w := r.mu.workers[in.GetWorkerId()]
	if w == nil {
		slot, ok := r.mu.locations.addWorker(in.GetWorkerId())
		if !ok {
			return nil, nil
		}
		r.loseAtLocked(in.GetHost(), int(in.GetRpcPort()))
		w = &worker{id: in.GetWorkerId(), slot: slot, kept: make(map[int64]bool)}
		r.mu.workers[w.id] = w
	}
	if w.session != s || w.host != in.GetHost() || w.port != int(in.GetRpcPort()) || w.node != in.GetNode() || (w.departure == nil) != (in.GetDeparture() == nil) {
		r.mu.ring = nil
	}
	if w.avoided() != in.GetHealth().GetUnfit() {
		r.mu.ring = nil
	}
	w.session, w.lastSeen = s, now
	w.health, w.silent, w.dismissed = in.GetHealth(), false, false
	s.acked = max(s.acked, in.GetObeyed())
	w.host, w.port, w.started = in.GetHost(), int(in.GetRpcPort()), in.GetStartTimeMs()
	w.node, w.departure, w.retained = in.GetNode(), in.GetDeparture(), in.GetRetained()
	quota := w.quota()
	w.tiers, w.counters, w.socket, w.writing = in.GetTiers(), in.GetCounters(), in.GetSocket(), in.GetWriting()
	if w.quota() != quota {
		r.mu.ring = nil
	}
	if in.GetReset_() {
		w.reportedAll = false
		r.clearLocationsLocked(w)
	}
	for _, list := range in.GetLists() {
		var block int64
		for i, step := range list.GetSteps()[:min(len(list.GetSteps()), len(list.GetBytes()))] {
			block += step
			r.setLocationLocked(w, block, holder{worker: w.id, bytes: list.Bytes[i], tier: list.GetTier()})
			files = append(files, wire.FileID(block))
		}
	}
	for _, c := range in.GetChanges() {
		r.setLocationLocked(w, c.GetBlockId(), holder{w.id, c.GetBytes(), c.GetNear(), c.GetTier()})
		if c.GetBytes() > 0 {
			files = append(files, wire.FileID(c.GetBlockId()))
		}
		if c.GetKept() {
			kept = append(kept, wire.FileID(c.GetBlockId()))
			r.noteKeptLocked(w, c.GetBlockId())
		}
		if c.GetKept() && c.GetBytes() > 0 {
			w.kept[c.GetBlockId()] = true
		}
	}
	r.notifyLocked()
	w.reportedAll = w.reportedAll || in.GetTicket() > 0
	if in.GetTicket() > s.ticket {
		s.ticket = in.GetTicket()
		s.wakeLocked()
	}
	if w.reportedAll && !w.avoided() && w.departure == nil {
		r.freeSubstitutesLocked(w)
	}
	slices.Sort(files)
	slices.Sort(kept)
	return slices.Compact(files), slices.Compact(kept)
}

// notifyLocked wakes those who wait for places to go away.
func (r *Registry) notifyLocked() {
	close(r.mu.changed)
	r.mu.changed = make(chan struct{})
}

// FilesByWorker are the files that each live worker holds something of.
func (r *Registry) FilesByWorker() map[*Session][]int64 {
	return filesOf(r, func(w *worker) (*Session, bool) { return w.session, w.session != nil })
}

// filesOf lists the files of the chosen workers, in order. It holds the lock for one shard at a time.
func filesOf[K comparable](r *Registry, choose func(*worker) (K, bool)) map[K][]int64 {
	keys, files := map[int]K{}, map[int][]int64{}
	r.mu.Lock()
	for _, w := range r.mu.workers {
		if key, chosen := choose(w); chosen {
			keys[w.slot], files[w.slot] = key, nil
		}
	}
	r.mu.Unlock()
	for shard := 0; shard < locationShards && len(files) > 0; shard++ {
		r.mu.Lock()
		r.mu.locations.appendFiles(files, shard)
		r.mu.Unlock()
	}
	byKey := make(map[K][]int64)
	for slot, list := range files {
		slices.Sort(list)
		byKey[keys[slot]] = list
	}
	return byKey
}

// setLocationLocked notes that w holds so much of a block.
func (r *Registry) setLocationLocked(w *worker, block int64, held holder) {
	had := r.mu.locations.remove(block, w.slot)
	if had {
		w.blocks--
	}
	if held.bytes > 0 {
		if !had && !held.near && w.reportedAll {
			r.noteSubstituteLocked(w, block)
		}
		r.mu.locations.add(locationOf(block, w.slot, held))
		w.blocks++
		return
	}
	delete(w.kept, block)
	if file := wire.FileID(block); !r.mu.locations.hasFile(file) {
		delete(r.mu.doubled, file)
	}
}

// clearLocationsLocked notes that w holds nothing.
func (r *Registry) clearLocationsLocked(w *worker) {
	if w.blocks == 0 {
		return
	}
	r.mu.locations.removeAll(w.slot)
	w.blocks = 0
	clear(w.kept)
	maps.DeleteFunc(r.mu.doubled, func(file int64, _ bool) bool { return !r.mu.locations.hasFile(file) })
}

// CloseSession notes that stream s ended, and with it whichever worker reported on it. What the worker holds is remembered,
// but not counted on. Nothing is taken in from s any more.
func (r *Registry) CloseSession(s *Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.closed = true
	for _, w := range r.mu.workers {
		if w.session == s {
			w.session = nil
			r.mu.ring = nil
			r.notifyLocked()
		}
	}
}

// DropLost declares workers lost that have not reported for too long, and before that silent.
func (r *Registry) DropLost(now time.Time) (lost []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if !w.silent && w.overdue(now) {
			w.silent, r.mu.ring = true, nil
		}
		if w.session != nil && now.Sub(w.lastSeen) > r.timeout {
			w.session = nil
			r.mu.ring = nil
			r.notifyLocked()
			lost = append(lost, w.host)
		}
	}
	return lost
}

// Location is a worker to ask for a block. Medium is empty if it does not hold the block.
type Location struct {
	Worker int64
	Host   string
	Port   int
	Socket string
	Node   string // the host that it is on; empty: not known
	Medium string
	Near   bool // it holds a near copy
}

// Locate gives for each block of a file the live workers to ask, in order: those that hold most of it, then the owner
// of its stripe, then holders that are avoided, last those with a near copy. It also says how many bytes of the file are cached, besides near copies.
// stripe and blockSize are bytes.
func (r *Registry) Locate(file, length, blockSize, stripe int64) (blocks [][]Location, cached int64) {
	if length <= 0 || blockSize <= 0 {
		return nil, 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	perStripe := max(1, stripe/blockSize)
	var owner []*worker // of the stripe that block i is in
	for i := int64(0); i*blockSize < length; i++ {
		block := wire.BlockID(file, i)
		var at, avoided, near []Location
		var most int64
		holders := r.mu.locations.ofBlock(block)
		slices.SortStableFunc(holders, func(a, b holder) int { return cmp.Compare(b.bytes, a.bytes) })
		for _, h := range holders {
			w := r.mu.workers[h.worker]
			switch {
			case w.session == nil:
			case h.near:
				near = append(near, w.location(w.medium(h.tier), true))
			case w.avoided():
				most = max(most, h.bytes)
				avoided = append(avoided, w.location(w.medium(h.tier), false))
			default:
				most = max(most, h.bytes)
				at = append(at, w.location(w.medium(h.tier), false))
			}
		}
		cached += most
		if i%perStripe == 0 {
			owner = r.ownersLocked(block, length, 1)
		}
		for _, w := range owner {
			if !slices.ContainsFunc(at, w.is) && (!w.avoided() || len(avoided) == 0) {
				at = append(at, w.location("", false))
			}
		}
		blocks = append(blocks, append(append(at, avoided...), near...))
	}
	return blocks, cached
}

func (w *worker) location(medium string, near bool) Location {
	return Location{Worker: w.id, Host: w.host, Port: w.port, Socket: w.socket, Node: w.node, Medium: medium, Near: near}
}

func (w *worker) is(l Location) bool { return l.Worker == w.id }

// medium is the name of a worker's tier.
func (w *worker) medium(tier int32) string {
	if tier < 0 || int(tier) >= len(w.tiers) {
		return "MEM"
	}
	return w.tiers[tier].GetAlias()
}

func (r *Registry) ringLocked() *ring.Ring {
	if r.mu.ring == nil {
		var nodes []ring.Node
		r.mu.nodes = make(map[string][]*worker)
		staying, largest := r.stayingLocked(), int64(0)
		for _, w := range staying {
			largest = max(largest, w.quota())
		}
		for _, w := range staying {
			if w.node != "" {
				r.mu.nodes[w.node] = append(r.mu.nodes[w.node], w)
			}
			nodes = append(nodes, ring.Node{ID: w.id, Host: w.host, VirtualNodes: w.places(r.virtualNodes, largest)})
		}
		slices.SortFunc(nodes, func(a, b ring.Node) int { return cmp.Compare(a.ID, b.ID) })
		r.mu.ring = ring.New(nodes)
	}
	return r.mu.ring
}

// filesPerCommand is how many files one order names.
const filesPerCommand = 50_000

// free tells all live workers to drop files.
func (r *Registry) free(files []int64, spareRetained bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if w.session != nil {
			w.session.sendFreeLocked(files, spareRetained)
		}
	}
}

// FreeFilesOn tells the worker on a stream to drop files.
func (r *Registry) FreeFilesOn(s *Session, files []int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.sendFreeLocked(files, false)
}

// sendFreeLocked leaves orders to drop files. fits is false if there was no room for all of them.
func (s *Session) sendFreeLocked(files []int64, spareRetained bool) (fits bool) {
	fits = true
	for page := range slices.Chunk(files, filesPerCommand) {
		fits = s.sendLocked(&clusterpb.WorkerOrders{FreeFiles: page, SpareRetained: spareRetained}) && fits
	}
	return fits
}

func (s *Session) wakeLocked() {
	select {
	case s.Wake <- struct{}{}:
	default:
	}
}

// Notice is what the worker on a stream is to be told besides orders.
func (r *Registry) Notice(s *Session) *clusterpb.WorkerOrders {
	r.mu.Lock()
	defer r.mu.Unlock()
	news := &clusterpb.WorkerOrders{SendAll: s.wantsFullReport, Told: s.ticket}
	s.wantsFullReport = false
	return news
}

// WaitForWorker returns when there is a live worker, when the limit has passed, or when ctx ends.
func (r *Registry) WaitForWorker(ctx context.Context, limit time.Duration) {
	if limit <= 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		r.mu.Lock()
		reported := r.mu.changed
		live := false
		for _, w := range r.mu.workers {
			live = live || w.session != nil
		}
		r.mu.Unlock()
		if live {
			return
		}
		select {
		case <-reported:
		case <-ctx.Done():
			return
		}
	}
}

// LastReport is when a worker reported last; zero if none ever did.
func (r *Registry) LastReport() (last time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if w.lastSeen.After(last) {
			last = w.lastSeen
		}
	}
	return last
}

// Status lists the workers that live or are expected back, by host.
func (r *Registry) Status(now time.Time) []*clusterpb.WorkerStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	var list []*clusterpb.WorkerStatus
	for _, w := range r.mu.workers {
		if r.retiredLocked(w) {
			continue
		}
		list = append(list, &clusterpb.WorkerStatus{
			WorkerId: w.id, Host: w.host, RpcPort: int32(w.port), Live: w.session != nil,
			LastContactMs: now.Sub(w.lastSeen).Milliseconds(), StartTimeMs: w.started,
			Tiers: w.tiers, Counters: w.counters, Blocks: w.blocks, Node: w.node, Socket: w.socket, Departure: w.departure,
			Health: w.health, Silent: w.silent && w.session != nil,
		})
	}
	slices.SortFunc(list, func(a, b *clusterpb.WorkerStatus) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.WorkerId, b.WorkerId))
	})
	return list
}

// errorAt is an error about a path, without more words than its errno has.
func errorAt(op, path string, errno syscall.Errno) *fs.PathError {
	return &fs.PathError{Op: op, Path: path, Err: errno}
}
