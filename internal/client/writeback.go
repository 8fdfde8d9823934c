package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/protobuf/proto"
)

// WriteBack asks the masters for the changes that under file systems have yet to follow, hurries them, and decides the parked ones.
type WriteBack struct{ conn *connection }

// Backlog is what under file systems have yet to follow, at and below a path.
type Backlog struct {
	Mounts  []MountBacklog // that have pending changes, by path
	Changes []LoggedChange // some of them, parked and failing ones first
}

// MountBacklog counts the pending changes of one mount.
type MountBacklog struct {
	Path    string
	Changes int64
	Bytes   int64 // of files that the under file system has not got
	Oldest  time.Duration
	Parked  int64  // changes that wait for [WriteBack.Resolve]
	Failing int64  // other changes whose last try failed
	Reason  string // of the oldest change that is parked, fails or has failed, or why the mount is stopped
	Stopped bool   // the mount is read-only or without access
}

// LoggedChange is one change that an under file system has yet to follow.
type LoggedChange struct {
	Kind   string // put, mkdir, move, remove or attributes
	Path   string
	From   string // of a move
	Bytes  int64
	Age    time.Duration
	Parked string // conflict, refused, restored or lost; empty: it is not
	Reason string // why it is parked, or why its last try failed
}

// Lost reports whether the change is parked because bytes of its file are gone. It can be dropped, but not carried out or copied.
func (c LoggedChange) Lost() bool { return c.Parked == "lost" }

// Total adds up the mounts. Its Path and Reason are those of the first mount that is parked, or else stopped, or else failing.
func (b Backlog) Total() (total MountBacklog) {
	worst := 0
	for _, m := range b.Mounts {
		total.Changes, total.Bytes, total.Oldest = total.Changes+m.Changes, total.Bytes+m.Bytes, max(total.Oldest, m.Oldest)
		total.Parked, total.Failing, total.Stopped = total.Parked+m.Parked, total.Failing+m.Failing, total.Stopped || m.Stopped
		if m.trouble() > worst {
			worst, total.Path, total.Reason = m.trouble(), m.Path, m.Reason
		}
	}
	return total
}

func (m MountBacklog) trouble() int {
	switch {
	case m.Parked > 0:
		return 4
	case m.Stopped:
		return 3
	case m.Failing > 0:
		return 2
	case m.Reason != "": // it is being tried again
		return 1
	}
	return 0
}

// Backlog tells what is pending at and below path, and names up to most changes; for names the caller has to be a superuser.
func (wb *WriteBack) Backlog(ctx context.Context, path string, most int) (Backlog, error) {
	report, err := wb.askBacklog(ctx, &clusterpb.BacklogRequest{Path: path, Most: int32(min(most, 1<<30))})
	return backlogOf(report), err
}

func (wb *WriteBack) askBacklog(ctx context.Context, req *clusterpb.BacklogRequest) (*clusterpb.BacklogReport, error) {
	return clusterpb.NewWritebackClient(wb.conn.toLeader("backlog", req.Path)).Backlog(ctx, req)
}

func backlogOf(report *clusterpb.BacklogReport) Backlog {
	b := Backlog{Changes: loggedChanges(report.GetChanges())}
	for _, m := range report.GetMounts() {
		b.Mounts = append(b.Mounts, MountBacklog{
			Path: m.GetPath(), Changes: m.GetChanges(), Bytes: m.GetBytes(), Oldest: time.Duration(m.GetOldestAgeMs()) * time.Millisecond,
			Parked: m.GetParked(), Failing: m.GetFailing(), Reason: m.GetReason(), Stopped: m.GetStopped(),
		})
	}
	return b
}

func loggedChanges(said []*clusterpb.LoggedChange) (changes []LoggedChange) {
	for _, c := range said {
		changes = append(changes, LoggedChange{
			Kind: c.GetKind(), Path: c.GetPath(), From: c.GetFrom(), Bytes: c.GetBytes(), Age: time.Duration(c.GetAgeMs()) * time.Millisecond,
			Parked: c.GetParked(), Reason: c.GetReason(),
		})
	}
	return changes
}

// Keep says which side wins when parked changes are resolved.
type Keep = clusterpb.ResolveRequest_Keep

// The sides.
const (
	KeepGooseFS = clusterpb.ResolveRequest_GOOSEFS // carry the changes out, also over what the under file system has now
	KeepStore   = clusterpb.ResolveRequest_STORE   // drop the changes
)

