package master

import (
	"context"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/feed"
)

func (m *Master) newFeed() *feed.Service {
	return &feed.Service{History: string(m.history), Store: m.store, Checker: m.checker, Sources: watchedSources{m.metadata}, Linearize: m.linearize}
}

// watchedSources is a [feed.Sources].
type watchedSources struct{ sync *metadataSync }

func (w watchedSources) Interval(p string) time.Duration {
	return time.Duration(w.sync.maxAgeFor(p, nil))
}

func (w watchedSources) Stat(ctx context.Context, p string, age time.Duration) (metastore.Resolution, error) {
	return w.sync.stat(ctx, p, maxAge(age))
}

func (w watchedSources) List(ctx context.Context, dir metastore.Resolution, age time.Duration) (metastore.Resolution, error) {
	return w.sync.list(ctx, dir, maxAge(age))
}

func (w watchedSources) LoadTree(ctx context.Context, p string, age time.Duration) error {
	_, err := w.sync.loadTree(ctx, p, maxAge(age))
	return err
}
