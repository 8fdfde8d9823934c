package client

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"io"
	"io/fs"
	"iter"
	"maps"
	"slices"
	"sync"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/ufs"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Stat gives what the masters know of path. What they do not know yet they look up in the under file system.
//
// Calls at the same time share messages, and are spread over the masters, see [statBatcher].
func (f *FS) Stat(ctx context.Context, path string, o StatOptions) (Info, error) {
	if o != (StatOptions{}) { // shared messages carry no options
		return f.statAlone(ctx, path, o)
	}
	return f.stats.do(ctx, path)
}

// statAlone asks the leader for one path.
func (f *FS) statAlone(ctx context.Context, path string, o StatOptions) (Info, error) {
	req := &pb.GetStatusPRequest{Path: &path, Options: &pb.GetStatusPOptions{CommonOptions: o.common()}}
	resp, err := f.files("stat", path).GetStatus(onlyReading(ctx, path), req)
	if err != nil {
		return Info{}, err
	}
	return infoOf(resp.GetFileInfo()), nil
}

// StatBatch is [FS.Stat] of many paths in one call. It gives those that exist, in the order of paths, and the names of
// the others.
func (f *FS) StatBatch(ctx context.Context, paths []string, o StatOptions) (infos []Info, failed []string, err error) {
	if len(paths) == 0 {
		return nil, nil, nil
	}
	resp, err := statBatch(ctx, f.toLeader("stat", paths[0]), paths, o)
	for _, p := range resp.GetFileInfos() {
		infos = append(infos, infoOf(p))
	}
	return infos, resp.GetFailedPaths(), err
}

func statBatch(ctx context.Context, conn grpc.ClientConnInterface, paths []string, o StatOptions) (*pb.GetStatusBatchPResponse, error) {
	req := &pb.GetStatusBatchPRequest{Paths: paths, Options: &pb.GetStatusPOptions{CommonOptions: o.common()}}
	return pb.NewFileSystemMasterClientServiceClient(conn).GetStatusBatch(ctx, req)
}

func (o StatOptions) common() *pb.FileSystemMasterCommonPOptions {
	switch {
	case o.Sync:
		return &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: proto.Int64(0)}
	case o.MaxAge > 0:
		return &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: proto.Int64(max(1, o.MaxAge.Milliseconds()))}
	case o.MaxAge < 0:
		return &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: proto.Int64(-1)}
	}
	return nil
}

// followerRead asks one of the masters, leading or not, for what is known, see [wire.Known]. ok is false if that master cannot
// say: then the leader is to be asked, by [callLeader].
func followerRead[T any](ctx context.Context, f *FS, op, path string, call func(context.Context, *grpc.ClientConn) (T, error)) (reply T, ok bool, err error) {
	if ctx, err = f.begin(ctx, op, path); err != nil {
		return reply, true, err
	}
	addr := f.masters.next()
	within, cancel := context.WithTimeout(wire.Known(ctx), f.cfg.SuspectAfter)
	defer cancel()
	reply, err = callMaster(within, f.masters, addr, call)
	if err = f.passOverStray(err); err == nil {
		return reply, true, nil
	}
	// The master sees the deadline too, and may say so before the clock here does.
	if tryNextMaster(err) || within.Err() != nil || status.Code(err) == codes.DeadlineExceeded {
		if _, standby := wire.LeaderHint(err); !standby {
			f.masters.markSilent(addr)
		}
		return reply, false, nil
	}
	return reply, true, cmp.Or(f.endedBy(op, path, err), wire.FromStatus(op, path, err))
}

func (o StatOptions) syncIntervalMs() *int64 {
	return cmp.Or(o.common(), &pb.FileSystemMasterCommonPOptions{}).SyncIntervalMs
}

const (
	// maxAlone is how many calls may go straight to the leader, where they may wait for a source.
	maxAlone = 2
	// maxInFlight is how many messages about paths are under way at the same time; more calls wait for the next.
	maxInFlight = maxAlone + 1
	// maxBatchPaths is how many paths go into one message.
	maxBatchPaths = 128
)

