package object

import (
	"context"
	"strconv"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Release 0.6 stored the time at which an upload was completed in a tag, and not in a completion note. Every later copy of such an object
// needs two more rights. The tags are still read, and hidden from users.
const completedTag = "goosefs-completed" // seconds since 1970, by the store's clock

// userTags returns tags without goosefs's own.
func userTags(tags map[string]string) map[string]string {
	delete(tags, completedTag)
	return tags
}

// hasOnlyOwnTag reports whether a version is known to have [completedTag], and no other.
func (u *UFS) hasOnlyOwnTag(ctx context.Context, key, versionID string) bool {
	tagger, able := u.store.(store.Tagger)
	if !able || versionID == "" {
		return false
	}
	tags, err := tagger.Tags(ctx, key, versionID)
	return err == nil && len(tags) == 1 && tags[completedTag] != ""
}

// taggedCompletion returns the time in the tag of a version; zero if it has none, or the store does not show it.
func (u *UFS) taggedCompletion(ctx context.Context, name, versionID string) (time.Time, error) {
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
