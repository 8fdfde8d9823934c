package wire

import (
	"context"

	"google.golang.org/grpc/metadata"
)

const (
	relayKey = "goosefs-relayed" // marks, in a call's metadata, a question that one worker passes on to another
	heldKey  = "goosefs-held"    // marks a read of what the asked worker has already
	nearKey  = "goosefs-near"    // marks a read from the asked worker's host of what another worker owns
)

// Relaying is a context whose calls say that they pass a question on: who is asked so passes it to nobody.
func Relaying(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, relayKey, "1")
}

// Relayed says of a call that is served that it was passed on.
func Relayed(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, relayKey)) > 0
}

// OnlyHeld is a context whose reads are answered with what the worker has, or is about to get: it fetches nothing for them.
func OnlyHeld(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, heldKey, "1")
}

// IsOnlyHeld says of a read that is served that nothing may be fetched for it.
func IsOnlyHeld(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, heldKey)) > 0
}

// Near returns a context whose reads make a near copy: the worker takes what it lacks from the owner, not from the source.
func Near(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, nearKey, "1")
}

// IsNear reports whether a read that is being served was made under [Near].
func IsNear(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, nearKey)) > 0
}
