package master_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master"
	"goosefs/test/program"
	"goosefs/test/wait"

	"google.golang.org/grpc"
)

const tooOld = "which is too old: only 0.7 runs beside this release. Upgrade it. An older cluster is upgraded with all processes stopped"

func logTo(out *program.Output) func(*master.Options) {
	return func(o *master.Options) { o.Log = slog.New(slog.NewTextHandler(out, nil)) }
}

// serve answers at an address until stop is called or the test ends.
func (q *quorum) serve(host, address string, register func(*grpc.Server)) (stop func()) {
	q.t.Helper()
	listener, err := q.net.Host(host).Listen(address)
	must(q.t, err)
	server := grpc.NewServer()
	register(server)
	go server.Serve(listener)
	q.t.Cleanup(server.Stop)
	return server.Stop
}

func TestNewClusterBeginsAtThePresentFormat(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	q.start(0, nil, 0)
	stat(t, q.client(0), "/")
	if format, open := q.running[0].JournalState(); format != metastore.Format || !open {
		t.Errorf("the format is %d, and the write-back log is open: %v", format, open)
	}
}

// oldMaster is a member that runs an earlier release.
type oldMaster struct {
	clusterpb.UnimplementedRaftServer
	member  uint64
	format  uint32
	release string
	met     *atomic.Int64
}

func (m oldMaster) Meet(_ context.Context, other *clusterpb.Peer) (*clusterpb.Peer, error) {
	m.met.Add(1)
	return &clusterpb.Peer{ClusterId: other.GetClusterId(), MemberId: m.member, JournalAddress: journal(2), Format: m.format, Release: m.release}, nil
}

// leaveJournalAt stops three masters whose journal has an earlier format. It returns the third member, and the option to start them with.
func (q *quorum) leaveJournalAt(format int, release string) (oldMaster, func(*master.Options)) {
	const pretendsOld = "the release that stored the journal"
	unconverted := func(o *master.Options) {
		o.Distort = func(command []byte) []byte {
			if bytes.Contains(command, []byte(pretendsOld)) {
				return metastore.RaiseFormat{Format: format}.Encode()
			}
			return command
		}
	}
	for i := range 3 {
		q.start(i, func(o *master.Options) { unconverted(o); o.Release = pretendsOld }, 0, 1, 2)
	}
	f := q.client(0, 1, 2)
	q.awaitVoters(f, 0, 1, 2)
	q.awaitFormat(format, 0, 1, 2)
	old := oldMaster{member: q.memberID(f, 2), format: uint32(format), release: release, met: new(atomic.Int64)}
	for i := range 3 {
		q.stop(i)
	}
	return old, unconverted
}

// The journal is not converted while a member runs that could not read it afterwards. A member that is down does not delay it.
func TestOldMemberKeepsTheJournalUnconverted(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	var log program.Output
	old, unconverted := q.leaveJournalAt(14, "0.6.0-dev")
	stopOld := q.serve(hostOf(2), journal(2), func(s *grpc.Server) { clusterpb.RegisterRaftServer(s, old) })
	for i := range 2 {
		q.start(i, func(o *master.Options) { unconverted(o); logTo(&log)(o) }, 0, 1, 2)
	}
	wait.Until(t, "the leader refuses the old member", func() bool {
		return strings.Contains(log.String(), `cannot convert the journal; will retry" err="The master q2:9202 runs goosefs 0.6.0-dev, `+tooOld)
	})
	q.awaitFormat(14, 0, 1)
	stopOld()
	must(t, q.client(0, 1).Mkdir(t.Context(), "/d", client.MkdirOptions{}))
	q.awaitFormat(16, 0)
}

func (q *quorum) awaitFormat(want int, masters ...int) {
	q.t.Helper()
	for _, i := range masters {
		wait.Until(q.t, fmt.Sprintf("%s has format %d", hostOf(i), want), func() bool {
			format, _ := q.running[i].JournalState()
			return format == want
		})
	}
}

// The journal keeps the format of the previous release while a member runs that release, or is down. Afterwards that release cannot join.
func TestLastMasterRaisesTheFormat(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	old, unconverted := q.leaveJournalAt(16, "0.7.0-dev")
	stopOld := q.serve(hostOf(2), journal(2), func(s *grpc.Server) { clusterpb.RegisterRaftServer(s, old) })
	for i := range 2 {
		q.start(i, unconverted, 0, 1, 2)
	}
	f := q.client(0, 1)
	must(t, f.Mkdir(t.Context(), "/beside", client.MkdirOptions{}))
	before := old.met.Load()
	wait.Until(t, "the leader has asked the old member", func() bool { return old.met.Load() > before+3 })
	stopOld()
	q.elect(f, 1)
	q.elect(f, 0)
	must(t, f.Mkdir(t.Context(), "/without", client.MkdirOptions{}))
	if format, _ := q.running[0].JournalState(); format != 16 {
		t.Fatalf("the format is %d before the last master is upgraded", format)
	}
	shown := time.Unix(1e9, 5)
	if got := publishChangedAt(t, f, "/early", shown); got.Equal(shown) {
		t.Error("a command has a field that the previous release does not know")
	}
	q.start(2, unconverted, 0, 1, 2)
	q.awaitFormat(metastore.Format, 0, 1, 2)
	if got := publishChangedAt(t, f, "/late", shown); !got.Equal(shown) {
		t.Errorf("the status time is %v", got)
	}

	conn, err := wire.Dial(q.net.Host(hostOf(2)), journal(0))
	must(t, err)
	defer conn.Close()
	wait.Until(t, "the previous release is refused", func() bool {
		answer, _ := clusterpb.NewRaftClient(conn).Meet(t.Context(), &clusterpb.Peer{MemberId: 7, JournalAddress: journal(2), Format: 16, Release: "0.7.0-dev"})
		return strings.Contains(answer.GetRefused(), "0.7.0-dev, which cannot read this cluster's journal of format 17")
	})
}

