package client

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/internal/extent"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

const (
	renewEvery   = time.Second
	silentLeader = 5 * time.Second // without a notice, after which the leader is looked for again
	goodbyeWait  = time.Second

	reconnectPause = 200 * time.Millisecond
)

// Run keeps the session until ctx ends, and then ends it.
func (s *Session) Run(ctx context.Context) error {
	s.fs.watches.Add(1)
	defer s.fs.watches.Add(-1)
	up := true // so that the first failure is told
	barred := false
	for f := s.fs; ctx.Err() == nil; retry.Sleep(ctx, reconnectPause) {
		leader, err := f.Leader(ctx)
		if err == nil {
			err = s.serve(ctx, leader, func() { up = true })
			f.binding.Observe(f.passOverStray(err))
		}
		if ctx.Err() != nil {
			break
		}
		was := barred
		if barred = wire.CertificateRefused(err); barred && !was {
			f.cfg.Log.Error("calls fail until there is a new certificate", "err", err)
		}
		if up {
			f.cfg.Log.Debug("invalidation stream is down", "leader", leader, "err", err)
			up = false
			s.observer.Changed(nil, nil, true)
		}
	}
	return ctx.Err()
}

// sessionStream is a session's connection to one leader.
type sessionStream struct {
	*Session
	stream grpc.BidiStreamingClient[clusterpb.SessionReport, clusterpb.SessionNotice]
	ended  <-chan struct{}
	cancel context.CancelFunc

	sending sync.Mutex // held from the making of a report until it is sent; taken before Session.mu
	// Session.mu guards these.
	renewals []renewal // that are not granted yet
	asked    uint64    // the last of them

	requests  map[uint64]chan bool // that are not confirmed yet; each gets [clusterpb.Confirmation.Missed], or is closed
	requested uint64               // the last of them
}

type renewal struct {
	number  uint64
	sent    time.Duration // since the session began
	granted chan struct{}
}

// serve runs one stream, and returns why it has ended. It calls up when the stream works.
func (s *Session) serve(ctx context.Context, leader string, up func()) error {
	ctx, err := s.fs.pin(ctx, "watch", "/")
	if err != nil {
		return err
	}
	conn, err := s.fs.masters.conn(leader)
	if err != nil {
		return err
	}
	streaming, end := context.WithCancel(context.WithoutCancel(ctx)) // the last report follows the end of ctx
	silence := time.AfterFunc(silentLeader, end)
	var helpers sync.WaitGroup
	defer func() {
		silence.Stop()
		end()
		helpers.Wait()
	}()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(goodbyeWait, end) })()
	s.subscribeKnown()
	c := &sessionStream{Session: s, ended: streaming.Done(), cancel: end, requests: map[uint64]chan bool{}}
	if c.stream, err = clusterpb.NewFilesClient(conn).Session(wire.AsClient(streaming, s.fs.id)); err != nil {
		return err
	}
	c.begin()
	defer c.end()
	unsettled := make(chan uint64, 1)
	helpers.Go(func() { c.keepLease(ctx) })
	helpers.Go(func() { c.acknowledge(streaming, unsettled) })
	for {
		n, err := c.stream.Recv()
		if err != nil {
			return err
		}
		silence.Reset(silentLeader)
		up()
		c.receive(n)
		if n.GetSequence() != 0 {
			select {
			case <-unsettled: // the later one stands for it
			default:
			}
			unsettled <- n.GetSequence()
		}
		for _, d := range n.GetDemands() {
			go c.meet(ctx, d) // it may wait for the next leader, and must not hold up the stream to that
		}
	}
}

// begin sends the first report, which has all open files, subscriptions, registrations and dropped writes.
func (c *sessionStream) begin() {
	c.sending.Lock()
	defer c.sending.Unlock()
	c.mu.Lock()
	clear(c.unreported)
	r := &clusterpb.SessionReport{Session: c.id, Opened: slices.Collect(maps.Keys(c.open)), Renewal: c.askLocked().number}
	r.Writing = slices.Collect(maps.Keys(c.writing))
	r.Declares = true // or a leader of release 0.7 pushes every change
	for sub := range c.subscribed.All() {
		r.Subscribe = append(r.Subscribe, subscriptionMessage(sub))
	}
	c.dropped.Connect(r)
	c.current, c.created = c, nil
	c.mu.Unlock()
	_, r.Holds = c.observer.(Holder)
	if m := c.fs.unbound().mount.Load(); m != nil {
		r.Host, r.Point, r.Release = m.Host, m.Point, m.Release
	}
	_ = c.stream.Send(r) // Recv has the reason
}

func (c *sessionStream) end() {
	c.leased.Store(min(c.leased.Load(), int64(time.Since(c.began))))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current, c.deleting = nil, nil
	c.dropped.Disconnect()
	c.wakeOpensLocked()
	for _, reply := range c.requests {
		close(reply)
	}
	clear(c.requests)
}

// requestLocked sends a report, and waits without the lock until the leader has confirmed it on the current stream. It returns at once if
// there is no stream, so the caller has to put the same into the next first report. A stream whose leader does not answer is ended: its
// lease would otherwise vouch for what the leader has not got.
func (s *Session) requestLocked(ctx context.Context, r *clusterpb.SessionReport) (missed bool, err error) {
	for c := s.current; c != nil; c = s.current {
		c.requested++
		report, reply := proto.CloneOf(r), make(chan bool, 1)
		report.Request, c.requests[c.requested] = c.requested, reply
		s.mu.Unlock()
		silence := time.AfterFunc(silentLeader, c.cancel)
		c.send(report, false)
		select {
		case missed = <-reply:
		case <-ctx.Done():
			err = ctx.Err()
		}
		silence.Stop()
		s.mu.Lock()
		if err != nil || s.current == c {
			return missed, err
		}
	}
	return false, nil
}

