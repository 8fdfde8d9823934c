package enroll

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Meeting gives the masters of a cluster without a token their certificates. It runs on the journal's port of each.
//
// The first master by address creates the authority when a majority runs and none has one. Any other asks for a certificate, and the one
// that it asks calls back to have the request confirmed. So each has had a call from the other's listed address, and has reached the other at
// its listed port.
//
// While a master is down, any user of its host can take that port. So masters of root accept these calls only from reserved ports, which
// no other user can bind. Other masters have no such proof, and admit each address only until it has been a member.
type Meeting struct {
	clusterpb.UnimplementedMeetingServer
	Network    wire.TCP
	Folder     *pki.Folder
	Own        string // this master's journal address
	Privileged bool   // it runs as root
	Standing   func() Standing
	Log        *slog.Logger

	since time.Time // when the authority could first have been created; zero: it cannot

	mu struct {
		sync.Mutex
		key       []byte // with which this master is asking; nil: it is not
		confirmed string // the hash of the authority that has called back about it
		invited   []string
		problem   string
	}
}

// Standing is what a master knows of its cluster. The addresses are those of journals.
type Standing struct {
	Listed  []string // in the configuration, or members; with its own
	Members []string // that count when the authority is created
	Joined  []string // that have had a certificate as members
	Stake   Stake
}

// Stake is what a master loses by taking another authority. Masters that began alone have one each. When they are listed together, the
// authority of the highest stake stays, and among equals that of the first address.
type Stake int32

// The stakes, in rising order.
const (
	noStake Stake = iota // it has no certificate
	Unused               // it is alone, and has no data
	Alone                // it is the only member of its cluster
	Settled              // it never takes another authority
)

// Run gets this master a certificate. It goes on until ctx ends, since a master that began alone may still need that of another authority.
func (m *Meeting) Run(ctx context.Context) {
	pauses := retry.Backoff{First: minPause, Most: maxPause}
	for m.Step(ctx); pauses.Wait(ctx); {
		m.Step(ctx)
	}
}

