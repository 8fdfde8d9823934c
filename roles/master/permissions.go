package master

import (
	"context"

	"goosefs/roles/master/internal/core"
	"goosefs/wire"
	"goosefs/wire/auth"
	"goosefs/wire/clusterpb"
)

// gateOptions say how this master finds out who calls.
func (m *Master) gateOptions() auth.Options {
	o := m.options.Auth
	o.Superuser, o.Supergroup = m.options.User, m.options.Supergroup
	o.Public = []string{clusterpb.Certificates_Join_FullMethodName}
	o.Secured = o.Secured || wire.RequiresTLS(m.options.Network)
	return o
}

// accessService answers workers that ask about their callers.
type accessService struct {
	clusterpb.UnimplementedAccessServer
	core *core.Core
}

// CheckFile fails unless the user may read, or write, the version of a file.
func (s *accessService) CheckFile(ctx context.Context, req *clusterpb.CheckFileRequest) (*clusterpb.CheckFileReply, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	return &clusterpb.CheckFileReply{}, s.core.Rights.CheckFile(req)
}
