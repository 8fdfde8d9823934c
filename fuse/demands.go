package fuse

import (
	"context"

	"goosefs/internal/client"
)

// observer is what the mount's session talks to.
func (m *view) observer() client.Observer {
	if m.opts.ReadOnly {
		return m.invalidator
	}
	return writingObserver{m.invalidator}
}

// writingObserver is that of a mount that takes writes. It publishes them early if another host's change has to come after them.
type writingObserver struct{ *invalidator }

// Yield implements [client.Holder].
func (o writingObserver) Yield(ctx context.Context, d client.Demand) (declined bool) {
	o.m.sharePages(ctx, d)
	f := o.m.changes.files.Version(d.File)
	if f == nil {
		return false
	}
	declined, err := f.Yield(ctx, d)
	if err != nil {
		o.m.unpublished(f.Published().Path, err)
	}
	return declined
}
