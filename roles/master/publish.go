package master

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/extent"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

// writesService is for clients that write a file before it has a name.
type writesService struct {
	clusterpb.UnimplementedWritesServer
	*fileService
}

// publishTries is how often a file takes the place of another that is replaced at the same moment.
const publishTries = 16

// Publish gives a path a file that was written under a reserved id, in one step. If the file is to be in the under file system
// when it is closed, it returns when it is.
func (s *writesService) Publish(ctx context.Context, req *clusterpb.PublishRequest) (*clusterpb.PublishedFile, error) {
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	p, err := s.placeOf(ctx, req)
	if err != nil {
		return nil, err
	}
	kind := s.core.Settings.WriteType(ctx, path.Dir(p), cmp.Or(pb.WritePType(req.GetWriteType()), pb.WritePType_MUST_CACHE))
	if err := core.CheckHasSource(s.core.Store, "publish", p, kind); err != nil {
		return nil, err
	}
	n, err := s.newVersion(ctx, t.Writeback, req, p, kind)
	if err != nil {
		return nil, err
	}
	if n.Persistence == metastore.ToBePersisted && core.WritesThrough(kind) && !req.GetUnfinished() {
		if err := s.core.AwaitFile(ctx, n.ID, p); err != nil {
			return nil, err
		}
	}
	r, err := s.core.Store.Resolve(p)
	if err != nil {
		return nil, err
	}
	return &clusterpb.PublishedFile{Info: s.core.FileInfo(n, p, r.Mount, r.UFSPath)}, nil
}

// placeOf is the path that a file is published at: the version before, or the directory of a new file, may have been moved.
func (s *writesService) placeOf(ctx context.Context, req *clusterpb.PublishRequest) (string, error) {
	if err := core.Nameable("publish", req.GetPath()); err != nil {
		return "", err
	}
	named := path.Clean(req.GetPath())
	p := named
	if req.GetOver() == clusterpb.PublishRequest_THIS_FILE {
		if _, at, err := s.core.Store.Get(req.GetReplaces()); err == nil {
			p = at
		}
	} else if req.GetDirectory() != 0 {
		if _, at, err := s.core.Store.Get(req.GetDirectory()); err == nil {
			p = metastore.ChildPath(at, path.Base(p))
		}
	}
	if p == named {
		return p, nil
	}
	return p, s.core.Rights.AllowFound(ctx, p, &clusterpb.PublishRequest{Path: p, Over: req.GetOver()})
}

