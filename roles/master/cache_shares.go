package master

import (
	"fmt"
	"slices"

	"goosefs/conf"
	"goosefs/internal/shares"
	"goosefs/roles/master/workers"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pathsettings"
)

// configuredShares reads the shares of the cache that the configuration has.
func configuredShares(c *conf.Conf) ([]shares.Share, error) {
	list, err := shares.Parse(c.String("goosefs.master.cache.shares"))
	if err == nil {
		err = shares.Check(shares.Merge(list...))
	}
	if err != nil {
		return nil, fmt.Errorf("goosefs.master.cache.shares: %w", err)
	}
	return list, nil
}

// cacheShares are the shares that hold: those that are set for paths, and the configured ones of other paths.
func cacheShares(configured []shares.Share, settings pathsettings.Settings) []shares.Share {
	list := slices.Clone(configured)
	for _, set := range settings.List() {
		if terms, found := set.GetProperties()[shares.Property]; found {
			if s, err := shares.ParseTerms(set.GetPath(), terms); err == nil { // they were checked when they were set
				list = append(list, s)
			}
		}
	}
	return shares.Merge(list...)
}

// tellShares answers a worker's report with the shares, if there are any or the worker has some. Only a leader knows them.
func (s *workersService) tellShares(session *workers.Session, report *clusterpb.WorkerReport) {
	if _, err := s.leads(); err != nil {
		return
	}
	if list := s.settings.shares(); len(list) > 0 || len(report.GetCounters().GetShares()) > 0 {
		s.registry.TellShares(session, list)
	}
}
