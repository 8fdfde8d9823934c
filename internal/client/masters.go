package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/history"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// masterWindow is how many bytes a master sends of an answer before the client takes them.
const masterWindow = 1 << 20

// masters keeps a connection to each master and remembers who led last.
type masters struct {
	cfg    Config
	roster *history.Roster
	source string // where they were found, for errors

	mu struct {
		sync.Mutex
		asked       time.Time // when they were last asked who the masters are
		conns       map[string]*grpc.ClientConn
		leader      string               // tried first
		turn        int                  // of [masters.next]
		silentUntil map[string]time.Time // until when any does not give a master that fell silent
		closed      bool
	}
}

func newMasters(cfg Config) *masters {
	cfg.Network = wire.ToMasters(cfg.Network)
	m := &masters{cfg: cfg, source: cfg.Source, roster: cmp.Or(cfg.Roster, history.NewRoster(cfg.Masters, "", cfg.Log))}
	m.mu.conns = make(map[string]*grpc.ClientConn)
	m.mu.silentUntil = make(map[string]time.Time)
	return m
}

func (m *masters) close() {
	m.mu.Lock()
	m.mu.closed = true
	conns := maps.Clone(m.mu.conns)
	m.mu.Unlock()
	for _, c := range conns {
		c.Close() // which takes seconds if its master is silent
	}
}

func (m *masters) conn(addr string) (*grpc.ClientConn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.closed {
		return nil, fs.ErrClosed
	}
	if c := m.mu.conns[addr]; c != nil {
		return c, nil
	}
	// What comes of a listing waits in memory until it is read.
	options := []grpc.DialOption{grpc.WithInitialWindowSize(masterWindow), grpc.WithInitialConnWindowSize(4 * masterWindow)}
	if id := m.cfg.ClusterID; id != "" {
		options = append(options, history.PinAll(func() string { return id })...)
	}
	c, err := m.cfg.dial(addr, options...)
	if err == nil {
		m.mu.conns[addr] = c
	}
	return c, err
}

func (m *masters) leader() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.leader
}

func (m *masters) setLeader(addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.leader = addr
}

// silentFor is how long a master that did not answer is given a rest.
const silentFor = 5 * time.Second

// next gives one master after the other, but not those that fell silent lately, unless all did.
func (m *masters) next() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := m.addresses()
	m.mu.turn %= len(known)
	for range known {
		m.mu.turn = (m.mu.turn + 1) % len(known)
		if addr := known[m.mu.turn]; time.Now().After(m.mu.silentUntil[addr]) {
			return addr
		}
	}
	return known[m.mu.turn]
}

func (m *masters) markSilent(addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.silentUntil[addr] = time.Now().Add(silentFor)
}

// callOrder is the order in which masters are asked: the last leader first.
func (m *masters) callOrder() []string {
	order := m.addresses()
	if leader := m.leader(); leader != "" {
		order = slices.DeleteFunc(order, func(a string) bool { return a == leader })
		order = slices.Insert(order, 0, leader)
	}
	return order
}

// barredFor is how long a call waits while all masters refuse the certificate: a new one takes a new connection.
const barredFor = 2 * time.Second

