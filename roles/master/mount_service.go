package master

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sessions"
	"goosefs/roles/master/snapshots"
	"goosefs/roles/master/sources"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
	"goosefs/ufs/hidden"
	"goosefs/ufs/link"
	"goosefs/ufs/scheme"
	"goosefs/ufs/web"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// Mount makes an under file system appear at a path. It must be there and be readable. A mount that is locked gets its credentials.
func (s *fileService) Mount(ctx context.Context, req *pb.MountPRequest) (*pb.MountPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	return &pb.MountPResponse{}, s.mount(ctx, metastore.AddMount{
		Header: s.core.HeaderOf(ctx, o.GetCommonOptions()), Path: req.GetGoosefsPath(), UFS: req.GetUfsPath(),
		ReadOnly: o.GetReadOnly(), Shared: o.GetShared(), Options: o.GetProperties(), Secrets: o.GetSecrets(),
	})
}

func (s *fileService) mount(ctx context.Context, mount metastore.AddMount) error {
	if err := cmp.Or(snapshots.Refuse(s.core.Store.MountAt(path.Clean(mount.Path)), mount.Path), snapshots.Refuse(metastore.Mount{UFS: mount.UFS}, mount.Path)); err != nil {
		return err
	}
	if err := sources.CheckGiven(metastore.Mount{Path: mount.Path, UFS: mount.UFS, Options: mount.Options}); err != nil {
		return err
	}
	if !s.core.Applied(mount.OpID) {
		if locked, err := s.unlock(ctx, mount); locked {
			return err
		}
		if err := refuseState(s.core.Options.State, mount); err != nil {
			return err
		}
		kind, options, err := s.probe(ctx, mount)
		if err != nil {
			return err
		}
		mount.ReadOnly, mount.Options = mount.ReadOnly || readOnlyKind(kind), options
		mount.Followed = followsNew(s.core, kind)
		// A mount may hide a directory, if that is empty.
		r, err := s.core.Metadata.Stat(ctx, mount.Path, s.core.Settings.MaxAgeFor(mount.Path, nil))
		if err == nil {
			_, err = s.core.Metadata.List(ctx, r, s.core.Settings.MaxAgeFor(mount.Path, nil))
		}
		if err != nil {
			return err
		}
	}
	if err := s.core.AddMount(ctx, mount); err != nil {
		return err
	}
	return s.core.Metadata.FollowTop(ctx, s.core.Store.MountAt(path.Clean(mount.Path)))
}

// refuseState refuses a new mount of a folder of the servers. One that is shared still opens, for the mounts that exist.
func refuseState(state *hidden.Set, mount metastore.AddMount) error {
	folder := scheme.Folder(mount.UFS)
	if folder == "" {
		return nil
	}
	place, is := state.Now().Is(folder)
	if !is {
		return nil
	}
	return &metastore.Error{
		Text: fmt.Sprintf("cannot mount %s at %s: %s", mount.UFS, mount.Path, hidden.Refusal(place)), Err: metastore.PathError("mount", mount.Path, syscall.EACCES),
	}
}

// probe looks whether the root of a mount to be can be read, and returns the options to store with it.
func (s *fileService) probe(ctx context.Context, mount metastore.AddMount) (kind string, options map[string]string, err error) {
	src := s.core.Sources.Unpooled(metastore.Mount{Path: mount.Path, UFS: mount.UFS, Options: mount.Options})
	defer src.Close()
	unused, err := scheme.Check(mount.UFS, mount.Options)
	if err == nil {
		err = src.Connect()
	}
	if err == nil {
		options, err = src.Pinned(ctx)
	}
	if err == nil && !maps.Equal(options, mount.Options) { // try it as it is going to be opened
		src = s.core.Sources.Unpooled(metastore.Mount{Path: mount.Path, UFS: mount.UFS, Options: options})
		defer src.Close()
		err = src.Connect()
	}
	if err == nil {
		err = src.Call(ctx, func(ctx context.Context, u ufs.UFS) error {
			info, err := link.PingTop(ctx, u)
			if err == nil && !info.Dir {
				return metastore.PathError("mount", secrets.MaskURI(mount.UFS), syscall.ENOTDIR)
			}
			return err
		})
	}
	if err != nil && ctx.Err() == nil {
		err = &metastore.Error{
			Text: fmt.Sprintf("cannot mount %s at %s: %v", web.Mask(mount.UFS), mount.Path, err),
			Err:  metastore.PathError("mount", mount.Path, cmp.Or(metastore.ErrnoOf(err), syscall.EIO)),
		}
	}
	if err == nil {
		logUnused(s.core, mount.Path, unused)
	}
	return src.Kind, options, err
}

