package master

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/enroll"
	"goosefs/metastore"
	"goosefs/roles/master/core"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// revokedEvery is how often a master looks at it.
const revokedEvery = 500 * time.Millisecond

// certificatesService issues, renews and revokes certificates.
type certificatesService struct {
	clusterpb.UnimplementedCertificatesServer
	network   *wire.TLS // nil: this master has no TLS
	issuing   *issuing
	store     func() *metastore.Store // is open once the master has caught up
	linearize func(context.Context) error
	record    func(ctx context.Context, xattr string, value []byte) error // of /
	removeKey func(ctx context.Context, id string) error
	log       *slog.Logger
	revoking  sync.Mutex // held during a change of the list, which begins with what there is
}

func newCertificates(m *Master) *certificatesService {
	return &certificatesService{
		network: m.issuing.network, issuing: m.issuing, store: func() *metastore.Store { return m.core.Store }, linearize: m.core.Confirm, log: m.log,
	}
}

// serveCertificates has a server answer about certificates, and this master follow what is revoked.
func (m *Master) serveCertificates(server *grpc.Server) *certificatesService {
	s := newCertificates(m)
	s.record = m.setRootXattr
	s.removeKey = func(ctx context.Context, id string) error {
		_, err := m.core.ProposeReserved(ctx, metastore.RemoveAccessKey{Header: m.core.Header(), ID: id})
		return err
	}
	clusterpb.RegisterCertificatesServer(server, s)
	if s.network == nil {
		return s
	}
	m.wg.Go(func() { m.issuing.awaitQuorum(m.ctx) })
	known := s.follow(nil)
	m.wg.Go(func() {
		for retry.For(m.ctx, revokedEvery) {
			known = s.follow(known)
		}
	})
	return s
}

// follow puts the stored list into force, unless it is the known one, and returns it.
func (s *certificatesService) follow(known []byte) []byte {
	root, _, err := s.store().Get(metastore.RootID)
	text := root.Xattr[core.RevokedXattr]
	if err != nil || bytes.Equal(text, known) {
		return known
	}
	revoked, err := pki.ParseRevoked(text)
	if err != nil {
		s.log.Error("cannot read which certificates are revoked", "err", err)
	}
	s.network.Revoke(revoked)
	return text
}

// credentials are this master's, with all revocations that it has applied. They are only for calls with TLS.
func (s *certificatesService) credentials(ctx context.Context) (*pki.Credentials, error) {
	if s.network == nil {
		return nil, status.Error(codes.FailedPrecondition, "this master has no certificate: it serves only its own host")
	}
	if !pki.PeerOf(ctx).Encrypted {
		return nil, status.Error(codes.PermissionDenied, "this call needs TLS: see goosefs.security.tls.mode")
	}
	return s.network.Folder.Load(), nil
}

