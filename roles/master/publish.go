package master

import (
	"cmp"
	"context"
	"path"
	"syscall"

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
	kind := s.core.WriteType(ctx, path.Dir(p), cmp.Or(pb.WritePType(req.GetWriteType()), pb.WritePType_MUST_CACHE))
	if err := s.core.CheckHasSource("publish", p, kind); err != nil {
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
	return c, s.core.CheckQuota(ctx, p, c.Length-s.replacedLength(c.Replaces))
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
		r, err := s.core.StatNew(ctx, c.Path, s.core.MaxAgeFor(c.Path, nil), kind)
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
