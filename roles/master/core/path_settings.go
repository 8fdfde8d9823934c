package core

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/workers"

	"github.com/docker/go-units"
)

// SettingsXattr is the extended attribute of / that holds what people set for paths. So all masters have it, and backups do.
const SettingsXattr = "goosefs.paths"

// settingsAge is how long what was read of it is believed.
const settingsAge = 200 * time.Millisecond

// The properties of clients that can be set for a path. The masters answer by them, so they hold for all clients.
const (
	ReadTypeProperty     = "goosefs.user.file.readtype.default"
	WriteTypeProperty    = "goosefs.user.file.writetype.default"
	SyncIntervalProperty = "goosefs.user.file.metadata.sync.interval"
)

// Settings keeps what is set for paths at hand, and decides what holds at a path: its sync interval, its write type, its quota and its pin.
type Settings struct {
	core     *Core
	changing sync.Mutex // held during a change, which begins with what there is
	pinning  sync.Mutex // held from reading the pins to giving the orders, so that the last order is the newest
	known    atomic.Pointer[knownSettings]
}

type knownSettings struct {
	value    []byte
	settings paths.Settings
	shares   []paths.Share // of the cache, with the configured ones
	read     time.Time
}

// Current is what is set, as this master has it.
func (p *Settings) Current() paths.Settings {
	if k := p.known.Load(); k != nil && time.Since(k.read) < settingsAge {
		return k.settings
	}
	return p.Reread()
}

// Shares are those of the cache, as this master has them.
func (p *Settings) Shares() []paths.Share {
	p.Current()
	if k := p.known.Load(); k != nil {
		return k.shares
	}
	return nil
}

func (p *Settings) Reread() paths.Settings {
	old := p.known.Load()
	root, _, err := p.core.Store.Get(metastore.RootID)
	if err != nil {
		return paths.Settings{}
	}
	value := root.Xattr[SettingsXattr]
	k := &knownSettings{value: value, read: time.Now()}
	if old != nil && bytes.Equal(old.value, value) {
		k.settings, k.shares = old.settings, old.shares
	} else {
		if k.settings, err = paths.DecodeSettings(value); err != nil {
			p.core.Log.Error("cannot read what is set for paths: it has no effect", "err", err)
		}
		k.shares = CacheShares(p.core.Options.CacheShares, k.settings)
	}
	if !p.known.CompareAndSwap(old, k) { // what another goroutine read may be newer, or older
		return p.Reread()
	}
	return k.settings
}

// Change replaces all settings by what do makes of them, if that says so.
func (p *Settings) Change(ctx context.Context, do func(paths.Settings) (paths.Settings, bool, error)) error {
	p.changing.Lock()
	defer p.changing.Unlock()
	if err := p.core.Confirm(ctx); err != nil {
		return err
	}
	changed, wanted, err := do(p.Reread())
	if err != nil || !wanted {
		return err
	}
	value, err := changed.Encode()
	if err != nil {
		return err
	}
	set := metastore.SetAttribute{Header: p.core.Header(), Path: "/", FromSource: p.core.Store.MountAt("/").ReadOnly}
	if len(value) > 0 {
		set.SetXattr = map[string][]byte{SettingsXattr: value}
	} else {
		set.RemoveXattr = []string{SettingsXattr}
	}
	_, err = p.core.Propose(ctx, set, "/")
	if metastore.ErrnoOf(err) == syscall.E2BIG || metastore.ErrnoOf(err) == syscall.ENOSPC {
		err = &metastore.Error{Text: "There are settings for too many paths: set something for directories rather than for each file", Err: metastore.PathError("set", "/", syscall.ENOSPC)}
	}
	p.Reread()
	return err
}

// Follow has settings follow a path that was renamed or, if dst is empty, removed.
func (p *Settings) Follow(ctx context.Context, src, dst string) {
	src = path.Clean(src)
	if dst != "" {
		dst = path.Clean(dst)
		if s := p.Current(); s.AnyPinned() && s.Of(src).Pinned != s.Of(dst).Pinned {
			defer p.core.Go(func() { p.Repin(dst) })
		}
	}
	if _, changed := p.Current().Moved(src, dst); !changed {
		return
	}
	err := p.Change(context.WithoutCancel(ctx), func(s paths.Settings) (paths.Settings, bool, error) {
		s, changed := s.Moved(src, dst)
		return s, changed, nil
	})
	if err != nil {
		p.core.Log.Warn("what was set for a path does not follow it", "path", src, "to", dst, "err", err)
	}
}

