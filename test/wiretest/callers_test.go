package wiretest

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/test/calls"
	"goosefs/test/memnet"
	"goosefs/test/pkitest"
	"goosefs/test/rolestest"
	"goosefs/ufs/frozen"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// The callers, by one letter each:
//
//	n  no identity                          b  bob's certificate, who says that he is the superuser
//	u  unverified, as the superuser         a  the certificate of alice, who owns the files
//	v  unverified, as alice                 w  a worker's
//	o  unverified, from another network     s  the superuser's
//	e, r, f  a master's that is expired,    m  a master's
//	         revoked, of another authority
const everyCaller = "nuvobawsmerf"

// admittedBy returns those of them that a call admits.
func admittedBy(who calls.Who, permissions bool) string {
	if who == calls.Owners && !permissions {
		who = calls.Users
	} else if who == calls.Creators && !permissions {
		who = calls.Superusers
	}
	return map[calls.Who]string{
		calls.Anybody: "nuvbawsm", calls.Users: "uvbawsm", calls.Verified: "bawsm", calls.Certified: "bawsm", calls.Invited: "bawsm", // a plain connection gets no certificate
		calls.Public: "nuvbawsm", calls.Owners: "vawsm", calls.Creators: "vasm", calls.Trusted: "wsm", calls.Superusers: "sm", calls.Workers: "wm", calls.Masters: "m", // the login of o is refused first
	}[who]
}

// secured is a pair that requires certificates, and takes unverified callers from 10.1.0.0/16. /alice is alice's alone.
type secured struct {
	*pair
	memory       *memnet.Network
	authority    pkitest.Authority
	admin, alice *client.FS
	file         client.Info // /alice/f
}

func (s *secured) with(host string, folder *pki.Folder) wire.Network {
	return wire.NewTLS(s.memory.Host(host), folder, wire.Required, nil)
}

func (s *secured) as(role pki.Role, user string) wire.Network {
	return s.with(user, s.authority.Folder(role, user))
}

func newSecured(t *testing.T, permissions bool) *secured {
	s := &secured{memory: memnet.New(), authority: pkitest.New(t)}
	s.pair = &pair{
		masterNet: s.with("server", s.authority.Folder(pki.Master, "server")), workerNet: s.with("server", s.authority.Folder(pki.Worker, "server")),
		host: "server", ports: [3]int{9200, 9202, 9203}, permissions: permissions,
		auth: auth.Options{Networks: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}, Lost: []string{pb.BlockWorker_WriteBlock_FullMethodName}},
	}
	s.start(t)
	s.admin, s.alice = s.client(t, s.as(pki.Client, superuser), superuser), s.client(t, s.as(pki.Client, "alice"), "alice")
	must(t, s.admin.Chmod(t.Context(), "/", 0o777))
	must(t, s.alice.Mkdir(t.Context(), "/alice", client.MkdirOptions{Mode: 0o700}))
	must(t, store(t, s.alice, "/alice/f", "alice's", client.CreateOptions{}))
	s.file = statOf(t, s.admin, "/alice/f")
	return s
}

// callers connects each of them to each server.
func (s *secured) callers(t *testing.T) map[rune][3]*grpc.ClientConn {
	revoked := s.with("r", pkitest.Folder(t, s.authority.Files(pki.Master, "revoked", time.Hour)))
	foreign := pkitest.New(t).Files(pki.Master, "foreign", 0)
	delete(foreign, "ca.key")
	foreign["ca.crt"] = s.authority.Files(pki.Master, "any", 0)["ca.crt"] // it trusts the servers
	all := make(map[rune][3]*grpc.ClientConn)
	for letter, c := range map[rune]struct {
		network wire.Network
		claim   string
	}{
		'n': {s.memory.Host("10.1.0.1"), ""}, 'u': {s.memory.Host("10.1.0.2"), superuser}, 'v': {s.memory.Host("10.1.0.3"), "alice"},
		'o': {s.memory.Host("10.2.0.1"), "alice"}, 'b': {s.as(pki.Client, "bob"), superuser}, 'a': {s.as(pki.Client, "alice"), "alice"},
		'w': {s.as(pki.Worker, "w"), superuser}, 's': {s.as(pki.Client, superuser), superuser}, 'm': {s.as(pki.Master, "m"), superuser},
		'e': {s.with("e", pkitest.Folder(t, s.authority.Files(pki.Master, "expired", pki.Life+time.Hour))), superuser},
		'r': {revoked, superuser}, 'f': {s.with("f", pkitest.Folder(t, foreign)), superuser},
	} {
		var conns [3]*grpc.ClientConn
		for i := range conns {
			login := auth.Login{Scheme: auth.SIMPLE, User: c.claim}
			if c.claim == "" {
				login.Scheme = auth.NOSASL
			}
			conn, err := login.Dial(c.network, s.address(i))
			must(t, err)
			t.Cleanup(func() { conn.Close() })
			conns[i] = conn
		}
		all[letter] = conns
	}
	describe := func(server int) error {
		return second(clusterpb.NewProcessClient(all['r'][server]).HotFiles(t.Context(), &clusterpb.HotFilesRequest{}))
	}
	must(t, describe(0))
	must(t, describe(2))
	reply, err := clusterpb.NewCertificatesClient(all['m'][0]).Revoke(t.Context(), &clusterpb.RevokeCertificatesRequest{Role: "master", User: "revoked"})
	must(t, err)
	list, err := pki.ParseRevoked(reply.GetList())
	must(t, err)
	s.workerNet.(*wire.TLS).Revoke(list) // as a worker's process does
	for end := time.Now().Add(rolestest.Patience); describe(0) == nil || describe(2) == nil; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("a revoked certificate keeps its connections")
		}
	}
	return all
}

