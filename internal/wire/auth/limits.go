package auth

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

// Limits keep one user from taking all of a master or a worker. A server refuses a call beyond a limit at once, before it has read the
// request ([Limiter]), and a client waits and makes the call again ([LimitWait]).

const (
	limitWarnEvery = 10 * time.Second // at most, of refusals
	sweepEvery     = 10 * time.Second // of accounts that were kept for their rate
)

// A Limiter keeps the limits of one server.
type Limiter struct {
	limits  Limits
	log     *slog.Logger
	early   map[string]bool // methods that a [Limiter.Registrar] admits; not changed once the server serves
	refused [reasons]atomic.Int64

	mu struct {
		sync.Mutex
		accounts      map[account]usage // an idle one goes with its last call, or with the next sweep
		swept, warned time.Time
	}
}

// NewLimiter makes a limiter, which logs who is refused.
func NewLimiter(limits Limits, log *slog.Logger) *Limiter {
	l := &Limiter{limits: limits, log: log, early: make(map[string]bool)}
	l.mu.accounts = make(map[account]usage)
	return l
}

// Refusals are the numbers of refused calls, by limit.
func (l *Limiter) Refusals() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for r := range reasons {
			if !yield(r.String(), l.refused[r].Load()) {
				return
			}
		}
	}
}

// place is what an admitted call holds until it ends.
type place struct {
	account account
	kind    kind
	counted bool // false for masters and workers that have a certificate
}

// shared is the account of the host, in which an unverified caller is counted too.
func (p place) shared() (account, bool) {
	return account{everyone: true, host: p.account.host}, !p.account.verified
}

// enter admits a call, or returns the status that refuses it.
func (l *Limiter) enter(ctx context.Context, id Identity, k kind) (place, error) {
	if id.Role != Client {
		return place{}, nil
	}
	p := place{account: limitedAccountOf(ctx, id, k), kind: k, counted: true}
	full, r := l.take(p, time.Now())
	if r == nil {
		return p, nil
	}
	l.refused[r.reason].Add(1)
	if l.warningDue(time.Now()) {
		l.log.Warn("refusing calls beyond a limit", "of", full.String(), "limit", r.reason.property(), "value", r.limit)
	}
	return place{}, r.status(full)
}

// take counts a call in all its accounts or in none. With a refusal it returns the account that is full.
func (l *Limiter) take(p place, now time.Time) (account, *refusal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.mu.swept) > sweepEvery {
		l.mu.swept = now
		maps.DeleteFunc(l.mu.accounts, func(_ account, u usage) bool { return u.idle(now) })
	}
	own, r := l.limits.decide(l.mu.accounts[p.account], p.kind, now)
	if r != nil {
		return p.account, r
	}
	if host, ok := p.shared(); ok {
		all, r := l.limits.times(namesOfHost).decide(l.mu.accounts[host], p.kind, now)
		if r != nil {
			return host, r
		}
		l.mu.accounts[host] = all
	}
	l.mu.accounts[p.account] = own
	return account{}, nil
}

// leave gives a place back.
func (l *Limiter) leave(p place) {
	if !p.counted {
		return
	}
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLocked(p.account, p.kind, now)
	if host, ok := p.shared(); ok {
		l.releaseLocked(host, p.kind, now)
	}
}

func (l *Limiter) releaseLocked(a account, k kind, now time.Time) {
	u := l.mu.accounts[a]
	if u.open[k]--; u.idle(now) {
		delete(l.mu.accounts, a)
	} else {
		l.mu.accounts[a] = u
	}
}

func (l *Limiter) warningDue(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	due := now.Sub(l.mu.warned) > limitWarnEvery
	if due {
		l.mu.warned = now
	}
	return due
}

