package master

import (
	"context"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/refresh"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
	"goosefs/wire"
)

func (m *Master) newSyncer() *metasync.Syncer {
	o := metasync.Options{Store: m.store, Leader: syncLeader{logLeader{m}}, BlockSize: m.options.BlockSize, Now: m.now, Log: m.log}
	if m.options.SyncAtStart {
		o.Since = m.started
	}
	return metasync.New(o)
}

func (m *Master) newRefresher() *refresh.Refresher {
	return refresh.New(refresh.Options{
		Namespace: m.store, Loader: m.metadata.Loader(), Log: m.log,
		Mounted: func() bool { return len(m.store.Sessions()) > 0 || m.invalidations.count() > 0 },
	})
}

// RefreshesInBackground reports whether the leader compares what is in use with its source by itself, at a sync interval.
func RefreshesInBackground(interval time.Duration) bool { return metasync.MaxAge(interval).Refreshed() }

// useChanged counts the paths that a client has changed as in use: its mount keeps them like any answer.
func (m *Master) useChanged(paths []string) {
	for _, p := range paths {
		m.metadata.Use(p, m.maxAgeFor(p, nil))
	}
}

// isFresh reports whether the namespace can answer a lookup or a listing of a path, and counts that as a use.
func (m *Master) isFresh(p string, listing bool, max metasync.MaxAge) bool {
	r, err := m.store.Resolve(p)
	if err == nil && listing {
		return m.metadata.ListingFresh(r, max)
	}
	return err == nil && m.metadata.Fresh(r, max)
}

// syncLeader is a [metasync.Leader].
type syncLeader struct{ logLeader }

func (l syncLeader) Push(paths []string)         { l.m.push(paths) }
func (l syncLeader) Go(run func())               { l.m.wg.Go(run) }
func (l syncLeader) NotLeader() error            { return wire.NotLeader(l.m.leaderAddress()) }
func (l syncLeader) KnowsFormat(format int) bool { return l.m.knowFormat(format) }
func (l syncLeader) DiskFull() bool              { return l.m.checkDiskSpace() != nil }
func (syncLeader) OutOfReach(err error) bool     { return outOfReach(err) }

func (l syncLeader) AwaitFormat(ctx context.Context, format int) bool {
	return l.m.meetFormat(ctx, format).refusal == ""
}

func (l syncLeader) Term() (context.Context, error) {
	t, err := l.m.leads()
	if err != nil {
		return nil, err
	}
	return t.ctx, nil
}

func (l syncLeader) Refresher() *refresh.Refresher {
	if t := l.m.currentTerm(); t != nil {
		return t.refresher
	}
	return nil
}

func (l syncLeader) Propose(ctx context.Context, c writeback.Command, paths ...string) (*metastore.Result, error) {
	return l.m.propose(ctx, c, paths...)
}

func (l syncLeader) Look(ctx context.Context, dir string) (look *writeback.Look, err error) {
	err = l.m.withLog(func(log *writeback.Log) (err error) {
		look, err = log.Look(ctx, dir)
		return err
	})
	return look, err
}

func (l syncLeader) Source(m metastore.Mount) (metasync.Source, error) {
	src, err := l.m.sources.get(m)
	if err != nil {
		return nil, err
	}
	return syncSource{src}, nil
}

func (l syncLeader) AwaitSource(ctx context.Context, m metastore.Mount, optional bool, lookUp func(context.Context) error) error {
	return l.m.sources.await(ctx, m, optional, lookUp)
}

// syncSource is a [metasync.Source].
type syncSource struct{ src *source }

func (s syncSource) Flat() bool                { return s.src.isFlat() }
func (s syncSource) Failure(cause error) error { return s.src.failure(cause) }

func (s syncSource) Call(ctx context.Context, call func(context.Context, ufs.UFS) error) error {
	return s.src.call(ctx, call)
}

func (s syncSource) CallFor(ctx context.Context, limit time.Duration, call func(context.Context, ufs.UFS) error) error {
	return s.src.callFor(ctx, limit, call)
}