// refusal says whether a call ended because of who made it.
func refusal(caller rune, err error) bool {
	s := status.Convert(err)
	switch s.Code() {
	case codes.Unauthenticated:
		return true
	case codes.PermissionDenied: // handlers have the code for other things, too
		return slices.ContainsFunc([]string{"denied", "needs TLS", "needs a"}, func(words string) bool { return strings.Contains(s.Message(), words) })
	case codes.Unavailable:
		return strings.ContainsRune("erf", caller) || strings.Contains(s.Message(), "cannot authenticate") // there is no connection, or no session
	}
	return false
}

func TestEveryCallAsEveryCaller(t *testing.T) {
	for _, permissions := range []bool{true, false} {
		t.Run(fmt.Sprint("permissions=", permissions), func(t *testing.T) {
			s := newSecured(t, permissions)
			callers := s.callers(t)
			target := calls.Target{Dir: "/alice", File: s.file.Path, ID: s.file.ID, Number: s.file.FileNumber()}
			for _, call := range calls.All(t) {
				want := admittedBy(call.For, permissions)
				for _, server := range call.Ports() {
					for _, caller := range everyCaller {
						_, err := call.Try(t.Context(), callers[caller][server], target)
						switch code := status.Code(err); {
						case code == codes.DataLoss || code == codes.DeadlineExceeded || code == codes.Internal:
							t.Errorf("%s by %c decides nothing: %v", call, caller, err)
						case want == "" && code == codes.Unimplemented:
						case refusal(caller, err) == strings.ContainsRune(want, caller):
							t.Errorf("%s at %s is for %s, and %c gets: %v", call, s.address(int(server)), call.For, caller, err)
						}
					}
				}
			}
		})
	}
}

// A host that joins has no certificate yet, and need not be in a network for unverified callers.
func TestJoinIsForAnyNetwork(t *testing.T) {
	s := newSecured(t, true)
	conn, err := wire.Dial(s.with("10.2.0.1", pkitest.Folder(t, pki.Files{"ca.crt": s.authority.Files(pki.Client, "any", 0)["ca.crt"]})), s.address(0))
	must(t, err)
	defer conn.Close()
	_, err = clusterpb.NewCertificatesClient(conn).Join(t.Context(), &clusterpb.JoinWithTokenRequest{Token: "none"})
	want(t, "Join", err, codes.PermissionDenied, "token")
	_, err = pb.NewWorkerManagerMasterClientServiceClient(conn).GetWorkerInfoList(t.Context(), &pb.GetWorkerInfoListPOptions{})
	want(t, "another call", err, codes.Unauthenticated, "admits only its own hosts")
}

func TestCachedFileOpensWithoutAskingTheMaster(t *testing.T) {
	s := newSecured(t, true)
	for _, name := range []string{"/alice/g", "/alice/h", "/alice/i"} {
		must(t, store(t, s.alice, name, name, client.CreateOptions{}))
	}
	granted, plain := statOf(t, s.alice, "/alice/g"), statOf(t, s.admin, "/alice/h")
	batch, _, err := s.alice.StatBatch(t.Context(), []string{"/alice/i"}, client.StatOptions{})
	must(t, err)
	must(t, s.alice.Chmod(t.Context(), "/alice", 0)) // if the worker asked now, it would hear no
	for reader, infos := range map[*client.FS][]client.Info{s.alice: {granted, batch[0]}, s.client(t, s.as(pki.Client, "root"), "root"): {plain}} {
		for _, info := range infos {
			if got, err := readInfo(t, reader, info); got != info.Path || err != nil {
				t.Errorf("%s: %q, %v", info.Path, got, err)
			}
		}
	}
	denied(t, "without one", second(readInfo(t, s.alice, plain)))
	denied(t, "with another user's", second(readInfo(t, s.client(t, s.as(pki.Client, "bob"), "alice"), granted)))
}

