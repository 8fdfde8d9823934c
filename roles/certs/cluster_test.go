package certs

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/daemon"
	"goosefs/roles/master"
	"goosefs/roles/worker"
	"goosefs/test/clitest"
	"goosefs/test/need"
	"goosefs/test/pkitest"
	"goosefs/test/wait"

	"github.com/urfave/cli/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const patience = time.Minute

// ports is a network of real sockets, whose ports the kernel chooses.
type ports struct{ real sync.Map }

func (n *ports) Listen(addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	n.real.Store(addr, l.Addr().String())
	return port{l, sync.OnceFunc(func() { n.real.Delete(addr) })}, nil
}

type port struct {
	net.Listener
	forget func()
}

func (p port) Close() error {
	p.forget()
	return p.Listener.Close()
}

func (n *ports) Dial(ctx context.Context, addr string) (net.Conn, error) {
	to, ok := n.real.Load(addr)
	if !ok {
		return nil, &fs.PathError{Op: "dial", Path: addr, Err: syscall.ECONNREFUSED}
	}
	return wire.TCP{}.Dial(ctx, to.(string))
}

// site has masters m0, m1 … and workers w0, w1 …, each with a folder for certificates.
type site struct {
	t        *testing.T
	dir      string
	net      *ports
	members  []master.Member
	masters  []string
	running  map[string]io.Closer
	networks map[string]wire.Network
	data     []byte // of /file
	remote   bool   // callers count as those of other hosts
	restore  string // the backup that a master with empty folders starts from
	keyFile  string // for secrets, likewise

	permissions string // of processes that start from now on: true, false, or empty for no setting
}

func newSite(t *testing.T, masters int) *site {
	s := &site{t: t, dir: t.TempDir(), net: &ports{}, running: map[string]io.Closer{}, networks: map[string]wire.Network{}, data: make([]byte, 300<<10), permissions: "true"}
	for i := range masters {
		s.members = append(s.members, master.Member{Address: fmt.Sprintf("m%d:9200", i), Journal: fmt.Sprintf("m%d:9202", i)})
		s.masters = append(s.masters, s.members[i].Address)
	}
	rand.NewChaCha8([32]byte{}).Read(s.data)
	s.check(os.Mkdir(filepath.Join(s.dir, "root"), 0o755))
	s.check(os.WriteFile(filepath.Join(s.dir, "root", "file"), s.data, 0o644))
	t.Cleanup(func() {
		for _, p := range s.running {
			p.Close()
		}
	})
	return s
}

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) folder(host string) string { return filepath.Join(s.dir, host, "tls") }

func (s *site) conf(host, mode string) *conf.Conf {
	args := []string{daemon.TLSModeProperty + "=" + mode, daemon.TLSFolderProperty + "=" + s.folder(host), "goosefs.master.journal.folder=" + filepath.Join(s.dir, host, "journal")}
	args = append(args, "goosefs.master.rpc.addresses="+strings.Join(s.masters, ","))
	c, _, err := conf.Load(conf.Input{Args: args, Env: func(string) string { return "" }, EtcDir: "/nonexistent"})
	s.check(err)
	return c
}

func (s *site) setup(host string) func(*cli.Context) (setup, error) {
	return func(*cli.Context) (setup, error) { return setup{s.conf(host, "REQUIRED"), s.net}, nil }
}

// run runs goosefs tls on a host, and returns what it prints, or its error.
func (s *site) run(host, stdin string, args ...string) string {
	var out bytes.Buffer
	app := clitest.WithoutHelp(&cli.App{
		Commands: []*cli.Command{tlsCommand(s.setup(host))},
		Reader:   strings.NewReader(stdin), Writer: &out, ExitErrHandler: func(*cli.Context, error) {},
	})
	if err := app.Run(append([]string{"goosefs", "tls"}, args...)); err != nil {
		return "error: " + err.Error()
	}
	return out.String()
}

func (s *site) says(want, host, stdin string, args ...string) {
	s.t.Helper()
	if got := s.run(host, stdin, args...); !strings.Contains(got, want) || strings.HasPrefix(got, "error") != strings.HasPrefix(want, "error") {
		s.t.Fatalf("%s: tls %v: %q, want %q", host, args, got, want)
	}
}

func (s *site) fails(want, host, stdin string, args ...string) {
	s.t.Helper()
	if got := s.run(host, stdin, args...); !strings.HasPrefix(got, "error") || !strings.Contains(got, want) {
		s.t.Fatalf("%s: tls %v: %q, want an error with %q", host, args, got, want)
	}
}

func roleOf(host string) pki.Role {
	return map[byte]pki.Role{'m': pki.Master, 'w': pki.Worker}[host[0]]
}

