package certs

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/enroll"
	"goosefs/internal/wire/pb"
	"goosefs/test/clitest"
	"goosefs/test/pkitest"

	"github.com/urfave/cli/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// token runs goosefs token on a host, and returns what it prints, or its error.
func (s *site) token(host string, args ...string) string {
	var out bytes.Buffer
	app := clitest.WithoutHelp(&cli.App{
		Commands: []*cli.Command{tokenCommand(s.setup(host))},
		Writer:   &out, ExitErrHandler: func(*cli.Context, error) {},
	})
	if err := app.Run(append([]string{"goosefs", "token"}, args...)); err != nil {
		return "error: " + err.Error()
	}
	return out.String()
}

// process is a host's process before its start.
func (s *site) process(host string, role pki.Role, token string) enroll.Process {
	file := filepath.Join(s.t.TempDir(), "token")
	s.check(os.WriteFile(file, []byte(token), 0o600))
	p := enroll.Process{
		Network: s.net, TokenFile: file, Folder: s.folder(host), Name: host, Role: role, Masters: s.masters,
		Log: slog.New(slog.DiscardHandler), Waiting: func(string) {},
	}
	if role == pki.Master {
		p.Masters, p.Own, p.Listen = nil, host+":9202", host+":9202"
		for _, m := range s.members {
			p.Masters = append(p.Masters, m.Journal)
		}
	}
	return p
}

// waiting runs a process until it says that it waits. done returns its result.
func (s *site) waiting(p enroll.Process) (done func() error) {
	waits, ended := make(chan struct{}), make(chan error, 1)
	once := sync.OnceFunc(func() { close(waits) })
	p.Waiting = func(string) { once() }
	go func() { ended <- p.Run(s.t.Context()) }()
	select {
	case <-waits:
	case err := <-ended:
		s.t.Fatalf("%s does not wait: %v", p.Name, err)
	}
	return func() error { return <-ended }
}

func (s *site) refused(want string, p enroll.Process) {
	s.t.Helper()
	if err := p.Run(s.t.Context()); err == nil || !strings.Contains(err.Error(), want) {
		s.t.Errorf("%s: %v, want an error with %q", p.Name, err, want)
	}
}

func (s *site) installed(host string) *pki.Credentials {
	has, err := enroll.Installed(s.folder(host))
	s.check(err)
	return has
}

