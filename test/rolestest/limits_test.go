package rolestest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/pb"
	"goosefs/roles/daemon/metrics"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// limited is a cluster with one master, and a source with the file data of three blocks.
func limited(t *testing.T, workers int, l auth.Limits) (*Cluster, []byte) {
	t.Parallel()
	c := Start(t, Options{Masters: 1, Workers: workers, BlockSize: 1 << 20, Auth: auth.Options{Scheme: auth.SIMPLE}, Limits: l})
	data := make([]byte, 2<<20+17)
	rand.NewChaCha8([32]byte{}).Read(data)
	if err := os.WriteFile(filepath.Join(c.Root, "data"), data, 0o644); err != nil {
		t.Fatal(err)
	}
	return c, data
}

// dial connects as a user, from the host of all clients.
func dial(t *testing.T, c *Cluster, user, addr string) *grpc.ClientConn {
	conn, err := c.Login(user).Dial(c.Net.Host("client"), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// refusals is what the metrics of a process say of a limit.
func refusals(tell func(*metrics.Page), limit string) (n int) {
	page := httptest.NewRecorder()
	metrics.Handler(slog.New(slog.DiscardHandler), tell).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	if found := regexp.MustCompile(`goosefs_limit_refusals_total{limit="` + limit + `"} (\d+)`).FindStringSubmatch(page.Body.String()); found != nil {
		fmt.Sscan(found[1], &n)
	}
	return n
}

func awaitRefusals(t *testing.T, c *Cluster, tell func(*metrics.Page), limit string, beyond int) {
	t.Helper()
	for end := time.Now().Add(Patience); refusals(tell, limit) <= beyond; c.pause() {
		if time.Now().After(end) {
			t.Fatalf("no more than %d refusals of %s", beyond, limit)
		}
	}
}

// occupy begins one call more than there are places, and sends no request. It returns the refusal; the others last until ctx ends.
func occupy(ctx context.Context, t *testing.T, conn *grpc.ClientConn, method string, places int) error {
	t.Helper()
	ended := make(chan error, places+1)
	for range places + 1 {
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
		if err != nil {
			t.Fatal(err)
		}
		go func() { ended <- stream.RecvMsg(new(pb.ReadResponse)) }()
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(Patience):
		t.Fatalf("no call of %s is refused", method)
		return nil
	}
}

func readBack(ctx context.Context, f *client.FS, path string, want []byte) error {
	x, err := f.Open(ctx, path)
	if err != nil {
		return err
	}
	defer x.Close()
	got := make([]byte, len(want))
	if n, err := x.ReadAt(ctx, got, 0); n != len(want) || err != nil && err != io.EOF || !bytes.Equal(got, want) {
		return fmt.Errorf("%s: read %d bytes, which are right: %t: %v", path, n, bytes.Equal(got, want), err)
	}
	return nil
}

// work lists, reads, writes and reads back.
func work(ctx context.Context, f *client.FS, path string, kind client.WriteType, data []byte) error {
	for _, err := range f.List(ctx, "/data", client.StatOptions{}) {
		if err != nil {
			return err
		}
	}
	if err := readBack(ctx, f, "/data", data); err != nil {
		return err
	}
	w, err := f.CreateFile(ctx, path, client.CreateOptions{Type: kind})
	if err != nil {
		return err
	}
	if _, err := w.Write(data); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return readBack(ctx, f, path, data)
}

// A user who takes all places of a kind is refused, and another one on the same host is served. The first one's own client waits, and
// finishes when there is room again.
func TestGreedyUser(t *testing.T) {
	const places = 4
	for _, of := range []struct {
		limit, method string
		master        bool
	}{
		{"calls", pb.FileSystemMasterClientService_GetStatus_FullMethodName, true},
		{"reads", pb.FileSystemMasterClientService_ListStatus_FullMethodName, true},
		{"reads", pb.BlockWorker_ReadBlock_FullMethodName, false},
		{"writes", pb.BlockWorker_WriteBlock_FullMethodName, false},
	} {
		t.Run(filepath.Base(of.method), func(t *testing.T) {
			c, data := limited(t, 1, auth.Limits{Calls: places, Streams: places})
			addr, tell := WorkerName(0)+":9203", c.Workers[0].Metrics
			if of.master {
				addr, tell = c.Addresses()[0], c.Masters[0].Metrics
			}
			holding, release := context.WithCancel(t.Context())
			defer release()
			err := occupy(holding, t, dial(t, c, "greedy", addr), of.method, places)
			if want := fmt.Sprintf(`the limit of 4 open %s is reached for user "greedy"`, of.limit); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), want) {
				t.Fatalf("got %v, want %s", err, want)
			}
			if err := work(t.Context(), c.ClientOf("other"), "/other", client.AsyncThrough, data); err != nil {
				t.Fatal(err)
			}

			f, done := c.newClient(client.Config{Login: c.Login("greedy"), RetryFor: time.Nanosecond, ReadRetryFor: time.Nanosecond}), make(chan error, 1)
			before := refusals(tell, of.limit)
			go func() { done <- work(t.Context(), f, "/own", client.AsyncThrough, data) }()
			awaitRefusals(t, c, tell, of.limit, before+3)
			release()
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		})
	}
}

