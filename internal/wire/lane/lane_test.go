package lane

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/test/memnet"
	"goosefs/test/pkitest"
	"goosefs/test/wait"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// The blocks of the test's server.
const (
	plainBlock = iota + 1
	shortBlock
	missingBlock
	stalledBlock
	panicBlock
	longBlock
	fileBlock
)

func contentOf(off, n int64) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte((off + int64(i)) % 251)
	}
	return b
}

type blocks struct {
	pb.UnimplementedBlockWorkerServer
	stalled atomic.Int32
	chunks  atomic.Pointer[FileRange]
}

func (b *blocks) ReadBlock(stream grpc.BidiStreamingServer[pb.ReadRequest, pb.ReadResponse]) error {
	req, err := stream.Recv()
	if err != nil {
		return err
	}
	send := func(off, n int64) error {
		return stream.Send(&pb.ReadResponse{Chunk: &pb.Chunk{Data: contentOf(off, n)}})
	}
	off, n := req.GetOffset(), req.GetLength()
	switch req.GetBlockId() {
	case shortBlock:
		return send(off, n/2)
	case missingBlock:
		return status.Error(codes.NotFound, "no such block")
	case stalledBlock:
		b.stalled.Add(1)
		defer b.stalled.Add(-1)
		for send(0, 0) == nil {
			time.Sleep(time.Millisecond)
		}
		return nil
	case fileBlock:
		if TakesFiles(stream.Context()) {
			return stream.SendMsg(*b.chunks.Load())
		}
	case panicBlock:
		panic("on purpose")
	case longBlock:
		return send(off, n+1)
	}
	return errors.Join(send(0, 0), send(off, n/3), send(off+n/3, n-n/3), send(0, 0))
}

// admit stands for the interceptors of a worker.
func admit(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	from, users := pki.PeerOf(stream.Context()), metadata.ValueFromIncomingContext(stream.Context(), "user")
	if len(users) != 1 || users[0] != "ann" || from.Conn == nil || from.Encrypted && from.Name.User != "ann" {
		return status.Error(codes.PermissionDenied, "only ann")
	}
	return handler(service, stream)
}

type rig struct {
	t      *testing.T
	blocks *blocks
	conn   *grpc.ClientConn
	pool   *Pool
	dials  atomic.Int32
	stop   func()
}

func start(t *testing.T, ofServer, network wire.Network, address string, withLanes bool) *rig {
	listener, err := ofServer.Listen(address)
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	r, lanes := &rig{t: t, blocks: &blocks{}}, NewServer(wire.StreamStatus(log))
	var options []grpc.ServerOption
	if withLanes {
		options = lanes.Options(wire.ServerCredentials())
	}
	server := wire.NewServer(log, append(options, grpc.ChainStreamInterceptor(admit))...)
	pb.RegisterBlockWorkerServer(server, r.blocks)
	go server.Serve(listener)
	r.stop = func() { lanes.Stop(); server.Stop() }
	t.Cleanup(r.stop)
	if at, isTCP := listener.Addr().(*net.TCPAddr); isTCP {
		address = at.String()
	}
	r.pool = NewPool(func(ctx context.Context) (net.Conn, error) { r.dials.Add(1); return network.Dial(ctx, address) }, nil)
	if r.conn, err = wire.Dial(network, address, r.pool.DialOption()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.conn.Close() })
	return r
}

// sink takes a message by either way.
type sink struct {
	pb.ReadResponse
	byLane bool
}

func (s *sink) Fill(r io.Reader, n int) error {
	s.Chunk, s.byLane = &pb.Chunk{Data: make([]byte, n)}, true
	_, err := io.ReadFull(r, s.Chunk.Data)
	return err
}

func (r *rig) read(ctx context.Context, user string, block, off, n int64) (got []byte, byLane bool, err error) {
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(ctx, "user", user))
	defer cancel()
	stream, err := r.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, Preferred{})
	if err != nil {
		return nil, false, err
	}
	_, byLane = stream.(*clientStream)
	stream.SendMsg(&pb.ReadRequest{BlockId: &block, Offset: &off, Length: &n})
	for int64(len(got)) < n && err == nil {
		var s sink
		if err = stream.RecvMsg(&s); err == nil {
			got = append(got, s.GetChunk().GetData()...)
		}
	}
	return got, byLane, err
}

// awaitLane reads until a lane is idle.
func (r *rig) awaitLane() {
	r.t.Helper()
	wait.Until(r.t, "a read by a lane", func() bool {
		_, byLane, err := r.read(r.t.Context(), "ann", plainBlock, 0, 1)
		return byLane && err == nil
	})
}

func eachNetwork(t *testing.T, withLanes bool, test func(*testing.T, *rig)) {
	t.Parallel()
	t.Run("tcp", func(t *testing.T) { test(t, start(t, wire.TCP{}, wire.TCP{}, "127.0.0.1:0", withLanes)) })
	t.Run("memory", func(t *testing.T) {
		hosts := memnet.New()
		test(t, start(t, hosts.Host("w"), hosts.Host("c"), "w:1", withLanes))
	})
	t.Run("tls", func(t *testing.T) {
		a := pkitest.New(t)
		as := func(role pki.Role, user string) wire.Network {
			return wire.NewTLS(wire.TCP{}, a.Folder(role, user), wire.Required, nil)
		}
		test(t, start(t, as(pki.Worker, "w"), as(pki.Client, "ann"), "127.0.0.1:0", withLanes))
	})
}

