package queue

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"golang.org/x/sys/unix"
)

// Parked are changes that the masters will not get. A later one may depend on the first, as the removal of an old checkpoint does on the
// new one, so none of them is sent.
type Parked struct {
	Folder  string // has changes.txt, and the bytes of their files
	Changes int
	Cause   error
	Bytes   map[string]int64 // by the directories that they change; "" for those that cannot be read
	Cluster string           // empty: not known
}

// mostParkedReports bounds the directories that are reported of one queue.
const mostParkedReports = 100

// Reports name the directories that lack changes.
func (p Parked) Reports() wire.Parked {
	all, dirs := wire.Parked{Folder: p.Folder, Cluster: p.Cluster}, slices.Sorted(maps.Keys(p.Bytes))
	for _, dir := range dirs[:min(len(dirs), mostParkedReports)] {
		all.Writes = append(all.Writes, wire.DroppedWrite{Path: dir, Bytes: p.Bytes[dir], Reason: p.String()})
	}
	return all
}

func (p Parked) String() string {
	host, _ := os.Hostname()
	return fmt.Sprintf("%d queued change(s) are parked in %s on %s: %v", p.Changes, p.Folder, host, p.Cause)
}

// refusedLocked is called when the masters have refused the first change. It gives up the lock meanwhile.
func (q *Queue) refusedLocked(why error) {
	e := q.pending[0]
	if e.acknowledged {
		q.giveUpLocked(why)
		return
	}
	q.recallAllLocked()
	cancel := record{change: &Change{Sequence: q.last + 1}, cancels: e.GetSequence()}
	if q.journal != nil && !q.journal.frozen {
		if _, err := q.journal.append(cancel); err == nil { // or the next process sends it once more
			q.last++
		}
	}
	q.removeLocked(1, why)
}

// giveUpLocked takes all changes out of the queue, and parks them if any is acknowledged. It gives up the lock meanwhile.
func (q *Queue) giveUpLocked(why error) {
	q.recallAllLocked()
	all, j := slices.Clone(q.pending), q.journal
	if j != nil && slices.ContainsFunc(all, func(e *entry) bool { return e.acknowledged }) {
		q.journal = nil
		q.mu.Unlock()
		parked := q.park(j, all, why)
		why = fmt.Errorf("%s: %w", parked, syscall.EIO)
		q.options.Log.Error("the masters cannot take queued changes: they are parked", "changes", len(all), "folder", parked.Folder, "err", parked.Cause)
		q.losses.noteParked(all, why)
		if q.options.Parked != nil {
			q.options.Parked(parked)
		}
		q.mu.Lock()
	}
	q.removeLocked(len(all), why)
	q.notifyLocked()
}

// removeLocked takes the first changes out of the queue, as failed.
func (q *Queue) removeLocked(n int, why error) {
	var paths []string
	for _, e := range q.pending[:n] {
		if e.err = why; e.GetKind() != 0 {
			paths = append(paths, pathsOf(e.Change)...)
		}
		if len(e.GetContent()) > 0 && e.acknowledged {
			q.losses.noteVersion(e.GetId(), why)
		}
		switch kind := e.GetKind(); {
		case kind == clusterpb.QueuedChange_CREATE && (e.open || e.acknowledged):
			q.losses.note(e.GetId(), why)
		case e.acknowledged && kind == clusterpb.QueuedChange_WRITE:
			q.losses.note(e.GetAt().GetFile(), why)
		}
	}
	if q.options.Undo != nil && len(paths) > 0 {
		q.options.Undo(paths)
	}
	q.pending = slices.Delete(q.pending, 0, n)
}

// park moves a journal out of the way, and writes its changes into a folder for people. The journal stays unless that succeeds, and a damaged
// one goes into the folder.
func (q *Queue) park(j *journal, changes []*entry, cause error) Parked {
	p := Parked{
		Folder:  wire.ParkedFolder(q.options.Dir, fmt.Sprintf("%016x-%d", q.id, changes[0].GetSequence())),
		Changes: len(changes), Cause: cause, Bytes: map[string]int64{}, Cluster: j.history.Cluster(),
	}
	for _, e := range changes {
		if e.GetKind() == 0 {
			p.Changes, p.Bytes[""] = p.Changes-1, 0
		} else {
			p.Bytes[path.Dir(e.GetAt().GetPath())] += int64(len(e.GetContent()))
		}
	}
	err := export(p, changes)
	if err == nil && slices.ContainsFunc(changes, func(e *entry) bool { return e.damage != nil }) {
		err = os.Rename(j.file.Name(), filepath.Join(p.Folder, filepath.Base(j.file.Name())))
	}
	if err != nil {
		q.options.Log.Error("cannot write parked changes into a folder: their journal has them", "journal", p.Folder+".journal", "err", err)
		os.RemoveAll(p.Folder) // or both are reported
		p.Folder += ".journal"
		if os.Rename(j.file.Name(), p.Folder) != nil {
			p.Folder = j.file.Name()
		}
	}
	j.close(err == nil)
	return p
}

