package snapshots

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
	"goosefs/ufs/frozen"

	"golang.org/x/sync/errgroup"
)

const (
	mostNamed      = 1000 // paths in one answer
	commandEntries = 1000
	commandsAtOnce = 32
)

// CreateSnapshot makes a snapshot. A repeated call finds its own by the id, and begins anew if that is incomplete.
func (s *Service) CreateSnapshot(ctx context.Context, req *clusterpb.CreateSnapshotRequest) (*clusterpb.CreatedSnapshot, error) {
	at, err := frozen.SnapshotPath(req.GetName())
	if err == nil {
		err = s.Leader.Confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	dir, err := s.Leader.Stat(ctx, req.GetPath())
	if err == nil {
		err = checkDirectory(dir, req.GetStored() || req.GetPast() != nil)
	}
	if err != nil {
		return nil, err
	}
	of, c := frozen.Snapshot{ID: cmp.Or(req.GetPast().GetId(), req.GetId())}, &capture{mount: dir.Mount}
	if req.GetStored() {
		m := s.Store.MountAt(at)
		of, c.items, err = s.readStored(ctx, dir, req.GetName(), m.Path != at || !m.ReadOnly)
	} else if !validID(of.ID) {
		err = errorf(at, syscall.EINVAL, "%q is no id of a snapshot", of.ID)
	}
	if err != nil {
		return nil, err
	}
	if done, err := s.makeRoom(ctx, at, of.ID); done || err != nil {
		return &clusterpb.CreatedSnapshot{}, err
	}
	if of.Tree = dir.Path; !s.Access.IsSuperuser(ctx) {
		of.Creator = s.Leader.Header(ctx).User
	}
	if !req.GetStored() {
		if c, err = s.captureNew(ctx, req, dir, &of); err != nil {
			return nil, err
		}
	}
	if len(c.items) == 0 {
		return nil, errorf(at, syscall.EAGAIN, "Another snapshot %s was removed just now: try again", req.GetName())
	}
	if req.GetStored() || req.GetPast() != nil {
		c.whyNot = s.whyNotByID(ctx, dir, c.items)
		if dir.Inode != nil && dir.Path != "/" { // / is the source of goosefs mount, whose live files nobody reads
			_ = s.Leader.LoadTree(ctx, dir, false) // live files that stay unknown are cached apart
		}
	}
	reply := &clusterpb.CreatedSnapshot{
		Flaws: c.flaws[:min(len(c.flaws), mostNamed)], Unversioned: c.whyNot, Private: !of.Instant.IsZero() && !s.Access.Off(),
	}
	if err := s.guardRoot(ctx, &c.items[0], dir.Path, reply.Private); err != nil {
		return nil, err
	}
	of.Mount, of.Source = c.mount.Path, checksumOf(c.mount)
	if slices.ContainsFunc(c.items, hasVersionID) {
		s.markShared(of, c.items)
	}
	return reply, s.mount(ctx, at, of, c.items)
}

// captureNew captures the present or the past of a directory, and completes the description of its snapshot.
func (s *Service) captureNew(ctx context.Context, req *clusterpb.CreateSnapshotRequest, dir metastore.Resolution, of *frozen.Snapshot) (c *capture, err error) {
	if err := checkLimits(s.Store.Mounts(), *of); err != nil {
		return nil, err
	}
	if past := req.GetPast(); past != nil {
		of.Instant = time.UnixMilli(past.GetTimeMs()).UTC()
		c, err = s.capturePast(ctx, dir, of.Instant, s.Leader.Header(ctx))
	} else {
		c, err = s.captureSettled(ctx, dir, req.GetSync())
	}
	if err != nil {
		return nil, err
	}
	of.Created, of.Unversioned, of.Flaws = time.UnixMilli(s.Leader.Header(ctx).Time), c.unversioned, int64(len(c.flaws))
	of.Files, of.Bytes = count(c.items)
	return c, nil
}

// guardRoot takes from the root of a snapshot what the directories above its tree deny, or all but the caller's rights if it is private.
// Its own rights are then kept in [frozen.RightsXattr].
func (s *Service) guardRoot(ctx context.Context, root *item, tree string, private bool) error {
	chain, _, whole, err := s.Store.Chain(tree)
	if err != nil {
		return err
	}
	var above []rights
	for i, dir := range chain {
		if (!whole || i < len(chain)-1) && barsSome(dir) {
			above = append(above, rightsOf(&dir))
		}
	}
	own, xattr := root.rights, map[string][]byte{}
	maps.Copy(xattr, (&metastore.Inode{Xattr: root.Xattr}).UserXattr())
	switch root.Xattr = xattr; {
	case private:
		root.rights = rights{Owner: s.Leader.Header(ctx).User, Group: own.Group, Mode: 0o700}
	case len(above) > 0:
		root.rights = narrow(own, above, s.Access.Superusers.Groups.Of)
	default:
		return nil
	}
	xattr[frozen.RightsXattr], err = json.Marshal(own)
	return err
}

// makeRoom checks that a snapshot can be mounted at a path. done says that it is there already.
func (s *Service) makeRoom(ctx context.Context, at, id string) (done bool, err error) {
	m := s.Store.MountAt(at)
	own := frozen.IsSnapshot(m.UFS) && frozen.SnapshotOf(m.UFS, m.Options).ID == id
	switch {
	case m.Path != at:
		return false, nil
	case own && m.ReadOnly:
		return true, nil
	case own:
		return false, s.Leader.Unmount(ctx, at)
	case !m.ReadOnly:
		return false, errIncomplete(at)
	}
	return false, errorf(at, syscall.EEXIST, "There is a snapshot %[1]s already. Choose another name, or first run: goosefs snapshot rm %[1]s", path.Base(at))
}

// mountDir mounts the directory of all snapshots, unless it is there.
func (s *Service) mountDir(ctx context.Context) error {
	mounted := func() bool { return frozen.IsSnapshot(s.Store.MountAt(frozen.SnapshotDir).UFS) }
	if mounted() {
		return nil
	}
	r, err := s.Leader.Stat(ctx, frozen.SnapshotDir)
	if err == nil && r.Inode != nil && !frozen.IsSnapshot(r.Mount.UFS) {
		return errorf(r.Path, syscall.EEXIST, "%s is where snapshots appear, and something else is there: rename it", r.Path)
	}
	if err == nil {
		add := metastore.AddMount{Header: s.Leader.Header(ctx), Path: frozen.SnapshotDir, UFS: frozen.Snapshot{Tree: "/"}.URI(), ReadOnly: true, Shared: true}
		add.User = cmp.Or(s.Access.Superusers.User, add.User) // its owner could set pins and policies for all snapshots
		_, err = s.Leader.Propose(ctx, add, add.Path)
	}
	if mounted() { // perhaps by another call
		return nil
	}
	return err
}

// mount makes a snapshot of some items. If that fails while this master leads, nothing is left.
func (s *Service) mount(ctx context.Context, at string, of frozen.Snapshot, items []item) error {
	if err := s.mountDir(ctx); err != nil {
		return err
	}
	added, err := s.addMount(ctx, at, of)
	if err != nil {
		return err
	}
	if err = s.fill(ctx, at, added.Inode.ID, items); err == nil {
		_, err = s.Leader.Propose(ctx, metastore.UpdateMount{Header: s.Leader.Header(ctx), Path: at, ReadOnly: true, Shared: true, Options: of.Options()}, at)
	}
	if m := s.Store.MountAt(at); err != nil && m.ID == added.Mount.ID && !m.ReadOnly {
		_ = s.Leader.Unmount(context.WithoutCancel(ctx), at) // what stays is marked as incomplete
	}
	return err
}

func (s *Service) addMount(ctx context.Context, at string, of frozen.Snapshot) (*metastore.Result, error) {
	s.adding.Lock()
	defer s.adding.Unlock()
	if err := checkLimits(s.Store.Mounts(), of); err != nil {
		return nil, err
	}
	return s.Leader.Propose(ctx, metastore.AddMount{Header: s.Leader.Header(ctx), Path: at, UFS: of.URI(), Shared: true, Options: of.Options()}, at)
}

// fill enters the items below the root of a new mount. Only superusers can enter it until all have their rights.
func (s *Service) fill(ctx context.Context, at string, root int64, items []item) error {
	head, top := s.Leader.Header(ctx), &items[0]
	err := s.proposeAll(ctx,
		metastore.SetACL{Header: head, Path: at, IfID: root, Action: metastore.ACLRemoveAll},
		metastore.SetAttribute{Header: head, Path: at, IfID: root, Mode: new(uint32(0)), FromSource: true})
	if err != nil {
		return err
	}
	children := map[string][]*item{}
	for i := range items[1:] {
		it := &items[i+1]
		children[ufs.Parent(it.Path)] = append(children[ufs.Parent(it.Path)], it)
	}
	for level := []*item{top}; len(level) > 0; {
		if err := inParallel(ctx, level, func(ctx context.Context, dir *item) error {
			return s.enter(ctx, at, root, dir.Path, children[dir.Path])
		}); err != nil {
			return err
		}
		var next []*item
		for _, dir := range level {
			next = append(next, slices.DeleteFunc(children[dir.Path], func(it *item) bool { return !it.Dir })...)
		}
		level = next
	}
	var withACL []*item
	for i := range items[1:] {
		if it := &items[i+1]; it.acl() != nil && !it.shared {
			withACL = append(withACL, it)
		}
	}
	err = inParallel(ctx, withACL, func(ctx context.Context, it *item) error {
		return s.proposeAll(ctx, metastore.SetACL{Header: head, Path: path.Join(at, it.Path), Action: metastore.ACLReplace, Entries: it.acl()})
	})
	if err != nil {
		return err
	}
	last := []writeback.Command{metastore.SetAttribute{
		Header: head, Path: at, IfID: root, Owner: &top.Owner, Group: &top.Group, ModTime: new(top.Modified.UnixMilli()), SetXattr: top.Xattr, FromSource: true,
	}}
	if top.acl() != nil {
		last = append(last, metastore.SetACL{Header: head, Path: at, IfID: root, Action: metastore.ACLReplace, Entries: top.acl()})
	}
	return s.proposeAll(ctx, append(last,
		metastore.SetAttribute{Header: head, Path: at, IfID: root, Mode: &top.Mode, FromSource: true},
		metastore.LoadEntries{Header: head, Dir: at, DirID: root, Final: true})...)
}

// enter enters the children of one directory of the snapshot whose root has an id.
func (s *Service) enter(ctx context.Context, at string, root int64, dir string, children []*item) error {
	chain, p, whole, err := s.Store.Chain(path.Join(at, dir))
	if err != nil {
		return err
	}
	if !whole || !slices.ContainsFunc(chain, func(n metastore.Inode) bool { return n.ID == root }) {
		return errorf(at, syscall.ESTALE, "The snapshot %s was removed while it was made", path.Base(at))
	}
	if children, err = s.share(ctx, p, chain[len(chain)-1].ID, children); err != nil {
		return err
	}
	for more := true; more; {
		page := children[:min(len(children), commandEntries)]
		children = children[len(page):]
		more = len(children) > 0
		load := metastore.LoadEntries{Header: s.Leader.Header(ctx), Dir: p, DirID: chain[len(chain)-1].ID, Final: !more && dir != "", BlockSize: s.BlockSize}
		for _, it := range page {
			load.Entries = append(load.Entries, it.entry())
		}
		if err := s.proposeAll(ctx, load); err != nil {
			return err
		}
	}
	return nil
}

// entry is an item as the namespace takes it. Only attributes can say that a mode is 0.
func (it *item) entry() metastore.Entry {
	e := metastore.Entry{
		Name: ufs.Base(it.Path), Dir: it.Dir, Length: it.Size + int64(len(it.Link)), Owner: it.Owner, Group: it.Group, Version: it.Version,
		Mode: it.Mode, ModTime: it.Modified.UnixMilli(),
	}
	nanos := int64(it.Modified.Nanosecond()) % int64(time.Millisecond)
	if e.Mode == 0 || e.ModTime == 0 || nanos != 0 || it.Link != "" || len(it.Xattr) > 0 {
		e.Described, e.Attributes = 1, &metastore.EntryAttributes{Mode: &it.Mode, ModTime: new(e.ModTime), ModNanos: nanos, Xattr: it.Xattr, Link: it.Link}
	}
	return e
}

func (s *Service) proposeAll(ctx context.Context, commands ...writeback.Command) error {
	for _, c := range commands {
		if _, err := s.Leader.Propose(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func inParallel(ctx context.Context, items []*item, do func(context.Context, *item) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(commandsAtOnce)
	for _, it := range items {
		group.Go(func() error { return do(ctx, it) })
	}
	return group.Wait()
}

// What a user other than a superuser may have at a time.
const (
	mostSnapshots = 100
	mostFiles     = 10_000_000 // in all of them
)

// checkLimits returns an error if a further snapshot would give its creator too many.
func checkLimits(mounts []metastore.Mount, next frozen.Snapshot) error {
	count, files := 1, next.Files
	for _, m := range mounts {
		if !frozen.IsSnapshot(m.UFS) {
			continue
		}
		if of := frozen.SnapshotOf(m.UFS, m.Options); of.Creator == next.Creator {
			count, files = count+1, files+of.Files
		}
	}
	if next.Creator == "" || count <= mostSnapshots && files <= mostFiles {
		return nil
	}
	return errorf(next.Tree, syscall.EDQUOT, "%s would have %d snapshots of %d files, and the limit is %d of %d: remove some with goosefs snapshot rm",
		next.Creator, count, files, mostSnapshots, mostFiles)
}

// mostSharedBlocks is below the number up to which the status of a file lists its blocks. Only that list tells clients a shared id.
const mostSharedBlocks = 10_000

func hasVersionID(it item) bool {
	return it.hasBytes() && frozen.WithoutVersionID(it.Version) != it.Version
}

// markShared marks the items that share their records and cached bytes with other trees, and finds the ids of those bytes. These are
// the files that a bucket keeps by a version id. For any other the cache may have the only copy, which must not go with a live file's.
func (s *Service) markShared(of frozen.Snapshot, items []item) {
	type view struct{ tree, at, mount string }
	views, mounts := []view{{of.Tree, of.Tree, of.Mount}}, s.Store.Mounts()
	for _, m := range slices.SortedFunc(slices.Values(mounts), func(a, b metastore.Mount) int { return cmp.Compare(b.ID, a.ID) }) {
		if !frozen.IsSnapshot(m.UFS) {
			continue
		}
		if other := frozen.SnapshotOf(m.UFS, m.Options); other.Mount == of.Mount && other.Source == of.Source {
			views = append(views, view{other.Tree, m.Path, m.Path})
		}
	}
	for i := range items {
		it := &items[i]
		origin, bytes := path.Join(of.Tree, it.Path), frozen.WithoutVersionID(it.Version)
		it.shared = hasVersionID(*it) && it.Size/cmp.Or(s.BlockSize, metastore.DefaultBlockSize) < mostSharedBlocks
		for _, v := range views {
			if !it.shared || it.content != 0 || !strings.HasPrefix(origin, strings.TrimSuffix(v.tree, "/")+"/") {
				continue
			}
			r, _ := s.Store.Resolve(path.Join(v.at, below(origin, v.tree))) // what cannot be resolved shares nothing
			if n := r.Inode; n != nil && r.Mount.Path == v.mount && n.Persistence == metastore.Persisted && n.Symlink == "" && frozen.WithoutVersionID(n.Version) == bytes {
				it.content = n.ContentID()
			}
		}
	}
}

// share enters the shared ones among the children of a directory, and returns the others.
func (s *Service) share(ctx context.Context, dir string, id int64, children []*item) (others []*item, err error) {
	var files []*item
	for _, it := range children {
		if it.shared {
			files = append(files, it)
		} else {
			others = append(others, it)
		}
	}
	slices.SortFunc(files, func(a, b *item) int { return strings.Compare(a.Path, b.Path) })
	for some := range slices.Chunk(files, commandEntries) {
		c := metastore.ShareFiles{Header: s.Leader.Header(ctx), Dir: dir, DirID: id}
		for _, it := range some {
			c.Files = append(c.Files, metastore.Inode{
				ID: it.content, Name: ufs.Base(it.Path), Length: it.Size, BlockSize: s.BlockSize, Version: it.Version, Xattr: it.Xattr,
				Mode: it.Mode, Owner: it.Owner, Group: it.Group, ACL: it.acl(),
				ModTime: it.Modified.UnixMilli(), ModNanos: int64(it.Modified.Nanosecond()) % int64(time.Millisecond),
			})
		}
		if err := s.proposeAll(ctx, c); err != nil {
			return nil, err
		}
	}
	return others, nil
}