// TestClusterToken starts the hosts of a cluster in the worst order, and then uses up the token.
func TestClusterToken(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	token := s.token("m0")
	later := map[string]func() error{"w0": s.waiting(s.process("w0", pki.Worker, "\ufeff"+strings.TrimSpace(token)+"\r\n"))}
	for _, host := range []string{"m2", "m1"} {
		later[host] = s.waiting(s.process(host, pki.Master, token))
	}
	s.check(s.process("m0", pki.Master, token).Run(t.Context()))
	s.start("m0", "REQUIRED")
	for _, host := range []string{"m1", "m2", "w0"} {
		s.check(later[host]())
		s.start(host, "REQUIRED")
	}
	s.check(s.process("h", pki.Client, token).Run(t.Context()))
	f := s.client("h", "REQUIRED")
	s.awaitVotes(f)
	s.check(s.read(t.Context(), f))
	for host, want := range map[string]string{"m1": "master/m1", "w0": "worker/w0", "h": "mount/h"} {
		files, _ := pki.Read(s.folder(host))
		master := host == "m1"
		if got := s.installed(host).Name.String(); got != want || (files[pki.AuthorityKeyFile] != nil) != master || (files[pki.TokenKeyFile] != nil) != master || (files[pki.SecretsKeyFile] != nil) != master {
			t.Errorf("%s has the certificate of %s, and %d files", host, got, len(files))
		}
	}

	// The first master, with an empty disk, gets the authority back and creates none.
	s.check(s.running["m0"].Close())
	delete(s.running, "m0")
	s.check(os.RemoveAll(s.folder("m0")))
	s.check(s.process("m0", pki.Master, token).Run(t.Context()))
	if !s.installed("m0").Trusts(s.installed("m1")) {
		t.Fatal("m0 has created a second authority")
	}
	s.start("m0", "REQUIRED")
	s.awaitVotes(f)

	other := s.token("m0")
	s.refused("damaged, or of another cluster", s.process("w1", pki.Worker, other))
	s.refused("another cluster than the token", s.process("m1", pki.Master, other))
	s.refused("too short", s.process("w1", pki.Worker, "secret\n"))
	if s.installed("w1") != nil {
		t.Error("a refused host has files")
	}

	limited := s.token("m1", "--valid", "1h")
	s.refused("admits no master", s.process("m3", pki.Master, limited))
	s.refused("incomplete", s.process("w1", pki.Worker, limited[:len(limited)-5]))
	parsed, err := pki.ReadToken([]byte(limited))
	s.check(err)
	files, _, err := enroll.Host{Network: s.net, Masters: s.masters, Token: parsed, Name: "m3", Role: pki.Master}.Ask(t.Context())
	if has, _ := files.Parse(); err != nil || has.Name.Role != pki.Worker || has.Authority != nil {
		t.Errorf("a worker's token that asks for more gets %v, %v", has, err)
	}

	if got := s.token("w0", "--revoke"); !strings.Contains(got, "on a master") {
		t.Errorf("a worker revokes: %s", got)
	}
	if got := s.token("m1", "--revoke"); !strings.Contains(got, "token is revoked") {
		t.Fatal(got)
	}
	for _, host := range []string{"m0", "m1", "m2"} {
		for s.own(host).HasClusterToken() && retry.Sleep(t.Context(), 10*time.Millisecond) {
		}
	}
	s.refused("the cluster token is revoked", s.process("w1", pki.Worker, token))
	s.check(s.process("w1", pki.Worker, limited).Run(t.Context()))
	s.check(s.process("w0", pki.Worker, token).Run(t.Context())) // as at its next start
	s.check(s.process("m3", pki.Master, s.run("m1", "", "token", "master")).Run(t.Context()))
	if s.installed("m3").HasClusterToken() {
		t.Error("a new master admits the revoked token")
	}
	s.check(s.read(t.Context(), f))
}

// falseMaster has an authority of its own, and gives a certificate to everybody. It first passes the request to a true master.
type falseMaster struct {
	clusterpb.UnimplementedCertificatesServer
	own  *pki.Credentials
	real clusterpb.CertificatesClient

	mu      sync.Mutex
	heard   []byte
	relayed error
}

func (f *falseMaster) Join(ctx context.Context, req *clusterpb.JoinWithTokenRequest) (*clusterpb.CertificateFiles, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.heard, _ = proto.Marshal(req)
	_, f.relayed = f.real.Join(ctx, req)
	files, err := f.own.NewFiles(pki.Name{Role: pki.Worker, User: req.GetHost()}, time.Now(), pki.Life)
	return &clusterpb.CertificateFiles{Files: files, Proof: req.GetProof()}, err
}

func TestFalseMaster(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	token := s.token("m0")
	s.check(s.process("m0", pki.Master, token).Run(t.Context()))
	s.start("m0", "REQUIRED")
	conn, err := wire.Dial(wire.Pinned(s.net, pki.Hash(s.installed("m0").Authority.Certificate)), "m0:9200")
	s.check(err)
	defer conn.Close()

	folder := pkitest.New(t).Folder(pki.Master, "m0")
	fake := &falseMaster{own: folder.Load(), real: clusterpb.NewCertificatesClient(conn)}
	l, err := wire.NewTLS(s.net, folder, wire.Required, nil).Listen("false:9200")
	s.check(err)
	server := wire.NewServer(slog.New(slog.DiscardHandler))
	clusterpb.RegisterCertificatesServer(server, fake)
	go server.Serve(l)
	defer server.Stop()

	for want, text := range map[string]string{"does not know the token": token, "not a master with the token's authority": s.token("m0", "--valid", "1h")} {
		p := s.process("w0", pki.Worker, text)
		p.Masters = []string{"false:9200"}
		s.refused(want, p)
	}
	if s.installed("w0") != nil {
		t.Error("the host has joined the false master")
	}
	files, err := pki.Read(s.folder("m0"))
	s.check(err)
	fake.mu.Lock()
	if len(fake.heard) == 0 || fake.relayed == nil || bytes.Contains(fake.heard, []byte(strings.TrimSpace(token))) || bytes.Contains(fake.heard, files[pki.TokenKeyFile]) {
		t.Errorf("the false master has heard %q, and the true one answers it with %v", fake.heard, fake.relayed)
	}
	fake.mu.Unlock()

	p := s.process("w0", pki.Worker, token)
	p.Masters = []string{"false:9200", "m0:9200"}
	s.check(p.Run(t.Context()))
	if !s.installed("w0").Trusts(s.installed("m0")) {
		t.Error("beside a false master, the host has not joined the true one")
	}
}

