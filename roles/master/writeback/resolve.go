package writeback

import (
	"context"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/uploads"
)

// mostNamed is how many decided changes an answer names.
const mostNamed = 100

// DropCommand is the command that drops the parked changes of a path, as it is typed into a shell.
func DropCommand(path string) string {
	plain := func(r rune) bool {
		return unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("/._-+=:,@%", r)
	}
	if strings.TrimFunc(path, plain) != "" {
		path = "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
	}
	return "goosefs fs resolve --keep store " + path
}

// Resolve decides the parked changes at and below a path.
func (l *Log) Resolve(ctx context.Context, path string, keep clusterpb.ResolveRequest_Keep) (*clusterpb.ResolveReply, error) {
	reply := &clusterpb.ResolveReply{}
	for _, p := range l.pendingAt(path, 0) {
		// Changes of a directory above the path are more than the caller has named.
		if p.Park == metastore.NotParked || !slices.ContainsFunc(p.paths, func(at string) bool { return metastore.PathWithin(at, path) }) {
			continue
		}
		if keep == clusterpb.ResolveRequest_RETRY && p.Park != metastore.Refused {
			continue
		}
		if err := l.resolve(ctx, p.Seq, keep); err != nil {
			return nil, err
		}
		l.Logger.Info("resolved a parked change", "kind", kindName(p.Record), "path", p.paths[0], "keep", keep.String())
		if p.park, reply.Count = p.Park, reply.Count+1; reply.Count <= mostNamed {
			reply.Changes = append(reply.Changes, p.described())
		}
	}
	return reply, nil
}

func (l *Log) resolve(ctx context.Context, seq uint64, keep clusterpb.ResolveRequest_Keep) error {
	release, err := l.setAside(ctx, seq)
	defer release()
	r, _ := l.Store.Record(seq)
	if err != nil || r == nil || r.Park == metastore.NotParked || keep == clusterpb.ResolveRequest_RETRY && r.Park != metastore.Refused {
		return err
	}
	m, step := l.mountOf(r.Mount), metastore.Step{Seq: seq, Kind: metastore.Drop, Token: r.Token}
	if keep != clusterpb.ResolveRequest_STORE {
		step.Kind = metastore.Resume
		err = l.use(m, func(s store) error { return l.overrule(ctx, s, r, &step) })
	}
	if err != nil {
		return forCallers(r, l.pathOf(r), err)
	}
	if step.Kind == metastore.Drop {
		l.cancelUnnoted(m, r)
	}
	return l.journal.advance(step)
}

// cancelUnnoted cancels what a claimed put may have begun without the log learning its handle. Only its token leads there, and that
// ends with the record. A failure does not stop the operator: a store that refuses the put usually refuses this too.
func (l *Log) cancelUnnoted(m metastore.Mount, r *metastore.Record) {
	if r.Kind != metastore.Put || !r.Claimed() || r.Upload != "" {
		return
	}
	if err := l.cancelUpload(m, r, ""); err != nil {
		l.Logger.Warn("cannot cancel the upload of a dropped file; it may stay in the under file system", "path", l.pathOf(r), "err", err)
	}
}

// overrule lets a step name the versions that the store has now, if they are what parked its record.
func (l *Log) overrule(ctx context.Context, s store, r *metastore.Record, step *metastore.Step) error {
	impossible := func(why string) error {
		return errorf(l.pathOf(r), syscall.EBUSY, "Cannot keep goosefs's version of %s: %s. Mend that, or use --keep store", l.pathOf(r), why)
	}
	if r.Park == metastore.BytesLost && (l.Leader.PutLost(r) || l.Senders.onlyDamaged(r)) || l.Senders.stillLost(r) {
		return impossible("no worker has its bytes")
	}
	if r.Park == metastore.BytesLost && l.Senders.needsObject(r) {
		if _, err := s.plain.Stat(ctx, r.Name); ufs.Errno(err) == syscall.ENOENT {
			return impossible("its unchanged bytes were in an object that another program has removed. Its new bytes can still be read")
		}
	}
	if r.Park != metastore.Conflict {
		return nil
	}
	there, err := s.plain.Stat(ctx, r.Name)
	switch errno := ufs.Errno(err); {
	case errno == syscall.ENOENT:
	case errno == syscall.ENOTDIR:
		return impossible("the under file system has a file in the place of a directory above it")
	case err != nil:
		return err
	case there.Dir && !r.Dir:
		return impossible("the under file system has a directory of that name")
	case !there.Dir:
		step.Version = string(there.Version)
	}
	if r.Kind != metastore.Move {
		return nil
	}
	if r.Dir && (step.Version != "" || !s.Copies() && wantEmpty(ctx, s.plain, r.Name) != nil) {
		return impossible("the under file system has other files there, which a directory cannot replace; renaming it again keeps both")
	}
	source, err := s.plain.Stat(ctx, r.From)
	switch {
	case ufs.Errno(err) == syscall.ENOENT || err == nil && source.Dir != r.Dir:
		return impossible("what was to be renamed is gone from the under file system")
	case err != nil || r.Dir:
		return err
	}
	if _, err := s.Moved(ctx, r.From, ufs.Version(r.Source.Version)); err != nil {
		step.Source = string(source.Version)
	}
	return nil
}

