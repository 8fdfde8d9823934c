package object

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// clockError bounds the error of comparing a time of this host with an object's. Stores give their own time, and some the times of their
// objects, in whole seconds.
const clockError = 2 * time.Second

// ExistedAt reports for each file whether it existed at an instant of the store's clock. It asks for the versions of each key by itself,
// so it does not depend on the pages of a directory's listing.
func (u *UFS) ExistedAt(ctx context.Context, names []string, at time.Time) ([]bool, error) {
	return u.testEach(ctx, names, func(ctx context.Context, name string) (bool, error) { return u.existedDuring(ctx, name, at, at) })
}

// ExistedAround is ExistedAt for an instant of this host's clock. A file that was created or deleted too near to it to tell the order does
// not count. Where the store shows no reliable history, only the current object is evidence.
func (u *UFS) ExistedAround(ctx context.Context, names []string, at time.Time) ([]bool, error) {
	versioning, err := u.versioning(ctx, "")
	if ufs.Retryable(err) {
		return nil, err
	}
	hasHistory := err == nil && versioning.Enabled && !u.redates.Load() && !u.opt.Generations && !u.opt.UndatedDeletions
	from, to := u.clock.convert(at).Add(-clockError), u.clock.convert(at).Add(clockError)
	return u.testEach(ctx, names, func(ctx context.Context, name string) (bool, error) {
		if hasHistory {
			if existed, err := u.existedDuring(ctx, name, from, to); !ufs.Refused(err) {
				return existed, err
			}
		}
		o, err := u.head(ctx, "stat", name)
		if errno := ufs.Errno(err); errno == syscall.ENOENT || errno == syscall.ENOTDIR {
			return false, nil
		}
		return err == nil && !o.LastModified.After(from), err
	})
}

// testEach runs a test for several files concurrently. The result is false for a name that no object can have.
func (u *UFS) testEach(ctx context.Context, names []string, test func(context.Context, string) (bool, error)) ([]bool, error) {
	results := make([]bool, len(names))
	group, ctx := u.Link().Group(ctx)
	for i, name := range names {
		if u.CheckName("stat", name) != nil {
			continue
		}
		group.Go(func() (err error) {
			results[i], err = test(ctx, name)
			return err
		})
	}
	return results, group.Wait()
}

// existedDuring reports whether a file existed at from, and was not deleted until to.
func (u *UFS) existedDuring(ctx context.Context, name string, from, to time.Time) (bool, error) {
	key, then, deleted := u.key(name), newPast(from), false
	err := u.eachVersionOf(ctx, name, func(o store.Object) {
		then.add(o)
		deleted = deleted || o.IsDeleteMarker && o.LastModified.After(from) && !o.LastModified.After(to)
	})
	if err == nil && madeOfParts(then.keys[key].etag) {
		err = u.eachVersion(ctx, name, u.key(completionsOf(name)), then.add)
	}
	if err == nil {
		err = u.dropUnfinished(ctx, then)
	}
	return then.keys[key].exists() && !deleted, err
}

// MayHaveExpired names a lifecycle rule of the bucket by which one of some files may have lost a version that was current an age ago. It
// returns "" if there is none, or the store does not show its rules.
func (u *UFS) MayHaveExpired(ctx context.Context, names []string, age time.Duration) (rule string, err error) {
	expirer, able := u.store.(store.Expirer)
	if !able {
		return "", nil
	}
	var rules []store.Expiry
	err = u.do(ctx, "list", "", func(ctx context.Context) (err error) {
		rules, err = expirer.Expiries(ctx)
		return err
	})
	if ufs.Refused(err) {
		return "", nil
	}
	for _, r := range rules {
		covers := func(name string) bool { return strings.HasPrefix(u.key(name), r.Prefix) }
		if age.Hours() >= 24*float64(r.Days) && slices.ContainsFunc(names, covers) {
			return fmt.Sprintf("a lifecycle rule of the bucket removes old versions of %q after %d day(s)", r.Prefix+"*", r.Days), nil
		}
	}
	return "", err
}