// Step asks the other masters once, if there is a reason to.
func (m *Meeting) Step(ctx context.Context) {
	problem := ""
	if err := m.step(ctx); err != nil && ctx.Err() == nil {
		problem = fmt.Sprintf("Master %s has no certificate of the cluster: %v", m.Own, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if problem != "" && problem != m.mu.problem {
		m.Log.Warn("cannot get a certificate; will retry", "reason", problem)
	}
	m.mu.problem = problem
}

// Problem says why this master gets no certificate; empty if it has one, or only waits.
func (m *Meeting) Problem() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.problem
}

func (m *Meeting) step(ctx context.Context) error {
	s, has := m.Standing(), m.Folder.Load()
	certified := Suffices(has, pki.Master)
	switch {
	case certified && (s.Stake == Settled || has.KnowsClusterToken()):
		return nil
	case !certified && has.Authority != nil: // a crash came before this master's own certificate
		return m.install(has.NewFiles(m.name(m.Own), time.Now(), pki.Life))
	}
	if !certified {
		s.Stake = noStake
	}
	answers := Survey(ctx, m.Network, without(s.Listed, m.Own))
	var refusals Answers
	for _, a := range answers {
		if a.Authority == "" || certified && slices.ContainsFunc(has.Authorities, func(c *x509.Certificate) bool { return pki.Hash(c) == a.Authority }) {
			continue
		}
		err := m.install(m.ask(ctx, a, s.Stake))
		if err == nil {
			m.Log.Info("got a certificate", "from", a.Address)
			return nil
		}
		refusals = append(refusals, Answer{Address: a.Address, Reason: wire.Reason(err)})
	}
	switch creates := m.creates(s.Members, answers, time.Now()); {
	case !certified && refusals != nil:
		return errors.New(refusals.String())
	case certified || !creates:
		return nil
	}
	m.Log.Info("creating the cluster's certificate authority")
	files, err := pki.Token{}.Found(m.name(m.Own).User, time.Now())
	if err == nil {
		files[pki.SecretsKeyFile] = secrets.NewKey()
	}
	return m.install(files, err)
}

// creates reports whether this master creates the authority now, given the answers of the others.
func (m *Meeting) creates(members []string, others Answers, now time.Time) bool {
	running := 1
	for _, a := range others {
		if a.State == Plain && slices.Contains(members, a.Address) {
			running++
		}
	}
	if slices.Min(members) != m.Own || running <= len(members)/2 || slices.ContainsFunc(others, func(a Answer) bool { return a.Authority != "" }) {
		m.since = time.Time{}
		return false
	}
	if m.since.IsZero() {
		m.since = now
	}
	return running == len(members) || now.Sub(m.since) >= silentGrace
}

func (m *Meeting) install(files pki.Files, err error) error {
	if err != nil {
		return err
	}
	dir := m.Folder.Dir()
	defer Lock(dir)()
	keepSecretsKeys(dir, files)
	if err := files.Write(dir); err != nil {
		return fmt.Errorf("%w; set goosefs.security.tls.folder to a folder that this master can write", err)
	}
	return nil
}

func (m *Meeting) name(journal string) pki.Name {
	host, _, _ := net.SplitHostPort(journal)
	return pki.Name{Role: pki.Master, User: host}
}

// caller is the network on which this master calls from its listed address.
func (m *Meeting) caller() wire.Network { return m.Network.From(m.name(m.Own).User, m.Privileged) }

// ask returns the files that another master grants, if that master has called back.
func (m *Meeting) ask(ctx context.Context, other Answer, stake Stake) (pki.Files, error) {
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, err
	}
	conn, err := wire.Dial(wire.Pinned(m.caller(), other.Authority), other.Address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	m.askWith(public)
	reply, err := clusterpb.NewMeetingClient(conn).Ask(ctx, &clusterpb.MeetingRequest{JournalAddress: m.Own, PublicKey: public, Stake: int32(stake)})
	if confirmed := m.askWith(nil); err == nil && confirmed != other.Authority {
		err = errors.New("it has not called back")
	}
	if err == nil {
		err = checkTimely(reply.GetFiles(), time.Now())
	}
	if err != nil {
		return nil, err
	}
	files := pki.Files(reply.GetFiles())
	if _, err := files.Parse(); err != nil {
		return nil, err
	}
	files[pki.KeyFile], err = pki.EncodeKey(key)
	return files, err
}

// askWith sets the key of the open request, and returns the authority that has confirmed the one before.
func (m *Meeting) askWith(key []byte) (confirmed string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	confirmed, m.mu.key, m.mu.confirmed = m.mu.confirmed, key, ""
	return confirmed
}

// Confirm implements [clusterpb.MeetingServer].
func (m *Meeting) Confirm(ctx context.Context, req *clusterpb.MeetingRequest) (*clusterpb.MeetingConfirmed, error) {
	if err := m.checkCaller(ctx, req.GetJournalAddress(), m.Standing()); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.key == nil || !bytes.Equal(m.mu.key, req.GetPublicKey()) {
		return nil, status.Errorf(codes.PermissionDenied, "the master at %s has not asked for this certificate", m.Own)
	}
	m.mu.confirmed = req.GetAuthority()
	return &clusterpb.MeetingConfirmed{}, nil
}

const masterTokenRemedy = "run goosefs tls token master > token as root on a master, and start this one with --token-file token"

// Ask implements [clusterpb.MeetingServer].
func (m *Meeting) Ask(ctx context.Context, req *clusterpb.MeetingRequest) (*clusterpb.CertificateFiles, error) {
	addr, s, has := req.GetJournalAddress(), m.Standing(), m.Folder.Load()
	if err := m.checkCaller(ctx, addr, s); err != nil {
		return nil, err
	}
	_, revoked := has.Revoked[m.name(addr)]
	switch {
	case has.Authority == nil || !pki.PeerOf(ctx).Encrypted:
		return nil, status.Error(codes.FailedPrecondition, "this master issues no certificates")
	case has.KnowsClusterToken(), revoked, !m.Privileged && slices.Contains(s.Joined, addr) && !m.isInvited(addr):
		return nil, status.Errorf(codes.PermissionDenied, "%s needs a token: %s", addr, masterTokenRemedy)
	case cmp.Or(cmp.Compare(Stake(req.GetStake()), s.Stake), cmp.Compare(m.Own, addr)) > 0:
		return nil, status.Error(codes.FailedPrecondition, "this master takes the authority of the one that asks")
	}
	key, err := x509.ParsePKIXPublicKey(req.GetPublicKey())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, "the public key: "+err.Error())
	}
	conn, err := wire.Dial(m.caller(), addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	back := &clusterpb.MeetingRequest{JournalAddress: m.Own, PublicKey: req.GetPublicKey(), Authority: pki.Hash(has.Authority.Certificate)}
	if _, err := clusterpb.NewMeetingClient(conn).Confirm(ctx, back); err != nil {
		return nil, status.Errorf(codes.PermissionDenied, "calling back: %s", wire.Reason(err))
	}
	files, err := has.Grant(m.name(addr), key, time.Now(), pki.Life)
	if err == nil {
		m.Log.Info("issued a certificate to a listed master", "master", addr)
	}
	return &clusterpb.CertificateFiles{Files: files}, err
}

