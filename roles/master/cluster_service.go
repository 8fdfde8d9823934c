package master

import (
	"cmp"
	"context"
	"slices"
	"syscall"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/master/core"
	"goosefs/roles/master/membership"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// clusterService answers questions about the cluster.
type clusterService struct {
	clusterpb.UnimplementedClusterServer
	*Master
}

// Status is what this master knows of all.
func (s *clusterService) Status(ctx context.Context, _ *clusterpb.StatusRequest) (*clusterpb.ClusterStatus, error) {
	st, stats := s.core.Raft.Status(), s.core.Store.Stats()
	leader := s.core.LeaderAddress()
	_, notReady := s.core.Leads()
	reply := &clusterpb.ClusterStatus{
		Leader: membership.ReachableBy(ctx, leader), Version: s.options.Version, StartTimeMs: s.core.Started.UnixMilli(), NowMs: s.core.Now().UnixMilli(),
		AnsweredBy: membership.ReachableBy(ctx, s.self.Address), Term: st.Term, Applied: stats.Applied,
		Files: stats.Files, Directories: stats.Dirs, WebPort: int32(s.options.WebPort), SafeMode: leader == "" || leader == s.self.Address && notReady != nil,
	}
	reply.ClusterId, reply.Problems, reply.JournalFull = membership.ClusterName(s.core.Identity.ClusterID), append(s.core.Quorum.Problems(), secretProblems(s.core)...), st.Full || s.core.Store.Full() || s.core.Quorum.DisksFull()
	reply.Epoch, reply.Release, reply.Console = s.core.Identity.Recovery.Epoch, s.options.Release, s.visitors.URL()
	reply.Hints = append(restoreHints(s.core.Store, s.options.hasTLS(), s.core.Now()), s.upgradeHints()...)
	for _, member := range s.inConfigOrder(st.Members) {
		addr := s.core.Quorum.ClientAddress(member.Member)
		reply.Masters = append(reply.Masters, &clusterpb.Master{
			Id: member.ID, Address: membership.ReachableBy(ctx, addr), JournalAddress: member.Address, Learner: member.Learner,
			Leader: addr == leader && leader != "", Available: member.Active,
		})
	}
	return reply, nil
}

// inConfigOrder are the members in the order of the configuration, then those that came later.
func (m *Master) inConfigOrder(members []raftlog.MemberStatus) []raftlog.MemberStatus {
	place := func(s raftlog.MemberStatus) int {
		i := slices.IndexFunc(m.options.Masters, func(c Member) bool { return c.Journal == s.Address })
		if i < 0 {
			return len(m.options.Masters)
		}
		return i
	}
	slices.SortStableFunc(members, func(a, b raftlog.MemberStatus) int {
		return cmp.Or(cmp.Compare(place(a), place(b)), cmp.Compare(a.Address, b.Address))
	})
	return members
}

// ListWorkers lists the workers that report to this master.
func (s *clusterService) ListWorkers(ctx context.Context, _ *clusterpb.ListWorkersRequest) (*clusterpb.WorkerList, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	return &clusterpb.WorkerList{Workers: s.core.Workers.Status(s.core.Now())}, nil
}

// Sources tells how this master has used the under file systems and, if it leads, which changes they have yet to follow.
func (s *clusterService) Sources(context.Context, *clusterpb.SourcesRequest) (*clusterpb.SourcesReport, error) {
	report := &clusterpb.SourcesReport{}
	report.Requests, report.SinceMs = metrics.UsageReport(s.core.Sources.Meters)
	if t, err := s.core.Leads(); err == nil {
		report.Changes = t.Writeback.Directories()
	}
	return report, nil
}

// LoadTree brings all that is below a directory into the namespace, if the under file system lists a tree as fast as a
// directory. If not, each directory is to be listed.
func (s *clusterService) LoadTree(ctx context.Context, req *clusterpb.LoadTreeRequest) (*clusterpb.TreeLoaded, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	max := s.core.Settings.MaxAgeFor(req.GetPath(), &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: req.SyncIntervalMs})
	defer s.core.BeginSync(ctx, req.GetPath(), max, true)()
	loaded, err := s.core.Metadata.LoadTree(ctx, req.GetPath(), max)
	return &clusterpb.TreeLoaded{Loaded: loaded}, err
}