// policyAt is the policy of a mount, changed by what is set for a path in it.
func (p *Settings) policyAt(at string, policy metastore.Policy) metastore.Policy {
	settings := p.Current()
	if !settings.Any() {
		return policy
	}
	properties := settings.Of(at).Properties
	for kind := metastore.ReadNoCache; kind <= metastore.ReadConsistent; kind++ {
		if kind.String() == properties[ReadTypeProperty] {
			policy.Read = kind
		}
	}
	for kind := metastore.WriteMustCache; kind <= metastore.WriteNone; kind++ {
		if kind.String() == properties[WriteTypeProperty] {
			policy.Write = kind
		}
	}
	return policy
}

// maxAgeAt is how old what is known of a path may be, if that is set for it.
func (p *Settings) maxAgeAt(at string) (metasync.MaxAge, bool) {
	settings := p.Current()
	if !settings.Any() {
		return 0, false
	}
	value := settings.Of(path.Clean(at)).Properties[SyncIntervalProperty]
	d, err := conf.ParseDuration(value)
	if value == "" || err != nil {
		return 0, false
	}
	return max(metasync.MaxAge(d), metasync.AnyAge), true
}

// MaxAgeForRead is what the options of a call that reads a path demand: load, if it is set, and common.
func (p *Settings) MaxAgeForRead(at string, load *pb.LoadMetadataPType, common *pb.FileSystemMasterCommonPOptions) metasync.MaxAge {
	switch {
	case load != nil && *load == pb.LoadMetadataPType_NEVER:
		return metasync.CachedOnly
	case load != nil && *load == pb.LoadMetadataPType_ALWAYS:
		return 0
	}
	return p.MaxAgeFor(at, common)
}

// MaxAgeFor is what the options of a call about a path demand, or else the policy of its namespace, or else the configuration.
func (p *Settings) MaxAgeFor(at string, o *pb.FileSystemMasterCommonPOptions) metasync.MaxAge {
	if o == nil || o.SyncIntervalMs == nil {
		if age, set := p.maxAgeAt(at); set {
			return age
		}
		mount := p.core.Store.MountAt(at)
		if p.policyAt(at, mount.Policy).Read.Consistent() {
			return 0
		}
		return p.defaultAge(mount)
	}
	ms := o.GetSyncIntervalMs()
	if ms < 0 || ms > math.MaxInt64/int64(time.Millisecond) {
		return metasync.AnyAge
	}
	return metasync.MaxAge(time.Duration(ms) * time.Millisecond)
}

// defaultAge is the sync interval of a source where nothing is set for the path or the namespace.
func (p *Settings) defaultAge(mount metastore.Mount) metasync.MaxAge {
	if mount.Followed && p.core.Options.FollowInterval != 0 {
		return metasync.MaxAge(p.core.Options.FollowInterval)
	}
	return metasync.MaxAge(p.core.Options.SyncInterval)
}

// WriteType decides the write type of a change in a directory: the user's choice, else that of the directory or its namespace, else
// the caller's default, else otherwise.
func (p *Settings) WriteType(ctx context.Context, dir string, otherwise pb.WritePType) pb.WritePType {
	wish := wire.WriteWishOf(ctx)
	if wish.Chosen != 0 {
		return wish.Chosen
	}
	return p.WriteTypeIn(dir, cmp.Or(wish.Default, otherwise))
}

// WaitsForStore says whether a change of a name is to happen in the under file system before it is answered.
func (p *Settings) WaitsForStore(ctx context.Context, at string) bool {
	return p.WriteType(ctx, path.Dir(path.Clean(at)), pb.WritePType_CACHE_THROUGH) != pb.WritePType_ASYNC_THROUGH
}

// WriteTypeIn is where the bytes of a new file in a directory go, by the policy of its namespace, or otherwise.
func (p *Settings) WriteTypeIn(dir string, otherwise pb.WritePType) pb.WritePType {
	r, err := p.core.Store.Resolve(dir)
	if err != nil || !r.Deepest.Dir {
		return otherwise
	}
	r.Mount.Policy = p.policyAt(r.DeepestPath, r.Mount.Policy)
	name := shownXattr(&r.Deepest, r.Mount)[metastore.InnerWriteType]
	return cmp.Or(pb.WritePType(pb.WritePType_value[string(name)]), otherwise)
}

// unchosenType is the write type of a file whose writer has sent none. That writer sends the bytes only to the cache.
func (p *Settings) unchosenType(file string) pb.WritePType {
	return p.WriteTypeIn(path.Dir(file), pb.WritePType_ASYNC_THROUGH)
}

// DefersChanges reports whether the caller's changes in plain directories at and below one return before the source has them.
func (p *Settings) DefersChanges(ctx context.Context, dir metastore.Resolution) bool {
	wish := wire.WriteWishOf(ctx)
	kind := wish.Default
	if policy := p.policyAt(dir.Path, dir.Mount.Policy).Write.String(); policy != "" {
		kind = pb.WritePType(pb.WritePType_value[policy])
	}
	if wish.Chosen != 0 {
		kind = wish.Chosen
	}
	return kind == pb.WritePType_ASYNC_THROUGH
}