// Logins that never end do not use up the sessions of a server for other hosts.
func TestGreedyHost(t *testing.T) {
	c, data := limited(t, 1, auth.Limits{Sessions: 8})
	conn, err := wire.Dial(c.Net.Host("greedy"), c.Addresses()[0])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	holding, release := context.WithCancel(t.Context())
	defer release()
	if _, refused := auth.LimitRefused(occupy(holding, t, conn, pb.SaslAuthenticationService_Authenticate_FullMethodName, 8)); !refused {
		t.Fatal("the login has ended for another reason")
	}
	if err := work(t.Context(), c.ClientOf("other"), "/other", client.MustCache, data); err != nil {
		t.Fatal(err)
	}
	f, done := c.newClient(client.Config{Login: c.Login("late"), Network: c.Net.Host("greedy")}), make(chan error, 1)
	go func() { done <- work(t.Context(), f, "/late", client.MustCache, data) }()
	awaitRefusals(t, c, c.Masters[0].Metrics, "sessions", 3)
	release()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// With one place of each kind nobody waits in a circle: not writers with two streams, nor a client and the worker that it shares its user
// and its host with.
func TestOnePlace(t *testing.T) {
	c, data := limited(t, 2, auth.Limits{Calls: 1, Streams: 1, Rate: 200})
	f := c.newClient(client.Config{Login: c.Login(""), Network: c.Net.Host(WorkerName(0)), DurableCopies: 2})
	ctx, cancel := context.WithTimeout(t.Context(), 3*Patience)
	defer cancel()
	var all errgroup.Group
	kinds := []client.WriteType{client.AsyncThrough, client.AsyncThrough, client.CacheThrough, client.CacheThrough, client.Through}
	for i, kind := range kinds {
		all.Go(func() error { return work(ctx, f, fmt.Sprint("/", i), kind, data) })
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
	if err := f.Flush(ctx, "/", nil); err != nil {
		t.Fatal(err)
	}
	for i := range kinds {
		if stored, err := os.ReadFile(filepath.Join(c.Root, fmt.Sprint(i))); err != nil || !bytes.Equal(stored, data) {
			t.Errorf("file %d has %d bytes in the source: %v", i, len(stored), err)
		}
	}
}

// A worker reads the parts of a patched file through a client of its own, while the reader holds its only place.
func TestWorkerReadsBesideItsUser(t *testing.T) {
	c, data := limited(t, 1, auth.Limits{Streams: 1})
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	conn, err := c.Login("").Dial(c.Net.Host(WorkerName(0)), WorkerName(0)+":9203")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	f := c.Client()
	w, err := f.CreateFile(ctx, "/f", client.CreateOptions{Type: client.MustCache})
	if err != nil {
		t.Fatal(err)
	}
	w.Write(data) // Close has the error
	id, err := f.Reserve(ctx)
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	cut, err := f.Patch(ctx, "/f", client.Patch{Number: w.Info().ID, Bytes: client.NewBytes{ID: id.ID}, Cut: new(int64(1<<20 + 5))})
	if err != nil {
		t.Fatal(err)
	}
	stream, err := pb.NewBlockWorkerClient(conn).ReadBlock(ctx)
	if err != nil {
		t.Fatal(err)
	}
	stream.Send(&pb.ReadRequest{BlockId: new(wire.BlockID(cut.ID, 0)), Offset: new(int64(0)), Length: new(int64(100))}) // Recv has the error
	got, err := stream.Recv()
	for err == nil && len(got.GetChunk().GetData()) == 0 { // the worker says that it is still fetching
		got, err = stream.Recv()
	}
	if err != nil || !bytes.Equal(got.GetChunk().GetData(), data[:100]) {
		t.Fatalf("%d bytes, %v", len(got.GetChunk().GetData()), err)
	}
}

// A message that is too large is refused and counted, and its connection goes on.
func TestLargeMessages(t *testing.T) {
	c, _ := limited(t, 1, auth.Limits{Calls: 1, Message: 1})
	files := pb.NewFileSystemMasterClientServiceClient(dial(t, c, "ann", c.Addresses()[0]))
	stat := func(size int) error {
		_, err := files.GetStatus(t.Context(), &pb.GetStatusPRequest{Path: new("/data" + strings.Repeat("/", size))})
		return err
	}
	stream, err := pb.NewBlockWorkerClient(dial(t, c, "ann", WorkerName(0)+":9203")).WriteBlock(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	stream.Send(&pb.WriteRequest{Value: &pb.WriteRequest_Chunk{Chunk: &pb.Chunk{Data: make([]byte, auth.LeastMessage)}}}) // Recv has the error
	_, err = stream.Recv()
	for _, err := range []error{stat(auth.LeastMessage), err} {
		if _, again := auth.LimitRefused(err); status.Code(err) != codes.ResourceExhausted || again || !strings.Contains(err.Error(), "larger than max") {
			t.Errorf("got %v", err)
		}
	}
	awaitRefusals(t, c, c.Masters[0].Metrics, "message", 0)
	awaitRefusals(t, c, c.Workers[0].Metrics, "message", 0)
	if err := auth.LimitWait(t.Context(), slog.New(slog.DiscardHandler), func() error { return stat(0) }); err != nil {
		t.Error(err)
	}
}

// The defaults leave room for all that a client's connections carry at once.
func TestDefaultsRefuseNoClient(t *testing.T) {
	c, _ := limited(t, 1, auth.Limits{})
	if err := os.WriteFile(filepath.Join(c.Root, "small"), []byte("data"), 0o644); err != nil {
		t.Fatal(err)
	}
	f := c.Client()
	var all errgroup.Group
	for range 3000 {
		all.Go(func() error { return readBack(t.Context(), f, "/small", []byte("data")) })
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
	for _, limit := range []string{"calls", "reads", "sessions", "rate"} {
		if n := refusals(c.Masters[0].Metrics, limit) + refusals(c.Workers[0].Metrics, limit); n > 0 {
			t.Errorf("%d refusals of %s", n, limit)
		}
	}
}