// Limits are what one user may have of one server. Zero is no limit.
type Limits struct {
	Calls    int // under way, each with one request and one answer
	Streams  int // open for reading or listing, and as many for writing
	Sessions int // on one host: the streams and calls that keep clients and workers attached
	Rate     int // calls and streams a second, sessions excepted; the share of one second may come at once
	Message  int // bytes of a request, raised to [LeastMessage]; zero leaves the server's own limit
}

// A kind of call is counted apart from the others, so that a call never waits for a place that is held by one which waits for it: a copy
// holds a write while it reads, and a close waits for what a worker tells the masters.
type kind int

const (
	call kind = iota
	read
	write
	sessionLoad
	kinds
)

// A reason is a limit that refuses.
type reason int

const (
	tooManyCalls    = reason(call)
	tooManyReads    = reason(read)
	tooManyWrites   = reason(write)
	tooManySessions = reason(sessionLoad)
	tooFast         = reason(kinds)
	tooLarge        = tooFast + 1
	reasons         = tooLarge + 1
)

func (r reason) String() string {
	return [reasons]string{"calls", "reads", "writes", "sessions", "rate", "message"}[r]
}

// usage is what an account has of a server.
type usage struct {
	open [kinds]int
	paid time.Time // each call moves it ahead by its share of a second; when it has passed, the account has a whole second again
}

// idle says whether an account can be forgotten.
func (u usage) idle(now time.Time) bool { return u.open == [kinds]int{} && !u.paid.After(now) }

// refusal is why a call is not admitted.
type refusal struct {
	reason reason
	limit  int
	after  time.Duration // before which it is refused again; 0: not known
}

// times are the limits of so many users together.
func (l Limits) times(n int) Limits {
	return Limits{Calls: n * l.Calls, Streams: n * l.Streams, Sessions: n * l.Sessions, Rate: n * l.Rate, Message: l.Message}
}

// decide gives the usage with one more call, or why there is no room for it. A refused call costs nothing.
func (l Limits) decide(u usage, k kind, now time.Time) (usage, *refusal) {
	if most := [kinds]int{call: l.Calls, read: l.Streams, write: l.Streams, sessionLoad: l.Sessions}[k]; most > 0 && u.open[k] >= most {
		return u, &refusal{reason: reason(k), limit: most}
	}
	if l.Rate > 0 && k != sessionLoad {
		paid := u.paid
		if paid.Before(now) {
			paid = now
		}
		paid = paid.Add(time.Second / time.Duration(l.Rate))
		if early := paid.Sub(now) - time.Second; early > 0 {
			return u, &refusal{reason: tooFast, limit: l.Rate, after: early}
		}
		u.paid = paid
	}
	u.open[k]++
	return u, nil
}

// namesOfHost is how many users' shares the unverified callers of a host have together: they can take any number of names.
const namesOfHost = 4

// An account is whose calls are counted together.
type account struct {
	user     string
	verified bool     // a stranger who takes the name does not use up the share of the real user
	everyone bool     // of the host who is not verified; user is empty
	worker   bool     // see [AsWorker]
	host     hostLoad // zero: all hosts
}

// hostLoad is where a call comes from.
type hostLoad struct {
	ip   netip.Addr
	name string // on other networks than IP
}

func (h hostLoad) String() string {
	if h.ip.IsValid() {
		return h.ip.String()
	}
	return cmp.Or(h.name, "this host")
}

func hostOf(ctx context.Context) hostLoad {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return hostLoad{}
	}
	if tcp, ok := p.Addr.(*net.TCPAddr); ok {
		return hostLoad{ip: tcp.AddrPort().Addr().Unmap()}
	}
	if at, err := netip.ParseAddrPort(p.Addr.String()); err == nil {
		return hostLoad{ip: at.Addr().Unmap()}
	}
	if p.Addr.Network() == "unix" { // callers choose these names
		return hostLoad{}
	}
	return hostLoad{name: p.Addr.String()}
}

// workerAgent begins the user agent of a worker's connections.
const workerAgent = "goosefs-worker"