// logUnused names the options of a mount that do nothing.
func logUnused(co *core.Core, path string, options []string) {
	if len(options) > 0 {
		co.Log.Info("mount options without effect", "path", path, "options", strings.Join(options, ","))
	}
}

// Unmount takes a mount away, and the blocks of what was below it.
func (s *fileService) Unmount(ctx context.Context, req *pb.UnmountPRequest) (*pb.UnmountPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	_, err := s.core.Unmount(ctx, metastore.RemoveMount{Header: s.core.HeaderWith(req.GetOptions().GetCommonOptions()), Path: req.GetGoosefsPath()}, false)
	return &pb.UnmountPResponse{}, err
}

// UpdateMount replaces the settings of a mount. The under file system must be readable with other options. An option whose
// value is as the list of mounts shows secret ones keeps the value that it has.
func (s *fileService) UpdateMount(ctx context.Context, req *pb.UpdateMountPRequest) (*pb.UpdateMountPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	update := metastore.UpdateMount{
		Header: s.core.HeaderWith(o.GetCommonOptions()), Path: req.GetGoosefsPath(), ReadOnly: o.GetReadOnly(), Shared: o.GetShared(),
		Options: o.GetProperties(), Secrets: o.GetSecrets(),
	}
	at := path.Clean(update.Path)
	if err := snapshots.Refuse(s.core.Store.MountAt(at), at); err != nil {
		return nil, err
	}
	if err := sources.CheckGiven(metastore.Mount{Path: at, Options: update.Options}); err != nil {
		return nil, err
	}
	m, _ := s.core.Keys.Open(s.core.Store.MountAt(at)) // what stays sealed makes the probe fail
	if m.Path == at && !s.core.Applied(update.OpID) {
		if err := link.Allowed(secrets.MaskURI(m.UFS), m.Options); err != nil {
			return nil, err
		}
		shown := shownOptions(m)
		for name, value := range update.Options {
			if old, had := m.Options[name]; had && (value == masked || value == shown[name]) {
				update.Options[name] = old
			}
		}
		var err error
		if update.Options, err = keepPins(m, update.Options); err != nil {
			return nil, err
		}
		kind := ""
		if maps.Equal(update.Options, m.Options) {
			kind = s.core.Sources.KindOf(m)
		} else if kind, _, err = s.probe(ctx, metastore.AddMount{Path: m.Path, UFS: m.UFS, Options: update.Options}); err != nil {
			return nil, err
		}
		update.ReadOnly = update.ReadOnly || readOnlyKind(kind)
	}
	_, err := s.core.Propose(ctx, update, at)
	if err == nil {
		s.core.Workers.Tell(&clusterpb.WorkerOrders{ForgetMounts: []int64{m.ID}})
		err = s.core.WithLog(func(l *writeback.Log) error { return l.Halt(ctx, m.ID) })
	}
	return &pb.UpdateMountPResponse{}, err
}

// capacityLimit is how long the list of mounts waits for an under file system to say how large it is.
const capacityLimit = 2 * time.Second

// GetMountTable lists all mounts by path. Their under file systems are asked all at once.
func (s *fileService) GetMountTable(ctx context.Context, _ *pb.GetMountTablePRequest) (*pb.GetMountTablePResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	mounts := s.core.Store.Mounts()
	infos := make([]*pb.MountPointInfo, len(mounts))
	var asked sync.WaitGroup
	for i, m := range mounts {
		asked.Go(func() { infos[i] = s.mountInfo(ctx, m) })
	}
	asked.Wait()
	table := &pb.GetMountTablePResponse{MountPoints: make(map[string]*pb.MountPointInfo)}
	for i, m := range mounts {
		table.MountPoints[m.Path] = infos[i]
	}
	return table, nil
}

// lockedKind is shown for the kind of a mount whose secrets do not open.
const lockedKind = "locked"

// masked is shown for the value of a secret option.
const masked = "******"

// shownOptions are the options of a mount, without the values of those that are secret: by their names, or because a user said so.
func shownOptions(m metastore.Mount) map[string]string {
	shown := maps.Clone(m.Options)
	for name, value := range shown {
		if shown[name] = secrets.MaskURI(value); m.Secret(name) || conf.IsSecret(name) {
			shown[name] = masked
		}
	}
	return shown
}