// statBatcher lets calls that come at the same time share messages. As long as few are under way each has a message of
// its own, to the leader. Those that come meanwhile wait, and go together as soon as an answer is back: so a busy mount
// asks for many paths at once, and an idle one never waits.
//
// Shared messages are spread over all masters, for any can tell what is known. A path of which more than that must be
// found out, because it is not known or its answer is too old, is then asked for alone: so what is slow there holds up
// nobody else. The last slot is only for shared messages, so the queue moves while the others wait for a source.
type statBatcher struct {
	fs *FS
	mu struct {
		sync.Mutex
		inFlight int // messages
		waiting  []*statCall
	}
}

// statCall is a call that waits for its turn.
type statCall struct {
	ctx  context.Context
	path string
	done chan struct{} // closed when the rest is there
	info Info
	err  error
}

func (s *statBatcher) do(ctx context.Context, path string) (Info, error) {
	call := s.startOrQueue(ctx, path)
	if call == nil {
		defer s.finish()
		return s.fs.statAlone(ctx, path, StatOptions{})
	}
	select {
	case <-call.done:
		return call.info, call.err
	case <-ctx.Done():
		return Info{}, s.fs.masters.callError(ctx, "stat", path, nil)
	case <-s.fs.ctx.Done():
		return Info{}, s.fs.masters.closedError("stat")
	}
}

// startOrQueue returns nil if the caller may ask by itself, and must call finish then; else a call that somebody will answer.
func (s *statBatcher) startOrQueue(ctx context.Context, path string) *statCall {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.inFlight < maxAlone {
		s.mu.inFlight++
		return nil
	}
	call := &statCall{ctx: ctx, path: path, done: make(chan struct{})}
	s.mu.waiting = append(s.mu.waiting, call)
	if s.mu.inFlight < maxInFlight {
		s.mu.inFlight++
		s.sendLocked()
	}
	return call
}

// finish ends a message. The next one goes at once, if somebody waits.
func (s *statBatcher) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.waiting) == 0 {
		s.mu.inFlight--
		return
	}
	s.sendLocked()
}

// sendLocked sends the first waiting calls in one message, for which the caller has a slot.
func (s *statBatcher) sendLocked() {
	n := min(maxBatchPaths, len(s.mu.waiting))
	calls := s.mu.waiting[:n:n]
	s.mu.waiting = s.mu.waiting[n:]
	// After Close nobody waits any more.
	s.fs.background(func(ctx context.Context) {
		alone := s.callBatch(ctx, calls)
		s.finish()
		for _, c := range alone {
			s.fs.background(func(context.Context) {
				c.info, c.err = s.fs.statAlone(c.ctx, c.path, StatOptions{})
				close(c.done)
			})
		}
	})
}

// callBatch asks for all calls in one message and answers those that it can. It returns the others.
func (s *statBatcher) callBatch(ctx context.Context, calls []*statCall) (alone []*statCall) {
	paths := make([]string, len(calls))
	for i, c := range calls {
		paths[i] = c.path
	}
	reply, ok, err := followerRead(ctx, s.fs, "stat", paths[0], func(ctx context.Context, conn *grpc.ClientConn) (*pb.GetStatusBatchPResponse, error) {
		return statBatch(ctx, conn, paths, StatOptions{})
	})
	if !ok || err != nil {
		return calls
	}
	told := matchReplies(paths, reply)
	if told == nil {
		return calls
	}
	for i, c := range calls {
		if told[i] == nil {
			alone = append(alone, c)
			continue
		}
		c.info = infoOf(told[i])
		close(c.done)
	}
	return alone
}

