package master

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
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
		for retry.Sleep(m.ctx, revokedEvery) {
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

// current are the credentials with all revocations of the cluster. Only a current master has them.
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

// A master issues certificates only while it is current: the leader has just confirmed that this master has the whole journal, and so
// all revocations. It need not lead, since the leader of a cluster that moves to TLS may have no certificate yet.
//
// Masters cannot form a quorum before a majority has certificates. So a master that has never been in a quorum under its authority is a
// founder: it gives certificates to the masters of its own list, and to nobody else.

// currentWithin is how long a master tries to catch up. Callers wait longer.
const currentWithin = time.Second

// issuing knows whether a master may issue certificates.
type issuing struct {
	core     *core.Core
	options  Options
	fenced   func() bool
	unfenced func(context.Context) bool
	network  *wire.TLS // nil: the master has no TLS

	mu struct {
		sync.Mutex
		established string // the contents of [enroll.EstablishedFile], also if that cannot be written
	}
}

func newIssuing(m *Master) *issuing {
	i := &issuing{core: m.core, options: m.options, fenced: m.fenced.Load, unfenced: m.unfenced}
	i.network, _ = m.options.Network.(*wire.TLS)
	return i
}

// catchUp returns nil if the master is current, and else an error that sends callers to the leader.
func (i *issuing) catchUp(ctx context.Context) error {
	if !i.core.Quorum.Joined() {
		return wire.NotLeader("")
	}
	ctx, cancel := context.WithTimeout(ctx, currentWithin)
	defer cancel()
	if !i.unfenced(ctx) || i.core.Raft.ReadIndex(ctx) != nil || i.core.Quorum.Removed() {
		return i.core.NotLeader()
	}
	i.establish()
	return nil
}

// awaitQuorum ends the master's time as a founder as soon as it is current.
func (i *issuing) awaitQuorum(ctx context.Context) {
	for i.catchUp(ctx) != nil && retry.Sleep(ctx, i.options.Heartbeat) {
	}
}

// establish notes that the master is no founder any more. A quorum proves that only if its masters have needed their certificates.
func (i *issuing) establish() {
	dir, has := i.options.JournalDir, i.network.Folder.Load()
	if i.network.Mode != wire.Required && len(has.Masters) == 0 {
		return
	}
	mark := enroll.EstablishedMark(has)
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.mu.established == mark {
		return
	}
	if i.mu.established = mark; enroll.Established(dir, has) {
		return
	}
	if err := writeMarker(dir, enroll.EstablishedFile, []byte(mark)); err != nil {
		i.options.Log.Warn("cannot note that this master has been in a quorum: after a restart it admits the masters of its list until it is in one again", "err", err)
	}
}

// founder reports whether the master may still be needed to give the first masters their certificates.
func (i *issuing) founder(has *pki.Credentials) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case i.fenced(), i.mu.established == enroll.EstablishedMark(has), enroll.Established(i.options.JournalDir, has):
		return false
	case i.core.Quorum.Joined():
		return !i.core.Quorum.Removed()
	}
	return i.core.Quorum.FoundNoCluster()
}

// lists reports whether a name is that of a master of the configuration.
func (i *issuing) lists(name pki.Name) bool {
	return name.Role == pki.Master && slices.ContainsFunc(i.options.Masters, func(m Member) bool { return hostOf(m.Journal) == name.User })
}

// errFounding is a founder's answer to what needs a current master.
var errFounding = status.Error(codes.FailedPrecondition, "the masters have not formed their quorum yet")

// A backup has the revocations of its time. Hosts keep the later ones as a [pki.Statement], and return it to a restored cluster.

func rootXattr(store *metastore.Store, name string) string {
	root, _, _ := store.Get(metastore.RootID) // a closed store has none
	return string(root.Xattr[name])
}

// statement is what this master knows to be revoked.
func (s *certificatesService) statement(c *pki.Credentials) pki.Statement {
	return pki.Statement{Revoked: c.Revoked, Keys: strings.Fields(rootXattr(s.store(), core.RevokedKeysXattr))}
}