func (s *site) join(host string) {
	s.t.Helper()
	s.says("the certificate of "+string(roleOf(host))+"/"+host, host, s.run("m0", "", "token", string(roleOf(host))), "join", "--name", host)
}

func (s *site) network(host, mode string, role pki.Role) wire.Network {
	s.t.Helper()
	n, err := daemon.Secure(s.conf(host, mode), s.net, role, nil)
	s.check(err)
	s.networks[host] = n
	return n
}

// start starts the process of a host, or starts it again.
func (s *site) start(host, mode string) {
	s.t.Helper()
	if old := s.running[host]; old != nil {
		delete(s.running, host)
		s.check(old.Close())
	}
	n, dir := s.network(host, mode, roleOf(host)), filepath.Join(s.dir, host)
	gate := auth.Options{Scheme: auth.SIMPLE, NoKernel: s.remote}
	settings := s.settings(host)
	var p io.Closer
	var err error
	if roleOf(host) == pki.Master {
		p, err = master.Start(master.Options{
			Name: host, Masters: s.members, JournalDir: dir + "/journal", MetaDir: dir + "/metastore", RootUFS: s.dir + "/root", SyncInterval: -1, JournalBallast: 4096,
			Election: time.Second, Heartbeat: 100 * time.Millisecond, Version: "test", Restore: s.restore, KeyFile: s.keyFile, Network: n, Auth: gate, Permissions: settings.Bool(permissionsProperty), Conf: settings,
		})
	} else {
		p, err = worker.Start(worker.Options{
			Host: host, Node: host, Port: 9203, Masters: s.masters, Report: 50 * time.Millisecond, Network: n, Auth: gate, Login: auth.Self(), Permissions: settings.Bool(permissionsProperty), Conf: settings,
			Cache: blockcache.Options{Tiers: []blockcache.Tier{{Alias: "SSD", Dirs: []blockcache.Dir{{Path: dir + "/cache", Quota: 16 << 20}}}}},
		})
	}
	s.check(err)
	s.running[host] = p
}

func (s *site) client(host, mode string) *client.FS {
	s.t.Helper()
	f, err := client.New(client.Config{Masters: s.masters, Network: s.network(host, mode, pki.Client), Login: auth.Self(), RetryFor: patience, ReadRetryFor: patience})
	s.check(err)
	s.t.Cleanup(func() { f.Close() })
	return f
}

// awaitVotes returns when all masters have a vote, and know the leader.
func (s *site) awaitVotes(f *client.FS) {
	s.t.Helper()
	for _, addr := range s.masters {
		wait.Until(s.t, addr+" is in the quorum", func() bool {
			c, err := f.ClusterOf(s.t.Context(), addr)
			votes := 0
			for _, m := range c.Masters {
				if !m.Learner {
					votes++
				}
			}
			return err == nil && c.Leader != "" && votes == len(s.masters)
		})
	}
}

func (s *site) read(ctx context.Context, f *client.FS) error {
	file, err := f.Open(ctx, "/file")
	if err != nil {
		return err
	}
	defer file.Close()
	got := make([]byte, len(s.data))
	if n, err := file.ReadAt(ctx, got, 0); n != len(got) || !bytes.Equal(got, s.data) {
		return fmt.Errorf("%d bytes, or wrong ones: %v", n, err)
	}
	return nil
}

// load reads and changes the namespace until stop is called. goesOn returns when it has done so once more. No call may fail.
func (s *site) load(f *client.FS) (goesOn, stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var rounds atomic.Int64
	var wg sync.WaitGroup
	wg.Go(func() {
		for retry.Sleep(ctx, 5*time.Millisecond) {
			err := s.read(ctx, f)
			if err == nil {
				err = f.Mkdir(ctx, fmt.Sprintf("/%p-%d", f, rounds.Load()), client.MkdirOptions{})
			}
			if err != nil && ctx.Err() == nil {
				s.t.Errorf("a call fails: %v", err)
			}
			rounds.Add(1)
		}
	})
	stop = func() { cancel(); wg.Wait() }
	s.t.Cleanup(stop)
	return func() {
		s.t.Helper()
		had := rounds.Load()
		wait.Until(s.t, "the load goes on", func() bool { return rounds.Load() > had+1 })
	}, stop
}

func (s *site) own(host string) *pki.Credentials { return s.networks[host].(*wire.TLS).Folder.Load() }

// age replaces a host's certificate by one that was issued earlier.
func (s *site) age(host string, by time.Duration) {
	has := s.own(host)
	old, err := s.own("m0").Issue(has.Name, has.Own.Leaf.PublicKey, time.Now().Add(-by), pki.Life)
	s.check(err)
	s.check(pki.Files{pki.CertificateFile: pki.EncodeCertificates(old)}.Write(s.folder(host)))
}

