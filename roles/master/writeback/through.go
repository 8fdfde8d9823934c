package writeback

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
)

// A file that is written through has its upload from the start, and a worker fills it while the client writes. CompleteFile is then
// held by a put that has nothing left to do but to complete the upload.

// BeginUpload begins the upload of an incomplete file, and returns its name in the store and its handle.
func (l *Log) BeginUpload(ctx context.Context, r metastore.Resolution) (name, upload string, err error) {
	draft := &metastore.Record{Name: nameIn(r.Mount, r.Path), Token: l.Cluster + "-" + rand.Text(), Length: -1, Mode: r.Inode.UFSMode()}
	if err := l.AwaitName(ctx, r.Mount, r.Path); err != nil {
		return "", "", err
	}
	l.awaitRemovals(ctx, r.Mount, draft.Name)
	// The log has the token first: by that the upload is canceled if the store's answer never arrives.
	begin := metastore.BeginUpload{Header: l.Leader.Header(), File: r.Inode.ID, Name: draft.Name, Token: draft.Token}
	if _, err := l.Leader.ProposeReserved(ctx, begin); err != nil {
		return "", "", err
	}
	err = l.use(r.Mount, func(s store) (err error) {
		d := draftOf(draft)
		if s.keeper() != nil {
			d.Attributes = &ufs.Attributes{Mode: r.Inode.StoredMode(), HasMode: true}
		}
		upload, err = s.Begin(ctx, d)
		return err
	})
	if err != nil {
		return "", "", errorf(r.Path, ufs.Errno(forCallers(draft, r.Path, err)), "cannot write %s to the under file system: %v", r.Path, err)
	}
	begin.Header, begin.Upload = l.Leader.Header(), upload
	if _, err := l.Leader.ProposeReserved(l.ctx, begin); err != nil {
		_ = l.cancelUpload(r.Mount, draft, upload) // it has no byte
		return "", "", err
	}
	return draft.Name, upload, nil
}

// CheckVacant returns EEXIST if the store has something at the path of an incomplete file, once the pending removals of that name are done.
func (l *Log) CheckVacant(ctx context.Context, r metastore.Resolution) error {
	name := nameIn(r.Mount, r.Path)
	l.awaitRemovals(ctx, r.Mount, name)
	return l.Leader.UseSource(r.Mount, func(u ufs.UFS) error {
		switch _, err := u.Stat(ctx, name); {
		case err == nil:
			return errorf(r.Path, syscall.EEXIST, "%s already exists in the under file system", r.Path)
		case ufs.Errno(err) != syscall.ENOENT:
			return err
		}
		return nil
	})
}

// AwaitName returns when the directory of a path has its name in a store that keeps unfinished files beside their targets.
func (l *Log) AwaitName(ctx context.Context, m metastore.Mount, path string) error {
	if l.Abilities(m)&metastore.CopiesToMove != 0 {
		return nil
	}
	return l.AwaitPath(ctx, m, path)
}

// awaitRemovals waits for the pending removals and moves of a name, because Amazon completes no upload whose key was removed after it
// began. It gives up when one fails: the completion waits for that, too, and reports it.
func (l *Log) awaitRemovals(ctx context.Context, m metastore.Mount, name string) {
	for seq := l.Store.LastTouching(m.ID, name); seq != 0; seq = l.Store.LastTouchingBefore(m.ID, name, seq) {
		r, _ := l.Store.Record(seq)
		if r != nil && r.Destructive() && strings.HasPrefix(name+"/", cmp.Or(r.From, r.Name)+"/") && l.await(ctx, seq) != nil {
			return
		}
	}
}

// CheckUpload is nil unless the store has another length of an incomplete file.
func (l *Log) CheckUpload(r metastore.Resolution, length int64) error {
	u := l.Store.RecordOf(r.Inode.ID, metastore.Upload)
	switch {
	case u == nil || u.Length == length && u.Name == nameIn(r.Mount, r.Path):
		return nil
	case u.Length == length:
		return errorf(r.Path, syscall.ESTALE, "%s was renamed while it was written to the under file system: write it again", r.Path)
	}
	return errShort(r.Path, u.Length, length)
}

// Abandon waits until the store has dropped the upload of an incomplete file that has been removed.
func (l *Log) Abandon(ctx context.Context, file int64) {
	if r := l.Store.RecordOf(file, metastore.Upload); r != nil {
		_ = l.await(ctx, r.Seq) // the log goes on with it
	}
}

