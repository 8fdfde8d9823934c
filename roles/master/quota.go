package master

import (
	"context"
	"path"

	"goosefs/internal/wire/clusterpb"
)

// GetQuota tells the quota that leaves the least room at a path.
func (s *pathsService) GetQuota(ctx context.Context, req *clusterpb.GetQuotaRequest) (*clusterpb.QuotaUsage, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	least := &clusterpb.QuotaUsage{}
	for _, set := range s.core.Settings.Current().Quotas(path.Clean(req.GetPath())) {
		used, there, err := s.core.QuotaUsed(ctx, set)
		if err != nil {
			return nil, err
		}
		if there && (least.Bytes == 0 || set.GetQuota()-used < least.Bytes-least.Used) {
			least.Bytes, least.Used = set.GetQuota(), used
		}
	}
	return least, nil
}
