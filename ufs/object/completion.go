package object

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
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
func (u *UFS) noteCompletion(ctx context.Context, op, name string, made store.Object) {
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
		removal := u.remove(context.WithoutCancel(ctx), op, note)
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
func (u *UFS) dropUnfinished(ctx context.Context, then past) error {
	var mu sync.Mutex
	doubtful := maps.Clone(then.keys)
	maps.DeleteFunc(doubtful, func(_ string, k pastKey) bool { return !k.exists() || !madeOfParts(k.etag) })
	return inParallel(ctx, u, slices.Collect(maps.Keys(doubtful)), func(ctx context.Context, key string) error {
		name, k, unfinished := strings.TrimPrefix(key, u.prefix), doubtful[key], map[string]bool{}
		for k.exists() && madeOfParts(k.etag) {
			if completed, err := u.completedAt(ctx, then, name, k.id); err != nil {
				return err
			} else if !completed.After(then.at) {
				break
			}
			unfinished[k.id] = true
			earlier := newPast(then.at)
			err := u.eachVersionOf(ctx, name, func(o store.Object) {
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
func (u *UFS) completedAt(ctx context.Context, then past, name, versionID string) (time.Time, error) {
	if at, noted := then.completed[completionOf(u.key(name), versionID)]; noted {
		return at, nil
	}
	return u.taggedCompletion(ctx, name, versionID)
}

// This file reads and removes what workers of journal formats up to 7 have left in buckets. They kept a file under a staged name until it was
// complete: a short one itself, and for a long one a [note] of its unfinished upload.

// lengthKey is the metadata by which a note is known.
const lengthKey = "Goosefs-Length"

// stagedVersion is the version that their masters stored for such a file before they gave it its name.
func stagedVersion(size int64, token string) ufs.Version {
	return pin{size: size, etag: "staged-" + token}.version()
}

// readNote reads the note under a staged name; nil if the object itself is there.
func (u *UFS) readNote(ctx context.Context, op, staged string) (n *note, err error) {
	err = u.do(ctx, op, staged, func(ctx context.Context) error {
		n = nil
		body, err := u.store.Get(ctx, store.Ref{Key: u.key(staged)}, store.Range{})
		if err != nil {
			return err
		}
		defer body.Close()
		if body.Object.Metadata[lengthKey] == "" {
			return nil
		}
		text, err := io.ReadAll(body)
		if err != nil {
			return err
		}
		n = &note{}
		return json.Unmarshal(text, n)
	})
	return n, err
}

// discard removes a staged object, and aborts the upload that it names.
func (u *UFS) discard(ctx context.Context, op, staged string) error {
	n, err := u.readNote(ctx, op, staged)
	if err != nil {
		return err
	}
	if n != nil {
		if err := u.forget(ctx, n.Name, n.Upload); err != nil {
			return err
		}
	}
	return u.remove(ctx, op, staged)
}
