package auth

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// channelKey is the metadata in which a call carries the id of its channel.
const channelKey = "channel-id"

// warnEvery is in seconds.
const warnEvery = 10

// Options of a [Gate]. The zero value admits the users of this host, and needs no sessions.
type Options struct {
	Scheme        Scheme
	Impersonation Impersonation
	Groups        *Groups // of users, for the rules about groups

	// Superuser and the members of Supergroup are never limited if they are verified.
	Superuser, Supergroup string

	NoKernel bool           // no kernel is asked who calls
	Networks []netip.Prefix // from which unverified callers are admitted
	// Remote says who has the other end of a connection from another host. It may be nil.
	Remote func(context.Context, net.Conn) (Owner, error)

	Public []string // full names of methods for callers from any network: they check a proof of their own, or tell nothing
	Open   []string // full names of methods that need no session
	Lost   []string // of methods that a client may call whose id is not known, as after a restart: nobody's, then

	Sessions  int           // streams at once, each of which holds some KiB; 32,768 by default
	Handshake time.Duration // how long a stream may say nothing at first; 30 s by default
	Log       *slog.Logger
}

func (o Options) withDefaults() Options {
	o.Sessions = cmp.Or(o.Sessions, 32<<10)
	o.Handshake = cmp.Or(o.Handshake, 30*time.Second)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// Gate keeps the sessions of a server's clients, and lets no call pass that is in none, unless the scheme is [NOSASL]. Then
// too it answers clients that authenticate, and knows their calls.
type Gate struct {
	pb.UnimplementedSaslAuthenticationServiceServer
	options     Options
	open, lost  map[string]bool
	warned      atomic.Int64 // when a refusal was last logged, in units of warnEvery
	connections sync.Map     // see [connectionOf]
	accounts    *Groups      // the numbers of users that calls are made for

	mu struct {
		sync.RWMutex
		sessions map[string]claim // by channel id
		streams  int              // whether they have a session yet or not
	}
}

// NewGate makes a gate for one server.
func NewGate(o Options) *Gate {
	g := &Gate{options: o.withDefaults(), open: make(map[string]bool), lost: make(map[string]bool), accounts: NewGroups(accountOf, time.Minute)}
	g.mu.sessions = make(map[string]claim)
	for _, method := range append([]string{pb.SaslAuthenticationService_Authenticate_FullMethodName}, o.Open...) {
		g.open[method] = true
	}
	for _, method := range o.Lost {
		g.lost[method] = true
	}
	return g
}

// Register makes the server answer clients that authenticate.
func (g *Gate) Register(s grpc.ServiceRegistrar) { pb.RegisterSaslAuthenticationServiceServer(s, g) }

// ServerOptions have the server's calls pass the gate. Handlers find who calls by [Of].
func (g *Gate) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			ctx, err := g.admit(ctx, info.FullMethod)
			if err != nil {
				return nil, err
			}
			return handler(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			ctx, err := g.admit(stream.Context(), info.FullMethod)
			if err != nil {
				return err
			}
			defer g.watch(stream.Context())()
			return handler(srv, admitted{stream, ctx})
		}),
	}
}

// watch ends the connection of a stranger's stream when a cluster of release 0.7 closes. stop is for the end of the stream.
func (g *Gate) watch(ctx context.Context) (stop func()) {
	if g.options.Remote == nil {
		return func() {}
	}
	if from, _ := g.originOf(ctx, true); !from.believed {
		return func() {}
	}
	ctx, stop = context.WithCancel(ctx)
	go func() {
		for retry.Sleep(ctx, askAgainAfter) {
			if from, _ := g.originOf(ctx, true); !from.believed {
				if from.proof == Unverified {
					pki.PeerOf(ctx).Conn.Close()
				}
				return
			}
		}
	}()
	return stop
}

// admitted is a stream whose context says who opened it.
type admitted struct {
	grpc.ServerStream
	ctx context.Context
}

func (a admitted) Context() context.Context { return a.ctx }