func TestMoveToTLSAndRenewUnderLoad(t *testing.T) {
	need.Long(t, "runs whole clusters")
	s := newSite(t, 3)
	hosts := []string{"m0", "m1", "m2", "w0", "w1"}
	for _, host := range hosts {
		s.start(host, "OFF")
	}
	f := s.client("c", "OFF")
	s.awaitVotes(f)
	goesOn, stop := s.load(f)
	s.says("master/m0", "m0", "", "init", "--name", "m0")
	for _, host := range hosts {
		if host != "m0" {
			s.join(host)
		}
		s.start(host, "OPTIONAL")
		s.awaitVotes(f)
		goesOn()
	}
	s.says("client/", "m0", "", "issue", "--out", s.folder("c"), auth.ProcessUser())
	stop()
	f = s.client("c", "REQUIRED")
	goesOn, _ = s.load(f)
	for _, host := range hosts {
		s.start(host, "REQUIRED")
		s.awaitVotes(f)
		goesOn()
	}

	for _, host := range append(hosts, "c") {
		s.age(host, pki.Life*3/4)
		ctx, cancel := context.WithCancel(t.Context())
		var keeping sync.WaitGroup
		keeping.Go(func() { daemon.KeepCertificate(ctx, s.networks[host], s.masters, slog.Default()) })
		wait.Until(s.t, host+" renews", func() bool { return !pki.Due(s.own(host).Own.Leaf, time.Now()) })
		cancel()
		keeping.Wait()
		goesOn()
	}
	f = s.client("c", "REQUIRED") // its connections have only new certificates
	s.check(s.read(t.Context(), f))
	_, err := f.Process(t.Context(), "w0:9203")
	s.check(err)
}

// small has a master and a worker that require TLS.
func small(t *testing.T) *site {
	s := newSite(t, 1)
	s.says("master/m0", "m0", "", "init", "--name", "m0")
	s.start("m0", "REQUIRED")
	s.join("w0")
	s.start("w0", "REQUIRED")
	return s
}

func TestJournalPortIsForMasters(t *testing.T) {
	s := newSite(t, 1)
	a := pkitest.New(t)
	s.check(a.Files(pki.Master, "m0", 0).Write(s.folder("m0")))
	as := func(files pki.Files) wire.Network {
		return wire.NewTLS(s.net, pkitest.Folder(t, files), wire.Required, nil)
	}
	for _, mode := range []string{"OPTIONAL", "REQUIRED"} {
		s.start("m0", mode)
		for who, network := range map[string]wire.Network{
			"master": as(a.Files(pki.Master, "m1", 0)), "worker": as(a.Files(pki.Worker, "w", 0)), "client": as(a.Files(pki.Client, "root", 0)),
			"nameless": as(pki.Files{pki.AuthorityFile: pki.EncodeCertificates(a.Authorities...)}), "plain": s.net,
		} {
			conn, err := wire.Dial(network, "m0:9202")
			s.check(err)
			raft := clusterpb.NewRaftClient(conn)
			_, unary := raft.Meet(t.Context(), &clusterpb.Peer{ClusterId: 1})
			stream, streamed := raft.Messages(t.Context())
			if streamed == nil {
				_, streamed = stream.CloseAndRecv()
			}
			want := codes.PermissionDenied
			if who == "master" || who == "plain" && mode == "OPTIONAL" {
				want = codes.OK
			}
			if status.Code(unary) != want || status.Code(streamed) != want {
				t.Errorf("%s, %s: %v and %v, want %v", mode, who, unary, streamed, want)
			}
			conn.Close()
		}
	}
}

func TestRevoke(t *testing.T) {
	s := small(t)
	user := auth.ProcessUser()
	s.says("client/"+user, "m0", "", "issue", "--out", s.folder("c"), user)
	f := s.client("c", "REQUIRED")
	s.check(s.read(t.Context(), f))
	s.fails("needs a master's certificate", "c", "", "revoke", "bob")
	s.fails("needs a master's certificate", "w0", "", "revoke", "bob")
	s.fails("cannot revoke itself", "m0", "", "revoke", "--role", "master", "m0")
	s.says("Nobody was connected to the leader as client/w0, so check the name.\nworker/w0 is connected, and stays valid", "m0", "", "revoke", "w0")
	if said := s.run("m0", "", "revoke", user); said != "The certificates of client/"+user+" are revoked.\n" {
		t.Fatal(said)
	}
	if _, err := f.Stat(t.Context(), "/", client.StatOptions{}); !wire.CertificateRefused(err) {
		t.Errorf("a call of a revoked user: %v", err)
	}
	s.check(s.witness("w0").Learn(t.Context()))
	refused := func(addr string) {
		t.Helper()
		if _, err := f.Process(t.Context(), addr); err == nil || !strings.Contains(err.Error(), "which is revoked") {
			t.Errorf("%s: %v", addr, err)
		}
	}
	refused("m0:9200")
	refused("w0:9203")
	s.says("Revoked:     client "+user, "w0", "", "status")

	s.check(os.Remove(filepath.Join(s.folder("m0"), pki.RevokedFile))) // the journal has it, too
	s.start("m0", "REQUIRED")
	wait.Until(s.t, "the master knows it again", func() bool { return len(s.own("m0").Revoked) == 2 })
	refused("m0:9200")

	s.says("client/"+user, "c", s.run("m0", "", "token", "client", user), "join")
	s.check(s.read(t.Context(), f))
	if root, err := f.Stat(t.Context(), "/", client.StatOptions{}); err != nil || root.Xattr["goosefs.revoked"] != nil {
		t.Errorf("the list shows as an attribute: %v", err)
	}
}

