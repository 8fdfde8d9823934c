package sources

import (
	"context"
	"time"
)

// listingSlots bound the listings of a source, if the user has set a limit. Nobody knows in advance which are long, so each begins in a slot for short ones, and
// leaves that after longAfter if there is a slot for long ones.
type listingSlots struct{ short, long chan struct{} }

const (
	longAfter    = time.Second
	longPerShort = 8
)

func newListingSlots(calls int) listingSlots {
	return listingSlots{make(chan struct{}, calls), make(chan struct{}, calls*longPerShort)}
}

// take waits for a slot. release is nil if ctx ends first.
func take(ctx context.Context, slots chan struct{}) (release func()) {
	if slots == nil {
		return func() {}
	}
	select {
	case slots <- struct{}{}:
		return func() { <-slots }
	case <-ctx.Done():
		return nil
	}
}

func (src *Source) takeListingSlot(ctx context.Context) (release func()) {
	releaseShort := take(ctx, src.listings.short)
	if releaseShort == nil {
		return nil
	}
	running, end := context.WithCancel(context.Background())
	timer := time.AfterFunc(longAfter, func() {
		releaseLong := take(running, src.listings.long)
		if releaseShort(); releaseLong != nil {
			context.AfterFunc(running, releaseLong)
		}
	})
	return func() {
		if end(); timer.Stop() {
			releaseShort()
		}
	}
}
