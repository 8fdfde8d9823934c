package jobs

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/rights"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/workers"
	"goosefs/roles/master/writeback"

	"golang.org/x/sync/errgroup"
)

// StartCopy starts a job that copies what is at a path to another one, or moves it there.
func (s *Service) StartCopy(ctx context.Context, req *clusterpb.StartCopyRequest) (*clusterpb.Job, error) {
	if err := s.Confirm(ctx); err != nil {
		return nil, err
	}
	start := metastore.StartJob{Header: s.HeaderOf(ctx, nil), Kind: metastore.CopyJob, Options: metastore.JobOptions{
		Files: req.GetFiles(), Batch: req.GetBatch(), Bandwidth: req.GetBandwidth(), MaxAge: -1,
		Write: metastore.WritePolicy(req.GetWriteType()), DefaultWrite: metastore.WritePolicy(req.GetDefaultWriteType()), Umask: req.GetUmask(),
	}}
	if req.GetMove() {
		start.Kind = metastore.MoveJob
	}
	for _, n := range []int64{int64(req.GetFiles()), int64(req.GetBatch()), req.GetBandwidth(), int64(req.GetWriteType()), int64(req.GetDefaultWriteType())} {
		if n < 0 || n > int64(metastore.WriteNone) && n == int64(req.GetWriteType()) {
			return nil, metastore.PathError("copy", req.GetPath(), syscall.EINVAL)
		}
	}
	age := s.Settings.MaxAgeFor(req.GetPath(), &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: req.SyncIntervalMs})
	if age >= 0 {
		start.Options.MaxAge = time.Duration(age).Milliseconds()
	}
	from, err := s.Metadata.Stat(ctx, req.GetPath(), age)
	if err != nil {
		return nil, err
	}
	to, err := s.copyDestination(ctx, from, req.GetTarget())
	if err == nil {
		err = s.canCopy(from, to, req.GetMove())
	}
	if err == nil {
		dir := to.Path
		if !from.Inode.Dir {
			dir = path.Dir(dir)
		}
		err = core.CheckHasSource(s.Store, "copy", to.Path, copyWriteType(s.Core, start.Options, dir))
	}
	if err != nil {
		return nil, err
	}
	start.Path, start.Options.Target = from.Path, to.Path
	return s.start(ctx, start, req.GetOperation())
}

// copyDestination is what is known of the path of a copy. A file goes into a directory that is there.
func (s *Service) copyDestination(ctx context.Context, from metastore.Resolution, target string) (metastore.Resolution, error) {
	if err := core.Nameable("copy", target); err != nil {
		return metastore.Resolution{}, err
	}
	to, err := s.Metadata.Stat(ctx, target, s.Settings.MaxAgeFor(target, nil))
	if err == nil && from.Inode != nil && !from.Inode.Dir && to.Inode != nil && to.Inode.Dir {
		return s.Metadata.Stat(ctx, path.Join(to.Path, path.Base(from.Path)), s.Settings.MaxAgeFor(target, nil))
	}
	return to, err
}

// canCopy is why a tree cannot be copied, or moved.
func (s *Service) canCopy(from, to metastore.Resolution, move bool) error {
	refused := func(errno syscall.Errno, text string) error {
		return &metastore.Error{Text: text, Err: metastore.PathError("copy", to.Path, errno)}
	}
	switch {
	case from.Inode == nil:
		return from.Absent("copy")
	case from.Inode.Symlink != "":
		return core.LinkError("copy", from.Path, from.Inode.Symlink)
	case to.Path == from.Path || metastore.PathBelow(to.Path, from.Path) || metastore.PathBelow(from.Path, to.Path):
		return refused(syscall.EINVAL, from.Path+" cannot be copied to "+to.Path+": one is inside the other")
	case !to.Deepest.Dir && to.Inode == nil:
		return refused(syscall.ENOTDIR, fmt.Sprintf("Path %q cannot be: %q is no directory.", to.Path, to.DeepestPath))
	case to.Inode != nil && to.Inode.Dir != from.Inode.Dir, to.Inode != nil && !to.Inode.Dir && to.Inode.CopyOf != from.Inode.ID:
		return refused(syscall.EEXIST, to.Path+" already exists")
	case s.Guard.ReadOnly(to.Mount):
		return refused(syscall.EROFS, to.Path+" is under a readonly mount point "+to.Mount.Path)
	case !move:
		return nil
	case s.Guard.ReadOnly(from.Mount):
		return refused(syscall.EROFS, "Cannot move "+from.Path+": it is under a readonly mount point "+from.Mount.Path+", and would stay there; copy it")
	}
	for _, m := range s.Store.Mounts() {
		if m.Path == from.Path || metastore.PathBelow(m.Path, from.Path) {
			return refused(syscall.EBUSY, "Cannot move "+from.Path+": "+m.Path+" is a mount point; copy it")
		}
	}
	return nil
}

