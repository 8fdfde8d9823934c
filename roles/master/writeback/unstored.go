package writeback

import (
	"context"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs/frozen"
)

// mostUnstored is how many names a report counts.
const mostUnstored = 1000

// unstoredAt counts what only the namespace has at and below a path. With named it gives the first path, too.
func (l *Log) unstoredAt(ctx context.Context, dir string, named bool) (*clusterpb.Unstored, error) {
	found := &clusterpb.Unstored{}
	err := l.Store.Unstored(ctx, func(n *metastore.Inode, path string) bool {
		switch {
		case !metastore.PathWithin(path, dir):
			return true
		case wire.IsSpecial(n.Symlink):
			found.Specials++
		case n.Symlink != "" && n.Version == "":
			found.Links++
		default:
			found.Attributes++
		}
		if named && found.Example == "" {
			found.Example = path
		}
		found.More = found.Links+found.Specials+found.Attributes == mostUnstored
		return !found.More
	})
	if err != nil {
		return nil, err
	}
	return found, l.countUnstoredFiles(ctx, dir, named, found)
}

// countUnstoredFiles adds the files that are not pending, although only the cache has them.
func (l *Log) countUnstoredFiles(ctx context.Context, dir string, named bool, found *clusterpb.Unstored) error {
	found.Sourceless, found.CacheOnly, found.Unclosed = &clusterpb.FileTotal{}, &clusterpb.FileTotal{}, &clusterpb.FileTotal{}
	add := func(to *clusterpb.FileTotal, files, bytes int64, path string) {
		if to.Files, to.Bytes = to.Files+files, to.Bytes+bytes; named && to.Example == "" {
			to.Example = path
		}
	}
	unclosed, err := l.withheldAt(ctx, dir)
	if err != nil {
		return err
	}
	for _, f := range unclosed {
		add(found.Unclosed, 1, f.Length, f.Path)
	}
	return l.Store.CacheOnly(ctx, dir, func(d metastore.CacheOnlyDir) {
		switch {
		case metastore.PathWithin(d.Example, frozen.Dir): // it can be made again
		case l.Store.MountAt(d.Example).ID == 0:
			add(found.Sourceless, d.Files, d.Bytes, d.Example)
		default:
			add(found.CacheOnly, d.Files, d.Bytes, d.Example)
		}
	})
}
