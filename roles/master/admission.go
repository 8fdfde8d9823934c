package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/enroll"
	"goosefs/internal/wire/pb"
	"goosefs/roles/master/core"
	"goosefs/roles/master/offline"
	"goosefs/roles/master/sessions"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

const permissionsProperty = "goosefs.security.authorization.permission.enabled"

// closeWithin is how often a master of an upgrading cluster looks at the journal's format.
const closeWithin = 100 * time.Millisecond

// admission decides who gets into a master. A cluster is closed: it admits verified callers, and unverified ones from named networks.
//
// A cluster of release 0.7 stays as it was while it is upgraded, since the processes of that release verify nobody on other hosts. It closes
// when the journal is raised to [Format], which each master holds back until it has a certificate. In a cluster without a token, a closed master
// writes [pki.MastersFile]. From then on, all processes of its host use the certificate.
type admission struct {
	core    *core.Core
	options Options
	network *wire.TLS       // nil: all masters are on this host, or in this process
	meeting *enroll.Meeting // nil unless the masters get their certificates by themselves
	hosts   *auth.IdentMaster

	upgrading atomic.Bool
}

func newAdmission(co *core.Core, o Options, self Member) *admission {
	a := &admission{core: co, options: o}
	a.network, _ = o.Network.(*wire.TLS)
	a.hosts = auth.NewIdentMaster(o.Auth, o.Network, a.servers, a.open)
	if a.network != nil && a.network.Mode == wire.Automatic {
		tcp, _ := a.network.Network.(wire.TCP)
		a.meeting = &enroll.Meeting{Network: tcp, Folder: a.network.Folder, Own: self.Journal, Privileged: os.Geteuid() == 0, Standing: a.standing, Log: o.Log}
	}
	co.Permissions.Store(o.Permissions)
	return a
}

// gateOptions say how this master finds out who calls.
func (a *admission) gateOptions() auth.Options {
	o := a.options.Auth
	o.Superuser, o.Supergroup = a.options.User, a.options.Supergroup
	o.Public = []string{
		clusterpb.Certificates_Join_FullMethodName, clusterpb.Meeting_Ask_FullMethodName, clusterpb.Meeting_Confirm_FullMethodName,
		pb.ServiceVersionClientService_GetServiceVersion_FullMethodName, // official clients report no error while they look for the leader
	}
	if a.network != nil {
		o.Remote = a.hosts.Remote
	}
	return o
}

// journalOptions guard the journal's port. Without a certificate it admits only those who could read a master's key, and only where plain text is allowed.
func (a *admission) journalOptions() []grpc.ServerOption {
	o := a.gateOptions()
	o.Scheme = auth.NOSASL // the gate only says who calls
	check := func(ctx context.Context, method string) error {
		id, _ := auth.Of(ctx)
		switch p := pki.PeerOf(ctx); {
		case p.Name.Role == pki.Master, slices.Contains(o.Public, method), !p.Encrypted && !a.requiresTLS() && id.ActsAs(auth.Master):
			return nil
		case id.Neighbor():
			return status.Errorf(codes.PermissionDenied, "Permission denied: user=%s is not a superuser: run all masters of a host as %s", id.User, o.Superuser)
		}
		return status.Error(codes.PermissionDenied, "the journal's port needs TLS with a master's certificate: see goosefs tls status")
	}
	return append(auth.NewGate(o).ServerOptions(),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			if err := check(ctx, info.FullMethod); err != nil {
				return nil, err
			}
			return handler(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			if err := check(stream.Context(), info.FullMethod); err != nil {
				return err
			}
			return handler(srv, stream)
		}),
	)
}

func (a *admission) requiresTLS() bool { return a.network != nil && a.network.Mode == wire.Required }

// open reports whether unverified callers are believed.
func (a *admission) open() bool {
	return a.upgrading.Load() && !a.requiresTLS() || !a.core.Quorum.Joined() && a.joinsUpgrade()
}

// joinsUpgrade reports whether a master with an empty folder takes part in its cluster's move to TLS, as each new pod of a read-only runtime does.
func (a *admission) joinsUpgrade() bool {
	return a.network != nil && a.network.Mode == wire.Optional && a.core.Quorum.FoundUpgrade()
}

// holdsUpgrade reports whether the cluster must not close yet. TLS that is optional says that hosts are still getting their certificates.
func (a *admission) holdsUpgrade() bool {
	return a.upgrading.Load() && a.network != nil && (a.network.Mode == wire.Optional || a.network.Folder.Load().Own == nil)
}