// versionService is how clients of several masters find the leader.
type versionService struct {
	pb.UnimplementedServiceVersionClientServiceServer
	core *core.Core
}

// serviceVersion is the version of the services that is told to clients.
const serviceVersion = 2

// GetServiceVersion answers on a leader that is ready. A standby says NOT_FOUND, which clients take for "not this one", unless
// they asked for any.
func (s *versionService) GetServiceVersion(_ context.Context, req *pb.GetServiceVersionPRequest) (*pb.GetServiceVersionPResponse, error) {
	if _, err := s.core.Leads(); err != nil && !req.GetAllowedOnStandbyMasters() {
		return nil, status.Error(codes.NotFound, "this master is a standby")
	}
	return &pb.GetServiceVersionPResponse{Version: proto.Int64(serviceVersion)}, nil
}

// sourcesService tells workers where many files come from. Only superusers may call it: the answers have the mounts' credentials.
type sourcesService struct {
	clusterpb.UnimplementedFileSourcesServer
	workers *workersService
}

// FindSources describes those of the files that are in their under file system.
func (s *sourcesService) FindSources(ctx context.Context, req *clusterpb.FileIDs) (*clusterpb.FoundSources, error) {
	if len(req.GetIds()) > wire.MaxPrefetch {
		return nil, metastore.PathError("source", "too many files", syscall.EINVAL)
	}
	if err := s.workers.core.Confirm(ctx); err != nil {
		return nil, err
	}
	found := &clusterpb.FoundSources{}
	for _, id := range req.GetIds() {
		if source, err := s.workers.source(ctx, id); err == nil && source.GetPersisted() {
			found.Sources = append(found.Sources, source)
		}
	}
	return found, ctx.Err()
}

func (m *Master) newDesk() *auth.Desk {
	gate := m.admission.gateOptions()
	supers := auth.Superusers{User: gate.Superuser, Group: gate.Supergroup, Groups: gate.Groups}
	return auth.NewDesk(auth.DeskRules{Superusers: supers, Permissions: m.core.Permissions.Load, OwnerOnly: m.options.OwnerOnly}, m.options.Network)
}

// Visitors knows who visits this master's console.
func (m *Master) Visitors() *auth.Desk { return m.visitors }

// Reach is how this master's console calls the cluster. The master's own address is the first.
func (m *Master) Reach() (masters []string, network wire.Network, login auth.Login) {
	masters = []string{m.self.Address}
	for _, member := range m.options.Masters {
		if member != m.self {
			masters = append(masters, member.Address)
		}
	}
	return masters, m.options.Network, auth.Login{Scheme: m.options.Auth.Scheme, User: m.options.User}
}

// consoleService has the calls that the console needs beyond those of commands.
type consoleService struct {
	clusterpb.UnimplementedConsoleServer
	pager    pager
	visitors *auth.Desk
	leads    func() (*core.Term, error)
}

func (m *Master) newConsoleService() *consoleService {
	return &consoleService{
		pager:    pager{m.core},
		visitors: m.visitors, leads: m.core.Leads,
	}
}

// Login gives a link that opens this master's console with the caller's rights.
func (s *consoleService) Login(ctx context.Context, _ *clusterpb.ConsoleLoginRequest) (*clusterpb.ConsoleLink, error) {
	id, _ := auth.Of(ctx)
	url, err := s.visitors.Link(id, pki.PeerOf(ctx).Revocable())
	return &clusterpb.ConsoleLink{Url: url, User: id.User, ValidMs: auth.LinkLife.Milliseconds()}, err
}

// ListPage lists a part of a directory.
func (s *consoleService) ListPage(ctx context.Context, req *clusterpb.ListPageRequest) (*clusterpb.ListedPage, error) {
	return s.pager.page(ctx, req)
}

// ListSessions lists the mounts that are connected.
func (s *consoleService) ListSessions(context.Context, *clusterpb.ListSessionsRequest) (*clusterpb.SessionList, error) {
	t, err := s.leads()
	if err != nil {
		return nil, err
	}
	return &clusterpb.SessionList{Sessions: t.Keeper.Table.List()}, nil
}
