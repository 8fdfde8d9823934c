package master

import (
	"fmt"

	"goosefs/internal/conf"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/roles/master/workers"
)

// configuredShares reads the shares of the cache that the configuration has.
func configuredShares(c *conf.Conf) ([]paths.Share, error) {
	list, err := paths.ParseShares(c.String("goosefs.master.cache.shares"))
	if err == nil {
		err = paths.CheckShares(paths.MergeShares(list...))
	}
	if err != nil {
		return nil, fmt.Errorf("goosefs.master.cache.shares: %w", err)
	}
	return list, nil
}

// tellShares answers a worker's report with the shares, if there are any or the worker has some. Only a leader knows them.
func (s *workersService) tellShares(session *workers.Session, report *clusterpb.WorkerReport) {
	if _, err := s.core.Leads(); err != nil {
		return
	}
	if list := s.core.Settings.Shares(); len(list) > 0 || len(report.GetCounters().GetShares()) > 0 {
		s.core.Workers.TellShares(session, list)
	}
}
