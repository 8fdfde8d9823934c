package master

import (
	"context"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/daemon/metrics"
)

// Sources tells how this master has used the under file systems and, if it leads, which changes they have yet to follow.
func (s *clusterService) Sources(context.Context, *clusterpb.SourcesRequest) (*clusterpb.SourcesReport, error) {
	report := &clusterpb.SourcesReport{}
	report.Requests, report.SinceMs = metrics.UsageReport(s.core.Sources.Meters)
	if t, err := s.core.Leads(); err == nil {
		report.Changes = t.Writeback.Directories()
	}
	return report, nil
}