func (s *fileService) mountInfo(ctx context.Context, m metastore.Mount) *pb.MountPointInfo {
	info := &pb.MountPointInfo{
		UfsUri: proto.String(secrets.MaskURI(m.UFS)), UfsType: proto.String("unknown"), UfsCapacityBytes: proto.Int64(-1), UfsUsedBytes: proto.Int64(-1),
		ReadOnly: new(s.core.Guard.ReadOnly(m)), Shared: &m.Shared, Properties: shownOptions(m), MountId: &m.ID,
	}
	if _, err := s.core.Keys.Open(m); err != nil {
		info.UfsType = proto.String(lockedKind)
		return info
	}
	src, err := s.core.Sources.Get(m)
	if err != nil {
		return info
	}
	info.UfsType = &src.Kind
	err = src.CallFor(ctx, capacityLimit, func(ctx context.Context, u ufs.UFS) error {
		c, able := u.(ufs.Capacity)
		if !able {
			return nil
		}
		total, used, err := c.Capacity(ctx)
		if err == nil {
			info.UfsCapacityBytes, info.UfsUsedBytes = &total, &used
		}
		return err
	})
	if err != nil {
		s.core.Log.Debug("capacity unknown", "ufs", secrets.MaskURI(m.UFS), "err", err)
	}
	return info
}

// UpdateUfsMode lets an under file system be written, only read, or not be used at all, through all mounts of it or of what is below
// it. When it returns, the write-back log has stopped, and no live worker begins anything there that is not allowed any more.
func (s *fileService) UpdateUfsMode(ctx context.Context, req *pb.UpdateUfsModePRequest) (*pb.UpdateUfsModePResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	refused := func(errno syscall.Errno, format string, args ...any) error {
		return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: metastore.PathError("ufs mode", secrets.MaskURI(req.GetUfsPath()), errno)}
	}
	mode := req.GetOptions().GetUfsMode()
	found, closed := false, []int64(nil)
	for _, m := range s.core.Store.Mounts() {
		if !belowUFS(m.UFS, req.GetUfsPath()) {
			continue
		}
		found = true
		if mode == pb.UfsPMode_READ_WRITE && s.core.Options.ReadOnly {
			return nil, staysReadOnly("ufs mode", m.Path)
		}
		now := inMode(m, mode)
		if mode == pb.UfsPMode_READ_WRITE && readOnlyKind(s.core.Sources.KindOf(now)) {
			return nil, refused(syscall.EROFS, "%s, mounted at %s, cannot be written: its kind is read-only", secrets.MaskURI(m.UFS), m.Path)
		}
		if mode == pb.UfsPMode_NO_ACCESS {
			closed = append(closed, m.ID)
		}
		if m.ReadOnly == now.ReadOnly && maps.Equal(m.Options, now.Options) {
			continue
		}
		update := metastore.UpdateMount{Header: s.core.Header(), Path: m.Path, ReadOnly: now.ReadOnly, Shared: m.Shared, Options: now.Options}
		if _, err := s.core.Propose(ctx, update, m.Path); err != nil {
			return nil, err
		}
		if err := s.core.WithLog(func(l *writeback.Log) error { return l.Halt(ctx, m.ID) }); err != nil {
			return nil, err
		}
	}
	if len(closed) > 0 {
		if err := s.core.Workers.RunOnAll(ctx, &clusterpb.WorkerOrders{ForgetMounts: closed}); err != nil {
			return nil, err
		}
	}
	if !found {
		return nil, refused(syscall.ENOENT, "%s is not mounted; goosefs fs mount lists what is", secrets.MaskURI(req.GetUfsPath()))
	}
	return &pb.UpdateUfsModePResponse{}, nil
}

// inMode is a mount as it is in a mode. Without access it remembers whether it may be written.
func inMode(m metastore.Mount, mode pb.UfsPMode) metastore.Mount {
	m.Options = maps.Clone(m.Options)
	delete(m.Options, link.NoAccess)
	if mode != pb.UfsPMode_NO_ACCESS {
		m.ReadOnly = mode == pb.UfsPMode_READ_ONLY
		return m
	}
	if m.Options == nil {
		m.Options = make(map[string]string)
	}
	m.Options[link.NoAccess] = "true"
	return m
}

