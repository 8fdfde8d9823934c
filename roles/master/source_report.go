package master

import (
	"context"

	"goosefs/roles/usage"
	"goosefs/wire/clusterpb"
)

// Sources tells how this master has used the under file systems and, if it leads, which changes they have yet to follow.
func (s *clusterService) Sources(ctx context.Context, _ *clusterpb.SourcesRequest) (*clusterpb.SourcesReport, error) {
	report := &clusterpb.SourcesReport{}
	report.Requests, report.SinceMs = usage.Report(s.core.Sources.Meters)
	var err error
	if t, follows := s.core.Leads(); follows == nil {
		report.Changes, err = t.Writeback.Directories(ctx)
	}
	return report, err
}
