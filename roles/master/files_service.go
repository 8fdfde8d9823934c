package master

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"path"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/filelock"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sessions"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// filesService is for mounts, which know files by their numbers. Its calls check permissions themselves: only they know the paths.
type filesService struct {
	clusterpb.UnimplementedFilesServer
	core     *core.Core
	releases *releaseGate
}

// Session serves a mount while this master leads.
func (s *filesService) Session(stream grpc.BidiStreamingServer[clusterpb.SessionReport, clusterpb.SessionNotice]) error {
	t, err := s.core.Leads()
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(stream.Context())
	defer end()
	defer context.AfterFunc(t.Ctx, end)()
	conn := filteredConn{stream, visibleChanges{ctx, s.core.Rights, s.core.Store}}
	from, _ := peer.FromContext(ctx)
	if err := t.Keeper.Table.Serve(ctx, wire.ClientOf(ctx), gatedSession{conn, s.releases, from}); status.Code(err) == codes.PermissionDenied {
		return err
	}
	return s.core.NotLeader() // whatever else has ended it, the mount looks for the leader again
}

// Find describes a file by its number.
func (s *filesService) Find(ctx context.Context, req *clusterpb.FindRequest) (*clusterpb.FoundFile, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	f, err := s.core.Store.File(req.GetNumber())
	if err == nil && f.Gone {
		err = s.core.Rights.AllowRead(ctx, f.ID)
	} else if err == nil {
		err = s.core.Rights.AllowFound(ctx, f.Path, &pb.GetStatusPRequest{Path: &f.Path})
	}
	if err != nil {
		return nil, err
	}
	return &clusterpb.FoundFile{Info: s.core.InfoAt(&f.Inode, f.Path), Gone: f.Gone}, nil
}

// allowWrite checks a change of the bytes of a file that was found by its number.
func (s *filesService) allowWrite(ctx context.Context, p string) error {
	return s.core.Rights.AllowFound(ctx, p, &clusterpb.PublishRequest{Path: p, Over: clusterpb.PublishRequest_THIS_FILE})
}

// named finds the file that a call is to change. EIDRM says that it is retained, ENOENT that it is gone.
func (s *filesService) named(ctx context.Context, op string, number int64) (metastore.File, error) {
	if _, err := s.core.Leads(); err != nil {
		return metastore.File{}, err
	}
	f, err := s.core.Store.File(number)
	if err != nil {
		if err := s.core.Confirm(ctx); err != nil { // another master may lead, and have made it
			return f, err
		}
		f, err = s.core.Store.File(number)
	}
	if f.Gone && f.Origin == metastore.Superseded {
		return f, metastore.NewError(op, "", syscall.ENOENT, "The file has been replaced or removed in its source")
	}
	if f.Gone {
		err = &metastore.Error{Text: "The file has been removed", Err: metastore.PathError(op, "", syscall.EIDRM)} // the caller's rights are not checked yet
	}
	return f, err
}

// Layout says what a version consists of.
func (s *filesService) Layout(ctx context.Context, req *clusterpb.LayoutRequest) (*clusterpb.FileLayout, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	p := "a changed file"
	if _, at, err := s.core.Store.Get(req.GetFileId()); err == nil {
		p = at
	}
	l, err := s.core.Store.Layout(req.GetFileId(), req.GetOffset())
	if metastore.ErrnoOf(err) == syscall.EIO {
		return nil, err
	}
	if err == nil {
		if err = s.core.Rights.AllowRead(ctx, req.GetFileId()); metastore.ErrnoOf(err) == syscall.EACCES {
			return nil, metastore.PathError("read", "a changed file", syscall.EACCES)
		}
	}
	if err != nil {
		return nil, &metastore.Error{Text: "This version of the file is gone: " + err.Error(), Err: metastore.PathError("read", p, syscall.ESTALE)}
	}
	reply := &clusterpb.FileLayout{Plain: l.Plain, End: l.End, Replacing: l.Replacing}
	for _, piece := range l.Pieces {
		reply.Pieces = append(reply.Pieces, &clusterpb.LayoutPiece{Offset: piece.Offset, Length: piece.Length, Source: piece.Source, At: piece.At, Content: piece.Content})
	}
	mount := s.core.Store.MountAt(path.Clean(p))
	for _, part := range l.Parts {
		reply.Parts = append(reply.Parts, &clusterpb.LayoutPart{Info: s.core.FileInfo(core.InodeOfPart(part), p, mount, ""), Stored: part.Stored})
	}
	return reply, nil
}

// visibleChanges keeps the entries of directories that a user may not list out of that user's stream of changes.
type visibleChanges struct {
	ctx     context.Context // of the stream
	checker *access.Checker
	store   *metastore.Store
}

// filter rewrites the paths of an invalidation. If the user may search a directory but not list it, the mount may know some of its
// entries, so all of them are invalidated. A directory that the user cannot reach is named only by its number: the mount may know it from
// before a change of its permissions.
func (v visibleChanges) filter(paths []string) (visible []string, dirs []int64) {
	if v.checker.IsSuperuser(v.ctx) {
		return paths, nil
	}
	denied := func(use access.Use, p string) bool {
		return metastore.ErrnoOf(v.checker.Check(v.ctx, use, p)) == syscall.EACCES
	}
	for i, p := range paths {
		dir := path.Dir(p)
		isParent := i > 0 && p == path.Dir(paths[i-1])
		switch {
		case !strings.HasPrefix(p, "/"), p == "/": // the first is a fence
			visible = append(visible, p)
		case isParent && !denied(access.Read, paths[i-1]), !denied(access.List, dir):
			visible = append(visible, p)
		case !denied(access.Read, p):
			visible = append(visible, dir, dir) // after one of its entries, the first would stand only for its times
		default:
			if r, err := v.store.Resolve(dir); err == nil && r.Inode != nil {
				dirs = append(dirs, r.Inode.FileNumber())
			}
		}
	}
	return visible, dirs
}