func TestExpired(t *testing.T) {
	s := small(t)
	s.check(pkitest.New(t).Files(pki.Master, "m0", 0).Write(s.folder("m0"))) // an authority that is old enough
	s.fails("certificate of another cluster", "w0", s.run("m0", "", "token", "worker"), "join")
	s.says("worker/w0", "w0", s.run("m0", "", "token", "worker"), "join", "--replace", "--name", "w0")
	s.age("w0", 2*pki.Life)
	s.fails("worker/w0 expired on", "w0", "", "status")
	if err := daemon.RenewCertificate(t.Context(), s.networks["w0"], s.masters); err == nil || !strings.Contains(err.Error(), "has expired: get a new one") {
		t.Errorf("an expired certificate is renewed: %v", err)
	}
	s.age("m0", 2*pki.Life)
	from := s.own("m0").Own.Leaf.NotBefore
	s.check(daemon.RenewCertificate(t.Context(), s.networks["m0"], nil))
	if extended := s.own("m0").Own.Leaf; !extended.NotBefore.Equal(from) { // or it would escape a revocation that its master has missed
		t.Errorf("a master has issued itself a certificate from %v on", extended.NotBefore)
	}
	s.check(daemon.RenewCertificate(t.Context(), s.networks["m0"], s.masters))
	if renewed := s.own("m0").Own.Leaf; renewed.NotAfter.Sub(renewed.NotBefore) != pki.Life || pki.Due(renewed, time.Now()) {
		t.Errorf("the extended certificate is renewed from %v until %v", renewed.NotBefore, renewed.NotAfter)
	}
	s.join("w0")
	s.says("Certificate: worker/w0", "w0", "", "status")
}

func TestMistakes(t *testing.T) {
	s := small(t)
	token := s.run("m0", "", "token", "worker")
	s.fails("has a ca.crt already", "m0", "", "init")
	s.fails("has a ca.crt already", "m0", "", "issue", "--out", s.folder("w0"), "alice")
	s.fails("name a folder", "m0", "", "issue", "alice")
	s.fails("want master, worker, mount, admin or client", "m0", "", "token", "root")
	s.fails("names its user", "m0", "", "token", "client")
	s.fails("want a duration", "m0", "", "token", "--valid", "soon", "worker")
	s.fails("wrong number of arguments", "new", "", "join", token)
	s.fails("run this as root on a master", "w0", "", "token", "master")
	s.fails("there is no ca.crt", "new", "", "status")
	s.check(pki.Files{pki.AuthorityFile: pki.EncodeCertificates(s.own("m0").Authorities...)}.Write(s.folder("keyless")))
	s.fails("tls.key: run goosefs tls join", "keyless", "", "status")
	s.fails("not a token", "new", "", "join")
	s.fails("the token is damaged", "new", strings.Replace(token, "worker", "master", 1), "join")
	s.fails("has the key of an authority", "m0", token, "join")
	if _, err := os.Stat(s.folder("new")); err == nil {
		t.Error("a host that is refused has files")
	}
	if _, err := os.Stat(filepath.Join(s.folder("w0"), pki.AuthorityKeyFile)); err == nil {
		t.Error("a worker has the authority's key")
	}
	if _, err := daemon.Secure(s.conf("w0", "REQUIRED"), s.net, pki.Master, nil); err == nil || !strings.Contains(err.Error(), "a master needs a master's certificate") {
		t.Errorf("a master with a worker's certificate: %v", err)
	}
	err := daemon.Issuers{Network: s.net, Addresses: s.masters}.Ask(t.Context(), func(ctx context.Context, c clusterpb.CertificatesClient) error {
		_, err := c.Join(ctx, &clusterpb.JoinWithTokenRequest{Token: token, Host: "w"})
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "needs TLS") {
		t.Errorf("a token in plain text: %v", err)
	}
}
