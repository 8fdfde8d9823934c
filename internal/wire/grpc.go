package wire

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
)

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
