package mount

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/fuse"
	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/proc"
	"goosefs/internal/retry"
	"goosefs/internal/wire"

	"golang.org/x/sys/unix"
)

const (
	mostDefaultSize = 100 << 30
	leastFree       = 48 << 20 // for a new folder with a cache
	mostLog         = 10 << 20
	// noticeWithin is how long a process may take to notice that its mount has ended, or to die.
	noticeWithin = 2 * time.Second
)

// Folder has the cache, the namespace and the pending changes of one mount. It belongs to one source and one user, and one process has it
// at a time. Mounts of a source that run side by side have a folder each. Its methods are for one goroutine at a time.
type Folder struct {
	Dir    string
	Record Record // as last written
	lock   *os.File
	unused bool // this process has made it, and has not mounted yet
}

// candidate is a folder of a source, as found.
type candidate struct {
	dir string
	Record
	busy bool
	here bool // its process is in this one's mount namespace; only [servers] finds that out
}

// serves reports whether the folder's process has, or had, a mount at a point. goosefs run --s3 has no point.
func (c candidate) serves(point string) bool {
	_, handed := fuse.Descriptor(point) // each process has its own
	return c.busy && c.Point == point && point != "" && !handed
}

// Take takes the folder for a request. It waits for a mount at the same point that is ending, because that has the warm cache, and changes
// that must arrive before new ones.
func Take(ctx context.Context, r Request, identity Identity, say func(format string, args ...any)) (*Folder, error) {
	if err := os.MkdirAll(r.Cache, 0o700); err != nil {
		return nil, fmt.Errorf("cannot make the folder for the cache: %v; name another one by --cache", err)
	}
	stem := r.stem(identity)
	for patience := time.Now().Add(noticeWithin); ; {
		all := candidates(r.Cache, filepath.Base(stem)+".")
		if i := slices.IndexFunc(all, func(c candidate) bool { return c.serves(r.Point) }); i >= 0 {
			at, mounted, _ := proc.MountAt(r.Point)
			var err error
			switch before := all[i]; {
			case before.Stopping:
				_, err = await(ctx, before.dir, before.Record, say)
				err = cmp.Or(err, pause(ctx))
			case time.Now().Before(patience):
				err = pause(ctx)
			case mounted && at.Dev == before.Dev:
				err = mountedError{r.Shown(), r.Point}
			default: // it serves files that are still open, or another namespace of mounts
				i = -1
			}
			if err != nil {
				return nil, err
			}
			if i >= 0 {
				continue
			}
		}
		f, err := lock(choose(stem, all, r), r)
		if err == errTaken {
			if err = pause(ctx); err == nil {
				continue
			}
		}
		if err != nil {
			return nil, err
		}
		for _, c := range candidates(r.Cache, "") {
			if c.Pending && !c.busy && c.Source == r.Shown() {
				say("warning: %s may have changes that its source has not got; to send them, %s", c.dir, c.remedy())
			}
		}
		for _, c := range all {
			if c.serves(r.Point) {
				say("warning: process %d still serves an earlier mount of this point, for a bind mount, a container or open files; "+
					"this mount starts without its cache and pending changes, which are in %s", c.PID, c.dir)
			}
		}
		if free, _, err := host.FreeSpace(f.Dir); err == nil && f.unused && r.Size > free {
			say("warning: the size is %s, but only %s are free in %s", conf.FormatSize(r.Size), conf.FormatSize(free&^(1<<20-1)), r.Cache)
		}
		f.Record.Pins = identity.Pins
		return f, nil
	}
}

// mountedError refuses a second mount of a source at a point.
type mountedError struct{ source, point string }

func (e mountedError) Error() string {
	return fmt.Sprintf("%s is already mounted at %s; to replace the mount, first run: goosefs umount %[2]s", e.source, e.point)
}

func (mountedError) Unwrap() error { return unix.EBUSY }

