package object

import (
	"context"
	"strings"
	"sync"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Some stores answer a HEAD with the present state of a key, but list it as it was a while ago. A mount of such a store notes each
// key that it changes (recent.go), and compares every page of a listing with these notes (correct.go). Where the two differ, a HEAD
// decides, since another program may have changed the key again. So a listing that is up to date costs no further request, and the
// rest of this package sees its own changes as if the store were consistent.

// Consistency says how soon the listings of a store show a change.
type Consistency int

const (
	// CurrentListings show it at once.
	CurrentListings Consistency = iota
	// UnknownListings are corrected for the mount's own changes.
	UnknownListings
	// LateListings are known to lag. They are corrected too, and a HEAD confirms each lookup and each object that is to be removed.
	LateListings
)

var _ ufs.LateLister = (*UFS)(nil)

// ListsLate implements [ufs.LateLister].
func (u *UFS) ListsLate() bool { return u.opt.Listings == LateListings }

// Recheck implements [ufs.LateLister].
func (u *UFS) Recheck(names ...string) {
	for _, name := range names {
		u.noteKey(recentKey{key: u.key(name), presence: uncertain}, nil)
	}
}

// changedNames collects names for [UFS.TakeChanged].
type changedNames struct {
	mu struct {
		sync.Mutex
		wanted bool
		names  []string
	}
}

func (c *changedNames) add(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.wanted {
		c.mu.names = append(c.mu.names, name)
	}
}

// TakeChanged implements [ufs.LateLister].
func (u *UFS) TakeChanged() (names []string) {
	c := &u.changed
	c.mu.Lock()
	defer c.mu.Unlock()
	names, c.mu.names, c.mu.wanted = c.mu.names, nil, true
	return names
}

// Exists implements [ufs.LateLister].
func (u *UFS) Exists(ctx context.Context, name string, dir bool) (bool, error) {
	const op = "stat"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return false, err
	}
	if !dir {
		o, err := u.observe(ctx, op, u.key(name))
		return o.Key != "", err
	}
	marker, err := u.observe(ctx, op, u.folder(name))
	if marker.Key != "" || err != nil {
		return err == nil, err
	}
	keys, _, _, err := u.page(ctx, op, name, query{prefix: u.folder(name), flat: true, most: 1, confirm: true})
	if len(keys) > 0 || err != nil {
		return err == nil, err
	}
	marker, err = u.folderMarker(ctx, op, name)
	return marker.Key != "", err
}

func (u *UFS) noteKey(k recentKey, replaces func(old recentKey) bool) {
	if u.opt.Listings != CurrentListings {
		u.recent.note(k, replaces)
	}
}

// noteWrite records the outcome of a request that gives a name an object. The ETag may be empty.
func (u *UFS) noteWrite(name, etag string, err error) {
	if err == nil {
		u.writes.note(name, u.opt.WriteInterval)
	}
	u.noteOutcome(recentKey{key: u.key(name), presence: present, etag: strings.Trim(etag, `"`)}, err)
}

// noteRemoval records the outcome of a request that removes a key.
func (u *UFS) noteRemoval(key string, err error) {
	u.noteOutcome(recentKey{key: key, presence: absent}, err)
}

func (u *UFS) noteOutcome(intended recentKey, err error) {
	switch {
	case err == nil:
		u.noteKey(intended, nil)
	case ufs.Retryable(err) || ufs.Errno(err) == syscall.ECANCELED:
		u.noteKey(recentKey{key: intended.key, presence: uncertain}, nil)
	default:
		return
	}
	u.changed.add(strings.TrimPrefix(intended.key, u.prefix))
}

// noteVacated records that a directory loses keys, and so may vanish, with the directories in it that lead to these keys.
func (u *UFS) noteVacated(dir string, keys ...store.Object) {
	top := u.folder(dir)
	seen := map[string]bool{top: true}
	for _, o := range keys {
		for i := len(top); i < len(o.Key); i++ {
			if o.Key[i] == '/' {
				seen[o.Key[:i+1]] = true
			}
		}
	}
	for folder := range seen {
		u.noteKey(recentKey{key: folder, presence: vacated}, func(old recentKey) bool { return old.presence == vacated })
		u.changed.add(strings.TrimPrefix(folder, u.prefix))
	}
}

// observe looks a key up by a HEAD, and notes what it finds. It describes the object as a listing would; the Key is empty if there
// is none.
func (u *UFS) observe(ctx context.Context, op, key string) (store.Object, error) {
	before := u.recent.revision()
	o, err := u.head(ctx, op, strings.TrimPrefix(key, u.prefix))
	found := recentKey{key: key, presence: present, etag: o.ETag}
	switch {
	case err == nil:
		o.Key = key
	case ufs.Errno(err) == syscall.ENOENT:
		o, found = store.Object{}, recentKey{key: key, presence: absent}
	default:
		return store.Object{}, err
	}
	u.noteKey(found, func(old recentKey) bool { return old.last <= before }) // else a request has changed it meanwhile
	return o, nil
}