// current are the credentials with all revocations of the cluster. Only a current master has them (issuer.go).
func (s *certificatesService) current(ctx context.Context) (*pki.Credentials, error) {
	has, err := s.credentials(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.issuing.catchUp(ctx); err != nil {
		if s.issuing.founder(has) {
			return nil, errFounding
		}
		return nil, err
	}
	s.follow(nil)
	return s.credentials(ctx)
}

// leading are the current credentials for a call that changes the revocations. Only the leader has them.
func (s *certificatesService) leading(ctx context.Context) (*pki.Credentials, error) {
	if _, err := s.credentials(ctx); err != nil {
		return nil, err
	}
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	s.follow(nil)
	return s.credentials(ctx)
}

func certificateError(err error) error {
	if errors.Is(err, pki.ErrNoAuthority) {
		return status.Error(codes.FailedPrecondition, "this master issues no certificates: "+err.Error())
	}
	return status.Error(codes.PermissionDenied, err.Error())
}

// Join gives a certificate for a token. What a master refuses with fewer revocations it also refuses with all, so that needs no quorum.
func (s *certificatesService) Join(ctx context.Context, req *clusterpb.JoinWithTokenRequest) (*clusterpb.CertificateFiles, error) {
	c, err := s.credentials(ctx)
	if err != nil {
		return nil, err
	}
	reply, name, err := enroll.Grant(c, req)
	if err != nil {
		return nil, err
	}
	switch c, err = s.current(ctx); {
	case err == nil:
		reply, name, err = enroll.Grant(c, req)
	case errors.Is(err, errFounding) && s.issuing.lists(name):
		err = nil
	default:
		return nil, err
	}
	if err == nil {
		s.log.Info("issued a certificate for a token", "name", name.String(), "to", pki.PeerOf(ctx).Conn.RemoteAddr())
	}
	return reply, err
}

// journalCertificates is what the journal's port serves of certificates. A new cluster opens the port for clients only when a majority of its
// masters has certificates.
type journalCertificates struct {
	clusterpb.UnimplementedCertificatesServer
	service *certificatesService
}

func (m *Master) serveJournalCertificates(server *grpc.Server) {
	clusterpb.RegisterCertificatesServer(server, journalCertificates{service: newCertificates(m)})
}

func (j journalCertificates) Join(ctx context.Context, req *clusterpb.JoinWithTokenRequest) (*clusterpb.CertificateFiles, error) {
	return j.service.Join(ctx, req)
}

var errNoCertificate = status.Error(codes.PermissionDenied, "this call needs a certificate: see goosefs tls status")

// Renew renews the certificate of the caller's connection.
func (s *certificatesService) Renew(ctx context.Context, _ *clusterpb.RenewCertificateRequest) (*clusterpb.CertificateFiles, error) {
	old := pki.PeerOf(ctx).Certificate
	if old == nil {
		return nil, errNoCertificate
	}
	c, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	if time.Now().After(old.NotAfter) { // since the connection was made
		return nil, certificateError(errors.New("the certificate has expired"))
	}
	renewed, err := c.Renew(old, time.Now())
	if err != nil {
		return nil, certificateError(err)
	}
	return &clusterpb.CertificateFiles{Files: pki.Files{pki.CertificateFile: pki.EncodeCertificates(renewed)}}, nil
}

// Revoke revokes what a name has now.
func (s *certificatesService) Revoke(ctx context.Context, req *clusterpb.RevokeCertificatesRequest) (*clusterpb.RevokedCertificates, error) {
	caller, _ := pki.Caller(ctx)
	if caller.Role != pki.Master {
		return nil, status.Error(codes.PermissionDenied, "this call needs a master's certificate: run it as root on a master")
	}
	name := pki.StoredName(req.GetRole(), req.GetUser())
	if err := name.Check(); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if name == caller {
		return nil, status.Errorf(codes.InvalidArgument, "%s cannot revoke itself: run this on a master that stays", caller)
	}
	s.revoking.Lock()
	defer s.revoking.Unlock()
	c, err := s.leading(ctx)
	if err != nil {
		return nil, err
	}
	list := c.Revoked.With(pki.Revoked{name: c.Revoked.Next(name, time.Now())}).Encode()
	connected := s.network.RolesOf(name.User)
	err = s.record(ctx, core.RevokedXattr, list)
	if metastore.ErrnoOf(err) == syscall.E2BIG || metastore.ErrnoOf(err) == syscall.ENOSPC {
		err = status.Error(codes.ResourceExhausted, "too many names are revoked: replace the authority")
	}
	if err != nil {
		return nil, err
	}
	s.follow(nil)
	s.log.Info("revoked certificates", "name", name.String(), "by", caller.String())
	return &clusterpb.RevokedCertificates{List: list, Connected: connected}, nil
}

// ListRevoked tells what the cluster has revoked, after it has taken back what the caller knows.
func (s *certificatesService) ListRevoked(ctx context.Context, req *clusterpb.ListRevokedRequest) (*clusterpb.RevokedCertificates, error) {
	caller, ok := pki.Caller(ctx)
	if !ok {
		return nil, errNoCertificate
	}
	if signed := req.GetStatement(); len(signed) > 0 {
		if err := s.takeBack(ctx, signed, caller); err != nil {
			return nil, err
		}
	}
	c, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	signed, err := c.Sign(s.statement(c))
	return &clusterpb.RevokedCertificates{List: c.Revoked.Encode(), Statement: signed}, err
}

func (m *Master) setRootXattr(ctx context.Context, name string, value []byte) error {
	_, err := m.core.Propose(ctx, metastore.SetAttribute{
		Header: m.core.Header(), Path: "/", FromSource: m.core.Store.MountAt("/").ReadOnly, SetXattr: map[string][]byte{name: value},
	}, "/")
	return err
}