// checkCaller fails unless a call comes from the host of a listed master, and from root if this master is root's.
func (m *Meeting) checkCaller(ctx context.Context, addr string, s Standing) error {
	if !slices.Contains(s.Listed, addr) && !m.isInvited(addr) {
		return status.Errorf(codes.PermissionDenied, "%.300s is not one of the masters of %s; to add it, run: goosefs fsadmin journal quorum add -domain MASTER -address %.300[1]s", addr, m.Own)
	}
	_, from := auth.Ends(pki.PeerOf(ctx).Conn)
	listed, _ := m.Network.Lookup(m.name(addr).User) // a name that does not resolve has no address
	switch {
	case !slices.Contains(listed, from.Addr().String()):
		return status.Errorf(codes.PermissionDenied, "the call of %s comes from %s, which is not its address: %s", addr, from.Addr(), masterTokenRemedy)
	case m.Privileged && from.Port() >= wire.ReservedPorts:
		return status.Errorf(codes.PermissionDenied, "%s runs as root, and %s does not: run all masters as the same user, or %s", m.Own, addr, masterTokenRemedy)
	}
	return nil
}

func (m *Meeting) isInvited(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.mu.invited, addr)
}

// inviteFor is how long an invited master may take to ask. It is more than its longest pause.
const inviteFor = maxPause + 2*answerTimeout

// Invite admits a master that an administrator adds. It returns when that has a certificate, or does not answer, or has had its time.
func (m *Meeting) Invite(ctx context.Context, addr string) {
	m.mu.Lock()
	m.mu.invited = append(m.mu.invited, addr)
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.mu.invited = without(m.mu.invited, addr)
	}()
	for end := time.Now().Add(inviteFor); time.Now().Before(end); time.Sleep(minPause) {
		a, own := Survey(ctx, m.Network, []string{addr})[0], m.Folder.Load().Authority
		if own == nil || a.Authority == pki.Hash(own.Certificate) || a.Authority == "" && a.State != Plain {
			return
		}
	}
}

// silentGrace is how long a majority without certificates waits for the other masters, which may have the authority.
const silentGrace = 3 * time.Second

// founder is a master with a cluster token and no certificate. Exactly one of them creates the authority; the others get it from that one.
//
// Until then each answers Waiting on its journal port. The first by address creates the authority when a majority waits. It does not
// answer while it asks, so two that take themselves for the first cannot both succeed.
type founder struct {
	clusterpb.UnimplementedCertificatesServer
	first     bool
	temporary *pki.Credentials // of an authority that only secures the answer Waiting
	asking    atomic.Bool
	since     time.Time // when a majority began to wait; zero: it does not
}