// Resolve decides the parked changes at and below path. It returns the first of them, and the number of all.
func (wb *WriteBack) Resolve(ctx context.Context, path string, keep Keep) (first []LoggedChange, count int64, err error) {
	reply, err := clusterpb.NewWritebackClient(wb.conn.toLeader("resolve", path)).Resolve(ctx, &clusterpb.ResolveRequest{Path: path, Keep: keep})
	return loggedChanges(reply.GetChanges()), reply.GetCount(), err
}

// RetryRefused has the masters try the changes at and below path again that are parked because their under file system refused them.
func (wb *WriteBack) RetryRefused(ctx context.Context, path string) (count int64, err error) {
	_, count, err = wb.Resolve(ctx, path, clusterpb.ResolveRequest_RETRY)
	return count, err
}

// CheckWrites has the masters ask the writable under file systems at and below path whether they take writes. In one that does not, changes
// fail from then on instead of being parked later. refusal describes the first such; it is empty if there is none.
func (wb *WriteBack) CheckWrites(ctx context.Context, path string) (refusal string, err error) {
	reply, err := clusterpb.NewWritebackClient(wb.conn.toLeader("check", path)).CheckWrites(ctx, &clusterpb.CheckWritesRequest{Path: path})
	if len(reply.GetRefusals()) == 0 {
		return "", err
	}
	first := reply.Refusals[0]
	if first.Mount != path {
		return first.Mount + ": " + first.Reason, nil
	}
	return first.Reason, nil
}

// CheckWrite returns EACCES if the masters would refuse a write of a file, because its under file system does, and EROFS if it needs one
// and is in none. doubted is false if that one is not known to refuse any write.
func (wb *WriteBack) CheckWrite(ctx context.Context, path string) (doubted bool, err error) {
	reply, err := clusterpb.NewWritebackClient(wb.conn.toLeader("open", path)).CheckWrites(wb.conn.changing(ctx), &clusterpb.CheckWritesRequest{Path: path, File: true})
	if len(reply.GetRefusals()) > 0 {
		err = &fs.PathError{Op: "open", Path: path, Err: fmt.Errorf("the under file system refuses writes: %s: %w", reply.Refusals[0].Reason, syscall.EACCES)}
	}
	return reply.GetDoubted(), err
}

// DiscardMount takes the mount at path away together with its pending changes, and counts what is lost by that.
func (wb *WriteBack) DiscardMount(ctx context.Context, path string) (changes, bytes int64, err error) {
	reply, err := clusterpb.NewWritebackClient(wb.conn.toLeader("unmount", path)).DiscardMount(ctx, &clusterpb.DiscardMountRequest{Path: path})
	return reply.GetChanges(), reply.GetBytes(), err
}

// StuckError says that pending changes do not reach their under file system until somebody acts. Its errno is EBUSY.
type StuckError struct {
	Path string // that was flushed
	Left Backlog
}

func (e *StuckError) Error() string {
	t, parked := e.Left.Total(), e.Path
	if c := e.Left.Changes; len(c) > 0 && c[0].Parked != "" && !strings.HasPrefix(c[0].Path+"/", strings.TrimSuffix(e.Path, "/")+"/") {
		parked = c[0].Path // it waits for a change elsewhere
	}
	switch {
	case t.Parked > 0 && strings.Contains(t.Reason, "fs resolve"):
		return fmt.Sprintf("%s is not stored: %d of %d pending changes are parked: %s", e.Path, t.Parked, t.Changes, t.Reason)
	case t.Parked > 0:
		return fmt.Sprintf("%s is not stored: %d of %d pending changes are parked: %s; to decide them, run: goosefs fs resolve %s", e.Path, t.Parked, t.Changes, t.Reason, parked)
	case t.Stopped:
		return fmt.Sprintf("%s is not stored: the mount %s has pending changes and is not written: %s; make it writable with goosefs fsadmin ufs --mode readWrite, or goosefs fs updateMount",
			e.Path, t.Path, t.Reason)
	}
	return fmt.Sprintf("%s is not stored: %d of %d pending changes keep failing: %s; they are tried again, see: goosefs fsadmin report ufs", e.Path, t.Failing, t.Changes, t.Reason)
}

func (e *StuckError) Unwrap() error {
	return &fs.PathError{Op: "flush", Path: e.Path, Err: syscall.EBUSY}
}

// flushPause is the least time between two questions of a flush. A leader holds its answer back while changes run.
const flushPause = 100 * time.Millisecond

// Flush starts the changes that are pending at and below path, and waits until the under file systems have them. Later changes are not
// waited for. progress, which may be nil, is told what is left, about once a second. If changes are parked or their mount is stopped,
// the error is a [*StuckError]. Changes that only fail are waited for until ctx ends.
func (wb *WriteBack) Flush(ctx context.Context, path string, progress func(Backlog)) error {
	return wb.Drain(ctx, path, -1, progress)
}

