package client

import (
	"context"

	"goosefs/internal/extent"
	"goosefs/internal/wire/clusterpb"
)

// Holder is an [Observer] that holds changes back. Other clients wait for its methods.
type Holder interface {
	// Yield returns when the changes that a demand means are published, unless it declines a timed one.
	Yield(ctx context.Context, d Demand) (declined bool)
}

// Demand says which unpublished changes of a file have to come before a patch of another client, and what that patch writes.
type Demand struct {
	File     int64 // its number
	CutBelow int64 // those that shorten it to less than this
	Growth   bool  // and those that make it longer, other than by appending
	Emptied  int64 // the revision at which it was last emptied
	Timed    bool  // see [Patch]

	Writes  []Span  // of that patch
	Applied []int64 // ids of patches that are in the file, though their senders have no answer yet
}

func demandOf(d *clusterpb.Demand) Demand {
	return Demand{
		File: d.GetFile(), CutBelow: d.GetCutBelow(), Growth: d.GetGrowth(), Emptied: d.GetEmptied(), Timed: d.GetTimed(), Applied: d.GetApplied(),
		Writes: extent.SpansOf(d.GetWrites()),
	}
}

// meet carries out a demand, and answers the leader.
func (c *sessionStream) meet(ctx context.Context, d *clusterpb.Demand) {
	r := &clusterpb.SessionReport{Met: d.GetId()}
	if h, holds := c.observer.(Holder); holds {
		r.Declined = h.Yield(ctx, demandOf(d))
	}
	c.send(r, false)
}
