package client

import (
	"context"
	"testing"
	"testing/synctest"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
)

// Each change says which client it comes from, and which write type that wishes.
func TestChangesCarryTheWish(t *testing.T) { synctest.Test(t, testChangesCarryTheWish) }

func testChangesCarryTheWish(t *testing.T) {
	type heard struct {
		client string
		wish   wire.WriteWish
	}
	calls := make(chan heard, 1)
	p := newPlay(t, 0, 0)
	l, err := p.net.Host("m0").Listen("m0:9200")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		calls <- heard{wire.ClientOf(ctx), wire.WriteWishOf(ctx)}
		return next(ctx, req)
	}))
	pb.RegisterFileSystemMasterClientServiceServer(s, pb.UnimplementedFileSystemMasterClientServiceServer{})
	clusterpb.RegisterWritesServer(s, clusterpb.UnimplementedWritesServer{})
	go s.Serve(l)
	defer s.Stop()

	for _, c := range []struct{ chosen, otherwise, want WriteType }{{0, 0, CacheThrough}, {0, AsyncThrough, AsyncThrough}, {Through, AsyncThrough, AsyncThrough}} {
		f, ctx := p.client(func(o *Config) { o.Writes = c.chosen }), WithDefaultWriteType(t.Context(), c.otherwise)
		want := heard{f.id, wire.WriteWish{Chosen: pb.WritePType(c.chosen), Default: pb.WritePType(c.want)}}
		for op, call := range map[string]func(){
			"mkdir":   func() { f.Mkdir(ctx, "/a", MkdirOptions{}) },
			"rename":  func() { f.Rename(ctx, "/a", "/b") },
			"remove":  func() { f.Remove(ctx, "/a", RemoveOptions{}) },
			"symlink": func() { f.Symlink(ctx, "b", "/a", SymlinkOptions{}) },
			"setattr": func() { f.SetAttributes(ctx, "/a", Attributes{}) },
			"publish": func() { f.Publish(ctx, Publication{Path: "/a", Default: c.want}) },
		} {
			call()
			if got := <-calls; got != want {
				t.Errorf("%s with %+v: the master heard %+v, want %+v", op, c, got, want)
			}
		}
		f.Mkdir(ctx, "/a", MkdirOptions{CacheOnly: true})
		if got := <-calls; got.wish.Chosen != pb.WritePType_MUST_CACHE {
			t.Errorf("mkdir in the cache only with %+v: the master heard %+v", c, got)
		}
	}
}