// TakeAgain takes the very folder that a killed process had.
func TakeAgain(ctx context.Context, dir string, r Request) (*Folder, error) {
	if _, err := os.Stat(filepath.Join(dir, recordFile)); err != nil {
		return nil, fmt.Errorf("the folder of the cache is gone: %w", err)
	}
	for patience := time.Now().Add(livesOnAfter); ; {
		f, err := lock(dir, r)
		if err != errTaken {
			return f, err
		}
		if time.Now().After(patience) {
			return nil, fmt.Errorf("process %d has taken %s", readRecord(dir).PID, dir)
		}
		if err := pause(ctx); err != nil {
			return nil, err
		}
	}
}

// HasPending reports whether [Take] would take a folder that may have pending changes.
func (r Request) HasPending(identity Identity) bool { return readRecord(r.chosen(identity)).Pending }

// JournalTime returns when the journal in the folder that [Take] would take was last written. It is zero if there is none, or if the folder's
// cache has served another journal since.
func (r Request) JournalTime(identity Identity) (newest time.Time) {
	dir := r.chosen(identity)
	if readRecord(dir).Master != (Master{}) {
		return newest
	}
	filepath.WalkDir(filepath.Join(dir, "journal"), func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := e.Info(); err == nil && info.ModTime().After(newest) {
			newest = info.ModTime()
		}
		return nil
	})
	return newest
}

func (r Request) chosen(identity Identity) string {
	stem := r.stem(identity)
	return choose(stem, candidates(r.Cache, filepath.Base(stem)+"."), r)
}

// stem is what the paths of a source's folders begin with.
func (r Request) stem(identity Identity) string {
	return filepath.Join(r.Cache, folderName(r.Shown(), identity.Text, os.Geteuid()))
}