// callLeader runs call against the leading master: it looks for one, follows hints, and tries again while there is none,
// for as long as [leaderSearch] allows. call may run several times and must be harmless when repeated (see [newOperation]).
// Only a refusal by a leader, or the end of ctx or of patience, ends it in an error.
func callLeader[T any](ctx context.Context, c *connection, op, path string, call func(context.Context, *grpc.ClientConn) (T, error)) (T, error) {
	m := c.masters
	var none T
	ctx, err := c.begin(ctx, op, path)
	if err != nil {
		return none, err
	}
	var before error // of the previous round: a call may end in the middle of one
	for p := newLeaderSearch(c.cfg); ; {
		var last error
		refused, barred, hinted := true, true, ""
		for _, addr := range m.callOrder() {
			reply, err := callWithFailover(ctx, c, addr, call)
			if hint, standby := wire.LeaderHint(err); standby && hint != "" && hint != hinted {
				// Follow a hint once a round: it may be as old as the master that gave it.
				hinted, addr, refused = hint, hint, false
				reply, err = callWithFailover(ctx, c, addr, call)
			}
			switch {
			case err == nil:
				m.setLeader(addr)
				c.refreshMasters(addr)
				return reply, nil
			case c.ctx.Err() != nil:
				return none, m.closedError(op)
			case ctx.Err() != nil, before != nil && timedOut(ctx, err):
				return none, m.callError(ctx, op, path, cmp.Or(last, before))
			case !tryNextMaster(err):
				m.setLeader(addr)
				return none, cmp.Or(c.endedBy(op, path, err), wire.FromStatus(op, path, err))
			}
			refused, barred = refused && connectionRefused(err), barred && wire.CertificateRefused(err)
			// A name that does not exist explains most, and a master that knows no leader more than one that does not run.
			if unknownHost(last) == "" && (!awaitsElection(last) || wire.Reason(err) != "connection refused") {
				last = err
			}
		}
		if barred && time.Since(p.began) > barredFor || !p.wait(ctx, refused) {
			return none, m.callError(ctx, op, path, last)
		}
		before = last
	}
}

// timedOut reports whether an attempt has failed for the deadline of ctx. gRPC can notice that before ctx has ended.
func timedOut(ctx context.Context, err error) bool {
	deadline, limited := ctx.Deadline()
	return limited && !time.Now().Before(deadline) && status.Code(err) == codes.DeadlineExceeded
}

// callWithFailover is an attempt at a master that may fall silent. While it does, the others are asked who leads; if one knows
// of another leader, the attempt is over.
func callWithFailover[T any](ctx context.Context, c *connection, addr string, call func(context.Context, *grpc.ClientConn) (T, error)) (T, error) {
	within, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(c.cfg.SuspectAfter, func() {
		c.background(func(closed context.Context) {
			defer context.AfterFunc(closed, func() { cancel(fs.ErrClosed) })()
			if leader := c.findNewLeader(within, addr); leader != "" {
				c.masters.setLeader(leader)
				cancel(errLeaderReplaced)
			}
		})
	})
	defer watch.Stop()
	reply, err := callMaster(within, c.masters, addr, call)
	if err != nil && context.Cause(within) == errLeaderReplaced && ctx.Err() == nil {
		err = errLeaderReplaced
	}
	return reply, c.passOverStray(err)
}

// findNewLeader looks for a leader other than the master at addr, until it finds one or ctx ends. That master itself is
// not asked.
func (c *connection) findNewLeader(ctx context.Context, addr string) string {
	for ctx.Err() == nil {
		for _, other := range c.masters.addresses() {
			if other == addr {
				continue
			}
			try, cancel := context.WithTimeout(ctx, c.cfg.SuspectAfter)
			cl, err := callMaster(try, c.masters, other, askStatus)
			cancel()
			if err == nil && cl.Leader != "" && cl.Leader != addr {
				return cl.Leader
			}
		}
		retry.Sleep(ctx, c.cfg.RetryPauseMax)
	}
	return ""
}

// callMaster calls one master, and waits while that refuses for a limit.
func callMaster[T any](ctx context.Context, m *masters, addr string, call func(context.Context, *grpc.ClientConn) (T, error)) (reply T, err error) {
	conn, err := m.conn(addr)
	if err != nil {
		return reply, err
	}
	err = auth.LimitWait(ctx, m.cfg.Log, func() (err error) {
		reply, err = call(ctx, conn)
		return err
	})
	return reply, cmp.Or(m.cfg.otherCluster(addr, err), err)
}

// tryNextMaster says whether another master should be asked: err came from a standby, or from no master at all.
func tryNextMaster(err error) bool {
	if _, standby := wire.LeaderHint(err); standby {
		return true
	}
	return wire.Unreached(err)
}

// errLeaderReplaced is why a silent master was given up: another leads.
var errLeaderReplaced = errors.New("the master stopped responding, and another master leads now")