// AsWorker has the calls of a connection counted apart from other calls of the same user. Without certificates a worker may run as
// the same user as its clients, and their reads wait for those that it makes for them. Who claims this falsely gets one more share.
func AsWorker() grpc.DialOption { return grpc.WithUserAgent(workerAgent) }

// WorkerHeader is the same for calls that go past gRPC's transport.
func WorkerHeader() metadata.MD { return metadata.Pairs("user-agent", workerAgent) }

func ofWorker(ctx context.Context) bool {
	agent := metadata.ValueFromIncomingContext(ctx, "user-agent")
	return len(agent) > 0 && strings.HasPrefix(agent[0], workerAgent)
}

// limitedAccountOf is the caller's own account. Sessions are counted by host, because a user's number of them grows with the hosts.
func limitedAccountOf(ctx context.Context, id Identity, k kind) account {
	a := account{user: cmp.Or(id.User, id.Peer), verified: id.Verified(), worker: id.Proof != ByCertificate && ofWorker(ctx)}
	if !a.verified || k == sessionLoad {
		a.host = hostOf(ctx)
	}
	return a
}

func (a account) String() string {
	switch {
	case a.everyone:
		return fmt.Sprintf("the unverified users on %s", a.host)
	case a.worker:
		a.worker = false
		return "the workers of " + a.String()
	case a.user == "":
		return fmt.Sprintf("the callers without a name on %s", a.host)
	case a.host == hostLoad{}:
		return fmt.Sprintf("user %.64q", a.user)
	}
	return fmt.Sprintf("user %.64q on %s", a.user, a.host)
}

// kindOf classifies a method by its full name. What other calls wait for, or what keeps a lease, is part of a session. So is what
// workers ask of the masters for their clients.
func kindOf(method string, stream bool) kind {
	switch method {
	case pb.BlockWorker_WriteBlock_FullMethodName:
		return write
	case pb.SaslAuthenticationService_Authenticate_FullMethodName,
		pb.ServiceVersionClientService_GetServiceVersion_FullMethodName,
		clusterpb.Access_CheckFile_FullMethodName,
		clusterpb.AccessKeys_FindAccessKey_FullMethodName,
		clusterpb.Cluster_Status_FullMethodName,
		clusterpb.Cluster_ListWorkers_FullMethodName,
		clusterpb.Files_Session_FullMethodName,
		clusterpb.Files_Layout_FullMethodName,
		clusterpb.FileSources_FindSources_FullMethodName,
		clusterpb.Locks_KeepLocks_FullMethodName:
		return sessionLoad
	}
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	switch {
	case service == clusterpb.Workers_ServiceDesc.ServiceName:
		return sessionLoad
	case stream:
		return read
	}
	return call
}

// LeastMessage is what clients and workers rely on a server to take.
const LeastMessage = 4 << 20

// ServerOptions have a server keep the limits. They come after those of its gate.
func (l *Limiter) ServerOptions() []grpc.ServerOption {
	options := []grpc.ServerOption{grpc.ChainUnaryInterceptor(l.unary), grpc.ChainStreamInterceptor(l.stream)}
	if l.limits.Message > 0 {
		options = append(options, grpc.MaxRecvMsgSize(max(l.limits.Message, LeastMessage)))
	}
	return options
}

func (l *Limiter) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if !l.early[info.FullMethod] {
		id, _ := Of(ctx)
		p, err := l.enter(ctx, id, kindOf(info.FullMethod, false))
		if err != nil {
			return nil, err
		}
		defer l.leave(p)
	}
	return handler(ctx, req)
}

func (l *Limiter) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	id, _ := Of(stream.Context())
	p, err := l.enter(stream.Context(), id, kindOf(info.FullMethod, true))
	if err != nil {
		return err
	}
	defer l.leave(p)
	return handler(srv, watched{stream, l})
}

// received counts a message that gRPC has refused for its size.
func (l *Limiter) received(err error) error {
	if err != nil && status.Code(err) == codes.ResourceExhausted {
		l.refused[tooLarge].Add(1)
	}
	return err
}

