package object

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

// markerHistory makes up for MinIO, which keeps no versions of keys that end in a slash: the past would lack empty directories, and the
// modes of all that were removed. Before a marker goes, its metadata is written to a tombstone, a hidden key that is deleted at once. That
// leaves an old version, which expires like those of the files. Tombstones are in the mount's root, because MinIO goes on listing a
// directory in which a deleted key has versions.
type markerHistory struct {
	lacking atomic.Bool // the store is MinIO

	mu        sync.Mutex
	versioned bool
	asked     time.Time
}

const (
	tombstonePrefix = ".goosefs-removed-"
	markerKeyKey    = "Goosefs-Marker"      // in a tombstone's metadata: the marker's key below the tombstone's directory, escaped
	markerTimeKey   = "Goosefs-Marker-Time" // and when it was written, in seconds
)

func (u *UFS) needsTombstones(ctx context.Context) bool {
	h := &u.markerHistory
	if !h.lacking.Load() || !u.KeepsAttributes() {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.asked) > time.Minute {
		if state, err := u.versioning(ctx, ""); err == nil || ufs.Refused(err) {
			h.versioned, h.asked = state.Enabled, time.Now()
		}
	}
	return h.versioned
}

// leaveTombstones is called before keys are removed. A failure does not hold up the removal.
func (u *UFS) leaveTombstones(ctx context.Context, keys ...store.Object) {
	var markers []string
	for _, o := range keys {
		if strings.HasSuffix(o.Key, "/") && !isMark(o.Key) {
			markers = append(markers, strings.TrimPrefix(o.Key, u.prefix))
		}
	}
	if len(markers) == 0 || !u.needsTombstones(ctx) {
		return
	}
	if err := inParallel(ctx, u, markers, u.leaveTombstone); err != nil {
		u.warn("the bucket's past will lack the mode of a removed directory", "bucket", u.opt.Bucket, "err", err)
	}
}

func (u *UFS) leaveTombstone(ctx context.Context, marker string) error {
	const op = "remove"
	o, err := u.head(ctx, op, marker)
	if unreadable(err) {
		return nil
	} else if err != nil {
		return err
	}
	name, options := fmt.Sprintf("%s%x.staged", tombstonePrefix, sha256.Sum256([]byte(marker))), u.put("")
	for key, value := range o.Metadata {
		options.Metadata[key] = value
	}
	options.Metadata[markerKeyKey], options.Metadata[markerTimeKey] = url.QueryEscape(marker), strconv.FormatInt(o.LastModified.Unix(), 10)
	err = u.do(ctx, op, name, func(ctx context.Context) error {
		_, err := u.store.Put(ctx, u.key(name), withMD5(nil), options, store.Condition{})
		return err
	})
	if err != nil {
		return err
	}
	return u.remove(ctx, op, name)
}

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