// admit finds out who makes a call, and refuses those of nobody that need somebody.
func (g *Gate) admit(ctx context.Context, method string) (context.Context, error) {
	public := slices.Contains(g.options.Public, method)
	from, err := g.originOf(ctx, !public)
	if err != nil {
		return ctx, err
	}
	var channel string
	if ids := metadata.ValueFromIncomingContext(ctx, channelKey); len(ids) > 0 {
		channel = ids[0]
	}
	g.mu.RLock()
	said, known := g.mu.sessions[channel]
	g.mu.RUnlock()
	id, err := g.options.identify(from, said) // for each call: a session gives another connection its claim, and no proof
	if err == nil {
		id, err = g.actor(ctx, id)
	}
	switch {
	case err != nil && public:
		return With(ctx, Identity{User: Nobody, Limited: true}), nil
	case err != nil:
		if now := time.Now().Unix() / warnEvery; from.doubt == nil && g.warned.Swap(now) != now { // official clients try again without a word
			g.options.Log.Warn("refused a caller", "from", from.from, "err", status.Convert(err).Message())
		}
		return ctx, err
	case known, g.options.Scheme == NOSASL, g.open[method], g.lost[method] && channel != "":
		if id.User == "" {
			return ctx, nil
		}
		return With(ctx, id), nil
	case channel == "":
		return ctx, status.Error(codes.Unauthenticated, "Channel without id is not authenticated for "+method+": this server requires authentication, set goosefs.security.authentication.type=SIMPLE on the client")
	}
	return ctx, status.Error(codes.Unauthenticated, fmt.Sprintf("Channel %.128q is not authenticated for %s", channel, method))
}

// enter counts a stream in, unless there are too many.
func (g *Gate) enter() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.streams >= g.options.Sessions {
		return status.Error(codes.ResourceExhausted, fmt.Sprintf("this server has reached its limit of %d sessions", g.mu.streams))
	}
	g.mu.streams++
	return nil
}

func (g *Gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.streams--
}

// begin begins a session. The id of another one that lasts cannot be taken.
func (g *Gate) begin(channel string, said claim) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, taken := g.mu.sessions[channel]; taken {
		return refuse("another session uses the client id %q; every channel needs its own", channel)
	}
	g.mu.sessions[channel] = said
	return nil
}

func (g *Gate) end(channel string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.mu.sessions, channel)
}

// refuse is the status of a handshake that was no good.
func refuse(format string, args ...any) error {
	return status.Error(codes.Unauthenticated, "cannot authenticate: "+fmt.Sprintf(format, args...))
}

type saslStream = grpc.BidiStreamingServer[pb.SaslMessage, pb.SaslMessage]

// Authenticate begins a session, and ends it when the stream ends, which the client does.
func (g *Gate) Authenticate(stream saslStream) error {
	if err := g.enter(); err != nil {
		return err
	}
	defer g.leave()
	// The client's call does not come back before headers do.
	if err := stream.SendHeader(metadata.MD{}); err != nil {
		return err
	}
	first, err := g.first(stream)
	if err != nil {
		return err
	}
	from, err := g.originOf(stream.Context(), true)
	if err != nil {
		return err
	}
	var id Identity
	said, err := claimOf(first)
	if err == nil {
		id, err = g.options.identify(from, said)
	}
	if err != nil {
		g.options.Log.Debug("refused a client", "channel", first.GetChannelRef(), "err", err)
		return err
	}
	channel := first.GetClientId()
	if err := g.begin(channel, said); err != nil {
		return err
	}
	defer g.end(channel)
	if err := stream.Send(&pb.SaslMessage{MessageType: pb.SaslMessageType_SUCCESS.Enum()}); err != nil {
		return err
	}
	g.options.Log.Debug("session started", "user", id.User, "by", id.By, "proof", id.Proof, "channel", first.GetChannelRef())
	_, err = stream.Recv()
	switch {
	case err == io.EOF || stream.Context().Err() != nil:
		return nil
	case err != nil:
		return err
	}
	return refuse("the session of channel %q has already started; its stream takes no more messages", channel)
}

