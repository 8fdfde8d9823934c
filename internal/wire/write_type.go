package wire

import (
	"context"

	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/metadata"
)

// GooseFS's calls that rename and remove have no write type, and those that have one cannot say whether a user chose it. So it
// travels in the metadata of the call.
const (
	defaultTypeKey = "goosefs-default-write-type"
	chosenTypeKey  = "goosefs-chosen-write-type"
)

// WriteWish is what a caller says of the write type of a change.
type WriteWish struct {
	Chosen  pb.WritePType // by the user: it comes before the directory's and the namespace's; 0: none
	Default pb.WritePType // if these have none; 0: none
}

// WithWriteWish has the calls under the context carry a wish.
func WithWriteWish(ctx context.Context, w WriteWish) context.Context {
	if w.Chosen != 0 {
		ctx = metadata.AppendToOutgoingContext(ctx, chosenTypeKey, w.Chosen.String())
	}
	if w.Default != 0 {
		ctx = metadata.AppendToOutgoingContext(ctx, defaultTypeKey, w.Default.String())
	}
	return ctx
}

// WriteWishOf is what the caller of a server's handler gave to [WithWriteWish], the last time.
func WriteWishOf(ctx context.Context) WriteWish {
	named := func(key string) pb.WritePType {
		names := metadata.ValueFromIncomingContext(ctx, key)
		if len(names) == 0 {
			return 0
		}
		return pb.WritePType(pb.WritePType_value[names[len(names)-1]])
	}
	return WriteWish{Chosen: named(chosenTypeKey), Default: named(defaultTypeKey)}
}