// closedMounts are those whose under file systems must not be used.
func closedMounts(co *core.Core) (ids []int64) {
	for _, mount := range co.Store.Mounts() {
		if mount.Options[link.NoAccess] != "" {
			ids = append(ids, mount.ID)
		}
	}
	return ids
}

// belowUFS says whether a mount's URI is the given one or below it. Slashes at the end do not count, nor do passwords.
func belowUFS(mounted, uri string) bool {
	mounted, uri = strings.TrimRight(secrets.MaskURI(mounted), "/")+"/", strings.TrimRight(secrets.MaskURI(uri), "/")+"/"
	return strings.HasPrefix(mounted, uri)
}

// GetStateLockHolders names nobody: there is no lock that would stop all changes, not even during backups.
func (s *fileService) GetStateLockHolders(ctx context.Context, _ *pb.GetStateLockHoldersPRequest) (*pb.GetStateLockHoldersPResponse, error) {
	return &pb.GetStateLockHoldersPResponse{}, s.core.Confirm(ctx)
}

// staysReadOnly is the answer of a read-only master to a call that is to make a mount writable.
func staysReadOnly(op, mount string) error {
	return &metastore.Error{
		Text: "Mount " + mount + " cannot be made writable: goosefs.master.readonly is true; set it to false and restart the masters",
		Err:  metastore.PathError(op, mount, syscall.EROFS),
	}
}

// readOnlyKind says whether no under file system of the kind can be written.
func readOnlyKind(kind string) bool {
	return kind == scheme.KindWeb || kind == scheme.KindHub || kind == scheme.KindSnapshot
}

const expectedProperty = "goosefs.master.mount.table.expected"

// expectedMounts makes callers wait for the sources that somebody is about to attach, as the operator does after a master has lost its
// journal. Without its source a path would look empty, or absent.
//
// A path is awaited from the start of the process until it has been a mount once, or leaves the configuration. So the list only shrinks,
// and neither a later unmount nor a new source that fails holds up running programs.
type expectedMounts struct {
	mu      sync.Mutex // held to change the list
	awaited atomic.Pointer[[]string]
}

// expectedPaths decodes the values of the property.
func expectedPaths(values []string) (paths []string) {
	for _, value := range values {
		if decoded, err := url.PathUnescape(value); err == nil {
			value = decoded
		}
		paths = append(paths, path.Clean("/"+value))
	}
	return paths
}

// drop stops waiting for some paths, and returns the others.
func (e *expectedMounts) drop(over func(path string) bool) []string {
	if len(*e.awaited.Load()) == 0 {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	left := slices.DeleteFunc(slices.Clone(*e.awaited.Load()), over)
	e.awaited.Store(&left)
	return left
}

func (e *expectedMounts) missing(store *metastore.Store) []string {
	return e.drop(func(p string) bool {
		m := store.MountAt(p)
		return m.ID != 0 && m.Path == p
	})
}

// follow notices the mounts also while nobody calls.
func (e *expectedMounts) follow(ctx context.Context, store *metastore.Store) {
	for len(e.missing(store)) > 0 && retry.Sleep(ctx, time.Second) {
	}
}

// admit returns an error that makes the client ask again, if the answer to a request depends on a missing source.
func (e *expectedMounts) admit(store *metastore.Store, req any) error {
	missing := e.missing(store)
	if len(missing) == 0 {
		return nil
	}
	scope, makesDir := sessions.RecallScopeOf(req), false
	switch req.(type) {
	case *pb.MountPRequest, *pb.UnmountPRequest, *pb.UpdateMountPRequest, *clusterpb.DiscardMountRequest,
		*clusterpb.BacklogRequest, *clusterpb.ResolveRequest:
		return nil
	case *pb.CreateDirectoryPRequest:
		makesDir = true // as for a mount below it
	}
	for _, p := range scope.Paths {
		p = path.Clean(p)
		for _, mount := range missing {
			waits := metastore.PathWithin(p, mount) && !(makesDir && p == "/")
			if p != mount && metastore.PathWithin(mount, p) && !makesDir { // the entry of a directory above it may be told, since mounts of other sources need it
				r, _ := store.Resolve(p)
				waits = scope.Reach != metastore.ReachEntry || r.Inode == nil
			}
			if waits {
				return wire.NotReady("the source of " + mount + " is not attached yet")
			}
		}
	}
	return nil
}

func (e *expectedMounts) serverOptions(store *metastore.Store) []grpc.ServerOption {
	return checkingRequests(func(_ context.Context, req any) error { return e.admit(store, req) })
}