// A directory with a quota takes no file that would exceed it. The metastore keeps the sums. Files count when they are
// complete, so those that are written at the same moment may exceed the quota together.

// CheckQuota refuses more bytes at a clean path if a quota forbids them.
func (p *Settings) CheckQuota(ctx context.Context, at string, more int64) error {
	for _, set := range p.Current().Quotas(at) {
		used, there, err := p.QuotaUsed(ctx, set)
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
func (p *Settings) QuotaUsed(ctx context.Context, set *clusterpb.PathSettings) (used int64, there bool, err error) {
	r, err := p.core.Store.Resolve(set.GetPath())
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return 0, false, nil
	}
	used, err = p.core.Store.Usage(ctx, r.Inode.ID)
	return used, true, err
}

// PinOn has a worker keep those of files that are pinned. Only a leader knows.
func (p *Settings) PinOn(session *workers.Session, files []int64) {
	settings := p.Current()
	if len(files) == 0 || !settings.AnyPinned() {
		return
	}
	if _, err := p.core.Leads(); err != nil {
		return
	}
	if pinned, _ := p.pinnedOf(settings, files); len(pinned) > 0 {
		p.core.Workers.PinOn(session, pinned, nil)
	}
}

// Repin tells the workers that hold files at or below a path which of them are pinned. It ends with the leadership.
func (p *Settings) Repin(at string) {
	t := p.core.CurrentTerm()
	if t == nil {
		return
	}
	var files []int64
	p.core.WalkCached(t.Ctx, at, func(_ string, n *metastore.Inode) {
		if files = append(files, n.ContentID()); len(files) == pinBatch {
			p.repinFiles(files)
			files = files[:0]
		}
	})
	p.repinFiles(files)
}

func (p *Settings) repinFiles(files []int64) {
	p.pinning.Lock()
	defer p.pinning.Unlock()
	settings := p.Reread()
	for session, held := range p.core.Workers.ByHolder(files) {
		pinned, others := p.pinnedOf(settings, held)
		p.core.Workers.PinOn(session, pinned, others)
	}
}

const pinBatch = 10_000

func (p *Settings) pinnedOf(settings paths.Settings, files []int64) (pinned, others []int64) {
	for _, id := range files {
		if p.pinned(settings, id, "") {
			pinned = append(pinned, id)
		} else {
			others = append(others, id)
		}
	}
	return pinned, others
}

// CacheShares are the shares that hold: those that are set for paths, and the configured ones of other paths.
func CacheShares(configured []paths.Share, settings paths.Settings) []paths.Share {
	list := slices.Clone(configured)
	for _, set := range settings.List() {
		if terms, found := set.GetProperties()[paths.SharesProperty]; found {
			if s, err := paths.ParseShareTerms(set.GetPath(), terms); err == nil { // they were checked when they were set
				list = append(list, s)
			}
		}
	}
	return paths.MergeShares(list...)
}

const (
	TTLFirstCheck = time.Minute // after a leader was chosen, at most
	TTLRemovals   = 8           // files that are removed at the same time
)

// AwaitExpiries returns when no file is being removed for a time to live that was set before. So what a client finds after it
// has taken one back stays.
func (co *Core) AwaitExpiries(ctx context.Context) error {
	if err := co.Expiries.Acquire(ctx, TTLRemovals); err != nil {
		return err
	}
	co.Expiries.Release(TTLRemovals)
	return nil
}

// SetAt reports whether something is set for the path itself.
func (p *Settings) SetAt(at string) bool {
	return slices.ContainsFunc(p.Current().List(), func(set *clusterpb.PathSettings) bool { return set.GetPath() == at })
}

// pinned reports whether the bytes of an id are pinned at any of their paths, live or in a snapshot, other than except.
func (p *Settings) pinned(settings paths.Settings, content int64, except string) bool {
	if !settings.AnyPinned() {
		return false
	}
	pins := func(at string) bool { return at != except && settings.Of(at).Pinned }
	if _, at, err := p.core.Store.Get(content); err == nil && pins(at) {
		return true
	}
	for at := range p.core.Store.SharedAt(content) {
		if pins(at) {
			return true
		}
	}
	return false
}

// PinnedElsewhere reports whether a file shares its cached bytes with another path that is pinned. Freeing the file leaves those.
func (p *Settings) PinnedElsewhere(n *metastore.Inode, at string) bool {
	settings := p.Current()
	return settings.AnyPinned() && p.core.Store.IsShared(n.ContentID()) && p.pinned(settings, n.ContentID(), at)
}
