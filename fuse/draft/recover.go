package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/fuse/salvage"
	"goosefs/internal/client"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/history"
)

// A folder of drafts that no process has locked may belong to a mount whose next process is starting. Whoever knows that the mount is dead
// abandons the folder, by a rename. Any writable mount of the cluster then publishes its saved drafts, and removes it.
//
// That may be days later. So a draft is published only if its file is still the version that it was made for. Otherwise it is parked.

// FolderPrefix begins the name of a mount's folder of drafts.
const FolderPrefix = "goosefs-drafts-"

const abandonedPrefix = "goosefs-abandoned-"

var (
	errChanged = fmt.Errorf("the file has changed since its mount died: %w", syscall.ESTALE)
	errLocked  = fmt.Errorf("it was written under a lock, and the file is locked now: %w", syscall.EAGAIN)
)

// Abandon gives up the folder of drafts of a mount that is dead. It is removed at once if nothing of it is to be recovered.
func Abandon(dir string) {
	switch c, inUse := readAbandoned(dir); {
	case inUse:
	case c.damaged || len(c.saved()) > 0:
		_ = abandon(dir) // or the next start does
	default:
		os.RemoveAll(dir) // what stays costs only space
	}
}

// AbandonAll is [Abandon] for all such folders in another.
func AbandonAll(parent string) {
	for _, dir := range Folders(parent, FolderPrefix) {
		Abandon(dir)
	}
}

// HasAbandoned reports whether [Files.Recover] has work in a folder.
func HasAbandoned(parent string) bool { return len(Folders(parent, abandonedPrefix)) > 0 }

func abandon(dir string) error {
	return os.Rename(dir, filepath.Join(filepath.Dir(dir), abandonedPrefix+strings.TrimPrefix(filepath.Base(dir), FolderPrefix)))
}

// Folders lists the entries of a folder whose names have a prefix.
func Folders(parent, prefix string) (dirs []string) {
	entries, _ := os.ReadDir(parent) // there may be none yet
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) {
			dirs = append(dirs, filepath.Join(parent, e.Name()))
		}
	}
	return dirs
}

// lockAbandoned locks a folder of this user that no process uses.
func lockAbandoned(dir string) (*os.File, error) {
	lock, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	var st syscall.Stat_t
	if syscall.Fstat(int(lock.Fd()), &st) != nil || int(st.Uid) != os.Geteuid() || syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		return nil, errors.Join(syscall.EBUSY, lock.Close())
	}
	return lock, nil
}

// readAbandoned returns what the journal in a folder of this user says, unless that is in use.
func readAbandoned(dir string) (c contents, inUse bool) {
	lock, err := lockAbandoned(dir)
	if err != nil {
		return c, !os.IsNotExist(err)
	}
	defer lock.Close()
	return readAfterCrash(dir), false
}

// readAfterCrash reads a journal of which a power cut may have torn all behind the mark.
func readAfterCrash(dir string) contents {
	text, _ := readText(filepath.Join(dir, journalName)) // the mark says whether there must be one
	mark, _ := readText(filepath.Join(dir, markName))
	promised, _, intact := salvage.ReadMark(nil, mark)
	if !intact {
		promised = uint64(len(text))
	}
	return readJournal(text, int(promised))
}

// Recover publishes or parks the saved drafts of the abandoned folders in parent. It goes on trying until ctx ends, and reports the drafts
// as dropped meanwhile. root is the directory that the mount shows. published is told of each file.
func (x *Files) Recover(ctx context.Context, parent, root string, published func(path string)) {
	for _, dir := range Folders(parent, abandonedPrefix) {
		if lock, err := lockAbandoned(dir); err == nil {
			x.recoverFolder(ctx, dir, root, published)
			lock.Close()
		}
	}
	x.ledger().Deliver()
}

