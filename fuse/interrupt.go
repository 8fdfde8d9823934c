package fuse

import (
	"context"
	"os"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// request is the context of a request. It ends if the caller is killed, see [callerWatcher], or with stop, which must be called.
func (m *view) request(cancel <-chan struct{}, header *gofuse.InHeader) (ctx context.Context, stop func()) {
	return m.callers.Watch(callerRequest{Kind: callerQuery, Thread: header.Pid, Interrupted: cancel})
}

// change is [view.request] for a request that changes something.
func (m *view) change(cancel <-chan struct{}, header *gofuse.InHeader) (ctx context.Context, stop func()) {
	ctx, end := m.callers.Watch(callerRequest{Kind: callerChange, Thread: header.Pid, Interrupted: cancel})
	ctx = client.WithDefaultWriteType(wire.WithLinkScope(ctx, m.opts.Root), m.opts.WriteType)
	if m.changes == nil {
		return ctx, end
	}
	m.changes.underWay.Add(1)
	changing := new([]*names.Question)
	return context.WithValue(ctx, changingKey{}, changing), func() {
		for _, question := range *changing {
			question.End()
		}
		m.changes.underWay.Add(-1)
		end()
	}
}

type changingKey struct{}

// aboutToChange tells the table that the request of a context calls the masters about some names, if it is one of [view.change].
func (m *view) aboutToChange(ctx context.Context, paths ...string) {
	if changing, is := ctx.Value(changingKey{}).(*[]*names.Question); is {
		for _, at := range paths {
			*changing = append(*changing, m.names.Change(at))
		}
	}
}

// readRequest is [view.request] for a read.
func (m *view) readRequest(cancel <-chan struct{}, in *gofuse.ReadIn) (ctx context.Context, stop func()) {
	kind := callerReadahead
	if !intoPages(in) {
		kind = callerQuery
	} else if int(in.Size) <= os.Getpagesize() {
		kind = callerPage
	}
	ctx, stop = m.callers.Watch(callerRequest{Kind: kind, Thread: in.Pid, Interrupted: cancel})
	return m.activity.Reading(ctx, in.Unique), stop
}

// intoPages reports whether a read fills the page cache. Any other read names its owner.
func intoPages(in *gofuse.ReadIn) bool { return in.ReadFlags&gofuse.READ_LOCKOWNER == 0 }

// interruptible is the context of a wait for a lock, which any signal ends.
func interruptible(cancel <-chan struct{}) context.Context { return &gofuse.Context{Cancel: cancel} }