// encodeKeys lists the last ids of two lists, each once.
func encodeKeys(older, newer []string) []byte {
	all := append(slices.DeleteFunc(slices.Clone(older), func(id string) bool { return slices.Contains(newer, id) }), newer...)
	return []byte(strings.Join(all[max(0, len(all)-core.RevokedKeysKept):], "\n"))
}

// noteRevokedKey lets the hosts know of an access key that has been removed. Without TLS they keep nothing.
func (s *certificatesService) noteRevokedKey(ctx context.Context, id string) {
	if s.network == nil {
		return
	}
	s.revoking.Lock()
	defer s.revoking.Unlock()
	known := strings.Fields(rootXattr(s.store(), core.RevokedKeysXattr))
	if err := s.record(ctx, core.RevokedKeysXattr, encodeKeys(known, []string{id})); err != nil {
		s.log.Warn("the access key is revoked, but the restore of an earlier backup would make it valid again", "key", id, "err", err)
	}
}

// takeBack revokes again what a host's statement has, and the journal lacks.
func (s *certificatesService) takeBack(ctx context.Context, signed []byte, from pki.Name) error {
	s.revoking.Lock()
	defer s.revoking.Unlock()
	c, err := s.leading(ctx)
	if err != nil {
		return err
	}
	told, err := c.ReadStatement(signed)
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	known := s.statement(c)
	if known.Includes(told) {
		return nil
	}
	var removed []string
	for _, id := range told.Keys {
		if _, err := s.store().AccessKey(id); metastore.ErrnoOf(err) == syscall.ENOENT {
			continue
		}
		if err := s.removeKey(ctx, id); err != nil && metastore.ErrnoOf(err) != syscall.ENOENT {
			return err
		}
		removed = append(removed, id)
	}
	if err := s.record(ctx, core.RevokedXattr, c.Revoked.With(told.Revoked).Encode()); err != nil {
		return err
	}
	s.follow(nil)
	s.log.Info("a host has returned revocations that the journal lacked", "from", from.String(), "certificates", len(told.Revoked), "keys", removed)
	return s.record(ctx, core.RevokedKeysXattr, encodeKeys(told.Keys, known.Keys))
}

// noteRestored says which credentials a backup makes valid, and leaves a note for the doctor. tls is whether there are certificates.
func noteRestored(store *metastore.Store, tls bool, now time.Time, log *slog.Logger) error {
	var keys []string
	for _, k := range store.AccessKeys() {
		keys = append(keys, k.ID+" ("+k.User+")")
	}
	if !tls && len(keys) == 0 {
		return nil
	}
	log.Warn("certificates and access keys that were revoked after the backup are valid again, until a host that knows of it has called: "+
		"see goosefs fsadmin doctor security", "validKeys", strings.Join(keys, ", "))
	return store.NoteAtRoot(core.RestoredXattr, []byte(now.UTC().Format(time.RFC3339)))
}

// restoreHints tell for some days what a restore may have made valid again.
func restoreHints(store *metastore.Store, tls bool, now time.Time) (hints []string) {
	at, err := time.Parse(time.RFC3339, rootXattr(store, core.RestoredXattr))
	if err != nil || now.Sub(at) > core.RestoredHint {
		return nil
	}
	restored, unless := "The cluster was restored from a backup on "+at.Format(time.RFC3339), ""
	if tls {
		unless = ", unless a surviving host knew of it"
		hints = append(hints, restored+", so certificates that were revoked after the backup are valid again"+unless+
			". Compare the list of goosefs tls status with your records, and repeat goosefs tls revoke.")
	}
	if keys := slices.DeleteFunc(store.AccessKeys(), func(k metastore.AccessKey) bool { return k.Created > at.UnixMilli()+999 }); len(keys) > 0 {
		hints = append(hints, fmt.Sprintf("%s, so its access keys are valid (%d), also those that were revoked after the backup%s. "+
			"Compare goosefs accesskey list with your records, and repeat goosefs accesskey revoke.", restored, len(keys), unless))
	}
	return hints
}