// listen answers other masters until stop is called.
func (f *founder) listen(h Host, addr string, log *slog.Logger) (stop func(), err error) {
	files, err := h.Token.Found(h.Name, time.Now())
	if err != nil {
		return nil, err
	}
	folder, err := pki.Fixed(files)
	if err != nil {
		return nil, err
	}
	f.temporary = folder.Load()
	l, err := wire.NewTLS(h.Network, folder, wire.Required, nil).Listen(addr)
	if err != nil {
		return nil, err
	}
	server := wire.NewServer(log)
	clusterpb.RegisterCertificatesServer(server, f)
	go server.Serve(l)
	return func() {
		server.Stop()
		l.Close() // Serve may not have begun
	}, nil
}

// Join answers with the proof, and no files.
func (f *founder) Join(_ context.Context, req *clusterpb.JoinWithTokenRequest) (*clusterpb.CertificateFiles, error) {
	reply, _, err := Grant(f.temporary, req)
	if err != nil {
		return nil, err
	}
	if f.asking.Load() {
		return nil, status.Error(codes.Unavailable, "it is looking for the cluster's authority, too")
	}
	return &clusterpb.CertificateFiles{Proof: reply.GetProof()}, nil
}

// decide reports whether this master creates the authority now, given the answers of all others, or else what it waits for.
func (f *founder) decide(others Answers, now time.Time) (create bool, waitsFor string) {
	all, waiting := len(others)+1, others.Count(Waiting)+1
	switch {
	case others.Count(Behind) > 0:
		f.since = time.Time{}
		return false, "a quorum of the masters that have the cluster's certificate authority: see goosefs fsadmin doctor masters"
	case others.Count(Untimely) > 0:
		f.since = time.Time{}
		return false, "the clocks of the masters to agree"
	case waiting <= all/2:
		f.since = time.Time{}
		return false, fmt.Sprintf("more masters with this token: %d of %d are running, %d are needed", waiting, all, all/2+1)
	case !f.first:
		return false, "the first master to create the cluster's certificate authority"
	case f.since.IsZero():
		f.since = now
	}
	return waiting == all || now.Sub(f.since) >= silentGrace, "the other masters, which may have the cluster's certificate authority"
}

// ask is [Host.Ask] for a master, which may create the files itself.
func (f *founder) ask(ctx context.Context, h Host, log *slog.Logger) (files pki.Files, answers Answers, waitsFor string, err error) {
	f.asking.Store(f.first)
	if files, answers, err = h.Ask(ctx); files != nil || err != nil {
		return files, answers, "", err
	}
	create, waitsFor := f.decide(answers, time.Now())
	if !create || ctx.Err() != nil {
		f.asking.Store(false)
		return nil, answers, waitsFor, nil
	}
	if files, err = h.Token.Found(h.Name, time.Now()); err == nil {
		files[pki.SecretsKeyFile] = secrets.NewKey()
		log.Info("creating the cluster's certificate authority")
	}
	return files, answers, "", err
}

// without returns the addresses other than own.
func without(addresses []string, own string) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(addr string) bool { return addr == own })
}

// EstablishedFile, in the folder of a master's journal, says that the master has been in a quorum that requires TLS. From then on, others
// may have revoked something without it. The file goes with the journal, so masters with empty folders can found a cluster again.
const EstablishedFile = "ESTABLISHED"

// EstablishedMark is the contents of that file. It names the authority, because masters that get a new one begin again.
func EstablishedMark(has *pki.Credentials) string {
	if has.Authority == nil {
		return "without an authority\n"
	}
	return pki.Hash(has.Authority.Certificate) + "\n"
}

// Established reports whether the master with this journal and these credentials has been in a quorum.
func Established(journalDir string, has *pki.Credentials) bool {
	text, _ := os.ReadFile(filepath.Join(journalDir, EstablishedFile))
	return string(text) == EstablishedMark(has)
}
