package master

import (
	"context"
	"time"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
)

func (m *Master) newFeed() *feedService {
	return &feedService{History: string(m.core.History), Store: m.core.Store, Checker: m.core.Rights, Sources: watchedSources{m.core.Metadata, m.core.MaxAgeFor}, Linearize: m.core.Confirm}
}

// watchedSources is a [feedSources].
type watchedSources struct {
	sync  *metasync.Syncer
	ageOf func(string, *pb.FileSystemMasterCommonPOptions) metasync.MaxAge
}

func (w watchedSources) Interval(p string) time.Duration {
	return time.Duration(w.ageOf(p, nil))
}

func (w watchedSources) Stat(ctx context.Context, p string, age time.Duration) (metastore.Resolution, error) {
	return w.sync.Stat(ctx, p, metasync.MaxAge(age))
}

func (w watchedSources) List(ctx context.Context, dir metastore.Resolution, age time.Duration) (metastore.Resolution, error) {
	return w.sync.List(ctx, dir, metasync.MaxAge(age))
}

func (w watchedSources) LoadTree(ctx context.Context, p string, age time.Duration) error {
	_, err := w.sync.LoadTree(ctx, p, metasync.MaxAge(age))
	return err
}