// CopyVersion has the store copy a version of a file over what the namespace knows at a path, for which nothing is pending. The copy is
// one conditional step and needs no record: if the leader is lost, the file is found as any other program's is. ENOTSUP says that the store
// cannot do it, or does not have the version.
func (l *Log) CopyVersion(ctx context.Context, from ufs.Object, target metastore.Resolution) (info ufs.Info, err error) {
	if err := stopped(target.Mount); err != nil {
		return info, err
	}
	to := ufs.Object{Name: target.Rel}
	if target.Inode != nil {
		to.Version = ufs.Version(target.Inode.Version)
	}
	err = l.use(target.Mount, func(s store) (err error) {
		versioner, able := s.plain.(ufs.Versioner)
		if !able {
			return syscall.ENOTSUP
		}
		info, err = versioner.CopyVersion(l.loggingCopies(ctx, target.Mount.ID), from, to)
		return err
	})
	switch ufs.Errno(err) {
	case syscall.ENOTSUP, syscall.ENOENT, syscall.ESTALE, syscall.EINVAL:
		return info, errorf(target.Path, syscall.ENOTSUP, "The store cannot copy to %s: %v", target.Path, err)
	case syscall.EEXIST:
		return info, errorf(target.Path, syscall.EEXIST, "Another program has written %s in the source", target.Path)
	}
	return info, err
}

// editCheckLimit is how long a writer waits to hear whether a store would refuse its edit. One that is slower refuses it later.
const editCheckLimit = time.Second

// editRefusal asks a store whether it would refuse an edit of the stored file at a path. possible says that it refuses some edits.
func (l *Log) editRefusal(ctx context.Context, m metastore.Mount, path string) (refusal error, possible bool) {
	_ = l.use(m, func(s store) error { // one that cannot be opened has refused nothing
		checker, able := s.plain.(ufs.EditChecker)
		possible = able && checker.RefusesEdits()
		return nil
	})
	if !possible || stopped(m) != nil {
		return nil, false
	}
	if r, _ := l.Store.Resolve(path); r.Inode == nil || r.Inode.Dir || r.Inode.Persistence != metastore.Persisted || r.Pending {
		return nil, true
	}
	ctx, cancel := context.WithTimeout(ctx, editCheckLimit)
	defer cancel()
	answer := make(chan error, 1)
	go func() { // no context ends a call to a folder that hangs
		answer <- l.use(m, func(s store) error { return s.plain.(ufs.EditChecker).CheckEdit(ctx, nameIn(m, path)) })
	}()
	select {
	case err := <-answer:
		if ufs.Refused(err) {
			refusal = ufs.WithoutPath(err)
		}
	case <-ctx.Done():
	}
	return refusal, true
}

// isEdit reports whether a command gives other bytes to a file that may exist.
func isEdit(c Command) bool {
	switch c := c.(type) {
	case metastore.PatchFile:
		return !c.Same
	case metastore.PublishFile:
		return c.Replaces != 0
	case metastore.PutObject:
		return !c.Dir && !c.IfAbsent
	}
	return false
}

// How long the result of a check is believed.
const (
	acceptedFor = 10 * time.Second
	refusedFor  = time.Second // in the same directory
)

// mostAccepted bounds the directories that a [writeCheck] remembers.
const mostAccepted = 1024

// writeCheck keeps writers from piling up changes that a store will never take. It asks the store before a change is acknowledged:
//
//   - about each file that is made or written, while a change of the mount is parked as refused. One acceptance holds for the whole mount.
//   - about each change, while the mount is doubted: from the start of [Log.CheckWrites] until the store accepts a write at the mount's top.
//     An acceptance holds for its directory and those below.
//
// So writes work again as soon as the keys do, and in other directories if only some are denied.
type writeCheck struct {
	doubted atomic.Bool
	turn    chan struct{} // full during a check: many writers share one. It guards the rest

	options  map[string]string    // of the mount, when the following was found
	proved   bool                 // the store has accepted a write at the top
	accepted map[string]time.Time // until when, by directory
	refusal  struct {
		dir   string
		until time.Time
		err   error
	}
}

func (l *Log) writeCheckOf(m metastore.Mount) *writeCheck {
	entry, found := l.writeChecks.Load(m.ID)
	if !found {
		entry, _ = l.writeChecks.LoadOrStore(m.ID, &writeCheck{turn: make(chan struct{}, 1), accepted: map[string]time.Time{}})
	}
	return entry.(*writeCheck)
}

// begin waits for the turn. What is known of other keys is forgotten.
func (c *writeCheck) begin(ctx context.Context, m metastore.Mount) (end func(), err error) {
	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if !maps.Equal(c.options, m.Options) {
		c.options, c.proved, c.refusal.until = m.Options, false, time.Time{}
		clear(c.accepted)
	}
	return func() { <-c.turn }, nil
}

func (c *writeCheck) accepts(dir string, now time.Time) bool {
	for !now.Before(c.accepted[dir]) {
		if dir == path.Dir(dir) {
			return false
		}
		dir = path.Dir(dir)
	}
	return true
}