// matchReplies says which answer of a batch belongs to which path; nil belongs to those that failed. The answers come in the
// order of the paths, and so do the names of those that failed. It is nil if that does not add up.
func matchReplies(paths []string, reply *pb.GetStatusBatchPResponse) []*pb.FileInfo {
	infos, failed := reply.GetFileInfos(), reply.GetFailedPaths()
	if len(infos)+len(failed) != len(paths) {
		return nil
	}
	told := make([]*pb.FileInfo, len(paths))
	for i, p := range paths {
		switch {
		case len(failed) > 0 && failed[0] == p:
			failed = failed[1:]
		case len(infos) > 0:
			told[i], infos = infos[0], infos[1:]
		default:
			return nil
		}
	}
	return told
}

// List streams the children of path, by name; a file lists itself. The sequence ends after the first error.
// All is of one instant. A listing that breaks in the middle, because a master died, begins anew behind the last name
// that was seen; if what was seen has changed meanwhile, it ends with EAGAIN. Mounts and commands take pages instead: see listPages.
func (f *FS) List(ctx context.Context, path string, o StatOptions) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		req := &pb.ListStatusPRequest{Path: &path, Options: &pb.ListStatusPOptions{CommonOptions: o.common()}}
		if o.Sync {
			req.Options.LoadMetadataType = pb.LoadMetadataPType_ALWAYS.Enum()
		}
		if ufs.WantsPages(ctx) {
			f.listPages(ctx, req, o, yield)
			return
		}
		stopped, seen := false, ""
		told, changed := prefix{seed: maphash.MakeSeed()}, false
		read := func(ctx context.Context, conn *grpc.ClientConn) (struct{}, error) {
			stream, err := pb.NewFileSystemMasterClientServiceClient(conn).ListStatus(ctx, req)
			if err != nil {
				return struct{}{}, err
			}
			again := prefix{seed: told.seed} // what was told before, as it is now
			for {
				page, err := stream.Recv()
				if err == io.EOF {
					changed = again != told
					return struct{}{}, nil
				}
				if err != nil {
					return struct{}{}, err
				}
				for _, p := range page.GetFileInfos() {
					before := p.GetName() <= seen && seen != ""
					if changed = !before && again != told; changed {
						return struct{}{}, nil
					}
					again.add(p)
					if before {
						continue
					}
					seen, told = p.GetName(), again
					if !yield(infoOf(p), nil) {
						stopped = true
						return struct{}{}, nil
					}
				}
			}
		}
		err := f.askForListing(ctx, path, o, read, &stopped)
		if err == nil && changed {
			err = &fs.PathError{Op: "list", Path: path, Err: syscall.EAGAIN}
		}
		if err != nil && !stopped {
			yield(Info{}, wire.FromStatus("list", path, err))
		}
	}
}

// askForListing has a master answer a listing. One of many goes to any master, and to the leader if that one cannot tell all of it.
func (f *FS) askForListing(ctx context.Context, path string, o StatOptions, read func(context.Context, *grpc.ClientConn) (struct{}, error), stopped *bool) (err error) {
	ctx = onlyReading(ctx, path)
	done, busy := false, f.listings.Add(1) > maxAlone
	defer f.listings.Add(-1)
	if busy && o.acceptsCached() {
		_, done, err = followerRead(ctx, f, "list", path, read)
	}
	if !done && !*stopped {
		_, err = callLeader(ctx, &f.connection, "list", path, read)
	}
	return err
}

// listPages is List with a call for each page, see [ufs.InPages]. Any master can go on at the cursor.
func (f *FS) listPages(ctx context.Context, req *pb.ListStatusPRequest, o StatOptions, yield func(Info, error) bool) {
	var cursor ufs.Cursor
	more, stopped := true, false
	read := func(ctx context.Context, conn *grpc.ClientConn) (struct{}, error) {
		more, req.Options.PageToken = false, cursor.Token()
		stream, err := pb.NewFileSystemMasterClientServiceClient(conn).ListStatus(ctx, req)
		for err == nil {
			var page *pb.ListStatusPResponse
			page, err = stream.Recv()
			more = more || page.GetNextPageToken() != nil
			for _, p := range page.GetFileInfos() {
				if stopped = cursor.Admit(p.GetName()) && !yield(infoOf(p), nil); stopped {
					return struct{}{}, nil
				}
			}
		}
		if err == io.EOF {
			wire.ReceiveGrant(ctx, stream.Trailer())
			err = nil
		}
		return struct{}{}, err
	}
	for more && !stopped {
		if err := f.askForListing(ctx, req.GetPath(), o, read, &stopped); err != nil && !stopped {
			yield(Info{}, wire.FromStatus("list", req.GetPath(), err))
			return
		}
	}
}