// Drain is [WriteBack.Flush] that also gives up with a [*StuckError] when changes have failed for as long as patience, and none has arrived
// meanwhile. A negative patience has no end.
func (wb *WriteBack) Drain(ctx context.Context, path string, patience time.Duration, progress func(Backlog)) error {
	return wb.drain(ctx, &clusterpb.BacklogRequest{Path: path, Flush: true}, patience, progress)
}

// FlushFirst is [WriteBack.Drain] for changes that a program waits for. They pass the backlog, and it gives up when they have failed for 30 s.
func (wb *WriteBack) FlushFirst(ctx context.Context, path string) error {
	return wb.drain(ctx, &clusterpb.BacklogRequest{Path: path, Flush: true, Awaited: true}, wire.StorePatience, nil)
}

func (wb *WriteBack) drain(ctx context.Context, req *clusterpb.BacklogRequest, patience time.Duration, progress func(Backlog)) error {
	path := req.Path
	var before int64    // changes that were left in the last round
	var since time.Time // when one last arrived, or none failed
	for {
		asked := time.Now()
		report, err := wb.askBacklog(ctx, req)
		left := backlogOf(report)
		if deadline, has := ctx.Deadline(); err != nil && has && time.Until(deadline) < flushPause { // the master may notice it first
			<-ctx.Done() // callers tell a timeout by their context
			err = &fs.PathError{Op: "flush", Path: path, Err: ctx.Err()}
		}
		total := left.Total()
		if err != nil || total.Changes == 0 {
			return err
		}
		if req.UpTo == 0 {
			req.UpTo = report.GetUpTo()
		}
		if progress != nil {
			progress(left)
		}
		still := total.Changes == before
		if !still || total.Failing == 0 {
			since = time.Now()
		}
		// The changes that a parked one holds back look like any other, so a round without progress tells that only they are left.
		held := total.Parked == total.Changes || still && (total.Parked > 0 || total.Stopped)
		if held || still && total.Failing > 0 && patience >= 0 && time.Since(since) >= patience {
			if named, err := wb.Backlog(ctx, path, 1); err == nil { // only superusers get names
				left.Changes = named.Changes
			}
			return &StuckError{Path: path, Left: left}
		}
		before = total.Changes
		retry.Sleep(ctx, flushPause-time.Since(asked))
		if err := ctx.Err(); err != nil {
			return &fs.PathError{Op: "flush", Path: path, Err: err}
		}
	}
}

// progressEvery is the time between two lines of [ProgressLines].
const progressEvery = 5 * time.Second

// ProgressLines is the progress of a flush for a log or a plain screen: a line at first, and then one every few seconds.
func ProgressLines(say func(format string, args ...any)) func(Backlog) {
	var next time.Time
	return func(left Backlog) {
		if time.Now().Before(next) {
			return
		}
		next = time.Now().Add(progressEvery)
		t, why := left.Total(), ""
		if t.Reason != "" {
			why = "; " + t.Reason
		}
		say("waiting for the under file system: %d change(s), %.1f MiB left%s", t.Changes, float64(t.Bytes)/(1<<20), why)
	}
}

// MakeRoom is for a writer that found the caches full. It has the under file systems take what is pending, and waits for so many bytes of it at most.
func (wb *WriteBack) MakeRoom(ctx context.Context, needed int64) wire.RoomProgress {
	before, err := wb.askBacklog(ctx, &clusterpb.BacklogRequest{Path: "/", NeedsRoom: true})
	pending := backlogOf(before).Total().Bytes
	if err != nil || pending == 0 {
		return wire.NothingPending
	}
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	var left MountBacklog
	err = wb.Drain(ctx, "/", 0, func(b Backlog) {
		if left = b.Total(); pending-left.Bytes >= needed {
			enough()
		}
	})
	_, stuck := errors.AsType[*StuckError](err)
	switch {
	case err == nil, left.Changes > 0 && left.Bytes < pending:
		return wire.RoomGained
	case stuck && left.Changes > left.Parked && !left.Stopped:
		return wire.StoreFails
	}
	return wire.NothingPending
}

// Unstored counts what only the namespace has, because its under file system cannot hold it or has refused it.
type Unstored struct {
	Links      int64
	Specials   int64  // pipes, sockets and devices
	Attributes int64  // files and directories whose mode, time or extended attributes are not stored
	More       bool   // the counts are lower bounds
	Example    string // a path; empty unless the caller is a superuser

	// Only the cache has these files, and they are not pending. String leaves them out.
	Sourceless FileTotal // outside all under file systems
	CacheOnly  FileTotal // others that were written for the cache alone
	Unclosed   FileTotal // they are stored when their writers close or sync them
}

