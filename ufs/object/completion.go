package object

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Amazon dates an object of several parts by the start of its upload, so the past would show it too early. Its metadata is fixed at that
// start, too. So where a version has got such a time, the time of its completion goes into the name of a hidden empty key beside it, which
// is deleted at once. That completion note stays among the old versions for as long as the bucket keeps a past, needs no further right, and
// leaves the object alone.
const completionPrefix = ".goosefs-done-"

// completionsOf returns what the names of the completion notes of a file begin with. A note goes on with its version and its time.
func completionsOf(name string) string {
	return path.Join(ufs.Parent(name), completionPrefix+shortHash(ufs.Base(name)))
}

func shortHash(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

// completionOf returns what the key of a version's note begins with.
func completionOf(key, versionID string) string {
	return strings.TrimSuffix(key, ufs.Base(key)) + completionsOf(ufs.Base(key)) + "-" + shortHash(versionID)
}

// parseCompletion splits the key of a note into its [completionOf] and its time.
func parseCompletion(key string) (of string, at time.Time, ok bool) {
	if base := ufs.Base(key); !strings.HasPrefix(base, completionPrefix) || !ufs.IsStaged(base) {
		return "", at, false
	}
	cut := strings.LastIndexByte(key, '-')
	seconds, err := strconv.ParseInt(strings.TrimSuffix(key[cut+1:], path.Ext(key)), 10, 64)
	return key[:cut], time.Unix(seconds, 0), err == nil
}

// noteCompletion notes the end of the upload that has just made a version, if that needs it. A failure only costs the past its precision.
func (u *uploader) noteCompletion(ctx context.Context, op, name string, made store.Object) {
	if made.VersionID == "" || made.VersionID == nullID || !madeOfParts(made.ETag) || u.notesStay.Load() {
		return
	}
	o, err := u.head(ctx, op, name)
	if err != nil || o.VersionID != made.VersionID || made.LastModified.Sub(o.LastModified) <= time.Second {
		return
	}
	note := fmt.Sprintf("%s-%d%s", completionOf(name, made.VersionID), made.LastModified.Unix(), path.Ext(ufs.Staged(name, 0)))
	err = u.do(ctx, op, note, func(ctx context.Context) error {
		_, err := u.store.Put(ctx, u.key(note), withMD5(nil), store.Properties{}, store.Condition{})
		return err
	})
	if !ufs.Refused(err) { // also after an answer that was lost
		removal := u.remover.remove(context.WithoutCancel(ctx), op, note)
		if u.notesStay.Store(ufs.Refused(removal)); err == nil {
			err = removal
		}
	}
	if err != nil {
		u.warn("cannot note the end of a large file's upload: --at may show such files too early", "bucket", u.opt.Bucket, "err", err)
	}
}

// madeOfParts reports whether an ETag is that of an upload in parts: a checksum, a hyphen and their number.
func madeOfParts(etag string) bool {
	_, count, found := strings.Cut(etag, "-")
	_, err := strconv.Atoi(count)
	return found && err == nil
}

// dropUnfinished replaces each version of the past whose upload was completed after the instant with the one before it. The past must
// have been given the completion notes.
func (hs *history) dropUnfinished(ctx context.Context, then past) error {
	var mu sync.Mutex
	doubtful := maps.Clone(then.keys)
	maps.DeleteFunc(doubtful, func(_ string, k pastKey) bool { return !k.exists() || !madeOfParts(k.etag) })
	return inParallel(ctx, hs.Link(), slices.Collect(maps.Keys(doubtful)), func(ctx context.Context, key string) error {
		name, k, unfinished := strings.TrimPrefix(key, hs.prefix), doubtful[key], map[string]bool{}
		for k.exists() && madeOfParts(k.etag) {
			if completed, err := hs.completedAt(ctx, then, name, k.id); err != nil {
				return err
			} else if !completed.After(then.at) {
				break
			}
			unfinished[k.id] = true
			earlier := newPast(then.at)
			err := hs.eachVersionOf(ctx, name, func(o store.Object) {
				if !unfinished[o.VersionID] {
					earlier.add(o)
				}
			})
			if err != nil {
				return err
			}
			k = earlier.keys[key]
			k.dated = true
		}
		mu.Lock()
		defer mu.Unlock()
		then.keys[key] = k
		return nil
	})
}

// completedAt returns the time in the note or the tag of a version; zero if it has none, or the store does not show it.
func (hs *history) completedAt(ctx context.Context, then past, name, versionID string) (time.Time, error) {
	if at, noted := then.completed[completionOf(hs.key(name), versionID)]; noted {
		return at, nil
	}
	return hs.describer.taggedCompletion(ctx, name, versionID)
}

// MinIO keeps no versions of keys that end in a slash. Release 0.5 wrote the metadata of a marker that it removed there to a tombstone: a
// hidden key in the mount's root, which it deleted at once. Each makes listings of that root dearer until its version expires, so none is
// written any more. Those that exist still give the past its empty directories and modes.
const (
	tombstonePrefix = ".goosefs-removed-"
	markerKeyKey    = "Goosefs-Marker"      // in a tombstone's metadata: the marker's key below the tombstone's directory, escaped
	markerTimeKey   = "Goosefs-Marker-Time" // and when it was written, in seconds
)

// addTombstones adds the markers of a tree that were removed after the instant. Mounts above the tree may have done that, too.
func (hs *history) addTombstones(ctx context.Context, dir string, then past) error {
	prefix := hs.folder(dir)
	for end := range prefix {
		if end == 0 || prefix[end-1] == '/' {
			if err := hs.eachVersion(ctx, dir, prefix[:end]+tombstonePrefix, then.add); err != nil && !ufs.Refused(err) {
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
	return inParallel(ctx, hs.Link(), tombstones, func(ctx context.Context, tombstone listed) error {
		o, err := hs.headVersion(ctx, dir, tombstone)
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
