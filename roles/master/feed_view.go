package master

import (
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// view decides what one watcher sees of a change. A rename of which it sees only one end is a creation or a removal.
type view struct {
	root    string
	rootNow func() *metastore.Inode // nil: there is none
	mayList func(*metastore.Directory) bool
}

// of returns nil if the watcher sees nothing.
func (v view) of(c metastore.Change) *clusterpb.FeedChange {
	renamed := c.Kind == metastore.Renamed
	from, to := renamed && v.shows(c.From, c.Dir), v.shows(c.Entry, c.Dir)
	kind, at := clusterpb.FeedChange_Kind(c.Kind), c.Entry
	switch {
	case !from && !to:
		return v.fromAbove(c)
	case from && !to:
		kind, at = clusterpb.FeedChange_REMOVE, c.From
	case renamed && !from:
		kind = clusterpb.FeedChange_CREATE
	}
	seen := &clusterpb.FeedChange{Kind: kind, Path: []byte(at.Path()), Dir: c.Dir, Length: c.Length, TimeMs: c.Time, FromSource: c.FromSource}
	if seen.Populated = kind == clusterpb.FeedChange_CREATE && c.Populated; from && to {
		seen.From = []byte(c.From.Path())
	}
	return seen
}

func (v view) shows(p metastore.Place, dir bool) bool {
	if p.In.Path == v.root || metastore.PathBelow(p.In.Path, v.root) {
		return v.mayList(p.In)
	}
	return p.Path() == v.root && (dir || v.mayList(p.In))
}

// fromAbove returns what a change of a directory above the watched path does to that path.
func (v view) fromAbove(c metastore.Change) *clusterpb.FeedChange {
	seen := func(kind clusterpb.FeedChange_Kind) *clusterpb.FeedChange {
		return &clusterpb.FeedChange{Kind: kind, Path: []byte(v.root), Dir: true, TimeMs: c.Time, FromSource: c.FromSource}
	}
	switch renamed := c.Kind == metastore.Renamed; {
	case !c.Populated:
	case c.Kind == metastore.Removed && metastore.PathBelow(v.root, c.Entry.Path()), renamed && metastore.PathBelow(v.root, c.From.Path()):
		return seen(clusterpb.FeedChange_REMOVE)
	case renamed && metastore.PathBelow(v.root, c.Entry.Path()):
		if n := v.rootNow(); n != nil {
			created := seen(clusterpb.FeedChange_CREATE)
			created.Dir, created.Populated, created.Length = n.Dir, n.Dir, n.Length
			return created
		}
	}
	return nil
}
