package object

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

// Amazon dates an object of several parts by the start of its upload, so the past would show it too early. Its metadata is fixed at that
// start, too. So where a version has got such a time, the time of its completion goes into a tag, which costs no key and expires with it.
// A copy inherits the tag, which is then older than the copy, and says nothing.

// completedTag holds seconds since 1970, by the store's clock.
const completedTag = "goosefs-completed"

// noteCompletion tags a version that an upload has just made, if it needs that. A failure only costs the past its precision.
func (u *UFS) noteCompletion(ctx context.Context, op, name string, made store.Object) {
	tagger, able := u.store.(store.Tagger)
	if !able || made.VersionID == "" || made.VersionID == nullID || !madeOfParts(made.ETag) {
		return
	}
	err := u.do(ctx, op, name, func(ctx context.Context) error {
		o, err := u.store.Head(ctx, u.key(name), made.VersionID)
		if err != nil || made.LastModified.Sub(o.LastModified) <= time.Second {
			return err
		}
		tags := map[string]string{}
		if o.Tagged {
			if tags, err = tagger.Tags(ctx, u.key(name), made.VersionID); err != nil {
				return err
			}
		}
		tags[completedTag] = strconv.FormatInt(made.LastModified.Unix(), 10)
		return tagger.SetTags(ctx, u.key(name), made.VersionID, tags)
	})
	if err != nil {
		u.warn("cannot tag a large file with the end of its upload: --at may show it too early; that needs the right s3:PutObjectVersionTagging", "bucket", u.opt.Bucket, "err", err)
	}
}

// madeOfParts reports whether an ETag is that of an upload in parts: a checksum, a hyphen and their number.
func madeOfParts(etag string) bool {
	_, count, found := strings.Cut(etag, "-")
	_, err := strconv.Atoi(count)
	return found && err == nil
}

// userTags returns tags without goosefs's own.
func userTags(tags map[string]string) map[string]string {
	delete(tags, completedTag)
	return tags
}

// dropUnfinished replaces each version of the past whose upload was completed after the instant with the one before it.
func (u *UFS) dropUnfinished(ctx context.Context, then past) error {
	var mu sync.Mutex
	doubtful := maps.Clone(then.keys)
	maps.DeleteFunc(doubtful, func(_ string, k pastKey) bool { return !k.exists() || !madeOfParts(k.etag) })
	return inParallel(ctx, u, slices.Collect(maps.Keys(doubtful)), func(ctx context.Context, key string) error {
		name, k, unfinished := strings.TrimPrefix(key, u.prefix), doubtful[key], map[string]bool{}
		for k.exists() && madeOfParts(k.etag) {
			if completed, err := u.completedAt(ctx, name, k.id); err != nil {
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

// completedAt returns the time in the tag of a version; zero if it has none, or the store does not show it.
func (u *UFS) completedAt(ctx context.Context, name, versionID string) (time.Time, error) {
	tagger, able := u.store.(store.Tagger)
	if !able {
		return time.Time{}, nil
	}
	var tags map[string]string
	err := u.do(ctx, "stat", name, func(ctx context.Context) (err error) {
		tags, err = tagger.Tags(ctx, u.key(name), versionID)
		return err
	})
	if err != nil && (ufs.Retryable(err) || ctx.Err() != nil) {
		return time.Time{}, err
	}
	if seconds, err := strconv.ParseInt(tags[completedTag], 10, 64); err == nil {
		return time.Unix(seconds, 0), nil
	}
	return time.Time{}, nil
}
