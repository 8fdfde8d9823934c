package client

import (
	"context"

	"goosefs/internal/wire/clusterpb"
)

// Quota is how many bytes the files below a directory may have together, and how many they have. Bytes is 0 without a limit.
type Quota struct{ Bytes, Used int64 }

// Quota tells the quota that leaves the least room at a path: its own, or that of a directory above it.
func (f *FS) Quota(ctx context.Context, path string) (Quota, error) { return f.QuotaFor(ctx, path, 0) }

// QuotaFor is Quota for a caller that wants room for more bytes: if the answer says that they do not fit, it is up to date.
func (f *FS) QuotaFor(ctx context.Context, path string, more int64) (Quota, error) {
	reply, err := clusterpb.NewPathsClient(f.toLeader("quota", path)).GetQuota(ctx, &clusterpb.GetQuotaRequest{Path: path, More: more})
	return Quota{reply.GetBytes(), reply.GetUsed()}, err
}
