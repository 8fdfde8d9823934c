package object

import (
	"context"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// A HEAD shows neither the ACL of an object nor its tags, so each takes a request of its own. Those have no condition. But the write that
// follows is held to the version that the HEAD has shown. A store that has none of them is asked once.

// withCarried adds the ACL and the tags to an object that a HEAD has described.
func (u *UFS) withCarried(ctx context.Context, op, name string, o store.Object) (store.Object, error) {
	o, err := u.withACL(ctx, op, name, "", o)
	if err != nil {
		return o, err
	}
	return u.withTags(ctx, op, name, o)
}

// withACL adds the ACL of a version, or with an empty id of the current one.
func (u *UFS) withACL(ctx context.Context, op, name, versionID string, o store.Object) (store.Object, error) {
	reader, able := u.store.(store.ACLReader)
	if !able || u.acls.lacked.Load() {
		return o, nil
	}
	err := u.do(ctx, op, name, func(ctx context.Context) (err error) {
		o.ACL, err = reader.ACL(ctx, u.key(name), versionID)
		return err
	})
	if unsupported(err) {
		u.acls.learn(false)
	} else if ufs.Errno(err) != syscall.ENOENT { // the write finds out
		return o, err
	}
	return o, nil
}

// unsupported reports whether a store objects to a kind of request, whoever makes it.
func unsupported(err error) bool { return ufs.Refused(err) && ufs.Errno(err) != syscall.EACCES }

// withTags adds the tags, unless the object has been given some. It fails if the object has tags that the keys may not read.
func (u *UFS) withTags(ctx context.Context, op, name string, o store.Object) (store.Object, error) {
	if o.Tags != nil || !o.Tagged && (!u.opt.HidesTags || u.tagCounts.seen.Load()) {
		return o, nil
	}
	tags, err := u.allTags(ctx, op, name)
	switch {
	case err == nil || unsupported(err) && !o.Tagged:
		if o.Tagged || len(tags) == 0 {
			u.tagCounts.learn(true)
		}
	case ufs.Errno(err) == syscall.ENOENT:
	case !ufs.Refused(err):
		return o, err
	default:
		if tagged, failed := u.hasUnreadTags(ctx, op, name, o); failed != nil {
			return o, failed
		} else if tagged && !u.hasOnlyOwnTag(ctx, u.key(name), o.VersionID) {
			return o, err
		}
	}
	if tags = userTags(tags); len(tags) > 0 {
		o.Tags = tags
	}
	return o, nil
}

// hasUnreadTags reports whether an object has tags, for keys that may not read them. Amazon shows those keys no count. But it denies them
// the copy of an object with tags. So it is asked for one whose condition cannot hold.
func (u *UFS) hasUnreadTags(ctx context.Context, op, name string, o store.Object) (tagged bool, err error) {
	if o.Tagged {
		return true, nil
	}
	err = u.do(ctx, op, name, func(ctx context.Context) error {
		unmet := store.Ref{Key: u.key(name), ETag: strings.Repeat("0", 32)}
		_, err := u.store.Copy(ctx, unmet, unmet.Key, u.copyOf(o, name), store.Condition{})
		tagged = store.Details(err).Denied.Name != ""
		return err
	})
	if ufs.Retryable(err) || ctx.Err() != nil {
		return false, err
	}
	return tagged, nil
}
