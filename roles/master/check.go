package master

import (
	"errors"
	"io/fs"

	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/membership"
	"goosefs/roles/master/offline"
)

// Check returns the error with which [Start] would refuse the folders, and what they hold. It changes nothing: a master may be at work there.
func Check(o Options) (j offline.Journal, err error) {
	self, err := o.self()
	if err != nil || offline.AsideOrdered(o.JournalDir) {
		return j, err
	}
	id, born, err := raftlog.Inspect(o.JournalDir)
	if errors.Is(err, fs.ErrNotExist) || !born && err == nil {
		j.Stranded = !errors.Is(metastore.CheckFormat(o.MetaDir), fs.ErrNotExist)
		return j, nil
	}
	if err != nil {
		return j, err
	}
	j.Cluster = membership.ClusterName(id.ClusterID)
	j.Unused = func(users ...string) bool {
		return offline.Small(o.JournalDir, o.MetaDir, func(store *metastore.Store) (unused bool) {
			for _, user := range append(users, o.User) {
				unused = unused || offline.Unused(store, user, o.RootUFS)
			}
			return unused
		})
	}
	members, err := raftlog.Check(o.JournalDir, self.Journal)
	for _, m := range members {
		j.Members = append(j.Members, m.Address)
		j.Moved = j.Moved || err != nil && m.ID == id.ID && m.Address != self.Journal
	}
	if err != nil {
		return j, err
	}
	if err := metastore.CheckFormat(o.MetaDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return j, err
	}
	return j, checkInService(o.JournalDir)
}
