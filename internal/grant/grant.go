// Package grant is how a mount learns that it knows a directory completely, so that it may answer for absent names itself.
//
// A master grants that with the last page of a listing, or with a new directory, if it would answer such lookups without the source. The
// grant needs no state there: whatever ends it is a change of the directory, and is pushed. Older masters grant nothing.
package grant

import (
	"context"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// The key of the request's header and of the answer's trailer, and their values.
const (
	key      = "goosefs-grant"
	wanted   = "wanted"
	required = "required"
	complete = "complete"
)

// Request is a mount's request for a grant.
type Request struct{ granted atomic.Bool }

type requestKey struct{}

// Ask returns a context whose listing or mkdir asks for a grant.
func Ask(ctx context.Context) (context.Context, *Request) {
	r := &Request{}
	return metadata.AppendToOutgoingContext(context.WithValue(ctx, requestKey{}, r), key, wanted), r
}

// Require returns a context whose listing is empty unless it is granted. So it costs no request to a source.
func Require(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, key, required)
}

// Granted reports whether the last answer came with a grant.
func (r *Request) Granted() bool { return r.granted.Load() }

// Receive passes the trailer of an answer to the request of a context, if it has one.
func Receive(ctx context.Context, trailer metadata.MD) {
	if r, asked := ctx.Value(requestKey{}).(*Request); asked {
		r.granted.Store(slices.Contains(trailer.Get(key), complete))
	}
}

// Asked reports whether the client of a call asks for a grant.
func Asked(ctx context.Context) bool { return len(metadata.ValueFromIncomingContext(ctx, key)) > 0 }

// Required reports whether the client of a call wants no entries without a grant.
func Required(ctx context.Context) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, key), required)
}

// Trailer returns the trailer of an answer that grants.
func Trailer() metadata.MD { return metadata.Pairs(key, complete) }

// Give adds a grant to the answer of a call.
func Give(ctx context.Context) {
	_ = grpc.SetTrailer(ctx, Trailer()) // or the mount asks for each name
}
