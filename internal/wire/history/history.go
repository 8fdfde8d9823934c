// Package history keeps ids inside the history of the journal that gave them out.
//
// A journal never reuses an id. But a cluster that is founded with an empty journal or from a backup gives the same ids to other files, and
// a recovery takes the revisions of files back. Each of these begins a new history, with a new [Name].
//
// The masters send the name of their cluster with every id. A call that uses an id names that history in a header ([Pin]), and masters and
// workers refuse a call for another history than their own ([Guard]). A client that keeps much by id, as a mount does, pins all its calls
// by a [Binding], and starts afresh when that ends.
//
// A [Roster] remembers the masters of a process's cluster, so that the process does not follow another one by mistake.
//
// Calls without the header are served. Those are calls by path, and those of official clients.
//
// # When a history ends
//
//   - a mount (the kernel's pages and names, shared memory, drafts, locks): All its calls name cluster and epoch. At the first refusal it
//     replaces all that it knows by a new view, whose nodes have other numbers (package fuse). The shared memory holds the history for the
//     next process.
//   - commands, the proxy, the jar: An open file, a reserved id and a borrowed pack each carry their cluster id. Calls by path go on.
//   - a worker (blocks, packs, near copies, keys of capabilities): It names its cluster in its own calls. It drops all these when it joins
//     another cluster, and sets unpersisted data aside (roles/worker/switch_cluster.go).
//   - a frozen tree: Its list of ids is in the namespace, and ends with it. fs freeze stays within one cluster.
//   - ETags of S3 clients: They are made of the id and the file's creation in this namespace. A restore skips a random number of ids
//     (package metastore).
package history

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"goosefs/internal/wire/pb"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// Name names a history by the id of its cluster and the epoch of the last recovery. The empty name is an unknown history.
//
// The id of a cluster alone stands for all its epochs. That is enough for the id of a version, because a recovery skips all ids that the
// lost entries may have used.
type Name string

// Of returns the name of one epoch of a cluster.
func Of(cluster string, epoch uint64) Name {
	if cluster == "" {
		return ""
	}
	return Name(cluster + "." + strconv.FormatUint(epoch, 16))
}

// Cluster returns the id of the history's cluster.
func (n Name) Cluster() string {
	cluster, _, _ := strings.Cut(string(n), ".")
	return cluster
}

// Matches reports whether two names can mean the same history. An unknown history matches none.
func (n Name) Matches(other Name) bool {
	return n != "" && other != "" && (n == other || string(n) == other.Cluster() || n.Cluster() == string(other))
}

// ErrEnded is the error for an id whose history has ended. It wraps ESTALE.
var ErrEnded = fmt.Errorf("the masters have been formatted, restored, recovered or replaced since the file was opened: %w", syscall.ESTALE)

const (
	header    = "goosefs-history"
	detailKey = "history" // in a refusal: the server's own
)

// Pin restricts the calls under the returned context to a history, unless that is unknown. A call must match all its pins.
func Pin[N ~string](ctx context.Context, name N) context.Context {
	if name == "" || ctx.Value(unpinned{}) != nil {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, header, string(name))
}

type unpinned struct{}

// Unpinned returns a context that [Pin] leaves alone, for a call that asks a server for its history.
func Unpinned(ctx context.Context) context.Context { return context.WithValue(ctx, unpinned{}, true) }

// refusal is the answer of a server in one history to a call for another. It is an ESTALE as package wire encodes it.
func refusal(own Name) error {
	s := status.New(codes.FailedPrecondition, ErrEnded.Error())
	detailed, err := s.WithDetails(&errdetails.ErrorInfo{Reason: "ESTALE", Domain: "goosefs", Metadata: map[string]string{detailKey: string(own)}})
	if err != nil {
		return s.Err()
	}
	return detailed.Err()
}

// Refused reports whether a call failed because the server is in another history, and returns that history.
func Refused(err error) (server Name, refused bool) {
	if status.Code(err) != codes.FailedPrecondition {
		return "", false
	}
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			name, found := info.GetMetadata()[detailKey]
			return Name(name), found
		}
	}
	return "", false
}

// Binding ties a client to one history. It ends when a leader refuses a call, and stays ended even if the history comes back: the client's
// owner has moved on by then. A nil Binding ties to nothing, and never ends.
type Binding struct {
	name      atomic.Pointer[Name] // nil until it is known
	end       sync.Once
	ended     chan struct{}
	successor Name // written before ended is closed
}

