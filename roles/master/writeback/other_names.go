package writeback

import (
	"path"
	"sync"

	"goosefs/metastore"
	"goosefs/ufs"
)

// otherNames has the namespace learn that an edit in place has changed a file under its other names, too. Those are files of their own
// there, and nothing leads from one to the other. So all known files of the mount are searched, once for all edits that have gathered.
type otherNames struct {
	mu     sync.Mutex
	edited map[int64]map[string]bool // by mount, while it is searched: the [ufs.HardLinker.FileOf] of what the next search looks for
}

// searchPage is how many entries a search reads at once.
const searchPage = 1000

func (l *Log) refreshOtherNames(m metastore.Mount, linker ufs.HardLinker, edited ufs.Version) {
	o := &l.otherNames
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.edited[m.ID] == nil {
		o.edited[m.ID] = map[string]bool{}
		l.running.Go(func() {
			for files := o.take(m.ID); files != nil; files = o.take(m.ID) {
				if r, _ := l.Store.Resolve(m.Path); r.Inode != nil {
					l.syncMatching(m.Path, r.Inode.ID, func(v ufs.Version) bool { return files[linker.FileOf(v)] })
				}
			}
		})
	}
	o.edited[m.ID][linker.FileOf(edited)] = true
}

// take returns what has gathered for a mount. With nil its search ends.
func (o *otherNames) take(mount int64) map[string]bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	files := o.edited[mount]
	if len(files) == 0 {
		delete(o.edited, mount)
		return nil
	}
	o.edited[mount] = map[string]bool{}
	return files
}

// syncMatching compares the stored files below a directory with their store, if their versions match. What fails is left to the next refresh.
func (l *Log) syncMatching(dir string, id int64, matches func(ufs.Version) bool) {
	for after := ""; l.ctx.Err() == nil; {
		page, _ := l.Store.List(id, after, searchPage)
		for _, n := range page {
			switch after = n.Name; {
			case n.Dir && n.MountID == 0:
				l.syncMatching(path.Join(dir, n.Name), n.ID, matches)
			case !n.Dir && n.Persistence == metastore.Persisted && matches(ufs.Version(n.Version)):
				_ = l.SyncPath(l.ctx, path.Join(dir, n.Name))
			}
		}
		if len(page) < searchPage {
			return
		}
	}
}