func (x *Files) recoverFolder(ctx context.Context, dir, root string, published func(path string)) {
	c := readAfterCrash(dir)
	saved, now := c.saved(), x.origin().History
	for _, s := range saved {
		if s.Origin.History.Cluster() != now.Cluster() {
			return
		}
	}
	for _, s := range c.files {
		unused, inDoubt := s.left()
		go x.freeAll(append(unused, inDoubt...))
	}
	for number, s := range saved {
		x.reportUnrecovered(number, s, dir, errors.New("it is being published"))
	}
	names, _ := listData(dir) // then the drafts lack their bytes
	own, lost := New(x.fs, Options{Dir: dir, Type: x.opts.Type}), map[int64]lostDraft{}
	for number, s := range saved {
		var path string
		var err error
		switch {
		case c.suspect[number]:
			err = errDamagedJournal
		case s.Origin.History != now && !s.Origin.History.Matches(now):
			err, s.Published.Number, s.Published.ID = history.ErrEnded, 0, 0
		default:
			path, err = own.recoverFile(ctx, number, s, names[number], func(err error) { x.reportUnrecovered(number, s, dir, err) })
		}
		if err != nil && ctx.Err() != nil {
			return
		}
		if err != nil {
			d := lose(s, err)
			x.locate(&d.report)
			lost[number] = d
			continue
		}
		if forgetRecovered(dir, number, names[number]); path != "" {
			published(path)
		}
	}
	if len(lost) == 0 && !c.damaged {
		os.RemoveAll(dir) // or the next mount does
	} else {
		p, _ := explain(dir, x.newParked(dir), lost, c.damaged) // or the next mount reports the folder without details
		if os.Rename(dir, p.Folder) != nil {
			return
		}
		x.ledger().Report(p, root)
	}
	for number := range saved {
		x.ledger().Withdraw(-number)
	}
}

// reportUnrecovered uses the negative number, because a program may have a draft of the same file.
func (x *Files) reportUnrecovered(number int64, s *state, dir string, cause error) {
	x.ledger().Withdraw(-number)
	x.ledger().Fail(-number, lose(s, fmt.Errorf("the draft of an earlier mount is still in %s: %w", dir, cause)).report)
	x.ledger().Deliver()
}

// forgetRecovered keeps the next mount from parking a draft that is published, if this one does not finish the folder.
func forgetRecovered(dir string, number int64, names []string) {
	line, _ := entry{File: number, Forgotten: true}.line()
	if file, err := os.OpenFile(filepath.Join(dir, journalName), os.O_WRONLY|os.O_APPEND|syscall.O_DSYNC, 0); err == nil {
		_, _ = file.Write(append([]byte{'\n'}, line...)) // the last line may be torn
		file.Close()
	}
	for _, name := range names {
		os.Remove(name)
	}
}

// recoverFile publishes a saved draft, and returns the path of its file. That is empty if the file was removed. failed is told of errors that
// may pass.
func (x *Files) recoverFile(ctx context.Context, number int64, s *state, names []string, failed func(error)) (path string, err error) {
	var f *File
	defer func() {
		if f != nil {
			f.closeRecovered()
		}
	}()
	pauses := retry.Backoff{First: time.Second, Most: time.Minute}
	for {
		var now client.Info
		if now, err = x.fs.Find(ctx, s.Published.info().FileNumber()); err == nil && now.Gone {
			return "", nil
		}
		if err == nil && f == nil {
			if f, err = x.reopen(number, s, names, now); err != nil {
				return "", err
			}
		}
		if err == nil && (s.Locked || s.Lease != 0) && now.Revision == s.Published.Revision {
			err = x.checkUnlocked(ctx, now)
		}
		if err == nil {
			err = f.publishRecovered(ctx, now)
		}
		mayPass := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EBUSY)
		if err == nil || refused(err) && !mayPass {
			return now.Path, err
		}
		failed(err)
		if !pauses.Wait(ctx) {
			return "", err
		}
	}
}

// checkUnlocked is for a draft whose lock has died with its mount. It must not change the file under the next holder.
func (x *Files) checkUnlocked(ctx context.Context, file client.Info) error {
	for _, flock := range []bool{false, true} {
		r := client.LockRequest{Path: file.Path, Number: file.FileNumber(), Flock: flock, Exclusive: true, Last: math.MaxInt64, Test: true, Wait: time.Second}
		if reply, err := x.fs.Lock(ctx, r); err != nil || reply.Conflict != nil || reply.Starting {
			return cmp.Or(err, errLocked)
		}
	}
	return nil
}

// reopen makes a draft of what a crash has left.
func (x *Files) reopen(number int64, s *state, names []string, now client.Info) (*File, error) {
	c, err := s.recoverable(now)
	if err != nil {
		return nil, err
	}
	c.Lease = 0                                   // see [Files.checkUnlocked]
	c.emptying.due = time.Now().Add(-time.Second) // other hosts have not waited for it
	f, err := x.resume(number, &state{Published: s.Published, Time: s.Time, changes: c}, names)
	if err != nil {
		return nil, err
	}
	f.stage, f.rewriting = unfinished, nil
	f.useVersion(now)
	return f, s.Digest.verify(f.data, c.Written)
}

