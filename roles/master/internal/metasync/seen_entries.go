package metasync

import (
	"context"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/refresh"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
)

// seenEntries tells which children of a directory its listing lacks. It keeps no names of files, of which there may be millions:
// those that were seen have the time of the listing in the namespace.
type seenEntries struct {
	begun  bool
	before bool            // the directory had children when the listing began; if not, none can be gone
	names  map[string]bool // of directories, and of what is there but not shown
}

// begin is called with the directory before the first of its entries is told.
func (s *seenEntries) begin(dir *metastore.Inode) {
	if !s.begun {
		s.begun, s.before = true, dir.Children > 0
	}
}

func (s *seenEntries) add(info ufs.Info) {
	if s.before && info.Dir {
		s.keep(info.Name)
	}
}

func (s *seenEntries) keep(name string) {
	if s.names == nil {
		s.names = make(map[string]bool)
	}
	s.names[name] = true
}

// lacks says whether a listing that began at ms has shown that the child is gone.
func (s *seenEntries) lacks(c *metastore.Inode, ms int64, now time.Time) bool {
	before := func(t int64) bool { return t < ms || t > ms && refresh.InFuture(t, now) }
	return c.Persistence == metastore.Persisted && c.MountID == 0 && before(c.CreateTime) && (c.Dir || before(c.SyncTime)) && !s.names[c.Name]
}

// headAfter is the header of a listing of dir that begins now. Its time is later than that of the listing before.
func (l *Syncer) headAfter(dir *metastore.Inode) metastore.Header {
	h := l.leader.Header()
	if !refresh.InFuture(dir.SyncTime, l.now()) {
		h.Time = max(h.Time, dir.SyncTime+1)
	}
	return h
}

// finish tells the last entries of the directory r, and what its listing lacks.
func (l *Syncer) finish(ctx context.Context, look *writeback.Look, r metastore.Resolution, last metastore.LoadEntries, seen *seenEntries) error {
	here := make(map[string]bool, len(last.Entries))
	if seen.before {
		for _, e := range last.Entries {
			here[e.Name] = true
		}
	}
	for after, full := "", seen.before; full; {
		children, err := l.store.List(r.Inode.ID, after, listPage)
		if err != nil {
			return err
		}
		for i := range children {
			if c := &children[i]; !here[c.Name] && seen.lacks(c, last.Time, l.now()) {
				last.Gone = append(last.Gone, metastore.Gone{Name: c.Name, ID: c.ID})
			}
		}
		if full = len(children) == listPage; full {
			after = children[len(children)-1].Name
		}
		if len(last.Entries)+len(last.Gone) >= 2*listPage {
			if err := l.LoadEntries(ctx, look, r, last); err != nil {
				return err
			}
			last.Entries, last.Gone = nil, nil
		}
	}
	last.Final = true
	return l.LoadEntries(ctx, look, r, last)
}