// publishChangedAt makes a file that is modified in the future, and returns its status time, which must not be.
func publishChangedAt(t *testing.T, f *client.FS, path string, changed time.Time) time.Time {
	t.Helper()
	info, err := f.Publish(t.Context(), client.Publication{Path: path, Default: client.MustCache, Modified: time.Now().Add(time.Hour), Changed: changed})
	must(t, err)
	if got := info.StatusTime(); got.After(time.Now()) || got.Unix() <= 0 {
		t.Errorf("%s has the status time %v", path, got)
	}
	return info.StatusTime()
}

func TestImpossibleStatusTimeIsIgnored(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	q.start(0, nil, 0)
	f := q.client(0)
	publishChangedAt(t, f, "/ahead", time.Now().Add(48*time.Hour))
	publishChangedAt(t, f, "/behind", time.Unix(-5, 0))
}

func TestOldMasterCannotJoin(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	q.start(0, nil, 0, 1, 2)
	q.start(1, nil, 0, 1, 2)
	f := q.client(0, 1)
	q.awaitVoters(f, 0, 1)
	q.elect(f, 0)
	conn, err := wire.Dial(q.net.Host(hostOf(2)), journal(0))
	must(t, err)
	defer conn.Close()
	wait.Until(t, "the old master is refused", func() bool {
		answer, _ := clusterpb.NewRaftClient(conn).Meet(t.Context(), &clusterpb.Peer{MemberId: 7, JournalAddress: journal(2), Format: 14, Release: "0.6.0-dev"})
		return strings.Contains(answer.GetRefused(), "master q2:9202 runs goosefs 0.6.0-dev, "+tooOld)
	})
}

// previousWorker has the call that release 0.7 has added.
type previousWorker struct {
	clusterpb.UnimplementedProcessServer
}

func (previousWorker) CheckPorts(context.Context, *clusterpb.CheckPortsRequest) (*clusterpb.CheckedPorts, error) {
	return &clusterpb.CheckedPorts{}, nil
}

func TestOldWorkerIsRefused(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	var log program.Output
	q.start(0, logTo(&log), 0)
	f := q.client(0)
	stat(t, f, "/")
	q.serve("old", "old:9203", func(*grpc.Server) {})
	q.serve("previous", "previous:9203", func(s *grpc.Server) { clusterpb.RegisterProcessServer(s, previousWorker{}) })
	report := func(id int64, host string) error {
		stream, err := clusterpb.NewWorkersClient(q.conn(0)).Report(t.Context())
		must(t, err)
		must(t, stream.Send(&clusterpb.WorkerReport{WorkerId: id, Host: host, RpcPort: 9203, ClusterId: leading(t, f).ID, Ticket: 1}))
		for {
			if orders, err := stream.Recv(); err != nil || orders.GetTold() == 1 {
				return err
			}
		}
	}
	must(t, report(1, "previous"))
	const refusal = "The worker old:9203 runs goosefs before 0.7, " + tooOld
	for range 2 {
		if err := report(2, "old"); err == nil || !strings.Contains(err.Error(), refusal) {
			t.Errorf("the old worker is told: %v", err)
		}
	}
	if n := strings.Count(log.String(), refusal); n != 1 {
		t.Errorf("the refusal is logged %d times", n)
	}
	q.awaitProblem(f, refusal, 0)
}

// No file can be opened in such a mount, but those that are open can still be published.
func TestOldMountIsRefused(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	q.start(0, nil, 0)
	stat(t, q.client(0), "/")
	for i, c := range []struct {
		release string
		refused bool
	}{{"0.1.0-dev+65bf4e7d", true}, {"0.6.0-dev", true}, {"0.7.0-dev+25fc2cfb", false}, {"0.10.0", false}, {"", false}} {
		ctx, conn := wire.AsClient(t.Context(), "mount of "+c.release), q.conn(0)
		stream, err := clusterpb.NewFilesClient(conn).Session(ctx)
		must(t, err)
		must(t, stream.Send(&clusterpb.SessionReport{Session: uint64(i + 1), Renewal: 1, Host: "h", Point: "/mnt", Release: c.release}))
		_, session := stream.Recv()
		_, err = clusterpb.NewWritesClient(conn).Reserve(ctx, &clusterpb.ReserveRequest{})
		must(t, err)
		files := pb.NewFileSystemMasterClientServiceClient(conn)
		_, lookup := files.GetStatus(ctx, &pb.GetStatusPRequest{Path: new("/")})
		pages, err := files.ListStatus(ctx, &pb.ListStatusPRequest{Path: new("/")})
		must(t, err)
		_, listing := pages.Recv()
		if listing == io.EOF {
			listing = nil
		}
		for _, err := range []error{session, lookup, listing} {
			if c.refused {
				want(t, wire.FromStatus("call", "/", err), syscall.EACCES, `The mount "h:/mnt" runs goosefs `+c.release+", "+tooOld)
			} else {
				must(t, err)
			}
		}
	}
}
