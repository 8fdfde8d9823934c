package writeback

import (
	"cmp"
	"context"
	"slices"
	"time"

	"goosefs/internal/retry"
	"goosefs/metastore"
)

// A withheld file ([metastore.Withholding]) is stored when its writer says so. The leader ends the wait only if the writer is gone, or if
// nothing else can make room in the cache.

// Writers is what a Log needs of the mounts' sessions.
type Writers interface {
	// WriterOf reports whether a mount may be writing a file, and whether one that does is in touch with this leader.
	WriterOf(number int64) (possible, present bool)
}

// abandonedAfter is how long a withheld file may be without a writer. The next process of a mount registers again meanwhile.
const abandonedAfter = 3 * time.Second

func (l *Log) writerOf(number int64) (possible, present bool) {
	if l.Writers == nil {
		return false, false
	}
	return l.Writers.WriterOf(number)
}

// SetWithholding changes the state of a file if it is withheld. Its put is ordered among the changes of the client.
func (l *Log) SetWithholding(ctx context.Context, n *metastore.Inode, to metastore.Withholding, client string) error {
	if !n.Withheld || to == metastore.WithheldClosing && l.Store.RecordOf(n.ID, metastore.Put) != nil {
		return nil
	}
	c := metastore.SetWithholding{Header: l.Leader.Header(), File: n.ID, To: to}
	c.Client = client
	_, err := l.Leader.ProposeReserved(ctx, c)
	return err
}

// release stores what a file has so far.
func (l *Log) release(ctx context.Context, f metastore.File, reason string) error {
	l.Logger.Warn("storing a file that has not been closed", "path", f.Path, "bytes", f.Length, "reason", reason)
	l.Closed(f.ID)
	return l.SetWithholding(ctx, &f.Inode, metastore.NotWithheld, "unclosed "+f.Path)
}

// releaseAbandoned stores the files whose writers are gone, until the leadership ends.
func (l *Log) releaseAbandoned() {
	var since map[int64]time.Time // by id: when it was first seen without a writer
	for retry.For(l.ctx, time.Second) {
		files, _ := l.Store.Withheld(l.ctx) // it fails only when the master stops
		before := since
		since = map[int64]time.Time{}
		for _, f := range files {
			if possible, _ := l.writerOf(f.FileNumber()); possible {
				continue
			}
			if since[f.ID] = cmp.Or(before[f.ID], time.Now()); time.Since(since[f.ID]) >= abandonedAfter {
				_ = l.release(l.ctx, f, "its mount is gone") // or the next round does
			}
		}
	}
}

// releaseForRoom stores the largest withheld file, unless pending ones are about to make room.
func (l *Log) releaseForRoom(ctx context.Context) error {
	files, err := l.withheldAt(ctx, "/")
	if err != nil || len(files) == 0 {
		return err
	}
	if l.anyUnderWay(slices.DeleteFunc(l.pendingAt("/", 0), func(p *pending) bool { return p.Bytes() <= metastore.OwnBytes })) {
		return nil
	}
	largest := slices.MaxFunc(files, func(a, b metastore.File) int { return cmp.Compare(a.Length, b.Length) })
	if largest.Length <= metastore.MaxContent {
		return nil
	}
	return l.release(ctx, largest, "the cache is full")
}

// withheldAt lists the withheld files at and below a path that have no record.
func (l *Log) withheldAt(ctx context.Context, path string) ([]metastore.File, error) {
	files, err := l.Store.Withheld(ctx)
	return slices.DeleteFunc(files, func(f metastore.File) bool {
		return !metastore.PathWithin(f.Path, path) || l.Store.RecordOf(f.ID, metastore.Put) != nil
	}), err
}

// orphansAt lists those of them whose writers are silent or gone. They count as pending: either the writer returns, or they are stored.
func (l *Log) orphansAt(ctx context.Context, path string) (orphans []*pending, err error) {
	files, err := l.withheldAt(ctx, path)
	for _, f := range files {
		if _, present := l.writerOf(f.FileNumber()); !present {
			orphans = append(orphans, l.pendingOf(f))
		}
	}
	return orphans, err
}

// pendingOf describes a withheld file as a put without a number.
func (l *Log) pendingOf(f metastore.File) *pending {
	return &pending{Record: &metastore.Record{Kind: metastore.Put, Mount: l.Store.MountAt(f.Path).ID, File: f.ID, Length: f.Length}, paths: []string{f.Path}}
}