func (c *sessionStream) askLocked() renewal {
	c.asked++
	c.renewals = append(c.renewals, renewal{c.asked, time.Since(c.began), make(chan struct{})})
	return c.renewals[len(c.renewals)-1]
}

// send sends a report with the files that were opened and closed since the last one. It asks for a lease if renew is set.
func (c *sessionStream) send(r *clusterpb.SessionReport, renew bool) (asked renewal) {
	c.sending.Lock()
	defer c.sending.Unlock()
	c.mu.Lock()
	if c.current != c {
		c.mu.Unlock()
		return asked
	}
	for number, reportedOpen := range c.unreported {
		if reportedOpen {
			r.Closed = append(r.Closed, number)
		} else {
			r.Opened = append(r.Opened, number)
		}
	}
	clear(c.unreported)
	c.reportCreatedLocked(r)
	c.dropped.AddChanges(r)
	if renew {
		c.reportStoppedLocked(r)
		asked = c.askLocked()
		r.Renewal = asked.number
	}
	c.mu.Unlock()
	_ = c.stream.Send(r) // Recv has the reason
	return asked
}

// renewNow asks for a lease, and reports whether it has come.
func (c *sessionStream) renewNow(ctx context.Context) bool {
	select {
	case <-c.send(&clusterpb.SessionReport{}, true).granted:
		return true
	case <-c.ended:
	case <-ctx.Done():
	}
	return false
}

// keepLease renews the lease until the stream ends. When ctx does, it ends the session.
func (c *sessionStream) keepLease(ctx context.Context) {
	tick := time.NewTicker(renewEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.send(&clusterpb.SessionReport{}, true)
		case <-ctx.Done():
			c.send(&clusterpb.SessionReport{End: true}, false)
			return
		case <-c.ended:
			return
		}
	}
}

func (c *sessionStream) acknowledge(ctx context.Context, unsettled <-chan uint64) {
	for {
		select {
		case sequence := <-unsettled:
			c.observer.Settle(ctx)
			c.send(&clusterpb.SessionReport{Acknowledged: sequence}, false)
		case <-c.ended:
			return
		}
	}
}

// receive applies a notice. Pending deletes end, requests are confirmed and the lease goes on only after the observer has the changes
// before them.
func (c *sessionStream) receive(n *clusterpb.SessionNotice) {
	c.mu.Lock()
	c.nameChanges = n.GetNameChanges() // before the observer trusts this stream: another leader counts differently
	c.mu.Unlock()
	c.observer.Changed(n.GetPaths(), n.GetFiles(), false)
	c.dropped.End(n.GetEndedDrops())
	for _, d := range n.GetUnderWay() {
		if c.interest.UnderWay != nil {
			c.interest.UnderWay(demandOf(d))
		}
	}
	for _, tree := range n.GetRecalled() {
		if c.interest.Recalled != nil {
			c.interest.Recalled(tree)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, confirmed := range n.GetConfirmed() {
		if reply := c.requests[confirmed.GetRequest()]; reply != nil {
			reply <- confirmed.GetMissed()
			delete(c.requests, confirmed.GetRequest())
		}
	}
	if len(c.deleting) > 0 {
		c.wakeOpensLocked()
	}
	c.deleting = n.GetDoomed()
	for ; len(c.renewals) > 0 && c.renewals[0].number <= n.GetRenewal(); c.renewals = c.renewals[1:] {
		if !c.Leased() {
			c.unbroken.Store(int64(time.Since(c.began)))
		}
		c.leased.Store(int64(c.renewals[0].sent + time.Duration(n.GetLeaseMs())*time.Millisecond))
		close(c.renewals[0].granted)
	}
}

// Holder is an [Observer] that holds changes back. Other clients wait for its methods.
type Holder interface {
	// Yield returns when the changes that a demand means are published, unless it declines a timed one.
	Yield(ctx context.Context, d Demand) (declined bool)
}

// Demand says which unpublished changes of a file have to come before a patch of another client, and what that patch writes.
type Demand struct {
	File     int64 // its number
	CutBelow int64 // those that shorten it to less than this
	Growth   bool  // and those that make it longer, other than by appending
	Emptied  int64 // the revision at which it was last emptied
	Timed    bool  // see [Patch]

	Writes  []Span  // of that patch
	Applied []int64 // ids of patches that are in the file, though their senders have no answer yet
}

func demandOf(d *clusterpb.Demand) Demand {
	return Demand{
		File: d.GetFile(), CutBelow: d.GetCutBelow(), Growth: d.GetGrowth(), Emptied: d.GetEmptied(), Timed: d.GetTimed(), Applied: d.GetApplied(),
		Writes: extent.SpansOf(d.GetWrites()),
	}
}

// meet carries out a demand, and answers the leader.
func (c *sessionStream) meet(ctx context.Context, d *clusterpb.Demand) {
	r := &clusterpb.SessionReport{Met: d.GetId()}
	if h, holds := c.observer.(Holder); holds {
		r.Declined = h.Yield(ctx, demandOf(d))
	}
	c.send(r, false)
}