// FileTotal sums up some files.
type FileTotal struct {
	Files, Bytes int64
	Example      string // a path; empty unless the caller is a superuser
}

func fileTotalOf(m *clusterpb.FileTotal) FileTotal {
	return FileTotal{Files: m.GetFiles(), Bytes: m.GetBytes(), Example: m.GetExample()}
}

// Unstored tells what only the namespace has at and below path.
func (wb *WriteBack) Unstored(ctx context.Context, path string) (Unstored, error) {
	report, err := wb.askBacklog(ctx, &clusterpb.BacklogRequest{Path: path, Unstored: true, Most: 1})
	if errors.Is(err, fs.ErrPermission) {
		report, err = wb.askBacklog(ctx, &clusterpb.BacklogRequest{Path: path, Unstored: true})
	}
	u := report.GetUnstored()
	return Unstored{
		Links: u.GetLinks(), Specials: u.GetSpecials(), Attributes: u.GetAttributes(), More: u.GetMore(), Example: u.GetExample(),
		Sourceless: fileTotalOf(u.GetSourceless()), CacheOnly: fileTotalOf(u.GetCacheOnly()), Unclosed: fileTotalOf(u.GetUnclosed()),
	}, err
}

// String lists what is not stored; it is empty if all is.
func (u Unstored) String() string {
	var parts []string
	for _, kind := range []struct {
		count  int64
		format string
	}{{u.Links, "%d symbolic link(s)"}, {u.Specials, "%d pipe(s), socket(s) or device(s)"}, {u.Attributes, "attributes of %d file(s)"}} {
		if kind.count > 0 {
			parts = append(parts, fmt.Sprintf(kind.format, kind.count))
		}
	}
	text := strings.Join(parts, " and ")
	if u.More {
		text = "at least " + text
	}
	if u.Example != "" {
		text += fmt.Sprintf(", such as %q", u.Example)
	}
	return text
}

// PersistTries tells how the tries to persist a file went that is not persisted.
func (wb *WriteBack) PersistTries(ctx context.Context, path string) (*clusterpb.PersistenceTries, error) {
	return clusterpb.NewClusterClient(wb.conn.toLeader("persist", path)).Persistence(ctx, &clusterpb.PersistenceRequest{Path: path})
}

// Persist has a file that is only cached brought into the under file system, in the background.
func (wb *WriteBack) Persist(ctx context.Context, path string) error {
	return wb.PersistAfter(ctx, path, 0)
}

// PersistAfter is Persist of a file that need not be begun before a while has passed.
func (wb *WriteBack) PersistAfter(ctx context.Context, path string, wait time.Duration) error {
	req := &pb.ScheduleAsyncPersistencePRequest{Path: &path, Options: &pb.ScheduleAsyncPersistencePOptions{
		CommonOptions: newOperation(), PersistenceWaitTime: proto.Int64(wait.Milliseconds()),
	}}
	return change(ctx, wb.conn.files("persist", path).ScheduleAsyncPersistence, req)
}

// FailedPersistence names files that could not be brought into the under file system so far. They are tried again.
func (wb *WriteBack) FailedPersistence(ctx context.Context) (paths []string, err error) {
	for marker := ""; ; {
		req := &pb.ListFailedPersistencePRequest{Marker: proto.String(marker)}
		resp, err := wb.conn.files("persist", "/").ListFailedPersistence(ctx, req)
		if err != nil {
			return nil, err
		}
		paths = append(paths, resp.GetFailedFiles()...)
		if marker = resp.GetNextMarker(); !resp.GetTruncated() || marker == "" {
			return paths, nil
		}
	}
}

// Dropped lists the files whose written bytes a mount could not publish. Only superusers get names and reasons.
func (wb *WriteBack) Dropped(ctx context.Context, q wire.DroppedQuery) (wire.DroppedFiles, error) {
	req := &clusterpb.BacklogRequest{Path: q.Path, Dropped: &clusterpb.DroppedQuery{Host: wb.conn.cfg.Host, Point: q.Point}, Most: 1}
	report, err := wb.askBacklog(ctx, req)
	if errors.Is(err, fs.ErrPermission) {
		req.Most = 0
		report, err = wb.askBacklog(ctx, req)
	}
	return wire.DroppedFilesOf(report.GetDropped()), err
}

// AwaitStored is [WriteBack.FlushFirst] for a file that lacks a copy. It fails with EIO.
func (wb *WriteBack) AwaitStored(ctx context.Context, path string) error {
	err := wb.FlushFirst(ctx, path)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return unreachable("write", path, syscall.EIO, fmt.Sprintf("%s has one copy, because the other hosts have no room, and is not stored yet: %v", path, err))
}
