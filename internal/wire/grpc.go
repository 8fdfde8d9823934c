// Package wire is the language that goosefs's processes speak: the generated code of GooseFS's own protocol (pb) and
// of ours (clusterpb), the two-way table between errors and gRPC statuses, and the network they run over.
//
// An error is an [io/fs.PathError] around a [syscall.Errno], made where it happens. [Status] turns it into a gRPC
// status with the code and the text that GooseFS's clients match on; [FromStatus] turns what a server said back into
// an error with the same errno and the same text.
//
// Addresses are host:port. A [Network] resolves the host: [TCP] by a static table first and DNS after. [TLS] secures any network.
//
// The package also has the rules that both ends of a call must share: the headers that extend the protocol (headers.go), the
// ids and counters of files (files.go), subscriptions to changes (subscriptions.go) and the reports of dropped writes (dropped.go).
package wire

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"goosefs/internal/pki"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

// MediumTier names the tier of a worker address that tells on which medium a block is cached, MEM, SSD or HDD. An
// address without it is of the worker to ask, which may not hold the block yet. GooseFS's clients ignore it.
const MediumTier = "medium"

// SocketTier names the tier of a worker address that tells where the worker hands out descriptors on its host. It stands
// at the first block of a file only. It is not in the address's domainSocketPath: what is there GooseFS's own clients on
// that host take for a gRPC server of the worker, and would fail on ours.
const SocketTier = "goosefs.socket"

// NearTier names the tier of a worker address that stands with near copies: see package blockcache.
const NearTier = "goosefs.near"

// Protocol numbers the calls between goosefs processes. It rises with each release, so a master can tell which workers are too old.
const Protocol = 8

// Limits of a message. Official clients read at most 4 MiB and send chunks up to a block.
const (
	MaxRecv  = 80 << 20 // bytes that either side takes
	MaxReply = 3 << 20  // bytes of metadata in one answer to a client, about
	MaxFrame = 1 << 20  // bytes of data in one answer of a block stream
)

// streamWorkers are goroutines that serve one call after the other: a new one would have to grow its stack first. When
// all are busy, each further call gets a goroutine of its own.
const streamWorkers = 128

const window = 16 << 20 // HTTP/2 flow control, bytes

// How long the other end may leave a ping, or data, unanswered.
const (
	clientPingTimeout = 5 * time.Second
	serverPingTimeout = 10 * time.Second
)

// Dial makes a connection to the server at addr. It connects when the first call is made, and again when it is lost.
func Dial(network Network, addr string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr, append([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(network.Dial),
		grpc.WithInitialWindowSize(window),
		grpc.WithInitialConnWindowSize(window),
		grpc.WithReadBufferSize(256 << 10),
		grpc.WithWriteBufferSize(256 << 10),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxRecv)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: clientPingTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 3 * time.Second,
		}),
	}, options...)...)
}

// NewServer makes a gRPC server that keeps its limits, turns errors into statuses, and survives a panic in a handler,
// which it reports to log. Its Stop returns when the last handler has.
func NewServer(log *slog.Logger, options ...grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append([]grpc.ServerOption{
		grpc.Creds(ServerCredentials()),
		grpc.MaxRecvMsgSize(MaxRecv),
		grpc.MaxConcurrentStreams(1024),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.WaitForHandlers(true),
		grpc.MaxHeaderListSize(16 << 10),
		grpc.ConnectionTimeout(20 * time.Second),
		grpc.InitialWindowSize(window),
		grpc.InitialConnWindowSize(window),
		grpc.ReadBufferSize(256 << 10),
		grpc.WriteBufferSize(256 << 10),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: serverPingTimeout}),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
			defer recovered(log, info.FullMethod, &err)
			resp, err = handler(ctx, req)
			return resp, Status(err)
		}),
		grpc.ChainStreamInterceptor(StreamStatus(log)),
	}, options...)...)
}

// StreamStatus is the first interceptor of streams of a [NewServer]. It turns errors and panics into statuses.
func StreamStatus(log *slog.Logger) grpc.StreamServerInterceptor {
	return func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
		defer recovered(log, info.FullMethod, &err)
		return Status(handler(srv, stream))
	}
}

func recovered(log *slog.Logger, method string, err *error) {
	if p := recover(); p != nil {
		log.Error("panic in an RPC handler", "method", method, "panic", p, "stack", string(debug.Stack()))
		*err = status.Error(codes.Internal, fmt.Sprintf("%s: internal error", method))
	}
}

// HostPort joins a host and a port number.
func HostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// ServerCredentials are those of a [NewServer].
func ServerCredentials() credentials.TransportCredentials {
	return serverCredentials{insecure.NewCredentials()}
}

// serverCredentials does the handshakes of a [TLS] network, and tells each call about its connection: see [pki.PeerOf].
type serverCredentials struct {
	credentials.TransportCredentials // those without security
}

// ServerHandshake implements [credentials.TransportCredentials].
func (serverCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if a, ok := conn.(accepted); ok {
		return a.handshake()
	}
	return conn, pki.Peer{Conn: conn}, nil
}

// Clone implements [credentials.TransportCredentials].
func (c serverCredentials) Clone() credentials.TransportCredentials { return c }

// Sizes of the buffers that are kept: each is four times the one before, up to MaxFrame. Smaller ones are gRPC's affair.
const (
	smallestKept = 16 << 10 // what gRPC sends and receives in one piece of HTTP/2
	tiersKept    = 4
	leftToGRPC   = smallestKept / 4
)

// Buffers keeps buffers of the sizes that block streams use. Unlike gRPC's own pool, which also goes from 32 KiB to 1 MiB
// at once, it does not clear them: whoever gets one fills it. What is not used goes with the next collections of garbage.
type Buffers struct {
	tiers [tiersKept]sync.Pool // of *[]byte
}

// Get implements [mem.BufferPool].
func (b *Buffers) Get(n int) *[]byte {
	pool, size := b.tier(n)
	if pool == nil || n <= leftToGRPC {
		return mem.DefaultBufferPool().Get(n)
	}
	buf, ok := pool.Get().(*[]byte)
	if !ok {
		buf = new(make([]byte, size))
	}
	*buf = (*buf)[:n]
	return buf
}

// Put implements [mem.BufferPool].
func (b *Buffers) Put(buf *[]byte) {
	if pool, size := b.tier(cap(*buf)); size == cap(*buf) && pool != nil {
		pool.Put(buf)
		return
	}
	mem.DefaultBufferPool().Put(buf)
}

// BufferCapacity returns at most how much memory a buffer of [Buffers] takes for n bytes, up to MaxFrame.
func BufferCapacity(n int) int {
	size := leftToGRPC
	for size < n {
		size *= 4
	}
	return size
}

// tier is where n bytes have room. There is none for more than MaxFrame.
func (b *Buffers) tier(n int) (pool *sync.Pool, size int) {
	size = smallestKept
	for i := range b.tiers {
		if n <= size {
			return &b.tiers[i], size
		}
		size *= 4
	}
	return nil, 0
}
