package master

import (
	"cmp"
	"context"
	"errors"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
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
	t, err := s.leads()
	if err != nil {
		return nil, err
	}
	p, err := s.placeOf(ctx, req)
	if err == nil {
		err = s.checkChosenType(ctx, "publish", p)
	}
	if err != nil {
		return nil, err
	}
	admitted, err := s.admitPublished(ctx, req, p)
	if err != nil {
		return nil, err
	}
	defer admitted()
	kind := s.writeType(ctx, path.Dir(p), cmp.Or(pb.WritePType(req.GetWriteType()), pb.WritePType_MUST_CACHE))
	n, err := s.newVersion(ctx, t.writeback, req, p, kind)
	if err != nil {
		return nil, err
	}
	if n.Persistence == metastore.ToBePersisted && writesThrough(kind) && !req.GetUnfinished() {
		if err := s.awaitFile(ctx, n.ID, p); err != nil {
			return nil, err
		}
	}
	r, err := s.store.Resolve(p)
	if err != nil {
		return nil, err
	}
	return &clusterpb.PublishedFile{Info: s.fileInfo(n, p, r.Mount, r.UFSPath), Lease: s.leaseNames(ctx, t, p, req)}, nil
}

// awaitFile returns when the under file system has a file, or a try has failed.
func (m *Master) awaitFile(ctx context.Context, file int64, p string) error {
	err := m.checker.Conceal(ctx, m.withLog(func(l *writeback.Log) error { return l.AwaitFile(ctx, file) }))
	if failed, ok := errors.AsType[*metastore.Error](err); ok {
		return &metastore.Error{Text: p + " is in the cache, and not yet in the under file system: " + failed.Text, Err: failed.Err}
	}
	return err
}

// placeOf is the path that a file is published at: the version before, or the directory of a new file, may have been moved.
func (s *writesService) placeOf(ctx context.Context, req *clusterpb.PublishRequest) (string, error) {
	if err := nameable("publish", req.GetPath()); err != nil {
		return "", err
	}
	named := clean(req.GetPath())
	p := named
	if req.GetOver() == clusterpb.PublishRequest_THIS_FILE {
		if _, at, err := s.store.Get(req.GetReplaces()); err == nil {
			p = at
		}
	} else if req.GetDirectory() != 0 {
		if _, at, err := s.store.Get(req.GetDirectory()); err == nil {
			p = child(at, path.Base(p))
		}
	}
	if p == named {
		return p, nil
	}
	return p, s.checker.AllowFound(ctx, p, &clusterpb.PublishRequest{Path: p, Over: req.GetOver()})
}

// newVersion puts the file into the namespace, and tells mounts.
func (s *writesService) newVersion(ctx context.Context, log *writeback.Log, req *clusterpb.PublishRequest, p string, kind pb.WritePType) (*metastore.Inode, error) {
	if req.GetOver() == clusterpb.PublishRequest_THIS_FILE && req.GetId() == req.GetReplaces() {
		if n, _, err := s.store.Get(req.GetId()); err == nil {
			if !req.GetUnfinished() {
				log.Closed(n.ID)
			}
			return &n, nil
		}
		if req.GetId() != 0 {
			return nil, &metastore.Error{Text: p + " has another version by now", Err: pathErr("publish", p, syscall.EAGAIN)}
		}
	}
	publish, err := s.commandOf(ctx, req, p, kind)
	if err != nil {
		return nil, err
	}
	if publish.Persist && publish.ID != 0 && req.GetUnfinished() {
		log.Open(publish.ID) // before it is in the log
	}
	if t := s.currentTerm(); t != nil && req.GetOver() == clusterpb.PublishRequest_NOTHING {
		t.keeper.Table.Create(wire.ClientOf(ctx), publish.ID)
	}
	ctx = wire.WithQuiet(ctx, req.GetQuiet() && p == req.GetPath())
	var result *metastore.Result
	for try := range publishTries {
		publish.OpID[0] ^= byte(try) // each is an operation of its own, and the same one when the call is repeated
		if result, err = s.publish(ctx, publish, req.GetOver()); err == nil || req.GetOver() != clusterpb.PublishRequest_ANY_FILE {
			break
		}
		if errno := errnoOf(err); errno != syscall.EEXIST && errno != syscall.ESTALE && errno != syscall.ENOENT {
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
		Header: s.headOf(ctx, nil), Path: p, ID: req.GetId(), Replaces: req.GetReplaces(), Length: req.GetLength(),
		BlockSize: roundBlockSize(0, s.options.BlockSize), Mode: req.GetMode(), ModTime: req.GetModifiedMs(),
		Persist: persists(kind) && s.store.MountAt(p).ID != 0, Content: req.GetContent(),
	}
	copy(c.OpID[:], req.GetOperation())
	c.ModNanos = s.nanos(req.GetModifiedNanos())
	if req.GetOwner()+req.GetGroup() != "" && s.checker.IsSuperuser(ctx) {
		c.User, c.Group = cmp.Or(req.GetOwner(), c.User), cmp.Or(req.GetGroup(), c.Group)
	}
	if s.retryCache.applied(c.OpID, s.now()) { // and counted
		return c, nil
	}
	if c.Persist && req.GetUnfinished() && c.Length == 0 && c.Replaces == 0 { // what has been written is kept, and can be renamed
		if err := s.checkName("create", p, false); err != nil {
			return c, err
		}
	}
	// The blocks of a used id are those of another file. The namespace says that, and the client can go on from there.
	if err := s.registry.CheckLength(p, c.ID, c.BlockSize, c.Length); err != nil && s.store.Reserved(c.ID) {
		return c, err
	}
	if err := s.checkContent(c.Path, c.Content, c.Persist); err != nil {
		return c, err
	}
	return c, s.checkQuota(ctx, p, c.Length-s.replacedLength(c.Replaces))
}

// replacedLength is how long a file is that another takes the place of; 0 if there is none.
func (s *writesService) replacedLength(file int64) int64 {
	if file == 0 {
		return 0
	}
	n, _, err := s.store.Get(file)
	if err != nil {
		return 0
	}
	return n.Length
}

func (s *writesService) publish(ctx context.Context, c metastore.PublishFile, over clusterpb.PublishRequest_Over) (*metastore.Result, error) {
	if over != clusterpb.PublishRequest_THIS_FILE && !s.retryCache.applied(c.OpID, s.now()) {
		// What is only in the under file system so far is in the way as well, or is replaced.
		r, err := s.metadata.Stat(ctx, c.Path, s.maxAgeFor(c.Path, nil))
		if err != nil {
			return nil, err
		}
		c.Replaces = 0
		if r.Inode != nil && over == clusterpb.PublishRequest_ANY_FILE {
			c.Replaces = r.Inode.ID
		}
	}
	return s.change(ctx, writeback.Change{
		Path: c.Path, Header: c.Header, CacheOnly: !c.Persist, Adds: c.Length > 0,
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
}

// writeTypeIn is where the bytes of a new file in a directory go, by the policy of its namespace, or otherwise.
func (m *Master) writeTypeIn(dir string, otherwise pb.WritePType) pb.WritePType {
	r, err := m.store.Resolve(dir)
	if err != nil || !r.Deepest.Dir {
		return otherwise
	}
	r.Mount.Policy = m.settings.policyAt(r.DeepestPath, r.Mount.Policy)
	name := shownXattr(&r.Deepest, r.Mount)[metastore.InnerWriteType]
	return cmp.Or(pb.WritePType(pb.WritePType_value[string(name)]), otherwise)
}
