package master

import (
	"context"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/master/core"
)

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