func TestUnverifiedUserReadsAndWrites(t *testing.T) {
	s := newSecured(t, true)
	must(t, s.admin.Mount(t.Context(), "/m", t.TempDir(), client.MountOptions{Options: map[string]string{"fs.s3a.access.key": "marker"}}))
	must(t, s.admin.Chmod(t.Context(), "/m", 0o777))
	guest := s.client(t, s.memory.Host("10.1.0.9"), "root")
	for _, kind := range []client.WriteType{client.MustCache, client.CacheThrough} {
		path := fmt.Sprint("/m/", int(kind))
		must(t, store(t, guest, path, path, client.CreateOptions{Type: kind}))
		if got, err := readPath(t, guest, path); got != path || err != nil || statOf(t, guest, path).Owner != auth.Nobody {
			t.Errorf("read %q, %v, of %s", got, err, statOf(t, guest, path).Owner)
		}
	}
	if mounts, err := guest.Mounts(t.Context()); err != nil || strings.Contains(fmt.Sprint(mounts), "s3a") {
		t.Errorf("%v, %v", mounts, err)
	}
}

func TestFilesThatAreWrittenAreTheirWriters(t *testing.T) {
	s, ctx := newSecured(t, true), t.Context()
	bob := s.client(t, s.as(pki.Client, "bob"), "bob")
	fill := func(f *client.FS, info client.Info, kind client.WriteType) error {
		w := f.Fill(ctx, info, kind)
		if _, err := io.WriteString(w, "new"); err != nil {
			w.Cancel()
			return err
		}
		return w.Finish()
	}
	must(t, s.admin.Mount(ctx, "/m", t.TempDir(), client.MountOptions{}))
	must(t, s.admin.Chmod(ctx, "/m", 0o777))
	for _, kind := range []client.WriteType{client.MustCache, client.Through} {
		info, err := s.alice.Create(ctx, fmt.Sprint("/m/", int(kind)), client.CreateOptions{Type: kind})
		must(t, err)
		denied(t, fmt.Sprint("bob writes ", kind), fill(bob, info, kind))
	}

	reserved, err := s.alice.Reserve(ctx)
	must(t, err)
	early := reserved
	early.ID += 100 << 24
	denied(t, "bob writes under alice's id", fill(bob, reserved, client.MustCache))
	denied(t, "bob writes under an id that nobody has yet", fill(bob, early, client.MustCache))
	must(t, fill(s.alice, reserved, client.MustCache))
	reserved.Length = 3
	denied(t, "bob removes her blocks", bob.Discard(ctx, reserved))
	dropped, err := s.alice.Reserve(ctx)
	must(t, err)
	dropped.Length = 3
	must(t, s.alice.Discard(ctx, dropped))
	denied(t, "bob publishes her bytes", second(bob.Publish(ctx, client.Publication{Path: "/bobs", Written: reserved})))
	must(t, second(s.alice.Publish(ctx, client.Publication{Path: "/alice/new", Written: reserved})))
}

// Official clients do not authenticate again when they write after a worker's restart. Such a caller gets no more than it would by naming a user.
func TestWriteWithALostSession(t *testing.T) {
	s := newSecured(t, true)
	conn, err := wire.Dial(s.memory.Host("10.1.0.9"), s.address(2))
	must(t, err)
	defer conn.Close()
	write := func(owner *client.FS, path string) error {
		info, err := owner.Create(t.Context(), path, client.CreateOptions{Type: client.MustCache})
		must(t, err)
		stream, err := pb.NewBlockWorkerClient(conn).WriteBlock(metadata.AppendToOutgoingContext(t.Context(), "channel-id", "lost"))
		must(t, err)
		stream.Send(begin(&pb.WriteRequestCommand{Id: new(wire.BlockID(info.ID, 0))})) // if it fails, Recv says why
		stream.CloseSend()
		for err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	if err := write(s.alice, "/alice/open"); err != io.EOF {
		t.Errorf("an ordinary user's file: %v", err)
	}
	want(t, "a superuser's file", write(s.admin, "/open"), codes.PermissionDenied, "user=nobody")
}

// A frozen state has the bytes of files of any owner in one file.
func TestFrozenStateIsForSuperusers(t *testing.T) {
	s, ctx := newSecured(t, true), t.Context()
	must(t, s.admin.Mount(ctx, frozen.Dir, frozen.DirURI, client.MountOptions{Shared: true}))
	options := map[string]string{"goosefs.underfs.frozen.length": "4096", "goosefs.underfs.frozen.state": "s", "goosefs.underfs.frozen.list": "/list"}
	must(t, s.admin.Mount(ctx, frozen.Dir+"/s", frozen.URI("/alice"), client.MountOptions{Shared: true, Options: options}))
	data, bob := statOf(t, s.admin, frozen.Dir+"/s/"+frozen.Data), s.client(t, s.as(pki.Client, "bob"), "bob")
	for _, err := range []error{second(readPath(t, bob, data.Path)), second(readInfo(t, bob, data))} {
		if denied(t, "bob reads it", err); err == nil || !strings.Contains(err.Error(), "frozen state") {
			t.Error(err)
		}
	}
}