// copiesAtOnce is how many files of one order are made, completed or removed at the same time.
const copiesAtOnce = 32

// copyTask copies the files of a tree to another path. This master makes each file there, a worker writes its bytes, and this master
// completes it: until then nobody can read it. Every copy knows of which file it is ([metastore.CreateFile]), so a file is not
// copied twice, and one that is moved is removed only if all of it is at the other path.
type copyTask struct{ *treeJob }

// target is the path of the copy of what is at p.
func (t copyTask) target(p string) string {
	return path.Join(t.job.Options.Target, strings.TrimPrefix(p, t.job.Path))
}

// find makes directories and symbolic links, which are no work for workers.
func (t copyTask) find(ctx context.Context, f foundFile) error {
	ctx, at := t.asUser(ctx), t.target(f.path)
	if !f.inode.Dir && f.inode.Symlink == "" {
		if err := t.mayTake(ctx, f); err != nil {
			return err
		}
		there := t.copyOf(f.inode.ID, f.path)
		if t.job.Kind == metastore.MoveJob && there != nil && core.Persisted(f.inode) && !core.Persisted(*there) {
			return t.errorf(syscall.EBUSY, "its copy is only in the cache: write it to its under file system by goosefs fs persist %s, and move again", at)
		}
		return nil
	}
	there, err := t.Store.Resolve(at)
	switch {
	case err != nil:
		return err
	case f.inode.Dir:
		if there.Inode != nil && there.Inode.Dir {
			return nil
		}
		return t.copyDirectory(ctx, f)
	case there.Inode != nil && there.Inode.Symlink == f.inode.Symlink:
		return nil
	}
	if err := t.mayTake(ctx, f); err != nil {
		return err
	}
	return t.makeSymlink(ctx, at, f.inode.Symlink)
}

// mayTake checks that the user may read a file and, for a move, remove it. So a move that cannot end removes nothing.
func (t copyTask) mayTake(ctx context.Context, f foundFile) error {
	if err := t.Rights.Check(ctx, access.Read, f.path); err != nil || t.job.Kind != metastore.MoveJob {
		return err
	}
	return t.Rights.Check(ctx, access.Remove, f.path)
}

// writeType is where the bytes of a copy go: the same as of a file that the user writes there.
func (t copyTask) writeType(at string) pb.WritePType {
	return copyWriteType(t.Core, t.job.Options, path.Dir(at))
}

func copyWriteType(co *core.Core, o metastore.JobOptions, dir string) pb.WritePType {
	if o.Write != metastore.NoWritePolicy {
		return pb.WritePType(o.Write)
	}
	return co.Settings.WriteTypeIn(dir, cmp.Or(pb.WritePType(o.DefaultWrite), pb.WritePType_MUST_CACHE))
}

// copyOf is the complete copy of a file; nil: there is none.
func (t copyTask) copyOf(id int64, p string) *metastore.Inode {
	r, err := t.Store.Resolve(t.target(p))
	if err != nil || r.Inode == nil || !r.Inode.Completed || r.Inode.CopyOf != id {
		return nil
	}
	return r.Inode
}

