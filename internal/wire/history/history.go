// Package history keeps ids inside the history of the journal that gave them out.
//
// A journal never reuses an id. But a cluster that is founded with an empty journal or from a backup gives the same ids to other files, and
// a recovery takes the revisions of files back. Each of these begins a new history, with a new [Name].
//
// The masters send the name of their cluster with every id. A call that uses an id names that history in a header ([Pin]), and masters and
// workers refuse a call for another history than their own ([Guard]). A client that keeps much by id, as a mount does, pins all its calls
// by a [Binding], and starts afresh when that ends.
//
// Calls without the header are served. Those are calls by path, and those of official clients.
//
// # When a history ends
//
//   - a mount (the kernel's pages and names, shared memory, drafts, locks): All its calls name cluster and epoch. At the first refusal it
//     replaces all that it knows by a new view, whose nodes have other numbers (fuse/views.go). The shared memory holds the history for the
//     next process.
//   - commands, the proxy, the jar: An open file, a reserved id and a borrowed pack each carry their cluster id. Calls by path go on.
//   - a worker (blocks, packs, near copies, keys of capabilities): It names its cluster in its own calls. It drops all these when it joins
//     another cluster, and sets unpersisted data aside (roles/worker/switch_cluster.go).
//   - a frozen tree: Its list of ids is in the namespace, and ends with it. fs freeze stays within one cluster.
//   - ETags of S3 clients: They are made of the id and the file's creation in this namespace. A restore skips a random number of ids
//     (metastore/skip_ids.go).
package history

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"syscall"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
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
