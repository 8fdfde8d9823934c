package snapshots

import (
	"context"
	"errors"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
)

// readStored reads the list of a snapshot from the source of its tree. See [readList] for wanted.
func (s *Service) readStored(ctx context.Context, dir metastore.Resolution, name string, wanted bool) (of frozen.Snapshot, items []item, err error) {
	err = s.Leader.Read(ctx, dir.Mount, func(ctx context.Context, u ufs.UFS) error {
		list, info, err := findList(ctx, u, dir, name)
		if err != nil {
			return err
		}
		body, err := u.Open(ctx, path.Join(dir.Rel, list), info.Version, 0, info.Size)
		if err != nil {
			return err
		}
		defer body.Close()
		of, items, err = readList(body, wanted)
		if _, ofSource := errors.AsType[syscall.Errno](err); err != nil && !ofSource {
			return errorf(dir.Path, syscall.EINVAL, "%s is no valid list of a snapshot: %v", path.Join(dir.Path, list), err)
		}
		return err
	})
	return of, items, err
}

// findList looks for a list where it is stored now, and at [frozen.OldListPath]. A job that mirrors or removes the tree deletes
// the list too, so one that the bucket has only as an old version counts.
func findList(ctx context.Context, u ufs.UFS, dir metastore.Resolution, name string) (list string, info ufs.Info, err error) {
	places := []string{frozen.ListName(name), frozen.OldListPath(name)}
	for _, list := range places {
		if info, err := u.Stat(ctx, path.Join(dir.Rel, list)); !gone(err) && !info.Dir {
			return list, info, err
		}
	}
	doubt := ""
	if b, is := u.(bucket); is {
		for _, list := range places {
			if info, err := b.StatDeleted(ctx, path.Join(dir.Rel, list)); err == nil || ufs.Retryable(err) || ctx.Err() != nil {
				return list, info, err
			} else if !gone(err) {
				doubt = ". Finding a deleted list needs s3:ListBucketVersions: " + err.Error()
			}
		}
	}
	shown := path.Join(dir.Path, places[0])
	return "", info, errorf(shown, syscall.ENOENT, "The source has no list of a snapshot %s at %s: goosefs snapshot store writes it%s", name, shown, doubt)
}