func (t copyTask) plan(f foundFile) (*loadFile, []workers.LoadRange) {
	return t.planWholeFile(f, t.copyOf(f.inode.ID, f.path) != nil)
}

func (t copyTask) another(p *loadPiece) int64 {
	return t.Workers.Copier(p.File.Info.GetFileId(), p.Worker)
}

// begin makes the files that the worker is to write.
func (t copyTask) begin(ctx context.Context, m *clusterpb.LoadOrder, pieces []*loadPiece) map[int]error {
	ctx = t.asUser(ctx)
	targets, errs := make([]*clusterpb.CopyTarget, len(pieces)), make([]error, len(pieces))
	atOnce(len(pieces), func(i int) { targets[i], errs[i] = t.create(ctx, pieces[i].File.Info) })
	over := make(map[int]error)
	for i, p := range pieces {
		if targets[i] == nil {
			over[i] = errs[i]
			continue
		}
		m.Pieces = append(m.Pieces, &clusterpb.LoadPiece{Source: p.File.Info, Length: p.Range.Len, Copy: targets[i]})
	}
	return over
}

// atOnce calls do for each index, many at the same time.
func atOnce(n int, do func(i int)) {
	group := new(errgroup.Group)
	group.SetLimit(copiesAtOnce)
	for i := range n {
		group.Go(func() error { do(i); return nil })
	}
	group.Wait()
}

// create makes the file that is to be a copy of src; nil if there is nothing left to write.
func (t copyTask) create(ctx context.Context, src *clusterpb.FileSource) (*clusterpb.CopyTarget, error) {
	n, at, err := t.Store.Get(src.GetFileId())
	if err == nil && at != src.GetPath() {
		err = metastore.PathError("copy", src.GetPath(), syscall.ESTALE)
	}
	if err != nil {
		return nil, err
	}
	if err := t.Rights.Allow(ctx, &pb.GetStatusPRequest{Path: &at}); err != nil {
		return nil, err
	}
	to := t.target(at)
	kind := t.writeType(to)
	if t.job.Kind == metastore.MoveJob && core.Persisted(n) && !core.WritesThrough(kind) {
		kind = pb.WritePType_CACHE_THROUGH // it must not become easier to lose
	}
	o := &pb.CreateFilePOptions{WriteType: &kind}
	if err := t.Rights.Allow(ctx, &pb.CreateFilePRequest{Path: &to, Options: o}); err != nil {
		return nil, err
	}
	if placed, err := t.placed(ctx, to, n); placed || err != nil {
		return nil, err
	}
	rule, dir, err := t.ruleFor(at)
	if err != nil {
		return nil, err
	}
	head := t.ownersOf(ctx, &n)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	ctx = t.asUser(t.term) // a command that is not waited for may still be applied, and a canceled job could not remove that file
	info, err := t.CreateFile(ctx, metastore.CreateFile{
		Header: head, Path: to, Mode: t.firstMode(rule, &n, dir, head), BlockSize: n.BlockSize, Recursive: true, Persisted: core.WritesThrough(kind), CopyOf: n.ID,
	}, o)
	if err != nil || info.GetCompleted() {
		return nil, err
	}
	if err := t.giveRights(ctx, rule, &n, dir, to, head.User); err != nil {
		return nil, err
	}
	target := &clusterpb.CopyTarget{
		FileId: info.GetFileId(), Path: to, BlockSize: info.GetBlockSizeBytes(), MountId: info.GetMountId(), UfsPath: info.GetUfsPath(),
		Owner: info.GetOwner(), Group: info.GetGroup(), Mode: uint32(info.GetMode()), WriteType: int32(kind),
	}
	if n.Length == 0 {
		return nil, t.completeOne(ctx, target, 0)
	}
	return target, nil
}