// connectionRefused says that err means there is no process at that address at all.
func connectionRefused(err error) bool {
	if !wire.Unreached(err) {
		return false
	}
	reason := wire.Reason(err)
	return reason == "connection refused" || reason == "no such host"
}

// awaitsElection reports whether err came from a master that runs and knows no leader.
func awaitsElection(err error) bool {
	hint, standby := wire.LeaderHint(err)
	return err != nil && standby && hint == ""
}

// unknownHost is the name that err says does not exist, "" if it says no such thing.
func unknownHost(err error) string {
	if err == nil || wire.Reason(err) != "no such host" {
		return ""
	}
	_, after, _ := strings.Cut(err.Error(), "lookup ")
	name, _, _ := strings.Cut(after, ":")
	name, _, _ = strings.Cut(name, " ") // "NAME on SERVER"
	return name
}

// callError is the error of a call that was ended, or that found no leader for too long.
func (m *masters) callError(ctx context.Context, op, path string, last error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return &fs.PathError{Op: op, Path: path, Err: ctx.Err()}
	}
	if reason, waits := wire.WhyNotReady(last); waits {
		return unreachable(op, path, syscall.ETIMEDOUT, fmt.Sprintf("cannot %s %s: %s", op, path, reason))
	}
	return m.noLeaderError(op, last)
}

// noLeaderError is the error of a call that found no leader: it names all masters and the last reason.
func (m *masters) noLeaderError(op string, last error) error {
	reason := "no leader"
	if _, standby := wire.LeaderHint(last); last != nil && !standby {
		reason = wire.Reason(last)
	}
	if host := unknownHost(last); host != "" && len(m.addresses()) > 1 {
		reason += " " + host
	}
	if m.source != "" && !wire.CertificateRefused(last) {
		refused := reason == "connection refused"
		reason += ", " + m.source
		switch n := len(m.addresses()); {
		case refused && n == 1:
			reason += "; start the master, or correct the address"
		case refused:
			reason += fmt.Sprintf("; new masters open this port only when %d of the %d run: start those that are missing, or correct the addresses", n/2+1, n)
		case awaitsElection(last):
			reason += "; a master runs, but knows no leader: start those that are missing, or see its log"
		}
	}
	return unreachable(op, strings.Join(m.addresses(), ","), syscall.ETIMEDOUT, fmt.Sprintf("cannot reach a leading master at %s: %s", strings.Join(m.addresses(), ", "), reason))
}

// closedError is the error of a call on a client that is closed.
func (m *masters) closedError(op string) error {
	return &fs.PathError{Op: op, Path: strings.Join(m.addresses(), ","), Err: syscall.EBADF}
}

type unreachableError struct {
	textError
	refused bool // nobody listened anywhere
}

// How long any master is waited for.
const (
	anyMasterTimeout = 3 * time.Second        // for one master's answer, where any will do
	anyMasterStagger = 300 * time.Millisecond // before the next is asked as well
)

// callAnyMaster asks masters until one answers, leader or not: one after the other, and the next as well while one is
// silent.
func callAnyMaster[T any](ctx context.Context, c *connection, op string, call func(context.Context, *grpc.ClientConn) (T, error)) (T, error) {
	type answer struct {
		reply T
		err   error
	}
	m := c.masters
	within, cancel := context.WithTimeout(ctx, anyMasterTimeout)
	defer cancel()
	waiting, refused := m.callOrder(), true
	answers := make(chan answer, len(waiting))
	stagger := time.NewTimer(0)
	defer stagger.Stop()
	for asked := 0; ; {
		select {
		case a := <-answers:
			if a.err == nil {
				return a.reply, nil
			}
			if code := status.Code(a.err); code == codes.Unauthenticated {
				return a.reply, wire.FromStatus(op, "/", a.err) // no other master thinks otherwise
			}
			refused = refused && connectionRefused(a.err)
			if asked--; asked == 0 && len(waiting) == 0 {
				err := m.callError(ctx, op, "/", a.err)
				if u, ok := err.(*unreachableError); ok {
					u.refused = refused
				}
				return a.reply, err
			}
			stagger.Reset(0)
		case <-stagger.C:
			if len(waiting) == 0 {
				continue
			}
			addr := waiting[0]
			waiting = waiting[1:]
			asked++
			go func() {
				reply, err := callMaster(within, m, addr, call)
				answers <- answer{reply, err}
			}()
			stagger.Reset(anyMasterStagger)
		case <-c.ctx.Done():
			var none T
			return none, m.closedError(op)
		}
	}
}

