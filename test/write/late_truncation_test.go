package write

import (
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/rolestest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// failing returns a client whose first calls of a method fail, as many as left says. Its other unary calls reach the first master.
func failing(t *testing.T, c *rolestest.Cluster, method string, code codes.Code, left *atomic.Int32) *client.FS {
	master := c.Conn(0)
	relay := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		called, _ := grpc.MethodFromServerStream(s)
		if called == method && left.Add(-1) >= 0 {
			return status.Error(code, "out of order")
		}
		var request, reply emptypb.Empty // they keep unknown fields
		if err := s.RecvMsg(&request); err != nil {
			return err
		}
		if err := master.Invoke(s.Context(), called, &request, &reply); err != nil {
			return err
		}
		return s.SendMsg(&reply)
	}))
	l, err := c.Net.Host("relay").Listen("relay:9200")
	succeeds(t, err)
	go relay.Serve(l)
	t.Cleanup(relay.Stop)
	f, err := client.New(client.Config{Masters: []string{"relay:9200"}, Network: c.Net.Host("client")})
	succeeds(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

// A late truncation erases no write of another host, also if it cannot find out what has changed.
func TestLateTruncationThatCannotLookAtTheFile(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	var failures atomic.Int32
	near, far, ctx := c.Client(), failing(t, c, clusterpb.Files_Find_FullMethodName, codes.Internal, &failures), t.Context()
	put(t, near, "/f", []byte("old"), client.CreateOptions{Type: client.CacheThrough})
	old := stat(t, near, "/f")
	other := draft.New(near, draft.Options{Dir: t.TempDir(), Type: client.CacheThrough}).Open(old)
	_, err := other.WriteAt([]byte("er"), 3)
	succeeds(t, err, other.Sync(ctx, "/f"))

	for _, n := range []int32{1, 2} {
		files := draft.New(far, draft.Options{Dir: t.TempDir(), Type: client.CacheThrough})
		files.UseSession(far.NewSession(1, nil)) // it never gets a lease
		late := files.Open(old)
		succeeds(t, late.Truncate(0))
		failures.Store(n)
		if err := late.Sync(ctx, "/f"); err == nil || failures.Load() > 0 {
			t.Fatalf("%d of %d failures are left: %v", failures.Load(), n, err)
		}
		wants(t, late.Sync(ctx, "/f"), syscall.ESTALE, "another host has written")
		same(t, near, "/f", []byte("older"))
		inFolder(t, c, "/f", []byte("older"))
	}
}
