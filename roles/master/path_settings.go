package master

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/conf"
	"goosefs/internal/shares"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/workers"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pathsettings"
)

// settingsXattr is the extended attribute of / that holds what people set for paths. So all masters have it, and backups do.
const settingsXattr = "goosefs.paths"

// settingsAge is how long what was read of it is believed.
const settingsAge = 200 * time.Millisecond

// The properties of clients that can be set for a path. The masters answer by them, so they hold for all clients.
const (
	readTypeProperty     = "goosefs.user.file.readtype.default"
	writeTypeProperty    = "goosefs.user.file.writetype.default"
	syncIntervalProperty = "goosefs.user.file.metadata.sync.interval"
)

// pathSettings keeps what is set for paths at hand.
type pathSettings struct {
	*Master
	changing sync.Mutex // held during a change, which begins with what there is
	known    atomic.Pointer[knownSettings]
}

type knownSettings struct {
	value    []byte
	settings pathsettings.Settings
	shares   []shares.Share // of the cache, with the configured ones
	read     time.Time
}

// now is what is set, as this master has it.
func (p *pathSettings) now() pathsettings.Settings {
	if k := p.known.Load(); k != nil && time.Since(k.read) < settingsAge {
		return k.settings
	}
	return p.reread()
}

// shares are those of the cache, as this master has them.
func (p *pathSettings) shares() []shares.Share {
	p.now()
	if k := p.known.Load(); k != nil {
		return k.shares
	}
	return nil
}

func (p *pathSettings) reread() pathsettings.Settings {
	old := p.known.Load()
	root, _, err := p.store.Get(metastore.RootID)
	if err != nil {
		return pathsettings.Settings{}
	}
	value := root.Xattr[settingsXattr]
	k := &knownSettings{value: value, read: time.Now()}
	if old != nil && bytes.Equal(old.value, value) {
		k.settings, k.shares = old.settings, old.shares
	} else {
		if k.settings, err = pathsettings.Decode(value); err != nil {
			p.log.Error("cannot read what is set for paths: it has no effect", "err", err)
		}
		k.shares = cacheShares(p.options.CacheShares, k.settings)
	}
	if !p.known.CompareAndSwap(old, k) { // what another goroutine read may be newer, or older
		return p.reread()
	}
	return k.settings
}

// change replaces all settings by what do makes of them, if that says so.
func (p *pathSettings) change(ctx context.Context, do func(pathsettings.Settings) (pathsettings.Settings, bool, error)) error {
	p.changing.Lock()
	defer p.changing.Unlock()
	if err := p.linearize(ctx); err != nil {
		return err
	}
	changed, wanted, err := do(p.reread())
	if err != nil || !wanted {
		return err
	}
	value, err := changed.Encode()
	if err != nil {
		return err
	}
	set := metastore.SetAttribute{Header: p.head(nil), Path: "/", FromSource: p.store.MountAt("/").ReadOnly}
	if len(value) > 0 {
		set.SetXattr = map[string][]byte{settingsXattr: value}
	} else {
		set.RemoveXattr = []string{settingsXattr}
	}
	_, err = p.propose(ctx, set, "/")
	if errnoOf(err) == syscall.E2BIG || errnoOf(err) == syscall.ENOSPC {
		err = &metastore.Error{Text: "There are settings for too many paths: set something for directories rather than for each file", Err: pathErr("set", "/", syscall.ENOSPC)}
	}
	p.reread()
	return err
}

// follow has settings follow a path that was renamed or, if dst is empty, removed.
func (p *pathSettings) follow(ctx context.Context, src, dst string) {
	src = clean(src)
	if dst != "" {
		dst = clean(dst)
	}
	if _, changed := p.now().Moved(src, dst); !changed {
		return
	}
	err := p.change(context.WithoutCancel(ctx), func(s pathsettings.Settings) (pathsettings.Settings, bool, error) {
		s, changed := s.Moved(src, dst)
		return s, changed, nil
	})
	if err != nil {
		p.log.Warn("what was set for a path does not follow it", "path", src, "to", dst, "err", err)
	}
}

// policyAt is the policy of a mount, changed by what is set for a path in it.
func (p *pathSettings) policyAt(at string, policy metastore.Policy) metastore.Policy {
	settings := p.now()
	if !settings.Any() {
		return policy
	}
	properties := settings.Of(at).Properties
	for kind := metastore.ReadNoCache; kind <= metastore.ReadConsistent; kind++ {
		if kind.String() == properties[readTypeProperty] {
			policy.Read = kind
		}
	}
	for kind := metastore.WriteMustCache; kind <= metastore.WriteNone; kind++ {
		if kind.String() == properties[writeTypeProperty] {
			policy.Write = kind
		}
	}
	return policy
}

