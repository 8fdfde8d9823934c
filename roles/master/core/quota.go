package core

import (
	"context"
	"fmt"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"

	"github.com/docker/go-units"
)

// A directory with a quota takes no file that would exceed it. The metastore keeps the sums. Files count when they are
// complete, so those that are written at the same moment may exceed the quota together.

// CheckQuota refuses more bytes at a clean path if a quota forbids them.
func (co *Core) CheckQuota(ctx context.Context, at string, more int64) error {
	for _, set := range co.Settings.Current().Quotas(at) {
		used, there, err := co.QuotaUsed(ctx, set)
		if err != nil {
			return err
		}
		if there && used+more > set.GetQuota() {
			return &metastore.Error{
				Text: fmt.Sprintf("%s exceeds the quota of %s: %s of %s are used; remove files there, or raise it by goosefs fs setQuota",
					at, set.GetPath(), units.BytesSize(float64(used)), units.BytesSize(float64(set.GetQuota()))),
				Err: metastore.PathError("write", at, syscall.EDQUOT),
			}
		}
	}
	return nil
}

// QuotaUsed returns the bytes below the directory that has a quota, if it is still there.
func (co *Core) QuotaUsed(ctx context.Context, set *clusterpb.PathSettings) (used int64, there bool, err error) {
	r, err := co.Store.Resolve(set.GetPath())
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return 0, false, nil
	}
	used, err = co.Store.Usage(ctx, r.Inode.ID)
	return used, true, err
}