// newVersion puts the file into the namespace, and tells mounts.
func (s *writesService) newVersion(ctx context.Context, log *writeback.Log, req *clusterpb.PublishRequest, p string, kind pb.WritePType) (*metastore.Inode, error) {
	if req.GetOver() == clusterpb.PublishRequest_THIS_FILE && req.GetId() == req.GetReplaces() {
		if n, _, err := s.core.Store.Get(req.GetId()); err == nil {
			if !req.GetUnfinished() {
				log.Closed(n.ID)
			}
			return &n, log.SetWithholding(ctx, &n, core.Withholding(req.GetWithholding(), kind), wire.ClientOf(ctx))
		}
		if req.GetId() != 0 {
			return nil, &metastore.Error{Text: p + " has another version by now", Err: metastore.PathError("publish", p, syscall.EAGAIN)}
		}
	}
	publish, err := s.commandOf(ctx, req, p, kind)
	if err != nil {
		return nil, err
	}
	if publish.Persist && publish.ID != 0 && req.GetUnfinished() {
		log.Open(publish.ID) // before it is in the log
	}
	if t := s.core.CurrentTerm(); t != nil && req.GetOver() == clusterpb.PublishRequest_NOTHING {
		t.Keeper.Table.Create(wire.ClientOf(ctx), publish.ID)
	}
	ctx = wire.WithQuiet(ctx, req.GetQuiet() && p == req.GetPath())
	var result *metastore.Result
	for try := range publishTries {
		publish.OpID[0] ^= byte(try) // each is an operation of its own, and the same one when the call is repeated
		if result, err = s.publish(ctx, publish, req.GetOver(), kind); err == nil || req.GetOver() != clusterpb.PublishRequest_ANY_FILE {
			break
		}
		if errno := metastore.ErrnoOf(err); errno != syscall.EEXIST && errno != syscall.ESTALE && errno != syscall.ENOENT {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	if publish.Persist && publish.ID == 0 && req.GetUnfinished() {
		log.Open(result.Inode.ID)
	}
	return &result.Inode, nil
}

// commandOf is the command for a request that is not refused.
func (s *writesService) commandOf(ctx context.Context, req *clusterpb.PublishRequest, p string, kind pb.WritePType) (metastore.PublishFile, error) {
	c := metastore.PublishFile{
		Header: s.core.HeaderOf(ctx, nil), Path: p, ID: req.GetId(), Replaces: req.GetReplaces(), Length: req.GetLength(),
		BlockSize: core.RoundBlockSize(0, s.core.Options.BlockSize), Mode: req.GetMode(), ModTime: req.GetModifiedMs(),
		Persist: core.Persists(kind), Content: req.GetContent(),
	}
	copy(c.OpID[:], req.GetOperation())
	c.Withholding = core.Withholding(req.GetWithholding(), kind)
	c.ModNanos, c.StatusTime = nanosOf(req.GetModifiedNanos()), s.core.StatusTime(req.GetStatusTime())
	if c.Replaces == 0 {
		if dir, _ := s.core.Store.Resolve(path.Dir(p)); dir.Inode != nil && dir.Inode.Mode&syscall.S_ISGID != 0 {
			c.Group = dir.Inode.Group
		}
	}
	if req.GetOwner()+req.GetGroup() != "" && s.core.Rights.IsSuperuser(ctx) {
		c.User, c.Group = cmp.Or(req.GetOwner(), c.User), cmp.Or(req.GetGroup(), c.Group)
	}
	if s.core.Applied(c.OpID) { // and counted
		return c, nil
	}
	if c.Persist && req.GetUnfinished() && c.Length == 0 && c.Replaces == 0 { // what has been written is kept, and can be renamed
		if err := s.core.CheckName("create", p, false); err != nil {
			return c, err
		}
	}
	// The blocks of a used id are those of another file. The namespace says that, and the client can go on from there.
	if err := s.core.Workers.CheckLength(p, c.ID, c.BlockSize, c.Length); err != nil && s.core.Store.Reserved(c.ID) {
		return c, err
	}
	if err := s.core.CheckContent(c.Path, c.Content, c.Persist); err != nil {
		return c, err
	}
	return c, s.core.Settings.CheckQuota(ctx, p, c.Length-s.replacedLength(c.Replaces))
}

// replacedLength is how long a file is that another takes the place of; 0 if there is none.
func (s *writesService) replacedLength(file int64) int64 {
	if file == 0 {
		return 0
	}
	n, _, err := s.core.Store.Get(file)
	if err != nil {
		return 0
	}
	return n.Length
}

func (s *writesService) publish(ctx context.Context, c metastore.PublishFile, over clusterpb.PublishRequest_Over, kind pb.WritePType) (*metastore.Result, error) {
	if over != clusterpb.PublishRequest_THIS_FILE && !s.core.Applied(c.OpID) {
		// What is only in the under file system so far is in the way as well, or is replaced.
		r, err := s.core.StatNew(ctx, c.Path, s.core.Settings.MaxAgeFor(c.Path, nil), kind)
		if err != nil {
			return nil, err
		}
		c.Replaces = 0
		if r.Inode != nil && over == clusterpb.PublishRequest_ANY_FILE {
			c.Replaces = r.Inode.ID
		}
	}
	return s.core.Change(ctx, writeback.Change{
		Path: c.Path, Header: c.Header, CacheOnly: !c.Persist, Adds: c.Length > 0,
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
}

// A small file on its way to an under file system can come with the call that publishes it. One entry of the log then makes name and bytes
// durable, and no worker takes part. Workers get the bytes with the file's source, to serve them.

// PublishContent is Publish of a file whose bytes come along. ENOTSUP says to write them to workers instead.
func (s *writesService) PublishContent(ctx context.Context, req *clusterpb.PublishRequest) (*clusterpb.PublishedFile, error) {
	return s.Publish(ctx, req)
}

// reservedSource describes a file that a client writes under a reserved id, for the workers that it writes to.
func reservedSource(co *core.Core, id int64) *clusterpb.FileSource {
	return &clusterpb.FileSource{FileId: id, Path: "a new file", BlockSize: core.RoundBlockSize(0, co.Options.BlockSize), Writing: true}
}

// Reserve gives a client ids for files that it will write.
func (s *writesService) Reserve(ctx context.Context, _ *clusterpb.ReserveRequest) (*clusterpb.ReservedIDs, error) {
	return s.core.Reserve(ctx)
}

// CopyStored has the under file system copy a file, and returns when it has. ENOTSUP says that nothing has changed, for whatever reason:
// the caller then copies the bytes itself, and learns that way of a conflict or a refusal.
func (s *filesService) CopyStored(ctx context.Context, req *clusterpb.CopyStoredRequest) (*clusterpb.FoundFile, error) {
	c := metastore.CopyStored{Header: s.core.Header(), Original: req.GetOriginal(), ID: req.GetId(), Replaces: req.GetReplaces()}
	copy(c.OpID[:], req.GetOperation())
	result, err := s.copyStored(ctx, req, c)
	if _, worded := errors.AsType[*metastore.Error](err); worded && !s.copyBegun(c) {
		err = metastore.NewError("copy", req.GetPath(), syscall.ENOTSUP, "The under file system has not copied the file: %v", err)
	}
	if err != nil {
		return nil, err
	}
	return &clusterpb.FoundFile{Info: s.core.InfoAt(&result.Inode, result.Path)}, nil
}

// copyBegun reports whether a copy is under way, or has been made.
func (s *filesService) copyBegun(c metastore.CopyStored) bool {
	return slices.ContainsFunc(s.core.Store.HeldRecords(), func(r *metastore.Record) bool { return r.File == c.ID }) || !s.core.Store.Reserved(c.ID)
}

func (s *filesService) copyStored(ctx context.Context, req *clusterpb.CopyStoredRequest, c metastore.CopyStored) (*metastore.Result, error) {
	f, err := s.named(ctx, "copy", req.GetNumber())
	if err != nil {
		return nil, err
	}
	original, _, gone := s.core.Store.Get(c.Original)
	c.Length, c.ModTime, c.BlockSize = original.Length, c.Time, core.RoundBlockSize(0, s.core.Options.BlockSize)
	to, grows := f.Path, c.Length-f.Length
	end := func() {}
	if req.GetPath() != "" {
		to, grows = path.Clean(req.GetPath()), c.Length
		c.Path = to
		err = s.mayLink(ctx, f.Path, req.GetPath())
	} else if err = s.allowWrite(ctx, to); err == nil {
		rewrite := metastore.PatchFile{Number: f.FileNumber(), ID: c.ID, Base: f.Revision, Cut: new(int64(0)), WasEmpty: f.Length == 0, Writes: extent.Spans{{To: c.Length}}}
		end, err = s.awaitOtherWriters(ctx, rewrite, f, false)
	}
	if err != nil {
		return nil, err
	}
	defer end()
	switch {
	case s.copyBegun(c):
		c.Original = 0 // so the command, which is not checked, can only get the answer to the first call
	case gone != nil, c.Path != "" && original.FileNumber() != f.FileNumber(), c.Path == "" && c.Replaces != f.ID: // the rights are those of f
		return nil, metastore.NewError("copy", to, syscall.ESTALE, "A file has been changed meanwhile")
	case original.Persistence != metastore.Persisted:
		return nil, metastore.NewError("copy", to, syscall.ENOTSUP, "The original is not persisted")
	default:
		if err := s.checkCopy(ctx, c.Original, to, grows); err != nil {
			return nil, err
		}
	}
	result, err := s.core.Change(ctx, writeback.Change{
		Path: to, Header: c.Header, Wait: true, Touched: []string{to, f.Path},
		Command: func(h metastore.Header) writeback.Command { held := c; held.Header = h; return held },
	})
	if err == nil && result.Held != 0 { // it has been applied since, and the repetition gets its result
		return s.core.ProposeReserved(ctx, c)
	}
	return result, err
}

// checkCopy returns an error unless the under file system may copy a version to a path.
func (s *filesService) checkCopy(ctx context.Context, original int64, to string, grows int64) error {
	t, err := s.core.Leads()
	if err != nil {
		return err
	}
	if s.core.Rights.AllowRead(ctx, original) != nil {
		return metastore.NewError("copy", to, syscall.EACCES, "The original may not be read")
	}
	if !core.Persists(s.core.Settings.WriteType(ctx, path.Dir(to), pb.WritePType_MUST_CACHE)) || !t.Writeback.CanCopy(s.core.Store.MountAt(to)) {
		return metastore.NewError("copy", to, syscall.ENOTSUP, "No bucket takes %s now", to)
	}
	if _, err := s.core.Metadata.Stat(ctx, to, s.core.Settings.MaxAgeFor(to, nil)); err != nil { // a directory of the bucket is in the way, too
		return err
	}
	return s.core.Settings.CheckQuota(ctx, to, grows)
}
