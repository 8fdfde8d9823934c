package metasync

import (
	"testing"
	"time"

	"goosefs/metastore"
)

// standby is a master that does not lead.
type standby struct{ Leader }

func (standby) Refresher() *Refresher { return nil }

// What must be asked of the under file system before an answer about a path can be believed.
func TestDecideStat(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	ago := func(d time.Duration) int64 { return now.Add(-d).UnixMilli() }
	mount := metastore.Mount{ID: 1}
	file := &metastore.Inode{Persistence: metastore.Persisted, SyncTime: ago(10 * time.Second)}
	dir := &metastore.Inode{Dir: true, Persistence: metastore.Persisted}
	listed := metastore.Inode{Dir: true, Persistence: metastore.Persisted, ChildrenLoaded: true, SyncTime: ago(10 * time.Second)}
	for _, c := range []struct {
		what string
		r    metastore.Resolution
		max  MaxAge
		want syncNeed
	}{
		{"nothing is mounted", metastore.Resolution{Deepest: *dir}, 0, upToDate},
		{"a name below a file", metastore.Resolution{Mount: mount, Deepest: *file}, 0, upToDate},
		{"a name in a directory that was never listed", metastore.Resolution{Mount: mount, Deepest: *dir}, AnyAge, syncMissing},
		{"the same, not to be asked for", metastore.Resolution{Mount: mount, Deepest: *dir}, CachedOnly, upToDate},
		{"a name not in the listing", metastore.Resolution{Mount: mount, Deepest: listed}, AnyAge, upToDate},
		{"a name not in a young listing", metastore.Resolution{Mount: mount, Deepest: listed}, MaxAge(11 * time.Second), upToDate},
		{"a name not in an old listing", metastore.Resolution{Mount: mount, Deepest: listed}, MaxAge(10 * time.Second), syncMissing},
		{"a name in a directory that is only here", metastore.Resolution{Mount: mount, Deepest: metastore.Inode{Dir: true}}, MaxAge(1), upToDate},
		{"the same, as it is now", metastore.Resolution{Mount: mount, Deepest: metastore.Inode{Dir: true}}, 0, syncMissing},
		{"a name in a mount point that was never listed", metastore.Resolution{Mount: mount, Deepest: metastore.Inode{Dir: true, MountID: 1}}, AnyAge, syncMissing},
		{"a known file, any age", metastore.Resolution{Mount: mount, Inode: file}, AnyAge, upToDate},
		{"a known file, young enough", metastore.Resolution{Mount: mount, Inode: file}, MaxAge(11 * time.Second), upToDate},
		{"a known file, too old", metastore.Resolution{Mount: mount, Inode: file}, MaxAge(10 * time.Second), syncInode},
		{"a known file, as it is now", metastore.Resolution{Mount: mount, Inode: file}, 0, syncInode},
		{"a file that is only here", metastore.Resolution{Mount: mount, Inode: &metastore.Inode{}}, 0, upToDate},
		{"a known directory", metastore.Resolution{Mount: mount, Inode: dir}, MaxAge(time.Second), upToDate},
		{"a known directory, as it is now", metastore.Resolution{Mount: mount, Inode: dir}, 0, syncInode},
		{"a mount point", metastore.Resolution{Mount: mount, Inode: &metastore.Inode{Dir: true, Persistence: metastore.Persisted, MountID: 1}}, 0, upToDate},
	} {
		if got := decideStat(c.r, c.max, now); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}

func TestDecideList(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	mount := metastore.Mount{ID: 1}
	dir := func(n metastore.Inode) *metastore.Inode {
		n.Dir = true
		return &n
	}
	old := now.Add(-10 * time.Second).UnixMilli()
	for _, c := range []struct {
		what  string
		mount metastore.Mount
		n     *metastore.Inode
		max   MaxAge
		want  bool
	}{
		{"nothing is there", mount, nil, 0, false},
		{"a file", mount, &metastore.Inode{Persistence: metastore.Persisted}, 0, false},
		{"nothing is mounted", metastore.Mount{}, dir(metastore.Inode{Persistence: metastore.Persisted}), 0, false},
		{"never listed", mount, dir(metastore.Inode{Persistence: metastore.Persisted}), AnyAge, true},
		{"never listed, not to be asked for", mount, dir(metastore.Inode{Persistence: metastore.Persisted}), CachedOnly, false},
		{"only here", mount, dir(metastore.Inode{}), 0, false},
		{"a mount's root", mount, dir(metastore.Inode{MountID: 1}), AnyAge, true},
		{"listed", mount, dir(metastore.Inode{Persistence: metastore.Persisted, ChildrenLoaded: true, SyncTime: old}), AnyAge, false},
		{"listed lately", mount, dir(metastore.Inode{Persistence: metastore.Persisted, ChildrenLoaded: true, SyncTime: old}), MaxAge(11 * time.Second), false},
		{"listed long ago", mount, dir(metastore.Inode{Persistence: metastore.Persisted, ChildrenLoaded: true, SyncTime: old}), MaxAge(9 * time.Second), true},
		{"as it is now", mount, dir(metastore.Inode{Persistence: metastore.Persisted, ChildrenLoaded: true, SyncTime: now.UnixMilli()}), 0, true},
		{"the same, listed twice in this millisecond", mount, dir(metastore.Inode{Persistence: metastore.Persisted, ChildrenLoaded: true, SyncTime: now.UnixMilli() + 1}), 0, true},
		{"listed by a clock that was an hour ahead", mount, dir(metastore.Inode{Persistence: metastore.Persisted, ChildrenLoaded: true, SyncTime: now.Add(time.Hour).UnixMilli()}), MaxAge(time.Minute), true},
		{"listed by a clock that was a little ahead", mount, dir(metastore.Inode{Persistence: metastore.Persisted, ChildrenLoaded: true, SyncTime: now.UnixMilli() + 1}), MaxAge(time.Minute), false},
	} {
		if got := decideList(metastore.Resolution{Mount: c.mount, Inode: c.n}, c.max, now); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}

func TestLookupTarget(t *testing.T) {
	for _, c := range []struct {
		what                syncNeed
		path, deepest, want string
	}{
		{syncMissing, "/a/b/c", "/", "/a"},
		{syncMissing, "/a/b/c", "/a", "/a/b"},
		{syncMissing, "/a", "/", "/a"},
		{syncInode, "/a/b", "/a/b", "/a/b"},
	} {
		if got := c.what.target(metastore.Resolution{Path: c.path, DeepestPath: c.deepest}); got != c.want {
			t.Errorf("%s from %s: %s, want %s", c.path, c.deepest, got, c.want)
		}
	}
}

// When a listing is an answer, after a look at what was before.
func TestAnswers(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	dir := func(id int64, loaded bool) *metastore.Inode {
		n := &metastore.Inode{ID: id, Dir: true, Persistence: metastore.Persisted, ChildrenLoaded: loaded}
		if loaded {
			n.SyncTime = now.Add(-10 * time.Second).UnixMilli()
		}
		return n
	}
	file := &metastore.Inode{ID: 9, Persistence: metastore.Persisted}
	for _, c := range []struct {
		what      string
		before, n *metastore.Inode
		max       MaxAge
		want      bool
	}{
		{"loaded", dir(1, false), dir(1, true), AnyAge, true},
		{"as it is now", dir(1, true), dir(1, true), 0, true},
		{"something was forgotten", dir(1, true), dir(1, false), AnyAge, false},
		{"the same, as it is now", dir(1, true), dir(1, false), 0, false},
		{"the same, not to be asked for", dir(1, true), dir(1, false), CachedOnly, true},
		{"another one that is known as well", dir(1, false), dir(2, true), AnyAge, true},
		{"another one, too old", dir(1, false), dir(2, true), MaxAge(9 * time.Second), false},
		{"another one, as it is now", dir(1, true), dir(2, true), 0, false},
		{"another one that was never listed", dir(1, true), dir(2, false), AnyAge, false},
		{"a file", dir(1, true), file, 0, true},
		{"nothing", nil, nil, 0, true},
		{"gone", dir(1, true), nil, 0, false},
		{"it came", nil, dir(1, true), 0, false},
		{"it came, loaded", nil, dir(1, true), AnyAge, true},
	} {
		before := metastore.Resolution{Mount: metastore.Mount{ID: 1}, Inode: c.before, Deepest: *dir(7, true)}
		r := metastore.Resolution{Mount: metastore.Mount{ID: 1}, Inode: c.n, Deepest: *dir(7, true)}
		l := &Syncer{leader: standby{}, now: func() time.Time { return now }}
		if got := l.listingValid(before, r, c.max); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}