// NewBinding returns a binding to a history. If that is unknown, nothing is pinned until [Binding.Learn] names it.
func NewBinding(name Name) *Binding {
	b := &Binding{ended: make(chan struct{})}
	b.Learn(name)
	return b
}

// Learn names the history, unless it is known already.
func (b *Binding) Learn(name Name) {
	if name != "" {
		b.name.CompareAndSwap(nil, &name)
	}
}

// Name returns the history.
func (b *Binding) Name() Name {
	if b == nil {
		return ""
	}
	if name := b.name.Load(); name != nil {
		return *name
	}
	return ""
}

// Pin pins the calls under the returned context. It fails with [ErrEnded] once the binding has ended.
func (b *Binding) Pin(ctx context.Context) (context.Context, error) {
	if b.Ended() {
		return ctx, ErrEnded
	}
	return Pin(ctx, b.Name()), nil
}

// Observe ends the binding if err is a leader's refusal of its history.
func (b *Binding) Observe(err error) {
	name := b.Name()
	if server, refused := Refused(err); refused && name != "" && !name.Matches(server) {
		b.end.Do(func() {
			b.successor = server
			close(b.ended)
		})
	}
}

// Done returns a channel that is closed when the binding ends.
func (b *Binding) Done() <-chan struct{} {
	if b == nil {
		return nil
	}
	return b.ended
}

// Ended reports whether the binding has ended.
func (b *Binding) Ended() bool {
	select {
	case <-b.Done():
		return true
	default:
		return false
	}
}

// Successor returns the history of the leader that ended the binding. It must have ended.
func (b *Binding) Successor() Name { return b.successor }

// Guard makes a server refuse calls that are pinned to another history.
//
// A worker changes its history while calls run. So a call is checked again for each message that it receives or sends: what it has read
// in the new history never reaches its caller, and a write ends before it is committed.
type Guard struct {
	// Own returns the server's history. It changes before anything of the new history can be found.
	Own func() Name
	// Defer, if set, may return another error in place of a refusal. A master that does not lead must not declare a history ended: it may
	// be left over from an older cluster.
	Defer func() error
}

// ServerOptions returns the interceptors that enforce the guard.
func (g Guard) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(g.unary), grpc.ChainStreamInterceptor(g.stream)}
}

func (g Guard) check(pins []string) error {
	for _, pin := range pins {
		own := g.Own()
		if own.Matches(Name(pin)) {
			continue
		}
		if g.Defer != nil {
			if err := g.Defer(); err != nil {
				return err
			}
		}
		return refusal(own)
	}
	return nil
}

func (g Guard) unary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	pins := metadata.ValueFromIncomingContext(ctx, header)
	if err := g.check(pins); err != nil {
		return nil, err
	}
	reply, err := handler(ctx, req)
	if refused := g.check(pins); refused != nil {
		return nil, refused
	}
	return reply, err
}

func (g Guard) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	pins := metadata.ValueFromIncomingContext(stream.Context(), header)
	if len(pins) == 0 || info.FullMethod == pb.SaslAuthenticationService_Authenticate_FullMethodName { // a login serves calls of any history
		return handler(srv, stream)
	}
	if err := g.check(pins); err != nil {
		return err
	}
	err := handler(srv, guardedStream{stream, g, pins})
	if refused := g.check(pins); refused != nil {
		return refused
	}
	return err
}

// guardedStream is a stream whose messages pass only while the server is in the caller's history.
type guardedStream struct {
	grpc.ServerStream
	guard Guard
	pins  []string
}

// SendMsg implements [grpc.ServerStream].
func (s guardedStream) SendMsg(m any) error {
	if err := s.guard.check(s.pins); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

// RecvMsg implements [grpc.ServerStream].
func (s guardedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if refused := s.guard.check(s.pins); refused != nil {
		return refused
	}
	return err
}

// PinAll returns the options of a connection that pins each of its calls to the history that own returns.
func PinAll(own func() string) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption) error {
			return invoke(Pin(ctx, own()), method, req, reply, cc, o...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(Pin(ctx, own()), desc, cc, method, o...)
		}),
	}
}
