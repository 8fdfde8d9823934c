package metasync

import (
	"context"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
	"goosefs/ufs"
)

// description is a request for the attributes that a bucket keeps of some entries of a directory. Each may cost a request.
type description struct {
	dir       metastore.Resolution
	began     time.Time // of the listing or lookup that the entries are from
	lookup    bool      // a listing shows no time of a directory, so only a lookup reads a known one again
	knownOnly bool
}

// describe adds the attributes to entries, unless the namespace has them already.
func (l *Syncer) describe(ctx context.Context, u ufs.UFS, d description, infos []ufs.Info) error {
	keeper := ufs.KeeperOf(u)
	if keeper == nil {
		return nil
	}
	return keeper.Describe(ctx, d.dir.Rel, infos, d.began, func(info ufs.Info) bool { return l.lacksDescription(d, info) })
}

// countDescriptions returns for how many files describe would make a request.
func (l *Syncer) countDescriptions(ctx context.Context, u ufs.UFS, d description, infos []ufs.Info) (files int, err error) {
	if keeper := ufs.KeeperOf(u); keeper != nil {
		err = keeper.Describe(ctx, d.dir.Rel, infos, d.began, func(info ufs.Info) bool {
			if !info.Dir && l.lacksDescription(d, info) {
				files++
			}
			return false
		})
	}
	return files, err
}

func (l *Syncer) lacksDescription(d description, info ufs.Info) bool {
	r, err := l.store.Resolve(metastore.ChildPath(d.dir.Path, info.Name))
	if err != nil || r.Pending {
		return false
	}
	return r.Inode == nil && !d.knownOnly || r.Inode != nil && diff.NeedsDescription(r.Inode, info, d.lookup)
}