// recoverable returns the changes that are to be published after a crash, over the version that the file has now.
func (s *state) recoverable(now client.Info) (changes, error) {
	c := s.changes
	c.Written, c.OnlyMapped = c.Written.Common(c.OnDisk), c.OnlyMapped.Common(c.OnDisk)
	switch {
	case s.Doubt.hasMade(now, s.Published.Revision) && !s.Behind:
		return c.rest(s.Doubt.UpTo), nil
	case s.Sent == now.ID:
		return changes{}, nil
	case now.Revision != s.Published.Revision || s.Behind:
		return c, errChanged
	case len(s.Released) > 0:
		return c, errReleased
	}
	return c, nil
}

// hasMade reports whether a version is the result of this patch over a revision. To repeat the patch would not tell: its id may have expired.
func (d *doubt) hasMade(now client.Info, over int64) bool {
	return d != nil && now.Revision == over+1 && (now.ID == d.Bytes.ID || now.Modified.UnixMilli() == d.Modified.UnixMilli())
}

func (f *File) publishRecovered(ctx context.Context, now client.Info) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Revision != f.info.Revision && !f.doubt.hasMade(now, f.info.Revision) {
		return errChanged
	}
	err := f.publish(ctx, "", closing)
	switch {
	case f.stage == removed:
		return cmp.Or(err, errChanged)
	case !f.Dirty: // the masters have it, and say so if the under file system does not take it
		return nil
	}
	return err
}

// closeRecovered leaves the data files as they are.
func (f *File) closeRecovered() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.endTransfer(nil)
	f.dropChanges()
}

// lostDraft is a draft that cannot be published.
type lostDraft struct {
	*state
	report wire.DroppedWrite
}

// lose describes a draft whose file is as the draft knows it.
func lose(s *state, cause error) lostDraft {
	w := s.droppedWrite(cause)
	w.Bytes = s.unpublishedBytes()
	return lostDraft{s, w}
}

// explain writes into a folder of drafts what is parked with it, and returns its reports. The caller moves it to p.Folder, or it is there.
func explain(dir string, p wire.Parked, lost map[int64]lostDraft, damaged bool) (wire.Parked, error) {
	host, _ := os.Hostname()
	where := fmt.Sprintf("parked in %s on %s: ", p.Folder, host)
	var text strings.Builder
	text.WriteString("# These writes were not published. A file N.OFFSET has bytes of draft N from that offset on, and a file N from 0 on.\n")
	if damaged {
		text.WriteString("# The journal is damaged, so this list may lack drafts and ranges.\n")
		p.Writes = append(p.Writes, wire.DroppedWrite{Reason: "drafts are " + where + errDamagedJournal.Error()})
	}
	for _, number := range slices.Sorted(maps.Keys(lost)) {
		d := lost[number]
		fmt.Fprintf(&text, "draft %d of %q has the ranges %v: %q\n", number, d.report.Path, d.local(), d.report.Reason)
		d.report.Reason = "its draft is " + where + d.report.Reason
		p.Writes = append(p.Writes, d.report)
	}
	here := p
	here.Folder = dir
	return p, errors.Join(os.WriteFile(filepath.Join(dir, "changes.txt"), []byte(text.String()), 0o600), here.Save())
}

func (x *Files) newParked(dir string) wire.Parked {
	_, what, _ := strings.Cut(strings.TrimPrefix(filepath.Base(dir), "goosefs-"), "-")
	return wire.Parked{Folder: wire.ParkedFolder(filepath.Dir(dir), "drafts-"+what), Cluster: x.origin().History.Cluster()}
}

// parkDamaged is for a process that takes over a damaged journal. It parks that, with the bytes of all drafts but those that are intact,
// and leaves only those in the journal, in c and in names. The mount reports the folder when it starts.
func (x *Files) parkDamaged(dir string, j *journal, c contents, names map[int64][]string) error {
	p, lost := x.newParked(dir), map[int64]lostDraft{}
	for number := range c.suspect {
		if s := c.files[number]; s != nil && !s.Removed && (s.Dirty || s.Opens > 0) {
			lost[number] = lose(s, errDamagedJournal)
		}
		delete(c.files, number)
	}
	if err := os.Mkdir(p.Folder, 0o700); err != nil {
		return err
	}
	errs := []error{os.Link(j.path, filepath.Join(p.Folder, journalName))}
	for number, all := range names {
		if c.files[number] == nil {
			for _, name := range all {
				errs = append(errs, os.Rename(name, filepath.Join(p.Folder, filepath.Base(name))))
			}
			delete(names, number)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	_, _ = explain(p.Folder, p, lost, true) // or the folder is reported without details
	return j.replace(nil, c.files)
}
