package wire

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// A grant is how a mount learns that it knows a directory completely, so that it may answer for absent names itself.
//
// A master grants that with the last page of a listing, or with a new directory, if it would answer such lookups without the source. The
// grant needs no state there: whatever ends it is a change of the directory, and is pushed.
//
// The grant also says whether the mount may change the directory by itself, while it holds a tree around it (package queue).

// The key of the request's header and of the answer's trailer, and their values.
const (
	key      = "goosefs-grant"
	wanted   = "wanted"
	required = "required"
	complete = "complete"
	plain    = "plain"

	holderKey = "goosefs-queue"
)

// GrantRequest is a mount's request for a grant.
type GrantRequest struct{ granted, plain atomic.Bool }

type requestKey struct{}

// AskGrant returns a context whose listing or mkdir asks for a grant.
func AskGrant(ctx context.Context) (context.Context, *GrantRequest) {
	r := &GrantRequest{}
	return metadata.AppendToOutgoingContext(context.WithValue(ctx, requestKey{}, r), key, wanted), r
}

// RequireGrant returns a context whose listing is empty unless it is granted. So it costs no request to a source.
func RequireGrant(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, key, required)
}

// Granted reports whether the last answer came with a grant.
func (r *GrantRequest) Granted() bool { return r.granted.Load() }

// Plain reports whether the masters have no rule for that directory which the mount could not apply itself.
func (r *GrantRequest) Plain() bool { return r.plain.Load() }

// ReceiveGrant passes the trailer of an answer to the request of a context, if it has one.
func ReceiveGrant(ctx context.Context, trailer metadata.MD) {
	if r, asked := ctx.Value(requestKey{}).(*GrantRequest); asked {
		r.granted.Store(slices.Contains(trailer.Get(key), complete))
		r.plain.Store(slices.Contains(trailer.Get(key), plain))
	}
}

// GrantAsked reports whether the client of a call asks for a grant.
func GrantAsked(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, key)) > 0
}

// GrantRequired reports whether the client of a call wants no entries without a grant.
func GrantRequired(ctx context.Context) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, key), required)
}

// GrantTrailer returns the trailer of an answer that grants.
func GrantTrailer() metadata.MD { return metadata.Pairs(key, complete) }

// GiveGrant adds a grant to the answer of a call. See [GrantRequest.Plain].
func GiveGrant(ctx context.Context, isPlain bool) {
	trailer := GrantTrailer()
	if isPlain {
		trailer.Append(key, plain)
	}
	_ = grpc.SetTrailer(ctx, trailer) // or the mount asks for each name
}

// AsHolder returns a context whose call comes behind the changes of a queue, and so recalls none of its trees.
func AsHolder(ctx context.Context, queue uint64) context.Context {
	return metadata.AppendToOutgoingContext(ctx, holderKey, strconv.FormatUint(queue, 16))
}

// HolderOf returns the queue that the client of a call has named, or 0.
func HolderOf(ctx context.Context) (queue uint64) {
	if values := metadata.ValueFromIncomingContext(ctx, holderKey); len(values) > 0 {
		queue, _ = strconv.ParseUint(values[0], 16, 64) // anything else names none
	}
	return queue
}