func TestCallsEndAsByGRPC(t *testing.T) {
	eachNetwork(t, true, func(t *testing.T, r *rig) {
		for _, c := range []struct {
			user     string
			block, n int64
			want     int64
			code     codes.Code
		}{
			{"ann", plainBlock, 1, 1, codes.OK},
			{"ann", plainBlock, 3*wire.MaxFrame + 5, 3*wire.MaxFrame + 5, codes.OK},
			{"bob", plainBlock, 100, 0, codes.PermissionDenied},
			{"ann", shortBlock, 100, 50, codes.Unknown}, // io.EOF
			{"ann", missingBlock, 100, 0, codes.NotFound},
			{"ann", panicBlock, 100, 0, codes.Internal},
			{"ann", longBlock, 100, 0, codes.Internal},
			{"ann", plainBlock, 100, 100, codes.OK},
		} {
			r.awaitLane()
			got, byLane, err := r.read(t.Context(), c.user, c.block, 7, c.n)
			if !byLane || status.Code(err) != c.code || c.code == codes.Unknown && err != io.EOF || !bytes.Equal(got, contentOf(7, c.want)) {
				t.Errorf("%+v: %d bytes, by lane %v, %v", c, len(got), byLane, err)
			}
		}
	})
}

func TestManyReaders(t *testing.T) {
	eachNetwork(t, true, func(t *testing.T, r *rig) {
		r.awaitLane()
		var readers sync.WaitGroup
		for i := range int64(3 * mostLanes) {
			readers.Go(func() {
				for n := int64(1); n < 20; n++ {
					if got, _, err := r.read(t.Context(), "ann", plainBlock, i, n*100); err != nil || !bytes.Equal(got, contentOf(i, n*100)) {
						t.Errorf("reader %d: %d bytes, %v", i, len(got), err)
					}
				}
			})
		}
		readers.Wait()
		if dials := r.dials.Load(); dials > mostLanes {
			t.Errorf("%d lanes were made", dials)
		}
	})
}

func TestCanceledCallEndsAtTheServer(t *testing.T) {
	eachNetwork(t, true, func(t *testing.T, r *rig) {
		r.awaitLane()
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer cancel()
			for r.blocks.stalled.Load() == 0 {
				time.Sleep(time.Millisecond)
			}
		}()
		if _, byLane, err := r.read(ctx, "ann", stalledBlock, 0, 10); !byLane || status.Code(err) != codes.Canceled {
			t.Errorf("by lane %v: %v", byLane, err)
		}
		wait.Until(t, "the end of the handler", func() bool { return r.blocks.stalled.Load() == 0 })
		r.awaitLane()
	})
}

func TestCallsEndWithEitherSide(t *testing.T) {
	for side, end := range map[string]func(*rig){"server": func(r *rig) { r.stop() }, "client": func(r *rig) { r.conn.Close() }} {
		t.Run(side, func(t *testing.T) {
			eachNetwork(t, true, func(t *testing.T, r *rig) {
				r.awaitLane()
				go func() {
					for r.blocks.stalled.Load() == 0 {
						time.Sleep(time.Millisecond)
					}
					end(r)
				}()
				if _, byLane, err := r.read(t.Context(), "ann", stalledBlock, 0, 10); !byLane || !wire.Unreached(err) {
					t.Errorf("by lane %v: %v", byLane, err)
				}
			})
		})
	}
}

func TestServerWithoutLanes(t *testing.T) {
	eachNetwork(t, false, func(t *testing.T, r *rig) {
		read := func() {
			if got, byLane, err := r.read(t.Context(), "ann", plainBlock, 0, 100); byLane || err != nil || len(got) != 100 {
				t.Fatalf("%d bytes, by lane %v, %v", len(got), byLane, err)
			}
		}
		wait.Until(t, "the refusal of all lanes", func() bool {
			read()
			r.pool.mu.Lock()
			defer r.pool.mu.Unlock()
			return !r.pool.mu.refused.IsZero() && r.pool.mu.set.count == 0
		})
		before := r.dials.Load()
		for range 20 {
			read()
		}
		if r.dials.Load() != before {
			t.Error("the server was asked for a lane again")
		}
	})
}

func TestMalformedCallsCloseTheLane(t *testing.T) {
	eachNetwork(t, true, func(t *testing.T, r *rig) {
		r.awaitLane()
		empty, _ := appendCall(nil, &pb.ReadRequest{})
		for _, frame := range [][]byte{{0x7f, 0xff, 0xff, 0xff}, {0, 0, 0, 1, 9}, {0, 0, 0, 3, 1, 'k', 9}, {0, 0, 0, 2, 0, 0xff}, empty} {
			conn, err := r.pool.dial(t.Context())
			if err == nil {
				err = greet(t.Context(), conn)
			}
			if err != nil {
				t.Fatal(err)
			}
			conn.Write(frame)
			if answer, _ := io.ReadAll(conn); len(answer) > 0 {
				t.Errorf("%x is answered with %x", frame, answer)
			}
			conn.Close()
		}
	})
}