// placed completes a copy that has its name in its under file system, but not yet here: a leader before this one was about to.
func (t copyTask) placed(ctx context.Context, to string, n metastore.Inode) (bool, error) {
	r, err := t.Store.Resolve(to)
	if err != nil || !core.IsWriteThrough(r) || r.Inode.CopyOf != n.ID || r.Inode.Version == "" {
		return false, err
	}
	err = t.completeOne(ctx, &clusterpb.CopyTarget{FileId: r.Inode.ID, Path: to}, n.Length)
	if refused(err) {
		return false, nil // not all of it is there
	}
	return err == nil, err
}

func (t copyTask) complete(ctx context.Context, done []donePiece) {
	ctx = t.asUser(ctx)
	atOnce(len(done), func(i int) {
		p := &done[i]
		if p.err == nil {
			p.err = t.completeOne(ctx, p.GetCopy(), p.GetLength())
		}
		if p.err != nil && lastsForever(metastore.ErrnoOf(p.err)) {
			t.RemoveUnfinished(ctx, p.GetCopy().GetFileId())
		}
	})
}

// completeOne lets others read a copy. One that is complete is fine: whoever told that it is written may have to tell it twice.
func (t copyTask) completeOne(ctx context.Context, to *clusterpb.CopyTarget, length int64) error {
	r, err := t.Store.Resolve(to.GetPath())
	if err != nil {
		return err
	}
	if r.Inode == nil || r.Inode.ID != to.GetFileId() {
		return t.errorf(syscall.EAGAIN, "%s was removed, or replaced, while it was written", to.GetPath())
	}
	if r.Inode.Completed {
		return nil
	}
	o := &pb.CompleteFilePOptions{UfsLength: &length}
	if pb.WritePType(to.GetWriteType()) == pb.WritePType_ASYNC_THROUGH {
		o.AsyncPersistOptions = &pb.ScheduleAsyncPersistencePOptions{}
	}
	_, err = t.CompleteFile(ctx, &pb.CompleteFilePRequest{Path: &to.Path, InodeId: &to.FileId, Options: o})
	return err
}

func (copyTask) impossible() error { return nil }

// finish removes what was moved, if all of it was copied.
func (t copyTask) finish(ctx context.Context) error {
	if t.job.Kind != metastore.MoveJob {
		return nil
	}
	if failed := t.progress().Failed; failed > 0 {
		return t.errorf(syscall.EIO, "%d files could not be copied, so nothing was removed from %s", failed, t.job.Path)
	}
	// Another leader is not to take a tree that is gone for one that never was.
	t.mu.Lock()
	p := t.mu.load.Done()
	t.mu.Unlock()
	p.Cursor = cmp.Or(p.Cursor, t.job.Path)
	if _, err := t.record(ctx, metastore.AdvanceJob{Header: t.Header(), ID: t.job.ID, Progress: p}); err != nil {
		return err
	}
	t.job.Progress = p
	return t.removeSource(t.asUser(ctx))
}

