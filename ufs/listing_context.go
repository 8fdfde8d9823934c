package ufs

import "context"

type inPages struct{}

// InPages returns a context in which a client lists a directory page by page. The first names then come before the source has sent the
// last, and the cost ends with the reading. In return, a large listing is not of one instant, and has the order of this package.
func InPages(ctx context.Context) context.Context { return context.WithValue(ctx, inPages{}, true) }

// WantsPages reports whether a context comes from [InPages].
func WantsPages(ctx context.Context) bool { return ctx.Value(inPages{}) != nil }