// first waits for what the client says first, for as long as a handshake may take.
func (g *Gate) first(stream saslStream) (*pb.SaslMessage, error) {
	type received struct {
		message *pb.SaslMessage
		err     error
	}
	said := make(chan received, 1)
	go func() { // ends with the stream, which ends with its handler
		message, err := stream.Recv()
		said <- received{message, err}
	}()
	late := time.NewTimer(g.options.Handshake)
	defer late.Stop()
	select {
	case r := <-said:
		if r.err == io.EOF {
			return nil, refuse("the client closed the stream without a message")
		}
		return r.message, r.err
	case <-late.C:
		return nil, refuse("the client sent no message for %v", g.options.Handshake)
	}
}

// claimOf reads the message with which a client opens its stream.
func claimOf(m *pb.SaslMessage) (claim, error) {
	if m.GetMessageType() != pb.SaslMessageType_CHALLENGE {
		return claim{}, refuse("the first message must be CHALLENGE, not %v", m.GetMessageType())
	}
	if scheme := m.GetAuthenticationScheme(); scheme != pb.ChannelAuthenticationScheme_SIMPLE {
		return claim{}, refuse("unsupported authentication scheme %v; set goosefs.security.authentication.type=SIMPLE on the client", scheme)
	}
	if err := checkID(m.GetClientId()); err != nil {
		return claim{}, refuse("%v", err)
	}
	p, err := parsePlain(m.GetMessage())
	if err != nil {
		return claim{}, refuse("%v", err)
	}
	if p.as == p.user {
		p.as = ""
	}
	return claim{p.user, p.as}, nil
}

// Caller is who makes a call that has not reached the gate yet. It grants nothing, and is zero for a call that the gate will refuse.
func (g *Gate) Caller(ctx context.Context, method string) Identity {
	ctx, err := g.admit(ctx, method)
	if err != nil {
		return Identity{}
	}
	id, _ := Of(ctx)
	return id
}

// Limits of what a client says of itself, in bytes.
const (
	maxPlain = 1024
	maxName  = 256
	maxID    = 128
)

// plain is a message of SASL's mechanism PLAIN (RFC 4616): authzid NUL authcid NUL passwd.
type plain struct {
	as       string // whose rights are wanted; empty: user's own
	user     string // who asks
	password string
}

// noPassword is what official clients send for one.
const noPassword = "noPassword"

func (p plain) encode() []byte { return []byte(p.as + "\x00" + p.user + "\x00" + p.password) }

// parsePlain reads a message. Its errors are for the client's user: they say what is wrong and what is wanted.
func parsePlain(b []byte) (plain, error) {
	if len(b) > maxPlain {
		return plain{}, fmt.Errorf("a PLAIN message has %d bytes: at most %d are allowed", len(b), maxPlain)
	}
	if n := bytes.Count(b, []byte{0}); n != 2 {
		return plain{}, fmt.Errorf("a PLAIN message has %d NUL bytes: want authorization id, NUL, user, NUL, password", n)
	}
	parts := strings.Split(string(b), "\x00")
	p := plain{as: parts[0], user: parts[1], password: parts[2]}
	if p.as != "" {
		if err := checkName(p.as); err != nil {
			return plain{}, fmt.Errorf("impersonated user: %w", err)
		}
	}
	if err := checkName(p.user); err != nil {
		return plain{}, fmt.Errorf("user: %w; set goosefs.security.login.username on the client", err)
	}
	return p, nil
}

// checkName refuses what cannot be the name of a user.
func checkName(name string) error {
	switch {
	case name == "":
		return errors.New("no name")
	case len(name) > maxName:
		return fmt.Errorf("a name has %d bytes: at most %d are allowed", len(name), maxName)
	case !utf8.ValidString(name):
		return errors.New("a name that is not UTF-8")
	case strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsGraphic(r) }):
		return errors.New("a name with control characters")
	}
	return nil
}

