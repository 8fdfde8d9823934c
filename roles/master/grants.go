package master

import (
	"context"
	"slices"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/sessions"
	"goosefs/roles/master/snapshots"

	"google.golang.org/grpc"
)

// contentMargin is the room that the masters must have for small files before a mount may queue more. A full queue fits in.
const contentMargin = 8 << 20

func (s *submission) holds(dir string) bool {
	return slices.ContainsFunc(s.queue.Trees, func(tree string) bool { return metastore.PathWithin(dir, tree) })
}

func sameTrees(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// grantable returns those of the wanted trees that the queue holds already, or may get.
func (s *submission) grantable(ctx context.Context, wanted []string) []string {
	return slices.DeleteFunc(slices.Clone(wanted), func(tree string) bool {
		return !slices.Contains(s.queue.Trees, tree) && !s.mayGrant(ctx, tree)
	})
}

func (s *submission) mayGrant(ctx context.Context, tree string) bool {
	co := s.core
	if s.session == 0 || !s.suitable(ctx, tree) || s.term.Recalls.Contended(tree) {
		return false
	}
	if _, possible := s.toInvalidate(tree); !possible {
		return false
	}
	if all := co.Store.Grants(); len(all) >= metastore.MostGrants/2 {
		s.recallAbandoned(all)
	}
	return len(co.Store.GrantsAround(tree, metastore.ReachTree, s.header.Queue)) == 0
}

// recallAbandoned ends the grants of mounts that are gone. Otherwise they last until somebody uses their trees.
func (s *submission) recallAbandoned(all []metastore.Grant) {
	for _, g := range all {
		if s.term.Keeper.Table.LeasedUntil(g.Session).IsZero() {
			s.term.Recalls.Begin(g, sessions.Incidental)
		}
	}
}

// mostInvalidated is how many entries other mounts may have to drop for a grant.
const mostInvalidated = 64

// toInvalidate returns the directories that other mounts must drop before a tree is granted. It reports false if they may have cached much
// of it: they would lose all that, and would soon recall the tree.
func (s *submission) toInvalidate(tree string) (dirs []string, possible bool) {
	dirs = []string{tree}
	if !s.term.Keeper.Table.OthersInside(tree, s.session) {
		return dirs, true
	}
	left := mostInvalidated
	for i := 0; i < len(dirs); i++ {
		dir, err := s.core.Store.Resolve(dirs[i])
		if err != nil || dir.Inode == nil {
			return nil, false
		}
		entries, err := s.core.Store.List(dir.Inode.ID, "", left+1)
		if left -= len(entries); err != nil || left < 0 || !s.core.Metadata.Complete(dir, s.core.Settings.MaxAgeFor(dir.Path, nil)) {
			return nil, false
		}
		for _, n := range entries {
			if n.Dir {
				dirs = append(dirs, metastore.ChildPath(dir.Path, n.Name))
			}
		}
	}
	return dirs, true
}

// suitable reports whether nothing would refuse or delay the caller's changes in a tree, apart from what a mount can check itself.
func (s *submission) suitable(ctx context.Context, tree string) bool {
	co := s.core
	dir, err := co.Store.Resolve(tree)
	if err != nil || !co.Plain(dir) || !co.Settings.DefersChanges(ctx, dir) || !s.term.Writeback.TakesMore(dir.Mount) || co.CheckDiskSpace() != nil {
		return false
	}
	if snapshots.Refuse(dir.Mount, tree) != nil || co.Sources.Entry(dir.Mount).Locked != nil || co.Store.ContentBytes() > max(co.Options.ContentBytes, 0) {
		return false
	}
	settings := co.Settings.Current()
	if len(settings.Quotas(tree)) > 0 || slices.ContainsFunc(settings.List(), func(set *clusterpb.PathSettings) bool { return metastore.PathBelow(set.GetPath(), tree) }) {
		return false
	}
	id, _ := auth.Of(ctx)
	return s.superuser || !id.Neighbor() && dir.Inode.Owner == s.header.User && co.Rights.Allow(ctx, &pb.ListStatusPRequest{Path: &tree}) == nil
}

// confirmTrees prepares the trees that the queue has got since it held some, and returns those that it may not go on using.
func (s *submission) confirmTrees(ctx context.Context, before []string) (recalled []string, err error) {
	var added, invalid []string
	for _, tree := range s.queue.Trees {
		usable := s.suitable(ctx, tree)
		if usable && !slices.Contains(before, tree) { // a mount may have come just before the grant
			var dirs []string
			if dirs, usable = s.toInvalidate(tree); usable {
				added, invalid = append(added, tree), append(invalid, dirs...)
			}
		}
		if !usable {
			recalled = append(recalled, tree)
		}
	}
	if len(added) > 0 && !s.announce(ctx, invalid) {
		return append(recalled, added...), ctx.Err()
	}
	return recalled, nil
}

// announce reports whether other mounts have dropped some directories. It gives up at a recall, which waits for the queue's next list and
// so for this one's answer. The call behind that recall may be one that a mount makes before it acknowledges.
func (s *submission) announce(ctx context.Context, dirs []string) bool {
	ctx, stop := s.term.Recalls.UntilRecalled(ctx, s.header.Queue)
	defer stop()
	return s.term.AnnounceGrants(ctx, dirs) == nil
}

func (s *submission) takesContent() bool {
	return s.core.Store.ContentBytes()+contentMargin <= s.core.Options.ContentBytes && s.core.Workers.AnyLive()
}

// grantListed grants a mount the directory of which it has just been sent a page, if that was the last one. See [wire.AskGrant].
func grantListed(ctx context.Context, co *core.Core, page metasync.Page, max metasync.MaxAge) {
	if !wire.GrantAsked(ctx) || page.More || page.Dir.Inode == nil {
		return
	}
	dir := page.Dir
	if page.Whole == nil { // the load may have ended while the page was read
		now, err := co.Store.Resolve(dir.Path)
		if err != nil || now.Inode == nil || now.Inode.ID != dir.Inode.ID {
			return
		}
		dir = now
	}
	if co.Metadata.Complete(dir, max) {
		wire.GiveGrant(ctx, co.Plain(dir))
	}
}

// grantNew grants a mount the directory that it has just made, if that is still empty.
func grantNew(ctx context.Context, co *core.Core, p string) {
	dir, err := co.Store.Resolve(p)
	if err == nil && wire.GrantAsked(ctx) && co.Metadata.Complete(dir, co.Settings.MaxAgeFor(p, nil)) && dir.Inode.Children == 0 {
		wire.GiveGrant(ctx, co.Plain(dir))
	}
}

// declinesListing reports whether a listing is to stay empty, because its caller requires a grant that cannot be given.
func declinesListing(ctx context.Context, co *core.Core, p string, max metasync.MaxAge) bool {
	if !wire.GrantRequired(ctx) {
		return false
	}
	dir, err := co.Store.Resolve(p)
	return err != nil || !co.Metadata.Complete(dir, max)
}

// recalling has each call recall the trees that it concerns, before its permissions are checked on them.
func recalling(co *core.Core) []grpc.ServerOption {
	return checkingRequests(func(ctx context.Context, req any) error { return co.RecallFor(ctx, sessions.RecallScopeOf(req)) })
}

// checkingRequests runs check before the handler of each request that may name paths.
func checkingRequests(check func(ctx context.Context, req any) error) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			if err := check(ctx, req); err != nil {
				return nil, err
			}
			return handler(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			if m := info.FullMethod; m == pb.FileSystemMasterClientService_ListStatus_FullMethodName || m == clusterpb.Admin_SendBackup_FullMethodName {
				stream = checkedStream{stream, check}
			}
			return handler(srv, stream)
		}),
	}
}

type checkedStream struct {
	grpc.ServerStream
	check func(ctx context.Context, req any) error
}

// RecvMsg implements [grpc.ServerStream].
func (s checkedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return s.check(s.Context(), m)
}
