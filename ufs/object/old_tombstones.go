package object

import (
	"context"
	"net/url"
	"strconv"
	"strings"
	"sync"

	"goosefs/ufs"
)

// MinIO keeps no versions of keys that end in a slash. Release 0.5 wrote the metadata of a marker that it removed there to a tombstone: a
// hidden key in the mount's root, which it deleted at once. Each makes listings of that root dearer until its version expires, so none is
// written any more. Those that exist still give the past its empty directories and modes.
const (
	tombstonePrefix = ".goosefs-removed-"
	markerKeyKey    = "Goosefs-Marker"      // in a tombstone's metadata: the marker's key below the tombstone's directory, escaped
	markerTimeKey   = "Goosefs-Marker-Time" // and when it was written, in seconds
)

// addTombstones adds the markers of a tree that were removed after the instant. Mounts above the tree may have done that, too.
func (u *UFS) addTombstones(ctx context.Context, dir string, then past) error {
	prefix := u.folder(dir)
	for end := range prefix {
		if end == 0 || prefix[end-1] == '/' {
			if err := u.eachVersion(ctx, dir, prefix[:end]+tombstonePrefix, then.add); err != nil && !ufs.Refused(err) {
				return err
			}
		}
	}
	var tombstones []listed
	for key, next := range then.next {
		if isTombstone(key) {
			tombstones = append(tombstones, next)
		}
	}
	var mu sync.Mutex
	return inParallel(ctx, u, tombstones, func(ctx context.Context, tombstone listed) error {
		o, err := u.headVersion(ctx, dir, tombstone)
		if err != nil && !unreadable(err) {
			return err
		}
		marker, _ := url.QueryUnescape(o.Metadata[markerKeyKey])
		key := strings.TrimSuffix(tombstone.key, ufs.Base(tombstone.key)) + marker
		written, err := strconv.ParseInt(o.Metadata[markerTimeKey], 10, 64)
		if err != nil || !strings.HasPrefix(key, prefix) || !strings.HasSuffix(key, "/") {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		if then.noteNext(key, tombstone); written <= then.at.Unix() {
			then.keys[key] = pastKey{listed: tombstone}
		}
		return nil
	})
}

func isTombstone(key string) bool {
	return strings.HasPrefix(ufs.Base(key), tombstonePrefix) && ufs.IsStaged(ufs.Base(key))
}