// removeSource removes each file whose copy is there, and then the directories, which must be empty by then. What was added or
// changed since it was copied stays.
func (t copyTask) removeSource(ctx context.Context) error {
	ctx = wire.WithLinkScope(ctx, path.Dir(t.job.Path))
	walk := fileWalk{Core: t.Core, since: t.Now(), directories: true, links: true}
	var directories []foundFile
	removals, within := errgroup.WithContext(ctx)
	removals.SetLimit(copiesAtOnce)
	err := walk.inOrder(within, t.job.Path, "", func(f foundFile) error {
		switch {
		case f.err != nil:
			return f.err
		case f.inode.Dir:
			directories = append(directories, f)
			return nil
		}
		removals.Go(func() error {
			if !t.isMoved(f) {
				return t.errorf(syscall.EBUSY, "%s was added or changed while %s was moved, or its copy was lost: it stays, and so may others there", f.path, t.job.Path)
			}
			return t.removeOne(within, f)
		})
		return nil
	})
	if failed := removals.Wait(); failed != nil {
		return failed
	}
	if err != nil {
		return err
	}
	for _, d := range slices.Backward(directories) {
		if err := t.removeOne(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

// isMoved says whether the target has what was found, and as safely: in an under file system, or, if it never was in one, in caches
// that are there.
func (t copyTask) isMoved(f foundFile) bool {
	if f.inode.Symlink == "" {
		there := t.copyOf(f.inode.ID, f.path)
		if !f.inode.Completed || there == nil || core.Persisted(*there) {
			return f.inode.Completed && there != nil
		}
		_, cached := t.Workers.Locate(there.ID, there.Length, there.BlockSize, t.Options.StripeSize)
		return !core.Persisted(f.inode) && cached >= there.Length
	}
	r, err := t.Store.Resolve(t.target(f.path))
	return err == nil && r.Inode != nil && r.Inode.Symlink == f.inode.Symlink
}

func (t copyTask) removeOne(ctx context.Context, f foundFile) error {
	err := t.Rights.Allow(ctx, &pb.DeletePRequest{Path: &f.path})
	if err == nil {
		err = t.Remove(ctx, metastore.Delete{Header: t.Header(), Path: f.path, IfID: f.inode.ID})
	}
	if metastore.IsGone(err) {
		return nil
	}
	return err
}

// makeDirectories makes a directory and its missing parents, if the job's user may.
func (t copyTask) makeDirectories(ctx context.Context, p string, mode uint32, kind pb.WritePType) error {
	req := &pb.CreateDirectoryPRequest{Path: &p, Options: &pb.CreateDirectoryPOptions{
		Recursive: new(true), AllowExists: new(true), Mode: core.PermissionsOf(mode), WriteType: &kind,
	}}
	if err := t.Rights.Allow(ctx, req); err != nil {
		return err
	}
	_, err := t.CreateDirectory(ctx, req)
	return err
}

// makeSymlink does the same for a symbolic link.
func (t copyTask) makeSymlink(ctx context.Context, p, target string) error {
	req := &pb.CreateSymlinkPRequest{Link: &p, Options: &pb.CreateSymlinkPOptions{Target: &target, CreateParent: new(true), WriteType: t.writeType(p).Enum()}}
	if err := t.Rights.Allow(ctx, req); err != nil {
		return err
	}
	_, err := t.CreateSymlink(ctx, req)
	return err
}

// A copy gets its mode by [rights.Copying]. What is moved also keeps its owner and group as far as the job's user may give them, and with
// its group its whole mode and its ACLs.

// ruleFor returns the rule for the copy of what is at p, and the nearest directory above that copy.
func (t copyTask) ruleFor(p string) (rule rights.Copying, dir *metastore.Inode, err error) {
	rule.Umask = t.job.Options.Umask
	targets, _, whole, err := t.Store.Chain(path.Dir(t.target(p)))
	if err != nil {
		return rule, nil, err
	}
	dir = &targets[len(targets)-1]
	depth := strings.Count(strings.TrimPrefix(p, strings.TrimSuffix(t.job.Path, "/")), "/")
	if p == t.job.Path {
		return rule, dir, nil
	}
	originals, _, there, err := t.Store.Chain(path.Dir(p))
	if err != nil || !there {
		return rule, nil, metastore.PathError("copy", p, syscall.ESTALE)
	}
	if !whole { // the missing directories will get a default mode
		rule.Exposed = true
		return rule, dir, nil
	}
	for up := depth; up > 0; up-- {
		rule = rule.Into(core.RightsOf(&originals[len(originals)-up]), core.RightsOf(&targets[len(targets)-up]))
	}
	return rule, dir, nil
}

// ownersOf returns the header that makes the copy of an inode. It names the copy's owner and group.
func (t copyTask) ownersOf(ctx context.Context, original *metastore.Inode) metastore.Header {
	head := t.HeaderOf(ctx, nil)
	switch {
	case t.job.Kind != metastore.MoveJob:
	case t.Rights.Off() || t.Rights.Superusers.Has(t.job.User):
		head.User, head.Group = original.Owner, original.Group
	case slices.Contains(t.Options.Auth.Groups.Of(t.job.User), original.Group):
		head.Group = original.Group
	}
	return head
}

// keepsRights reports whether a copy with this group gets the ACLs and the whole mode of its original.
func (t copyTask) keepsRights(rule rights.Copying, original *metastore.Inode, group string) bool {
	return t.job.Kind == metastore.MoveJob && !rule.Exposed && group == original.Group
}

// modeOf is the mode of a copy in a directory, with an owner and a group.
func (t copyTask) modeOf(rule rights.Copying, original, dir *metastore.Inode, owner, group string) uint32 {
	mode := rule.First(core.RightsOf(original))
	if len(dir.DefaultACL) == 0 {
		mode = rule.Mode(core.RightsOf(original), rights.File{Group: group})
	}
	if t.keepsRights(rule, original, group) && owner == original.Owner {
		mode |= original.Mode &^ 0o777
	}
	return mode
}

// firstMode is the mode with which a header makes a copy in a directory. It is safe with the header's group and with an inherited one.
func (t copyTask) firstMode(rule rights.Copying, original, dir *metastore.Inode, head metastore.Header) uint32 {
	mode := t.modeOf(rule, original, dir, head.User, head.Group)
	if dir.Mode&syscall.S_ISGID != 0 {
		mode &= t.modeOf(rule, original, dir, head.User, dir.Group)
	}
	return mode
}

// giveRights gives the copy that a user has just made at a path its final owner, group, mode and ACLs.
func (t copyTask) giveRights(ctx context.Context, rule rights.Copying, original, dir *metastore.Inode, at, maker string) error {
	r, err := t.Store.Resolve(at)
	if err != nil || r.Inode == nil || r.Inode.Owner != maker { // another user was faster
		return err
	}
	head := t.ownersOf(ctx, original)
	if t.job.Kind != metastore.MoveJob || head.Group != original.Group {
		head.Group = r.Inode.Group
	}
	mode := t.modeOf(rule, original, dir, head.User, head.Group)
	if original.Dir {
		mode |= r.Inode.Mode & syscall.S_ISGID
	}
	if head.User != maker || head.Group != r.Inode.Group || dir.Mode&syscall.S_ISGID != 0 && len(dir.DefaultACL) == 0 && mode != r.Inode.Mode {
		set := metastore.SetAttribute{Path: at, IfID: r.Inode.ID, Owner: &head.User, Group: &head.Group, Mode: &mode}
		_, err = t.Change(ctx, writeback.Change{
			Path: at, Header: t.Header(), Touched: []string{at},
			Command: func(h metastore.Header) writeback.Command { set.Header = h; return set },
		})
		if err != nil {
			return err
		}
	}
	return t.moveACLs(ctx, rule, original, at)
}

// moveACLs gives what has just been made at a path the ACLs of its original, and with them its mode, if it is to keep them.
func (t copyTask) moveACLs(ctx context.Context, rule rights.Copying, original *metastore.Inode, at string) error {
	r, err := t.Store.Resolve(at)
	if err != nil || r.Inode == nil || !t.keepsRights(rule, original, r.Inode.Group) {
		return err
	}
	like := *original
	if like.Dir {
		like.Mode |= 0o700 // its owner has to fill it
	}
	if slices.Equal(like.FullACL(), r.Inode.FullACL()) && len(like.DefaultACL) == 0 {
		return nil
	}
	_, err = t.Propose(ctx, metastore.SetACL{
		Header: t.Header(), Path: at, IfID: r.Inode.ID, Action: metastore.ACLReplace, Entries: slices.Concat(like.FullACL(), like.DefaultACL),
	}, at)
	return err
}

// copyDirectory makes the copy of a directory, and its missing parents.
func (t copyTask) copyDirectory(ctx context.Context, f foundFile) error {
	rule, dir, err := t.ruleFor(f.path)
	if err != nil {
		return err
	}
	at, maker := t.target(f.path), t.HeaderOf(ctx, nil)
	if err := t.makeDirectories(ctx, at, t.firstMode(rule, &f.inode, dir, maker), t.writeType(at)); err != nil {
		return err
	}
	return t.giveRights(ctx, rule, &f.inode, dir, at, maker.User)
}