// refreshMastersEvery is how often a client that is used asks who the masters are: some may have come since it was configured.
const refreshMastersEvery = 30 * time.Second

// Masters are the addresses, host:port, of all masters that this client knows: those of its configuration, and those
// that came later.
func (c *connection) Masters() []string { return c.masters.addresses() }

// LearnMasters asks the masters who they are now.
func (c *connection) LearnMasters(ctx context.Context) error {
	cl, err := c.Cluster(ctx)
	if err == nil {
		c.learnMasters(cl)
	}
	return err
}

// refreshMasters asks the master at addr, in the background, if that was not done lately.
func (c *connection) refreshMasters(addr string) {
	if !c.masters.refreshDue(time.Now()) {
		return
	}
	c.background(func(ctx context.Context) {
		if cl, err := c.ClusterOf(ctx, addr); err == nil {
			c.learnMasters(cl)
		}
	})
}

// refreshDue says whether it is time to ask, once.
func (m *masters) refreshDue(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.mu.asked) < refreshMastersEvery {
		return false
	}
	m.mu.asked = now
	return true
}

// addresses begins with those of the configuration, in its order.
func (m *masters) addresses() []string { return m.roster.Addresses() }

// leaderSearch says how long a call goes on looking for a leader. An election takes a second or two, so it is worth the
// wait; where nobody listens at any address there is less to hope for.
type leaderSearch struct {
	began, end   time.Time
	refusedFor   time.Duration
	refusedSince time.Time // zero: somebody listened
	pause, most  time.Duration
}

func newLeaderSearch(cfg Config) *leaderSearch {
	now := time.Now()
	return &leaderSearch{began: now, end: now.Add(cfg.RetryFor), refusedFor: cfg.RefusedFor, refusedSince: now, pause: cfg.RetryPause, most: cfg.RetryPauseMax}
}

// wait pauses before the next round. It is false when there is to be none. refused says that in the last one nobody
// listened anywhere.
func (p *leaderSearch) wait(ctx context.Context, refused bool) bool {
	next := time.Now().Add(p.pause)
	switch {
	case !refused:
		p.refusedSince = time.Time{}
	case p.refusedSince.IsZero():
		p.refusedSince = time.Now()
	}
	if next.After(p.end) || refused && next.Sub(p.refusedSince) > p.refusedFor {
		return false
	}
	retry.Sleep(ctx, p.pause-rand.N(p.pause/2+1)) // not all clients at the same moment
	p.pause = min(2*p.pause, p.most)
	return ctx.Err() == nil
}

// callAllMasters calls the masters at the same time, for what each keeps by itself. One that does not answer misses it.
func (c *connection) callAllMasters(ctx context.Context, call func(context.Context, *grpc.ClientConn)) {
	ctx, cancel := context.WithTimeout(ctx, anyMasterTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, addr := range c.masters.addresses() {
		if conn, err := c.masters.conn(addr); err == nil {
			all.Go(func() { call(ctx, conn) })
		}
	}
	all.Wait()
}

// Leaderless reports whether a call failed because no leader answered, and not because the masters refuse this client.
func Leaderless(err error) bool {
	_, unreachable := errors.AsType[*unreachableError](err)
	return (unreachable || errors.Is(err, context.DeadlineExceeded)) && !wire.CertificateRefused(err)
}

// textError is an error with words for people, and operation, path and errno for programs.
type textError struct {
	text string
	at   *fs.PathError
}

func (e *textError) Error() string { return e.text }

func (e *textError) Unwrap() error { return e.at }
