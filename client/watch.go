package client

import (
	"context"
	"time"

	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

// watchPause is how long after it broke the stream of changes is tried again.
const watchPause = 200 * time.Millisecond

// Watch hears from the leader which paths changed, and calls changed with them, from one goroutine, until ctx ends.
// A directory stands for its listing too. When the stream was interrupted, changes were perhaps missed: changed is
// called with lost set, and everything known must be forgotten. After each lost follows either another, or the first
// call with no paths, which says that the stream is up again.
func (f *FS) Watch(ctx context.Context, changed func(paths []string, lost bool)) error {
	f.watches.Add(1)
	defer f.watches.Add(-1)
	return f.keepWatching(ctx, func() { changed(nil, true) }, func(leader string, up func()) error {
		return f.watchLeader(ctx, leader, func(paths []string) {
			up()
			changed(paths, false)
		})
	})
}

// keepWatching has watch run a stream to the leader, again and again, until ctx ends. watch calls up when its stream works. lost is called
// when one has ended that did.
func (f *FS) keepWatching(ctx context.Context, lost func(), watch func(leader string, up func()) error) error {
	up := true // so that the first failure is told
	barred := false
	for ctx.Err() == nil {
		leader, err := f.Leader(ctx)
		if err == nil {
			err = watch(leader, func() { up = true })
			f.binding.Observe(f.passOverStray(err))
		}
		if ctx.Err() != nil {
			break
		}
		was := barred
		if barred = wire.CertificateRefused(err); barred && !was {
			f.cfg.Log.Error("calls fail until there is a new certificate", "err", err)
		}
		if up {
			f.cfg.Log.Debug("invalidation stream is down", "leader", leader, "err", err)
			up = false
			lost()
		}
		sleep(ctx, watchPause)
	}
	return ctx.Err()
}

func (f *FS) watchLeader(ctx context.Context, leader string, changed func([]string)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ctx, err := f.pin(ctx, "watch", "/")
	if err != nil {
		return err
	}
	conn, err := f.masters.conn(leader)
	if err != nil {
		return err
	}
	stream, err := clusterpb.NewClusterClient(conn).Invalidations(wire.AsClient(ctx, f.id), &clusterpb.InvalidationsRequest{})
	if err != nil {
		return err
	}
	for {
		in, err := stream.Recv()
		if err != nil {
			return err
		}
		changed(in.GetPaths())
	}
}
