package master

import (
	"cmp"
	"context"
	"path"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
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

// unfinishedFor is how long the under file system waits for the next version of an unfinished file.
const unfinishedFor = time.Minute

// Publish gives a path a file that was written under a reserved id, in one step. If the file is to be in the under file system
// when it is closed, it returns when it is.
func (s *writesService) Publish(ctx context.Context, req *clusterpb.PublishRequest) (*clusterpb.PublishedFile, error) {
	if _, err := s.leads(); err != nil {
		return nil, err
	}
	if err := nameable("publish", req.GetPath()); err != nil {
		return nil, err
	}
	p, blockSize := clean(req.GetPath()), roundBlockSize(0, s.options.BlockSize)
	if req.GetOver() == clusterpb.PublishRequest_THIS_FILE {
		if _, at, err := s.store.Get(req.GetReplaces()); err == nil && at != p {
			p = at // it was moved
			if err := s.mayPublish(ctx, p); err != nil {
				return nil, err
			}
		}
	}
	if err := s.registry.CheckLength(p, req.GetId(), blockSize, req.GetLength()); err != nil {
		return nil, err
	}
	kind := s.writeTypeIn(path.Dir(p), cmp.Or(pb.WritePType(req.GetWriteType()), pb.WritePType_MUST_CACHE))
	publish := metastore.PublishFile{
		Header: s.headOf(ctx, nil), Path: p, ID: req.GetId(), Replaces: req.GetReplaces(), Length: req.GetLength(), BlockSize: blockSize,
		Mode: req.GetMode(), ModTime: req.GetModifiedMs(), Persist: persists(kind) && s.store.MountAt(p).ID != 0,
		Content: req.GetContent(),
	}
	copy(publish.OpID[:], req.GetOperation())
	if !s.retryCache.applied(publish.OpID, s.now()) { // or the file is counted already
		if err := s.checkContent(publish); err != nil {
			return nil, err
		}
		if err := s.checkQuota(ctx, p, req.GetLength()-s.replacedLength(req.GetReplaces())); err != nil {
			return nil, err
		}
	}
	wait := persistWait(req, kind)
	if publish.Persist && wait > 0 && publish.ID != 0 {
		s.persister.delay(publish.ID, wait) // before it is in the queue
	}
	var result *metastore.Result
	var err error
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
	switch {
	case !publish.Persist:
	case wait > 0:
		s.persister.delay(result.Inode.ID, wait)
	case writesThrough(kind):
		if err := s.persister.await(ctx, result.Inode.ID); err != nil {
			return nil, err
		}
	default:
		s.persister.wake()
	}
	r, err := s.store.Resolve(result.Path)
	if err != nil {
		return nil, err
	}
	return &clusterpb.PublishedFile{Info: s.fileInfo(&result.Inode, result.Path, r.Mount, r.UFSPath)}, nil
}

// persistWait is how long a file that is published waits before it is persisted.
func persistWait(req *clusterpb.PublishRequest, kind pb.WritePType) time.Duration {
	switch {
	case req.GetUnfinished():
		return unfinishedFor
	case len(req.GetContent()) > 0 && !writesThrough(kind):
		return contentWait
	}
	return 0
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
		r, err := s.metadata.stat(ctx, c.Path, s.maxAgeFor(c.Path, nil))
		if err != nil {
			return nil, err
		}
		c.Replaces = 0
		if r.Inode != nil && over == clusterpb.PublishRequest_ANY_FILE {
			c.Replaces = r.Inode.ID
		}
	}
	was, err := s.store.Resolve(c.Path)
	if err != nil {
		return nil, err
	}
	failed := mayBeStaged(was) && s.persister.status(was.Inode.ID).GetFailed() > 0
	result, err := s.proposeNew(ctx, c, c.Path, c.Path)
	if err == nil && failed && was.Inode.ID == c.Replaces {
		s.dropStaged(ctx, was.Mount, ufs.Staged(was.Rel, was.Inode.ID))
	}
	return result, err
}

// mayPublish checks the permissions of a call that names another path than it is about.
func (s *writesService) mayPublish(ctx context.Context, p string) error {
	if s.checker == nil {
		return nil
	}
	return s.checker.Allow(ctx, &clusterpb.PublishRequest{Path: p, Over: clusterpb.PublishRequest_THIS_FILE})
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