func export(p Parked, changes []*entry) error {
	folder := p.Folder
	if err := os.Mkdir(folder, 0o700); err != nil {
		return err
	}
	var text strings.Builder
	fmt.Fprintf(&text, "# These changes were not applied. The first has failed: %q\n", p.Cause)
	for _, e := range changes {
		text.WriteString(describe(e.Change))
		if len(e.GetContent()) > 0 {
			name, err := exportContent(folder, e.Change)
			if err != nil {
				return err
			}
			fmt.Fprintf(&text, ", with the bytes of %q", name)
		}
		text.WriteByte('\n')
	}
	if err := errors.Join(os.WriteFile(filepath.Join(folder, "changes.txt"), []byte(text.String()), 0o600), p.Reports().Save()); err != nil {
		return err
	}
	dir, err := os.Open(folder)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
}

// exportContent writes a file under its own path or, if another one has that, with its sequence appended. It returns the name within the folder.
func exportContent(folder string, c *Change) (name string, err error) {
	own := filepath.Join("files", path.Clean("/"+c.GetAt().GetPath()))
	for _, name = range []string{own, fmt.Sprint(own, ".change-", c.GetSequence()), fmt.Sprint("files/change-", c.GetSequence())} {
		at := filepath.Join(folder, name)
		if _, taken := os.Lstat(at); taken == nil {
			continue
		}
		if err = os.MkdirAll(filepath.Dir(at), 0o700); err == nil {
			err = os.WriteFile(at, c.GetContent(), 0o600)
		}
		if err == nil {
			break
		}
	}
	return name, err
}

func describe(c *Change) string {
	if c.GetKind() == 0 {
		return "# Here the journal is damaged: one or more changes cannot be read"
	}
	line := fmt.Sprintf("%s %q", strings.ToLower(c.GetKind().String()), c.GetAt().GetPath())
	if to := cmp.Or(c.GetTo().GetPath(), c.GetTarget()); to != "" {
		line += fmt.Sprintf(" to %q", to)
	}
	if c.Mode != nil {
		line += fmt.Sprintf(", mode %04o", c.GetMode())
	}
	if c.Owner != nil || c.Group != nil {
		line += fmt.Sprintf(", owner %q", c.GetOwner()+":"+c.GetGroup())
	}
	if c.ModifiedMs != nil {
		line += ", modified " + time.UnixMilli(c.GetModifiedMs()).UTC().Format(time.RFC3339)
	}
	return line
}

// losses are the failures that programs have yet to hear of.
type losses struct {
	mu         sync.Mutex
	files      map[int64]error // by number
	versions   map[int64]error // by id: no worker will ever have them
	unreported map[int64]error // by the number of a file or directory: its next sync fails
	parked     error           // the last time; each is another value
}

// mostLosses is how many files are remembered: those of several full queues.
const mostLosses = 8 * mostPending

func (l *losses) note(number int64, why error) { l.add(&l.files, number, why) }

func (l *losses) noteVersion(id int64, why error) { l.add(&l.versions, id, why) }

func (l *losses) add(to *map[int64]error, key int64, why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if *to == nil || len(*to) >= mostLosses {
		*to = map[int64]error{}
	}
	(*to)[key] = cmp.Or((*to)[key], why)
}

func (l *losses) ofVersion(id int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.versions[id]
}

func (l *losses) of(number int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.files[number]
}

func (l *losses) forget(number int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.files, number)
}

func (l *losses) noteParked(changes []*entry, why error) {
	for _, e := range changes {
		for _, number := range []int64{e.GetId(), e.GetAt().GetFile(), e.GetAt().GetDirectory(), e.GetTo().GetDirectory()} {
			if number != 0 {
				l.add(&l.unreported, number, why)
			}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.parked = why
}

func (l *losses) lastParked() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.parked
}

func (l *losses) takeUnreported(number int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.unreported[number]
	delete(l.unreported, number)
	return err
}