// begin is called when the store is open, and the master has a journal from before or [admission.joinsUpgrade]. It returns whether the cluster is being upgraded.
func (a *admission) begin() (upgrading bool) {
	if a.core.Store.Format() >= Format || a.meeting != nil && len(a.network.Folder.Load().Masters) > 0 {
		return false
	}
	if c := a.options.Conf; c != nil && !c.Set(permissionsProperty) {
		a.core.Permissions.Store(rootXattr(a.core.Store, core.PermissionsXattr) == "true")
	}
	a.upgrading.Store(true)
	return true
}

// awaitUpgrade closes this master when the journal is raised.
func (a *admission) awaitUpgrade(ctx context.Context) {
	for a.core.Store.Format() < Format {
		if !retry.Sleep(ctx, closeWithin) {
			return
		}
	}
	if err := a.close(); err != nil {
		a.options.Log.Error("the processes of this host go on without its certificate", "err", err)
	}
	a.options.Log.Info("the upgrade is complete: the cluster admits only its own hosts and named networks", "permissions", a.options.Permissions)
}

// close ends an upgrade, or begins a master that needs none.
func (a *admission) close() error {
	a.core.Permissions.Store(a.options.Permissions)
	a.upgrading.Store(false)
	if a.meeting == nil {
		return nil
	}
	if err := enroll.NoteMasters(a.network.Folder.Dir(), a.configured()); err != nil {
		return fmt.Errorf("this master cannot keep its certificate: %w; give it another folder with --dir, or set goosefs.security.tls.folder", err)
	}
	return nil
}

// configured are the masters' addresses for clients.
func (a *admission) configured() (addrs []string) {
	for _, m := range a.options.Masters {
		addrs = append(addrs, m.Address)
	}
	return addrs
}

// servers are the addresses at which the cluster's hosts answer for their users.
func (a *admission) servers() []string {
	addrs := a.configured()
	if !a.core.Quorum.Joined() {
		return addrs
	}
	for _, member := range a.core.Raft.Members() {
		addrs = append(addrs, a.core.Quorum.ClientAddress(member))
	}
	for _, w := range a.core.Workers.Status(a.core.Now()) {
		if w.GetLive() {
			addrs = append(addrs, wire.HostPort(w.GetHost(), int(w.GetRpcPort())))
		}
	}
	return addrs
}

func (a *admission) standing() (s enroll.Standing) {
	for _, m := range a.options.Masters {
		s.Listed = append(s.Listed, m.Journal)
	}
	if s.Members, s.Stake = slices.Clone(s.Listed), enroll.Settled; !a.core.Quorum.Joined() {
		if !a.core.Quorum.HasFolder() {
			s.Stake = enroll.Unused
		}
		return s
	}
	members := a.core.Raft.Members()
	if len(members) > 0 {
		s.Members = nil
	}
	for _, member := range members {
		if member.ID == a.core.Identity.ID {
			member.Address = a.meeting.Own // it may have moved
		}
		if s.Members = append(s.Members, member.Address); !slices.Contains(s.Listed, member.Address) {
			s.Listed = append(s.Listed, member.Address)
		}
	}
	if a.upgrading.Load() {
		return s
	}
	for _, member := range a.core.Raft.EverMembers() {
		s.Joined = append(s.Joined, member.Address)
	}
	if len(members) == 1 && len(s.Listed) > 1 {
		if s.Stake = enroll.Alone; offline.Unused(a.core.Store, a.options.User, a.options.RootUFS) {
			s.Stake = enroll.Unused
		}
	}
	return s
}

// describe adds to what other masters are told.
func (a *admission) describe(p *clusterpb.Peer) {
	p.HoldsUpgrade = a.holdsUpgrade()
	if a.meeting != nil && a.meeting.Problem() != "" {
		p.Problems = append(p.Problems, a.meeting.Problem())
	}
}

// releaseGate refuses the masters, workers and mounts of releases before the previous one. Such a process tries again every few seconds,
// so a refusal is remembered only for a while. It is logged once, and doctor shows it. The lock is a leaf.
type releaseGate struct {
	network wire.Network
	log     *slog.Logger

	mu      sync.RWMutex
	refused map[string]refusal // by text
}

