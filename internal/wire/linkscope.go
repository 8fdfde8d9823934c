package wire

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// FORMERLY Package linkscope is how a caller tells the masters which path its user has named. A change may pass through the followed links on that
// path, as on a local disk. Any other link may have been entered by a program that walks a tree, so the masters refuse the change.

const header = "goosefs-named-path-bin"

type linkScopeKey struct{}

// WithLinkScope returns a context for the changes at and below a path that a user has named.
func WithLinkScope(ctx context.Context, named string) context.Context {
	if named == "/" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(context.WithValue(ctx, linkScopeKey{}, named), header, named)
}

// LinkScopeOf returns the path that this process, or the client of a call, has given to [WithLinkScope]. The default is the root.
func LinkScopeOf(ctx context.Context) string {
	if named, ok := ctx.Value(linkScopeKey{}).(string); ok {
		return named
	}
	if named := metadata.ValueFromIncomingContext(ctx, header); len(named) > 0 {
		return named[len(named)-1]
	}
	return "/"
}