// prefix stands for the beginning of a listing. Two are the same if the entries and their attributes are; where their
// blocks are does not count.
type prefix struct {
	seed maphash.Seed
	sum  uint64
}

func (b *prefix) add(p *pb.FileInfo) {
	b.sum = maphash.Comparable(b.seed, struct {
		before                                                  uint64
		id, length, created, modified, accessed, mount          int64
		mode                                                    int32
		dir, completed, mountPoint                              bool
		name, path, owner, group, persistence, ufs, fingerprint string
		symlink                                                 string
	}{
		b.sum,
		p.GetFileId(), p.GetLength(), p.GetCreationTimeMs(), p.GetLastModificationTimeMs(), p.GetLastAccessTimeMs(), p.GetMountId(),
		p.GetMode(),
		p.GetFolder(), p.GetCompleted(), p.GetMountPoint(),
		p.GetName(), p.GetPath(), p.GetOwner(), p.GetGroup(), p.GetPersistenceState(), p.GetUfsPath(), p.GetUfsFingerprint(),
		p.GetSymlink(),
	})
	for _, e := range append(aclOf(p.GetAcl()), aclOf(p.GetDefaultAcl())...) {
		b.sum = maphash.Comparable(b.seed, struct {
			before uint64
			entry  ACLEntry
		}{b.sum, e})
	}
	for _, name := range slices.Sorted(maps.Keys(p.GetXattr())) {
		b.sum = maphash.Comparable(b.seed, [3]string{fmt.Sprint(b.sum), name, string(p.GetXattr()[name])})
	}
}

// PageOptions choose a part of a directory.
type PageOptions struct {
	StatOptions
	After  string // the first entries behind this name
	Before string // or the last ones before this name
	Most   int    // up to 1000; with 0 the call only tells whether the caller may list the path
}

// PageEntry is an entry of a directory, without its blocks and its place in the under file system.
type PageEntry struct {
	Info
	// Of a directory: the files below it that the masters know, and that the caller may list. The masters count only so many.
	Files, Bytes, Cached int64
	Partial              bool // there may be more
}

// ListPage describes a path and, if that is a directory, lists a part of it by name. Unlike those of [FS.List], two pages need not be of
// the same instant.
func (f *FS) ListPage(ctx context.Context, path string, o PageOptions) (info Info, entries []PageEntry, err error) {
	req := &clusterpb.ListPageRequest{Path: path, After: []byte(o.After), Before: []byte(o.Before), Most: int32(o.Most), SyncIntervalMs: o.syncIntervalMs()}
	page, err := clusterpb.NewConsoleClient(f.toLeader("list", path)).ListPage(ctx, req)
	if err != nil {
		return Info{}, nil, err
	}
	for _, e := range page.GetEntries() {
		entries = append(entries, PageEntry{infoOf(e.GetInfo()), e.GetFiles(), e.GetBytes(), e.GetCached(), e.GetPartial()})
	}
	return infoOf(page.GetInfo()), entries, nil
}

// LoadTree has the masters look at all that is below a directory at once, if its under file system lists a tree as fast as a
// directory. Listings with a negative MaxAge then tell what was found. It is false if each directory is to be looked at.
func (f *FS) LoadTree(ctx context.Context, path string, o StatOptions) (loaded bool, err error) {
	req := &clusterpb.LoadTreeRequest{Path: path, SyncIntervalMs: o.syncIntervalMs()}
	reply, err := clusterpb.NewClusterClient(f.toLeader("list", path)).LoadTree(ctx, req)
	return reply.GetLoaded(), err
}