type refusal struct {
	at   time.Time
	conn *peer.Peer // of a mount; gRPC has one for each connection
}

const (
	refusalKept    = 10 * time.Second
	tooOldReleases = `^0\.[1-6]\.[\w.+-]{0,64}` // as they call themselves
)

// refuse returns the error for a process that is too old. release is empty if the process does not tell it.
func (g *releaseGate) refuse(process, release string, conn *peer.Peer) error {
	text := fmt.Sprintf("The %s runs goosefs %s, which is too old: only %s runs beside this release. Upgrade it. An older cluster is upgraded with all processes stopped",
		process, cmp.Or(release, "before "+previousRelease), previousRelease)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forgetLocked()
	if _, known := g.refused[text]; !known {
		g.log.Error("refused a process", "reason", text)
	}
	if g.refused == nil {
		g.refused = map[string]refusal{}
	}
	g.refused[text] = refusal{time.Now(), conn}
	return errors.New(text)
}

func (g *releaseGate) forgetLocked() {
	maps.DeleteFunc(g.refused, func(_ string, r refusal) bool { return time.Since(r.at) > refusalKept })
}

// problems returns the recent refusals, for doctor.
func (g *releaseGate) problems() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forgetLocked()
	return slices.Sorted(maps.Keys(g.refused))
}

func (g *releaseGate) checkMaster(p *clusterpb.Peer) error {
	if p.GetFormat() >= previousFormat {
		return nil
	}
	return g.refuse("master "+p.GetJournalAddress(), p.GetRelease(), nil)
}

// probeLimit is how long a worker may take to show its release.
const probeLimit = 2 * time.Second

// checkWorker checks the first report of a worker. Those of release 0.7 and before all lack the protocol number, but only 0.7 has the
// call CheckPorts. A worker that does not answer is admitted.
func (g *releaseGate) checkWorker(ctx context.Context, first *clusterpb.WorkerReport) error {
	if first.GetProtocol() != 0 {
		return nil
	}
	address := wire.HostPort(first.GetHost(), int(first.GetRpcPort()))
	conn, err := wire.Dial(g.network, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	if _, err := clusterpb.NewProcessClient(conn).CheckPorts(ctx, &clusterpb.CheckPortsRequest{}); status.Code(err) != codes.Unimplemented {
		return nil
	}
	return g.refuse("worker "+address, "", nil)
}

// gatedSession refuses the session of a mount that is too old. Only the first report names a release.
type gatedSession struct {
	sessions.Conn
	gate *releaseGate
	conn *peer.Peer
}

func (s gatedSession) Recv() (*clusterpb.SessionReport, error) {
	r, err := s.Conn.Recv()
	if r.GetRelease() == "" {
		return r, err
	}
	release := regexp.MustCompile(tooOldReleases).FindString(r.GetRelease())
	if release == "" {
		return r, nil
	}
	refusal := s.gate.refuse(fmt.Sprintf("mount %.256q", r.GetHost()+":"+r.GetPoint()), release, s.conn)
	return nil, status.Error(codes.PermissionDenied, refusal.Error())
}

// serverOptions refuse the further calls of a mount whose session was refused, so no program can open a file there.
func (g *releaseGate) serverOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			if err := g.checkCall(ctx, info.FullMethod); err != nil {
				return nil, err
			}
			return handler(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			if err := g.checkCall(stream.Context(), info.FullMethod); err != nil {
				return err
			}
			return handler(srv, stream)
		}),
	}
}

func (g *releaseGate) checkCall(ctx context.Context, method string) error {
	g.mu.RLock()
	defer g.mu.RUnlock()
	for text, r := range g.refused {
		if conn, _ := peer.FromContext(ctx); r.conn != nil && r.conn == conn && !servesOpenFiles(method) {
			return status.Error(codes.PermissionDenied, text)
		}
	}
	return nil
}

// servesOpenFiles reports whether a mount needs a call to publish the files that are open already. Their writes would be lost without it.
func servesOpenFiles(method string) bool {
	switch method {
	case clusterpb.Writes_Reserve_FullMethodName, clusterpb.Writes_Publish_FullMethodName, clusterpb.Writes_PublishContent_FullMethodName:
		return true
	}
	return strings.HasPrefix(method, "/"+clusterpb.Files_ServiceDesc.ServiceName+"/") || strings.HasPrefix(method, "/"+clusterpb.Cluster_ServiceDesc.ServiceName+"/")
}