// ask returns the store's refusal of a file. The caller has the turn.
func (l *Log) ask(ctx context.Context, c *writeCheck, m metastore.Mount, file string) (refusal error) {
	dir := path.Dir(file)
	if c.accepts(dir, time.Now()) {
		return nil
	}
	if c.refusal.dir == dir && time.Now().Before(c.refusal.until) {
		return c.refusal.err
	}
	_ = l.use(m, func(s store) error { // one that cannot be opened has refused nothing
		refusal = ufs.CheckWritable(ctx, s.plain, nameIn(m, file))
		return nil
	})
	if refusal != nil {
		c.refusal.dir, c.refusal.until, c.refusal.err = dir, time.Now().Add(refusedFor), ufs.WithoutPath(refusal)
		return c.refusal.err
	}
	if dir == m.Path {
		c.proved = true
		c.doubted.Store(false)
	}
	if !c.doubted.Load() {
		if l.Store.Parked(m.ID, metastore.Refused) == 0 { // a change that is refused later outdates this
			return nil
		}
		dir = m.Path
	}
	if len(c.accepted) >= mostAccepted {
		clear(c.accepted)
	}
	c.accepted[dir] = time.Now().Add(acceptedFor)
	return nil
}

// checkWrite returns EACCES if the store of a mount is known to refuse a change.
func (l *Log) checkWrite(ctx context.Context, m metastore.Mount, change Change) error {
	if !change.Repeated && isEdit(change.Command(change.Header)) {
		if refusal, _ := l.editRefusal(ctx, m, change.Path); refusal != nil {
			return errorf(change.Path, syscall.EACCES, "cannot change %s in the under file system: %v", change.Path, refusal)
		}
	}
	parked, doubted := l.Store.Parked(m.ID, metastore.Refused) > 0, l.writeCheckOf(m).doubted.Load()
	if !parked && !doubted || change.Repeated {
		return nil
	}
	file, writes := change.Path, change.Adds
	switch change.Command(change.Header).(type) {
	case metastore.PublishFile:
		writes = true
	case metastore.CreateDirectory, metastore.SetAttribute: // keys may be limited to this very directory
		if r, _ := l.Store.Resolve(file); r.Inode == nil || r.Inode.Dir {
			file = path.Join(file, ufs.WriteCheckName)
		}
	}
	if !doubted && (!writes || change.Wait) { // a caller that waits gets the store's own answer
		return nil
	}
	refusal, err := l.refusalOf(ctx, m, file)
	if refusal != nil {
		return errorf(change.Path, syscall.EACCES, "cannot write %s: the under file system refuses writes: %v", change.Path, refusal)
	}
	return err
}

// refusalOf asks the store about a file. One that is pending is never refused: the store may be about to get its truncation, or an empty file,
// and must then get the bytes that followed.
func (l *Log) refusalOf(ctx context.Context, m metastore.Mount, file string) (refusal, err error) {
	if r, _ := l.Store.Resolve(file); stopped(m) != nil || r.Inode != nil && !r.Inode.Dir && r.Inode.Persistence != metastore.Persisted {
		return nil, nil
	}
	c := l.writeCheckOf(m)
	end, err := c.begin(ctx, m)
	if err != nil {
		return nil, err
	}
	defer end()
	return l.ask(ctx, c, m, file), nil
}

// CheckFile tells whether a write of a file would be refused, and whether that of any file in its mount may be.
func (l *Log) CheckFile(ctx context.Context, file string) (refusals []*clusterpb.WriteRefusal, doubted bool, err error) {
	m := l.Store.MountAt(file)
	refusal, doubted := l.editRefusal(ctx, m, file)
	if refusal == nil && (l.Store.Parked(m.ID, metastore.Refused) > 0 || l.writeCheckOf(m).doubted.Load()) {
		refusal, err = l.refusalOf(ctx, m, file)
		doubted = true
	}
	if refusal != nil {
		refusals = append(refusals, &clusterpb.WriteRefusal{Mount: m.Path, Reason: refusal.Error()})
	}
	return refusals, doubted, err
}

// CheckWrites returns those of the writable mounts at and below a path whose stores refuse a write at their top. A store that has accepted
// one is asked again only with other options, or while it refuses a change.
func (l *Log) CheckWrites(ctx context.Context, at string) (refusals []*clusterpb.WriteRefusal, err error) {
	for _, m := range l.Store.Mounts() {
		if stopped(m) != nil || !metastore.PathWithin(m.Path, at) && m.ID != l.Store.MountAt(at).ID {
			continue
		}
		c := l.writeCheckOf(m)
		end, err := c.begin(ctx, m)
		if err != nil {
			return nil, err
		}
		if !c.proved || l.Store.Parked(m.ID, metastore.Refused) > 0 {
			c.proved = false
			c.doubted.Store(true)
			delete(c.accepted, m.Path)
			if refusal := l.ask(ctx, c, m, path.Join(m.Path, ufs.WriteCheckName)); refusal != nil {
				refusals = append(refusals, &clusterpb.WriteRefusal{Mount: m.Path, Reason: refusal.Error()})
			}
		}
		end()
	}
	return refusals, nil
}
