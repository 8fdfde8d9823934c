package master

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"
	"syscall"

	"goosefs/internal/conf"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/workers"
)

// pathsService lets people set something for a path.
type pathsService struct {
	clusterpb.UnimplementedPathsServer
	core *core.Core
}

// ListSettings lists what is set for paths.
func (s *pathsService) ListSettings(ctx context.Context, _ *clusterpb.ListSettingsRequest) (*clusterpb.PathSettingsList, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	return &clusterpb.PathSettingsList{Settings: s.core.Settings.Reread().List()}, nil
}

// ChangeSettings changes what is set for a path, which must exist unless something is taken back.
func (s *pathsService) ChangeSettings(ctx context.Context, req *clusterpb.ChangeSettingsRequest) (*clusterpb.PathSettings, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	if err := checkProperties(req); err != nil {
		return nil, err
	}
	r, err := s.core.Metadata.Stat(ctx, req.GetPath(), metasync.AnyAge)
	if err == nil && r.Inode == nil && req.GetSet() != nil {
		err = r.Absent("set")
	}
	if set := req.GetSet(); err == nil && set.GetTtlMs() > 0 && metastore.TTLAction(set.GetTtlAction()) == metastore.ActionDelete {
		err = s.core.Guard.CheckWritable("set", r.Path, true)
	}
	if err != nil {
		return nil, err
	}
	var now *clusterpb.PathSettings
	by := paths.Setter{User: s.core.Actor(ctx), Owns: func(p string) bool { return s.core.Rights.Check(ctx, access.Set, p) == nil }}
	err = s.core.Settings.Change(ctx, func(old paths.Settings) (changed paths.Settings, _ bool, err error) {
		changed, now, err = old.WithBy(&clusterpb.ChangeSettingsRequest{Path: r.Path, Set: req.GetSet(), RemoveProperties: req.GetRemoveProperties()}, by)
		if err == nil && req.GetSet().GetProperties()[paths.SharesProperty] != "" {
			err = paths.CheckShares(core.CacheShares(s.core.Options.CacheShares, changed))
		}
		if err != nil {
			err = &metastore.Error{Text: err.Error(), Err: metastore.PathError("set", r.Path, cmp.Or(metastore.ErrnoOf(err), syscall.EINVAL))}
		}
		return changed, true, err
	})
	if err == nil && req.GetSet() != nil && req.GetSet().Pinned != nil {
		s.core.Settings.Repin(r.Path)
	}
	if err == nil && req.GetSet() != nil && req.GetSet().TtlMs != nil {
		err = s.core.AwaitExpiries(ctx)
	}
	return now, err
}

// checkProperties refuses what cannot be set for a path.
func checkProperties(req *clusterpb.ChangeSettingsRequest) error {
	for name, value := range req.GetSet().GetProperties() {
		var err error
		switch name {
		case core.ReadTypeProperty, core.WriteTypeProperty, core.SyncIntervalProperty:
			_, _, err = conf.Load(conf.Input{Args: []string{name + "=" + value}, Env: func(string) string { return "" }, EtcDir: "/nonexistent"})
		case paths.SharesProperty:
			_, err = paths.ParseShareTerms(req.GetPath(), value)
		default:
			err = fmt.Errorf("%s cannot be set for a path; these can: %s", name, strings.Join([]string{core.SyncIntervalProperty, core.ReadTypeProperty, core.WriteTypeProperty}, ", "))
		}
		if err != nil {
			return &metastore.Error{Text: strings.TrimPrefix(err.Error(), "command line: "), Err: metastore.PathError("set", req.GetPath(), syscall.EINVAL)}
		}
	}
	return nil
}

// GetQuota tells the quota that leaves the least room at a path.
func (s *pathsService) GetQuota(ctx context.Context, req *clusterpb.GetQuotaRequest) (*clusterpb.QuotaUsage, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	least := &clusterpb.QuotaUsage{}
	for _, set := range s.core.Settings.Current().Quotas(path.Clean(req.GetPath())) {
		used, there, err := s.core.Settings.QuotaUsed(ctx, set)
		if err != nil {
			return nil, err
		}
		if there && (least.Bytes == 0 || set.GetQuota()-used < least.Bytes-least.Used) {
			least.Bytes, least.Used = set.GetQuota(), used
		}
	}
	return least, nil
}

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
