package master

import (
	"context"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
)

// source tells where the bytes of an id come from. It is nil, without an error, if the caller has to ask again.
//
// Bytes that a snapshot shares are read by its version, which outlasts changes of the bucket that the namespace has not seen yet. But if the
// live file has moved, that version may expire. Then the live object is used, for as long as the bucket has it.
func (s *workersService) source(ctx context.Context, file int64) (*clusterpb.FileSource, error) {
	own, err := s.ownSource(ctx, file)
	if own == nil && metastore.ErrnoOf(err) != syscall.ENOENT {
		return nil, err
	}
	shared := sharedSource(s.core, file)
	switch {
	case shared == nil:
		return own, err
	case !own.GetPersisted():
		return shared, nil
	case own.GetName() == shared.GetName():
		own.Version = shared.GetVersion()
		return own, nil
	}
	if now, err := s.core.Metadata.Stat(ctx, own.GetPath(), 0); err != nil || now.Pending || now.Inode != nil && now.Inode.ID == file {
		return own, nil
	}
	return shared, nil
}

// sharedSource describes bytes as the newest snapshot has them; nil if none has.
func sharedSource(co *core.Core, content int64) *clusterpb.FileSource {
	for at := range co.Store.SharedAt(content) {
		if r, err := co.Store.Resolve(at); err == nil && r.Inode != nil && r.Inode.Content == content {
			r.Inode.ID = content
			return co.SourceOf(r.Inode, at, r.Mount, r.Rel)
		}
	}
	return nil
}