// filteredConn is the stream of a session with [visibleChanges] applied.
type filteredConn struct {
	sessions.Conn
	visible visibleChanges
}

func (c filteredConn) Send(n *clusterpb.SessionNotice) error {
	if len(n.Paths) > 0 {
		paths, dirs := c.visible.filter(n.Paths)
		n.Paths, n.Files = paths, append(n.Files, dirs...)
	}
	return c.Conn.Send(n)
}

// locksService keeps locks of files.
type locksService struct {
	clusterpb.UnimplementedLocksServer
	core *core.Core
}

// SetLock takes a lock, tests whether that is possible, or gives one up.
func (s *locksService) SetLock(ctx context.Context, req *clusterpb.SetLockRequest) (*clusterpb.SetLockReply, error) {
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	want, file := wire.LockOf(req.GetLock()), string(req.GetLock().GetFile())
	mount := want.Session
	want.Session = leaseOf(ctx, mount)
	if req.GetAction() == clusterpb.SetLockRequest_GIVE_UP {
		t.Locks.GiveUp(file, want)
		return &clusterpb.SetLockReply{}, nil
	}
	r := sessions.LockRequest{File: file, Lock: want, Test: req.GetAction() == clusterpb.SetLockRequest_TEST, Continues: req.GetContinues()}
	if err := s.core.Confirm(ctx); err != nil { // another master may lead by now
		return nil, err
	}
	name, err := lockedFile(s.core, req.GetPath(), req.GetNumber())
	if err != nil {
		return nil, err
	}
	r.File = cmp.Or(r.File, name)
	if req.GetBlocks() {
		end, deadlock := t.Locks.BeginWait(ctx, r, time.Now())
		if deadlock {
			return &clusterpb.SetLockReply{Deadlock: true}, nil
		}
		defer end()
	}
	wait, stop := context.WithTimeout(ctx, min(time.Duration(req.GetWaitMs())*time.Millisecond, sessions.MaxLockWait))
	defer stop()
	answer := t.Locks.Take(r, time.Now())
	for (answer.Conflict != nil || answer.Starting) && wait.Err() == nil {
		select {
		case <-answer.Changed:
		case <-wait.Done():
		}
		if err := s.core.Confirm(ctx); err != nil {
			return nil, err
		}
		answer = t.Locks.Take(r, time.Now())
	}
	if err := s.record(t); err != nil {
		return nil, err
	}
	reply := &clusterpb.SetLockReply{File: []byte(r.File), Starting: answer.Starting, Revoked: answer.Revoked}
	if answer.Conflict != nil {
		reply.Conflict = wire.LockMessage(r.File, *answer.Conflict)
		if reply.Conflict.Session == want.Session {
			reply.Conflict.Session = mount
		}
	}
	if answer.Fence != 0 {
		reply.Fence = fmt.Sprintf("\x00fence/%x", answer.Fence)
		t.Keeper.Table.Fence(mount, reply.Fence)
	}
	return reply, nil
}

// leaseOf returns the session under which the table has the locks of a mount. A mount that has lost its lease names another one.
func leaseOf(ctx context.Context, mount uint64) uint64 { return cmp.Or(wire.LockLeaseOf(ctx), mount) }

// record puts the leases into the journal, unless the leadership ends.
func (s *locksService) record(t *core.Term) error {
	err := t.Locks.Record(t.Ctx)
	if t.Ctx.Err() != nil {
		return s.core.NotLeader()
	}
	return err
}

// lockedFile returns the key of a file's locks: its number, or a hash of the path if the caller names no number and no file is there.
func lockedFile(co *core.Core, path string, number int64) (string, error) {
	if number == 0 {
		r, err := co.Store.Resolve(path)
		if err != nil {
			return "", err
		}
		if r.Inode == nil {
			sum := sha256.Sum256([]byte(r.Path))
			return string(sum[:16]), nil
		}
		number = r.Inode.FileNumber()
	} else if f, err := co.Store.File(number); err == nil {
		number = f.FileNumber()
	}
	return string(binary.BigEndian.AppendUint64([]byte("number: "), uint64(number))), nil
}

// KeepLocks hears which locks the programs of a mount have.
func (s *locksService) KeepLocks(ctx context.Context, req *clusterpb.KeepLocksRequest) (*clusterpb.KeepLocksReply, error) {
	t, err := s.core.Leads()
	if err == nil {
		err = s.core.Confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	session, locks := leaseOf(ctx, req.GetSession()), make(map[string][]filelock.Lock)
	for _, l := range req.GetLocks() {
		lock := wire.LockOf(l)
		lock.Session = session
		locks[string(l.GetFile())] = append(locks[string(l.GetFile())], lock)
	}
	if !t.Locks.Keep(session, locks, time.Now()) {
		return &clusterpb.KeepLocksReply{Revoked: true, Lost: req.GetLocks()}, nil
	}
	return &clusterpb.KeepLocksReply{}, s.record(t)
}