// maxAgeAt is how old what is known of a path may be, if that is set for it.
func (p *pathSettings) maxAgeAt(at string) (metasync.MaxAge, bool) {
	settings := p.now()
	if !settings.Any() {
		return 0, false
	}
	value := settings.Of(clean(at)).Properties[syncIntervalProperty]
	d, err := conf.ParseDuration(value)
	if value == "" || err != nil {
		return 0, false
	}
	return max(metasync.MaxAge(d), metasync.AnyAge), true
}

// pathsService lets people set something for a path.
type pathsService struct {
	clusterpb.UnimplementedPathsServer
	*Master
}

// ListSettings lists what is set for paths.
func (s *pathsService) ListSettings(ctx context.Context, _ *clusterpb.ListSettingsRequest) (*clusterpb.PathSettingsList, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	return &clusterpb.PathSettingsList{Settings: s.settings.reread().List()}, nil
}

// ChangeSettings changes what is set for a path, which must exist unless something is taken back.
func (s *pathsService) ChangeSettings(ctx context.Context, req *clusterpb.ChangeSettingsRequest) (*clusterpb.PathSettings, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	if err := checkProperties(req); err != nil {
		return nil, err
	}
	r, err := s.metadata.Stat(ctx, req.GetPath(), metasync.AnyAge)
	if err == nil && r.Inode == nil && req.GetSet() != nil {
		err = r.Absent("set")
	}
	if set := req.GetSet(); err == nil && set.GetTtlMs() > 0 && metastore.TTLAction(set.GetTtlAction()) == metastore.ActionDelete {
		err = s.checkWritable("set", r.Path, true)
	}
	if err != nil {
		return nil, err
	}
	var now *clusterpb.PathSettings
	by := pathsettings.Setter{User: s.actor(ctx), Owns: func(p string) bool { return s.checker.Check(ctx, access.Set, p) == nil }}
	err = s.settings.change(ctx, func(old pathsettings.Settings) (changed pathsettings.Settings, _ bool, err error) {
		changed, now, err = old.WithBy(&clusterpb.ChangeSettingsRequest{Path: r.Path, Set: req.GetSet(), RemoveProperties: req.GetRemoveProperties()}, by)
		if err == nil && req.GetSet().GetProperties()[shares.Property] != "" {
			err = shares.Check(cacheShares(s.options.CacheShares, changed))
		}
		if err != nil {
			err = &metastore.Error{Text: err.Error(), Err: pathErr("set", r.Path, cmp.Or(errnoOf(err), syscall.EINVAL))}
		}
		return changed, true, err
	})
	if err == nil && req.GetSet() != nil && req.GetSet().Pinned != nil {
		s.settings.pinAll()
	}
	if err == nil && req.GetSet() != nil && req.GetSet().TtlMs != nil {
		err = s.awaitExpiries(ctx)
	}
	return now, err
}

// checkProperties refuses what cannot be set for a path.
func checkProperties(req *clusterpb.ChangeSettingsRequest) error {
	for name, value := range req.GetSet().GetProperties() {
		var err error
		switch name {
		case readTypeProperty, writeTypeProperty, syncIntervalProperty:
			_, _, err = conf.Load(conf.Input{Args: []string{name + "=" + value}, Env: func(string) string { return "" }, EtcDir: "/nonexistent"})
		case shares.Property:
			_, err = shares.ParseTerms(req.GetPath(), value)
		default:
			err = fmt.Errorf("%s cannot be set for a path; these can: %s", name, strings.Join([]string{syncIntervalProperty, readTypeProperty, writeTypeProperty}, ", "))
		}
		if err != nil {
			return &metastore.Error{Text: strings.TrimPrefix(err.Error(), "command line: "), Err: pathErr("set", req.GetPath(), syscall.EINVAL)}
		}
	}
	return nil
}

// pinOn has a worker keep those of files that are pinned. Only a leader knows.
func (p *pathSettings) pinOn(session *workers.Session, files []int64) {
	settings := p.now()
	if len(files) == 0 || !settings.AnyPinned() {
		return
	}
	if _, err := p.leads(); err != nil {
		return
	}
	if pinned, _ := p.pinnedOf(settings, files); len(pinned) > 0 {
		p.registry.PinOn(session, pinned, nil)
	}
}

// pinAll tells all workers which of their files are pinned, and which are not.
func (p *pathSettings) pinAll() {
	settings := p.reread()
	for session, files := range p.registry.FilesByWorker() {
		pinned, others := p.pinnedOf(settings, files)
		p.registry.PinOn(session, pinned, others)
	}
}

func (p *pathSettings) pinnedOf(settings pathsettings.Settings, files []int64) (pinned, others []int64) {
	for _, id := range files {
		_, at, err := p.store.Get(id)
		if err == nil && settings.Of(at).Pinned {
			pinned = append(pinned, id)
		} else {
			others = append(others, id)
		}
	}
	return pinned, others
}