// checkID refuses what cannot be the id of a channel: ids travel in headers.
func checkID(id string) error {
	switch {
	case id == "":
		return errors.New("no client id")
	case len(id) > maxID:
		return fmt.Errorf("a client id has %d bytes: at most %d are allowed", len(id), maxID)
	case strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("a client id that is not printable ASCII")
	}
	return nil
}

// Properties are a configuration.
type Properties interface {
	String(name string) string
	List(name string) []string
	Duration(name string) time.Duration
	Prefix(prefix string) map[string]string // what was set below it, by full name
}

// LoginOf is how a process logs in by its configuration.
func LoginOf(c Properties) (Login, error) {
	scheme, err := ParseScheme(c.String("goosefs.security.authentication.type"))
	l := Login{Scheme: scheme, User: c.String("goosefs.security.login.username"), As: c.String("goosefs.security.login.impersonation.username")}
	if l.User == "" {
		l.User = ProcessUser()
	}
	// Names that stand for nobody: a user of Hadoop is never in this process.
	if slices.Contains([]string{"_NONE_", "_HDFS_USER_"}, l.As) {
		l.As = ""
	}
	if err == nil {
		_, err = parsePlain(plain{l.As, l.User, noPassword}.encode())
	}
	return l, err
}

// OptionsOf is how a server asks who calls, by its configuration.
func OptionsOf(c Properties) (Options, error) {
	scheme, err := ParseScheme(c.String("goosefs.security.authentication.type"))
	if err != nil {
		return Options{}, err
	}
	lookup, err := mappingOf(c.String("goosefs.security.group.mapping.class"))
	if err != nil {
		return Options{}, err
	}
	networks, err := parseNetworks(c.List("goosefs.security.unverified.networks"))
	if err != nil {
		return Options{}, err
	}
	noKernel := strings.EqualFold(c.String("goosefs.security.authentication.kernel.enabled"), "false")
	return Options{
		Scheme: scheme, Impersonation: impersonationOf(c), NoKernel: noKernel, Networks: networks,
		Groups: NewGroups(lookup, c.Duration("goosefs.security.group.mapping.cache.timeout")),
	}, nil
}

// parseNetworks reads networks and single addresses.
func parseNetworks(list []string) (networks []netip.Prefix, err error) {
	for _, text := range list {
		n, err := netip.ParsePrefix(text)
		if addr, notOne := netip.ParseAddr(text); notOne == nil {
			n, err = addr.Unmap().Prefix(addr.Unmap().BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("goosefs.security.unverified.networks: %q: write a network such as 10.1.0.0/16, or an address", text)
		}
		networks = append(networks, n)
	}
	return networks, nil
}

// mappingOf finds the mapping from users to groups by the name of GooseFS's class, with or without its package.
func mappingOf(class string) (func(string) ([]string, error), error) {
	switch class[strings.LastIndex(class, ".")+1:] {
	case "ShellBasedUnixGroupsMapping":
		return HostGroups, nil
	case "IdentityUserGroupsMapping":
		return OwnGroup, nil
	}
	return nil, fmt.Errorf("goosefs.security.group.mapping.class=%s: write ShellBasedUnixGroupsMapping (the groups that a user has on the master's host) or IdentityUserGroupsMapping (one group with the user's name)", class)
}

// impersonationOf reads the rules: goosefs.master.security.impersonation.{user}.users and .groups.
func impersonationOf(c Properties) Impersonation {
	const prefix = "goosefs.master.security.impersonation."
	rules := make(Impersonation)
	for name := range c.Prefix(prefix) {
		rest := strings.TrimPrefix(name, prefix)
		dot := strings.LastIndex(rest, ".")
		if dot <= 0 {
			continue
		}
		user, what := rest[:dot], rest[dot+1:]
		rule := rules[user]
		switch what {
		case "users":
			rule.Users = c.List(name)
		case "groups":
			rule.Groups = c.List(name)
		}
		rules[user] = rule
	}
	return rules
}