// folderName is a name that people recognize, and that differs for each identity and user.
func folderName(shown, identity string, uid int) string {
	words := strings.FieldsFunc(shown, func(r rune) bool { return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9') })
	name := strings.Join(words, "-")
	sum := sha256.Sum256(fmt.Appendf(nil, "%d\x00%s", uid, identity))
	return strings.TrimPrefix(fmt.Sprintf("%s-%x", name[:min(len(name), 32)], sum[:8]), "-")
}

// candidates are this user's folders in cache whose names have a prefix.
func candidates(cache, prefix string) (all []candidate) {
	entries, _ := os.ReadDir(cache) // lock reports what is wrong with it
	for _, e := range entries {
		if dir := filepath.Join(cache, e.Name()); strings.HasPrefix(e.Name(), prefix) && e.IsDir() && ours(dir) {
			all = append(all, candidate{dir: dir, Record: readRecord(dir), busy: inUse(dir)})
		}
	}
	return all
}

// ours says whether a path belongs to this user.
func ours(path string) bool {
	var st unix.Stat_t
	return unix.Lstat(path, &st) == nil && int(st.Uid) == os.Geteuid()
}

// choose prefers the free folder that served this point, then one with pending changes, then any free one, to a new one. Pending changes
// stay with their journal: a worker that joined another would put them aside.
func choose(stem string, all []candidate, r Request) string {
	best, most := "", -1
	for _, c := range all {
		worth := 0
		if c.Point == r.Point {
			worth += 2
		}
		if c.Pending {
			worth++
		}
		if c.Master.Cluster != "" && c.Master.Cluster == r.Master.Cluster { // its cache is of use, and the master may wait for its changes
			worth += 3
			if c.Pending {
				worth += 2
			}
		}
		if !c.busy && (!c.Pending || c.Master.Cluster == r.Master.Cluster) && worth > most {
			best, most = c.dir, worth
		}
	}
	for n := 0; best == ""; n++ {
		if dir := stem + "." + strconv.Itoa(n); !slices.ContainsFunc(all, func(c candidate) bool { return c.dir == dir }) {
			best = dir
		}
	}
	return best
}

var errTaken = errors.New("another process was faster")

func lock(dir string, r Request) (*Folder, error) {
	if err := wire.PrivateFolder(dir); err != nil {
		return nil, fmt.Errorf("cannot use the folder for the cache: %v; --cache names another one", err)
	}
	file, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.FcntlFlock(file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		file.Close()
		if err == unix.EAGAIN || err == unix.EACCES {
			return nil, errTaken
		}
		return nil, fmt.Errorf("cannot lock %s: %w; name a folder on a local disk by --cache", file.Name(), err)
	}
	entries, _ := os.ReadDir(dir)
	before := readRecord(dir)
	f := &Folder{Dir: dir, lock: file, unused: len(entries) == 1}
	f.Record = Record{Source: r.Shown(), Point: r.Point, PID: os.Getpid(), Size: before.Size, Pins: before.Pins, Pending: before.Pending, Master: r.Master}
	if free, _, err := host.FreeSpace(dir); f.Record.Size == 0 {
		if err != nil {
			free = math.MaxInt64
		}
		if _, _, cluster := r.Cluster(); free < leastFree && !cluster {
			f.Close()
			return nil, fmt.Errorf("only %dMB are free in %s, and a mount needs %dMB; name another folder by --cache", free>>20, r.Cache, leastFree>>20)
		}
		f.Record.Size = defaultSize(free)
	}
	if err := f.Save(); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// defaultSize is half of the free space, 100 GB at most, as a round number.
func defaultSize(free int64) int64 {
	size := max(min(free/2, mostDefaultSize), leastSize)
	if size > 4<<30 {
		return size &^ (1<<30 - 1)
	}
	return size &^ (1<<20 - 1)
}

// Size is the size of the cache unless the user gives one. It is chosen once: the cache itself takes of the free space.
func (f *Folder) Size() int64 { return f.Record.Size }

// JournalSegment returns the size of the journal's files if the volume is too small for the usual one. With its reserves the journal takes
// five such files, which must leave room for the namespace and for drafts beside the cache.
func (f *Folder) JournalSegment() (size int64, small bool) {
	return max(f.Size()/16&^(1<<20-1), 2<<20), f.Size() < 1<<30
}

// Save writes the record.
func (f *Folder) Save() error { return f.Record.write(f.Dir) }

// Mounted notes which mount the folder serves, and whether changes may be pending in it from now on.
func (f *Folder) Mounted(writable bool) error {
	at, _, err := proc.MountAt(f.Record.Point)
	if _, handed := fuse.Descriptor(f.Record.Point); handed { // the number is not known
		at.Dev = f.Record.Point
	}
	f.unused, f.Record.Dev, f.Record.Pending = false, at.Dev, f.Record.Pending || writable
	return errors.Join(err, f.Save())
}

// Log is the path of the log of a mount in the background.
func (f *Folder) Log() string { return filepath.Join(f.Dir, logFile) }

// TakeOutput makes the log the standard output and error of this process and its children. A large log is put aside first.
func (f *Folder) TakeOutput() error {
	if info, err := os.Stat(f.Log()); err == nil && info.Size() > mostLog {
		os.Rename(f.Log(), f.Log()+".1") // or it grows further
	}
	log, err := os.OpenFile(f.Log(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	return errors.Join(unix.Dup3(int(log.Fd()), 1, 0), unix.Dup3(int(log.Fd()), 2, 0))
}

// Close leaves the folder to the next process. A new folder that has never served a mount is removed.
func (f *Folder) Close() {
	if f.unused {
		os.RemoveAll(f.Dir) // what stays is used by the next start
	}
	f.lock.Close()
}

// Files of a mount's folder.
const (
	lockFile   = "goosefs-mount.lock" // open and locked while a process has the folder
	recordFile = "mount.json"
	logFile    = "mount.log"
)

// lookEvery is how often a process that waits for another one reads its record.
const lookEvery = 20 * time.Millisecond

// Record is what the process of a mount tells others: those that wait for it, and the next one.
type Record struct {
	Source   string `json:"source"` // without a password
	Point    string `json:"point"`
	Dev      string `json:"dev,omitempty"` // of the mount, as in mountinfo; empty until there is one
	PID      int    `json:"pid"`
	Size     int64  `json:"defaultSize,omitempty"`
	Pending  bool   `json:"pending,omitempty"`  // there may be changes that the source has not got
	Stopping bool   `json:"stopping,omitempty"` // the mount has ended
	Status   string `json:"status,omitempty"`   // what it waits for then
	Failure  string `json:"failure,omitempty"`  // why it gave up; without Pending, which writes it has dropped
	Unstored string `json:"unstored,omitempty"` // what the source cannot hold

	Pins   map[string]string `json:"pins,omitempty"` // see [Identity]
	Master Master            `json:"master,omitzero"`
}

// Master names the journal that a folder's pending changes are in, if another host of a job has it. It is zero for the folder's own journal.
type Master struct {
	Cluster string `json:"cluster"`
	Host    string `json:"host"`
}

// remedy says how the pending changes of a folder get to its source.
func (r Record) remedy() string {
	switch {
	case r.Master != Master{}:
		return "repeat its goosefs run on hosts that include this one and " + r.Master.Host
	case r.Point == "":
		return "repeat its goosefs run --s3, with the same endpoint"
	}
	return "mount that at " + r.Point + " again, from the same endpoint"
}

// readRecord reads the record of a folder. Of one that cannot be read nothing is known, so changes may be pending.
func readRecord(dir string) Record {
	var r Record
	text, err := os.ReadFile(filepath.Join(dir, recordFile))
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	r.Pending = r.Pending || err != nil && !os.IsNotExist(err)
	return r
}

// write replaces the record of a folder in one step.
func (r Record) write(dir string) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, recordFile)
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(append(text, '\n'))
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// inUse says whether a process has a folder. It takes no lock itself.
func inUse(dir string) bool {
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}

// await waits until the process of the record last has left a folder, passes on its status, and returns the last record that it wrote.
func await(ctx context.Context, dir string, last Record, say func(format string, args ...any)) (Record, error) {
	for said := ""; ; {
		runs, now := inUse(dir), readRecord(dir)
		if now.PID != last.PID { // the next process has the folder, and goes on with what is pending
			return Record{}, nil
		}
		if last = now; !runs {
			return last, nil
		}
		if last.Status != said && last.Status != "" {
			say("%s", last.Status)
		}
		said = last.Status
		if err := pause(ctx); err != nil {
			return last, err
		}
	}
}

func pause(ctx context.Context) error {
	if !retry.Sleep(ctx, lookEvery) {
		return ctx.Err()
	}
	return nil
}

const (
	mostVisited = 100_000 // entries of a folder that was not empty
	mostNamed   = 5
)

// CoveredFolder is a mount point as it was before the mount. It finds what was written into that folder. A process reaches it by a working
// directory or a descriptor from before the mount, by another mount of its disk, or while the mount is away.
type CoveredFolder struct {
	Point string
	Dir   *os.File  // nil: a dead mount was in the way, so it can be checked only by its path
	Since time.Time // entries that have not changed since then were there before; zero: it was empty
}

// OpenCovered opens a mount point that nothing is mounted on yet.
func OpenCovered(point string) (CoveredFolder, error) {
	dir, err := os.OpenFile(point, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return CoveredFolder{}, err
	}
	f := CoveredFolder{Point: point, Dir: dir}
	if names, _ := dir.Readdirnames(1); len(names) > 0 {
		f.Since = time.Now()
	}
	return f, nil
}

// Check fails if something has been written. Without a Dir, nothing must be mounted at the point.
func (f CoveredFolder) Check() error {
	root := f.Point
	if f.Dir != nil {
		root = fmt.Sprintf("/proc/self/fd/%d", f.Dir.Fd())
	}
	var written []string
	visited := 0
	fs.WalkDir(os.DirFS(root), ".", func(name string, e fs.DirEntry, err error) error {
		if visited++; visited > mostVisited || len(written) == mostNamed {
			return fs.SkipAll
		}
		if err == nil && name != "." && f.changed(e) {
			written = append(written, fmt.Sprintf("%q", filepath.Join(f.Point, name)))
		}
		return nil
	})
	if len(written) == 0 {
		return nil
	}
	return fmt.Errorf("the source lacks files that were written into the local folder which the mount covers, such as %s. "+
		"A process that was there before the mount does that. They show when the mount has ended", strings.Join(written, ", "))
}

func (f CoveredFolder) changed(e fs.DirEntry) bool {
	if f.Since.IsZero() {
		return true
	}
	info, err := e.Info()
	return err == nil && time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix()).After(f.Since)
}