// watched is a stream whose messages pass [Limiter.received].
type watched struct {
	grpc.ServerStream
	limiter *Limiter
}

func (w watched) RecvMsg(m any) error { return w.limiter.received(w.ServerStream.RecvMsg(m)) }

// Registrar registers services whose calls are admitted before their request is read. gRPC reads it before any interceptor runs, so
// otherwise a request that is large, or never ends, counts for nobody.
func (l *Limiter) Registrar(server grpc.ServiceRegistrar, gate *Gate) grpc.ServiceRegistrar {
	return registrar{server, gate, l}
}

type registrar struct {
	server  grpc.ServiceRegistrar
	gate    *Gate
	limiter *Limiter
}

func (r registrar) RegisterService(desc *grpc.ServiceDesc, service any) {
	l, limited := r.limiter, *desc
	limited.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		method := "/" + desc.ServiceName + "/" + m.MethodName
		k := kindOf(method, false)
		l.early[method] = true
		limited.Methods[i].Handler = func(srv any, ctx context.Context, receive func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			p, err := l.enter(ctx, r.gate.Caller(ctx, method), k)
			if err != nil {
				return nil, err
			}
			defer l.leave(p)
			return m.Handler(srv, ctx, func(req any) error { return l.received(receive(req)) }, intercept)
		}
	}
	r.server.RegisterService(&limited, service)
}

// property is where people raise the limit.
func (r reason) property() string {
	switch r {
	case tooManyCalls:
		return "goosefs.limits.user.calls"
	case tooManySessions:
		return "goosefs.limits.user.sessions"
	case tooFast:
		return "goosefs.master.limits.user.calls.per.second"
	}
	return "goosefs.limits.user.streams"
}

// overLimit is the text of a refusal. Clients that do not wait report it as EDQUOT.
type overLimit string

func (e overLimit) Error() string { return string(e) }
func (e overLimit) Unwrap() error { return syscall.EDQUOT }

// status is RESOURCE_EXHAUSTED. Its RetryInfo tells it from a full disk or quota, and says that nothing was done.
func (r *refusal) status(of account) error {
	what := "open " + r.reason.String()
	if r.reason == tooFast {
		what = "calls a second"
	}
	s := status.Convert(wire.Status(overLimit(fmt.Sprintf("the limit of %d %s is reached for %s: try again later, or raise %s on the server",
		r.limit, what, of, r.reason.property()))))
	if with, err := s.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(r.after)}); err == nil {
		s = with
	}
	return s.Err()
}

// LimitRefused says whether a server has refused a call for a limit, so that nothing was done, and how long it will do so at least.
func LimitRefused(err error) (after time.Duration, refused bool) {
	if s, ok := status.FromError(err); ok && s.Code() == codes.ResourceExhausted {
		for _, detail := range s.Details() {
			if info, ok := detail.(*errdetails.RetryInfo); ok {
				return info.GetRetryDelay().AsDuration(), true
			}
		}
	}
	return 0, false
}

const (
	firstPause = 5 * time.Millisecond
	longPause  = 250 * time.Millisecond
	warnAfter  = 30 * time.Second // of waiting
)

// LimitWait makes a call until it is not [LimitRefused], however long that takes. It returns the call's error, or the status of the end of ctx.
func LimitWait(ctx context.Context, log *slog.Logger, call func() error) error {
	var waited time.Duration
	for pause := firstPause; ; pause = min(2*pause, longPause) {
		err := call()
		after, refused := LimitRefused(err)
		if !refused {
			return err
		}
		d := min(max(after, 0), time.Second) + pause - rand.N(pause/2) // not all callers at the same moment
		if waited < warnAfter && waited+d >= warnAfter {
			log.Warn("a call is waiting for a limit of the server", "for", warnAfter, "reason", status.Convert(err).Message())
		}
		waited += d
		if !retry.Sleep(ctx, d) {
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}