func TestStopWhileWaitingForACertificate(t *testing.T) {
	s := newSite(t, 3)
	ctx, cancel := context.WithCancel(t.Context())
	p := s.process("m0", pki.Master, s.token("m0"))
	p.Waiting = func(what string) {
		if cancel(); !strings.Contains(what, "1 of 3 are running, 2 are needed") {
			t.Errorf("it waits for %s", what)
		}
	}
	if err := p.Run(ctx); !errors.Is(err, enroll.ErrStopped) || s.installed("m0") != nil {
		t.Errorf("a lone master: %v", err)
	}
}

func TestTokenFileIsPrivate(t *testing.T) {
	f, err := os.OpenFile(filepath.Join(t.TempDir(), "token"), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	err = printSecret(f, "secret")
	if info, _ := f.Stat(); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
}

// TestStrangersGetNothing makes every call of goosefs at every port of a master and a worker: in plain text, with TLS and no certificate, and with
// the certificate of another token's cluster.
func TestStrangersGetNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.remote = true
	token := s.token("m0")
	for _, host := range []string{"m0", "w0"} {
		s.check(s.process(host, roleOf(host), token).Run(t.Context()))
		s.start(host, "REQUIRED")
	}
	s.check(s.read(t.Context(), s.client("w0", "REQUIRED")))
	ours := s.installed("m0").Authority.Certificate
	foreign := pkitest.New(t).Files(pki.Master, "m0", 0)
	foreign[pki.AuthorityFile] = pki.EncodeCertificates(ours)
	delete(foreign, pki.AuthorityKeyFile)
	methods := map[string]proto.Message{}
	for file := range protoregistry.GlobalFiles.RangeFiles {
		if !strings.Contains(string(file.Package()), "goosefs") {
			continue
		}
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				method := service.Methods().Get(j)
				methods["/"+string(service.FullName())+"/"+string(method.Name())] = withRequired(dynamicpb.NewMessage(method.Input()))
			}
		}
	}
	for name, network := range map[string]wire.Network{
		"plain": s.net, "anonymous": wire.NewTLS(s.net, pkitest.Folder(t, pki.Files{pki.AuthorityFile: foreign[pki.AuthorityFile]}), wire.Required, nil),
		"foreign": wire.NewTLS(s.net, pkitest.Folder(t, foreign), wire.Required, nil),
	} {
		for _, addr := range []string{"m0:9200", "m0:9202", "w0:9203"} {
			conn, err := wire.Dial(network, addr)
			s.check(err)
			refused := 0
			for method, request := range methods {
				stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
				if err == nil {
					stream.SendMsg(request)
					stream.CloseSend()
					err = stream.RecvMsg(&emptypb.Empty{})
				}
				switch code := status.Code(err); {
				case code == codes.Unauthenticated, code == codes.PermissionDenied, code == codes.Unavailable && name == "foreign":
					refused++
				case code != codes.Unimplemented && method != pb.ServiceVersionClientService_GetServiceVersion_FullMethodName:
					t.Errorf("%s at %s: %s: %v", name, addr, method, err)
				}
			}
			if conn.Close(); refused == 0 {
				t.Errorf("%s at %s: no call was served", name, addr)
			}
		}
	}
}

// withRequired sets the fields without which a message cannot be sent.
func withRequired(m protoreflect.Message) proto.Message {
	required := m.Descriptor().RequiredNumbers()
	for i := range required.Len() {
		field := m.Descriptor().Fields().ByNumber(required.Get(i))
		if m.Set(field, m.NewField(field)); field.Message() != nil {
			withRequired(m.Mutable(field).Message())
		}
	}
	return m.Interface()
}
