package master

import (
	"cmp"
	"context"
	"errors"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/sessions"
	"goosefs/roles/master/snapshots"
)

// applyChecked applies one change in an entry of its own.
func (s *submission) applyChecked(ctx context.Context, c *clusterpb.QueuedChange, trees []string) error {
	if c.GetSequence() <= s.queue.Applied {
		return nil
	}
	if !isValid(c) {
		s.refuse(c.GetSequence(), metastore.NewError("submit", "", syscall.EINVAL, "Invalid change"))
		return nil
	}
	granted := !s.ungranted(c)
	if granted {
		ctx = s.underGrant(ctx)
	} else if err := s.makeWay(ctx, c); err != nil {
		return err
	}
	err := s.allow(ctx, c)
	if err == nil && !granted {
		err = s.checkRules(ctx, c)
	}
	if _, refused := errors.AsType[*metastore.Error](err); refused {
		s.refuse(c.GetSequence(), err)
		return s.core.Confirm(ctx)
	}
	if err != nil {
		return err
	}
	at, to := c.GetAt().GetPath(), c.GetTo().GetPath()
	if c.GetKind() == clusterpb.QueuedChange_RENAME {
		defer s.term.Keeper.Table.Move(at, to)()
	}
	if err := s.propose(ctx, []*clusterpb.QueuedChange{c}, trees); err != nil || s.refusal != nil {
		return err
	}
	if s.queue.Applied < c.GetSequence() { // it has had to wait
		return errOutOfTurn
	}
	if c.GetKind() == clusterpb.QueuedChange_RENAME {
		s.core.Settings.Follow(ctx, at, to)
	} else if c.GetKind() == clusterpb.QueuedChange_REMOVE {
		s.core.Settings.Follow(ctx, at, "")
	}
	return nil
}

// makeWay recalls other queues from the paths of a change, and waits for room. Its errors pass, and the mount tries again.
func (s *submission) makeWay(ctx context.Context, c *clusterpb.QueuedChange) error {
	var held []metastore.Grant
	for _, p := range pathsOf(c) {
		held = append(held, s.core.Store.GrantsAround(p, metastore.ReachTree, s.header.Queue)...)
	}
	if err := cmp.Or(s.core.CheckDiskSpace(), s.core.Recall(ctx, held, sessions.Contending)); err != nil {
		return err
	}
	if len(c.GetContent()) > 0 && s.core.Store.ContentBytes() > max(s.core.Options.ContentBytes, 0)+contentMargin {
		return metastore.NewError("write", c.GetAt().GetPath(), syscall.ENOSPC, "Too many small files wait to be persisted")
	}
	return s.term.Writeback.Admit(ctx, s.core.Store.MountAt(c.GetAt().GetPath()), len(c.GetContent()) > 0)
}

// checkRules applies the rules that a grant would have ruled out.
func (s *submission) checkRules(ctx context.Context, c *clusterpb.QueuedChange) error {
	for _, p := range pathsOf(c) {
		mount := s.core.Store.MountAt(p)
		if mount.ID == 0 {
			return metastore.NewError("write", p, syscall.ESTALE, "%s is in no source that takes changes", p)
		}
		if err := cmp.Or(snapshots.Refuse(mount, p), s.core.CheckWritable("write", p, false), s.core.CheckName("write", p, false)); err != nil {
			return err
		}
	}
	if len(c.GetContent()) == 0 {
		return nil
	}
	return s.core.CheckQuota(ctx, c.GetAt().GetPath(), int64(len(c.GetContent())))
}

// allow checks the permissions of the call that would make the same change.
func (s *submission) allow(ctx context.Context, c *clusterpb.QueuedChange) error {
	at := c.GetAt().GetPath()
	var req any
	switch c.GetKind() {
	case clusterpb.QueuedChange_WRITE:
		req = &clusterpb.PublishRequest{Path: at, Over: clusterpb.PublishRequest_THIS_FILE, Id: c.GetId()}
	case clusterpb.QueuedChange_WITHHOLD:
		if _, p, err := s.core.Store.Get(c.GetAt().GetVersion()); err == nil && p != at { // the command names only the version
			return metastore.NewError("publish", at, syscall.ESTALE, "%s has been moved or replaced", at)
		}
		req = &clusterpb.PublishRequest{Path: at, Over: clusterpb.PublishRequest_THIS_FILE}
	case clusterpb.QueuedChange_ATTRIBUTES:
		o := &pb.SetAttributePOptions{Owner: c.Owner, Group: c.Group, LastModificationTimeMs: c.ModifiedMs, LastAccessTimeMs: c.AccessedMs}
		if c.Mode != nil {
			o.Mode = &pb.PMode{}
		}
		req = &pb.SetAttributePRequest{Path: &at, Options: o}
	case clusterpb.QueuedChange_RENAME:
		req = &pb.RenamePRequest{Path: &at, DstPath: new(c.GetTo().GetPath()), Options: &pb.RenamePOptions{Replace: new(true)}}
	case clusterpb.QueuedChange_REMOVE:
		req = &pb.DeletePRequest{Path: &at}
	default:
		req = &clusterpb.PublishRequest{Path: at, Id: c.GetId()}
	}
	return s.core.Rights.Allow(ctx, req)
}