// setAside returns when no try of a record runs. None starts until release, which forgets its failures.
func (l *Log) setAside(ctx context.Context, seq uint64) (release func(), err error) {
	var e *entry
	err = l.until(ctx, func(uint64) (bool, error) {
		r, _ := l.Store.Record(seq)
		if r == nil {
			return true, nil
		}
		e = l.mu.entry(r)
		e.aside = true
		return e.try == nil, nil
	})
	return func() {
		if e == nil {
			return
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		e.restarts = 0
		e.aside, e.urgent, e.failures, e.failure, e.next = false, true, 0, nil, time.Time{}
		l.mu.again = append(l.mu.again, seq)
		l.wake()
	}, err
}

// unmountWait is how long an unmount waits for the changes of its mount.
const unmountWait = 10 * time.Second

// Drain is nil when a mount has no pending changes. It waits a while for them, unless they are stuck.
func (l *Log) Drain(ctx context.Context, m metastore.Mount) error {
	req := &clusterpb.BacklogRequest{Path: m.Path, Flush: true}
	for began := time.Now(); ; {
		report, err := l.Backlog(ctx, req)
		at := slices.IndexFunc(report.GetMounts(), func(b *clusterpb.MountBacklog) bool { return b.GetPath() == m.Path })
		if err != nil || at < 0 {
			return err
		}
		b := report.GetMounts()[at]
		if req.UpTo = report.GetUpTo(); b.GetParked() > 0 || b.GetStopped() || time.Since(began) >= unmountWait {
			why := ""
			if b.GetReason() != "" {
				why = " (" + b.GetReason() + ")"
			}
			return errorf(m.Path, syscall.EBUSY, "Cannot unmount %s: its under file system has not got %d of its changes yet%s. "+
				"Wait for them with goosefs fs flush %s, or drop them with goosefs fs unmount --discard %s", m.Path, b.GetChanges(), why, m.Path, m.Path)
		}
	}
}

// Unmount removes a mount. With discard its pending changes go too, and are counted.
func (l *Log) Unmount(ctx context.Context, c metastore.RemoveMount, discard bool) (lost *clusterpb.DiscardMountReply, err error) {
	m, lost := l.Store.MountAt(c.Path), &clusterpb.DiscardMountReply{}
	if m.Path == c.Path && !discard {
		if err := l.Drain(ctx, m); err != nil {
			return nil, err
		}
	}
	unclosed, err := withheldAt(ctx, l.Store, c.Path)
	if err != nil {
		return nil, err
	}
	all := l.pendingAt(c.Path, 0)
	for _, f := range unclosed {
		all = append(all, pendingOf(l.Store, f))
	}
	all = slices.DeleteFunc(all, func(p *pending) bool { return p.Mount != m.ID || m.Path != c.Path })
	for _, p := range all {
		lost.Changes, lost.Bytes = lost.Changes+1, lost.Bytes+p.Bytes()
	}
	records := l.Store.Records(m.ID)
	if len(all) > 0 && !discard {
		return lost, errorf(m.Path, syscall.EBUSY, "Cannot unmount %s: it is being written. Stop that, or drop its pending changes with goosefs fs unmount --discard %s", m.Path, m.Path)
	}
	c.Discard = discard
	if _, err := l.Leader.ProposeReserved(ctx, c, c.Path); err != nil || m.Path != c.Path {
		return lost, err
	}
	if err := l.Halt(ctx, m.ID); err != nil {
		return lost, err
	}
	for _, r := range records {
		if r.Upload != "" && stopped(m) == nil && l.cancelUpload(m, r, r.Upload) != nil {
			l.Logger.Warn("cannot cancel the uploads of a mount that is gone; their parts stay in the under file system", "mount", m.Path)
			break
		}
	}
	return lost, nil
}

// A stray upload is one that no put will complete: its try was cut short, or a bucket uses it to copy a large object. It gets a record of
// its own, so that any leader aborts it.

const strayToken = "stray"

// logStray returns the number of the record; 0 if the masters cannot take one. Then only the caller's own abort removes the upload.
func (l *Log) logStray(mount int64, name, upload string) uint64 {
	result, err := l.Leader.ProposeReserved(l.ctx, metastore.BeginUpload{Header: l.Leader.Header(), Mount: mount, Name: name, Token: strayToken, Upload: upload})
	if err != nil {
		return 0
	}
	return uint64(result.Reserved)
}

// logCutShort is called before the upload of a put is aborted. Parts of it may still be on their way.
func (t *try) logCutShort(k *task) {
	if k.upload != "" && k.Receipt == "" && !k.filled && t.Abilities(t.mount)&metastore.CopiesToMove != 0 {
		t.log.logStray(t.mount.ID, k.Name, k.upload)
	}
}

// loggingCopies returns a context in which the uploads of a bucket's copies are logged. This leader leaves them alone while they run.
func (l *Log) loggingCopies(ctx context.Context, mount int64) context.Context {
	return uploads.WithObserver(ctx, func(name, upload string) (end func(completed bool)) {
		l.copies.Store(upload, true)
		seq := l.logStray(mount, name, upload)
		return func(completed bool) {
			if completed && seq != 0 {
				_ = l.journal.advance(metastore.Step{Seq: seq, Kind: metastore.Drop, Token: strayToken}) // or it is aborted in vain
			}
			l.copies.Delete(upload)
			l.reconsider(seq)
		}
	})
}

// reconsider has a record looked at again.
func (l *Log) reconsider(seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.again = append(l.mu.again, seq)
	l.wake()
}

// Data that earlier releases have stored is converted into records of the write-back log.

const (
	convertBatch  = 1000             // files or links in one command
	oldLinksPause = 10 * time.Second // between two looks for links that could not be logged yet
)

// Convert opens the write-back log of a new journal, or of one that has never had it. Pending files and directory changes of journal
// formats up to 7 become records. It must succeed before the leader serves, and may be repeated after a failure.
func (l *Log) Convert(ctx context.Context) error {
	open, restored := l.Store.LogState()
	if open {
		return nil
	}
	files, err := l.Store.Unfinished(ctx)
	for last := false; err == nil && !last; {
		n := min(len(files), convertBatch)
		last = n == len(files)
		_, err = l.Leader.ProposeReserved(ctx, metastore.OpenLog{Header: l.Leader.Header(), Files: files[:n], Last: last, Restored: restored})
		files = files[n:]
	}
	return err
}

// persistOldLinks logs the links that journal formats before 12 kept in the namespace alone, as soon as their sources take changes.
func (l *Log) persistOldLinks() {
	for {
		left, err := l.logOldLinks(l.ctx)
		if err == nil && !left || !retry.Sleep(l.ctx, oldLinksPause) {
			return
		}
	}
}

// logOldLinks makes one attempt, and reports whether links are left that a bucket could take later.
func (l *Log) logOldLinks(ctx context.Context) (left bool, err error) {
	var links []int64
	keeps := map[int64]bool{} // by mount
	err = l.Store.OldLinks(ctx, func(n *metastore.Inode, path string) bool {
		m := l.Store.MountAt(path)
		if _, known := keeps[m.ID]; !known {
			_ = l.use(m, func(s store) error { // a flush asks again if it cannot be opened
				keeps[m.ID] = s.keeper() != nil
				return nil
			})
		}
		switch {
		case !keeps[m.ID] || wire.IsSpecial(n.Symlink):
		case stopped(m) != nil:
			left = true
		default:
			links = append(links, n.ID)
		}
		return true
	})
	if err != nil {
		return left, err
	}
	for batch := range slices.Chunk(links, convertBatch) {
		if _, err := l.Leader.ProposeReserved(ctx, metastore.PersistLinks{Header: l.Leader.Header(), Links: batch}); err != nil {
			return true, err
		}
	}
	return left, nil
}
