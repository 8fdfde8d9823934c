package shell

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"

	"github.com/cockroachdb/datadriven"
)

type fakeChange struct {
	client.LoggedChange
	mount   string
	stopped bool
}

// pendLocked is the directive
//
//	pending mount=M path=P [kind=K] [from=P] [bytes=N] [age=SECONDS] [parked=WHY] [stopped]   with the reason below
func (f *fakeCluster) pendLocked(t *testing.T, d *datadriven.TestData) {
	c, age := fakeChange{stopped: d.HasArg("stopped")}, 0
	c.Kind, c.Reason = "put", d.Input
	for key, into := range map[string]any{"mount": &c.mount, "path": &c.Path, "kind": &c.Kind, "from": &c.From, "bytes": &c.Bytes, "age": &age, "parked": &c.Parked} {
		if d.HasArg(key) {
			d.ScanArgs(t, key, into)
		}
	}
	c.Age = time.Duration(age) * time.Second
	f.mu.pending = append(f.mu.pending, c)
}

func (c fakeChange) below(p string) bool {
	return c.Path == p || strings.HasPrefix(c.Path, join(p, ""))
}

func (f *fakeCluster) Backlog(_ context.Context, p string, most int) (b client.Backlog, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.mu.pending {
		if !c.below(p) {
			continue
		}
		i := slices.IndexFunc(b.Mounts, func(m client.MountBacklog) bool { return m.Path == c.mount })
		if i < 0 {
			i, b.Mounts = len(b.Mounts), append(b.Mounts, client.MountBacklog{Path: c.mount})
		}
		m := &b.Mounts[i]
		m.Changes, m.Bytes, m.Oldest, m.Reason = m.Changes+1, m.Bytes+c.Bytes, max(m.Oldest, c.Age), cmp.Or(m.Reason, c.Reason)
		switch {
		case c.stopped:
			m.Stopped, c.Reason = true, ""
		case c.Parked != "":
			m.Parked++
		case c.Reason != "":
			m.Failing++
		}
		if len(b.Changes) < most {
			b.Changes = append(b.Changes, c.LoggedChange)
		}
	}
	return b, nil
}

// take removes the pending changes that which picks.
func (f *fakeCluster) take(which func(fakeChange) bool) (taken []client.LoggedChange) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.pending = slices.DeleteFunc(f.mu.pending, func(c fakeChange) bool {
		if which(c) {
			taken = append(taken, c.LoggedChange)
		}
		return which(c)
	})
	return taken
}

// Drain stores the changes that have no reason to stay.
func (f *fakeCluster) Drain(ctx context.Context, p string, patience time.Duration, progress func(client.Backlog)) error {
	f.take(func(c fakeChange) bool { return c.below(p) && c.Reason == "" })
	left, _ := f.Backlog(ctx, p, 0)
	all := left.Total()
	if all.Changes == 0 {
		return nil
	}
	progress(left)
	if all.Failing == all.Changes && patience < 0 {
		<-ctx.Done()
		return ctx.Err()
	}
	return &client.StuckError{Path: p, Left: left}
}

func (f *fakeCluster) Unstored(context.Context, string) (client.Unstored, error) {
	return client.Unstored{}, nil
}

func (f *fakeCluster) Dropped(context.Context, wire.DroppedQuery) (wire.DroppedFiles, error) {
	return nil, nil
}

func (f *fakeCluster) Resolve(_ context.Context, p string, _ client.Keep) ([]client.LoggedChange, int64, error) {
	decided := f.take(func(c fakeChange) bool { return c.below(p) && c.Parked != "" })
	return decided, int64(len(decided)), nil
}

func (f *fakeCluster) DiscardMount(ctx context.Context, p string) (changes, bytes int64, err error) {
	b, err := f.Backlog(ctx, p, 0)
	if err != nil {
		return 0, 0, err
	}
	if err := f.Unmount(ctx, p); err != nil && f.DeleteNamespace(ctx, p[1:]) != nil {
		return 0, 0, err
	}
	f.take(func(c fakeChange) bool { return c.mount == p })
	return b.Total().Changes, b.Total().Bytes, nil
}
