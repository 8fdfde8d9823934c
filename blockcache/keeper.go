package blockcache

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/host"

	"golang.org/x/sys/unix"
)

// dirKeeper brings directories into service, and notices when one is emptied, unmounted or short of space. It also keeps their
// identities (identity.go).
type dirKeeper struct {
	*resources
	table *fileTable

	notes      string // see Options
	neighbor   Neighbor
	trustDisks bool

	// cluster is held while the directories change to another cluster.
	cluster sync.Mutex
}

// eachDir does a step for every directory in service. A sick disk takes its
// directory out of service; any other error, or no directory left, is returned.
func (kp *dirKeeper) eachDir(step func(*dir) error) error {
	var first error
	left := 0
	for _, d := range kp.dirs {
		if d.isFailed() {
			continue
		}
		err := step(d)
		switch {
		case err == nil:
			left++
		case isSick(err):
			kp.table.failDir(d, err)
			if first == nil {
				first = err
			}
		default:
			return err
		}
	}
	if left == 0 && first != nil {
		return because(first, "no cache directory is in service")
	}
	return nil
}

func isSick(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EUCLEAN) || errors.Is(err, syscall.ENODEV)
}

func (d *dir) isFailed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.failed != nil
}

func (kp *dirKeeper) prepare(d *dir) (err error) {
	if err := kp.checkMounted(d); err != nil {
		return err
	}
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return err
	}
	if d.marks.device, err = deviceOf(d.path); err != nil {
		return err
	}
	d.trusted = kp.trustDisks || host.InMemory(d.path)
	return d.takeLock()
}

// makeFolders makes the folders that a directory consists of, if they are not there.
func (d *dir) makeFolders() error {
	for _, name := range []string{"blocks", "quarantine"} {
		if err := os.Mkdir(filepath.Join(d.path, name), 0o700); err != nil && !os.IsExist(err) {
			return err
		}
	}
	return nil
}

// ownNames is what a directory holds besides files: itself, blocks, quarantine, lock, the store id, the catalog's first page.
const ownNames = 6

// A disk that is not mounted leaves its bare mount point, which looks like a new directory and lies on another disk, as a
// rule the system's. So what a directory lay on is noted outside of it.

// note is what is noted of a directory.
type note struct {
	Directory  string `json:"directory"`
	MountPoint string `json:"mountPoint"`
}

// notePath is where the note of a directory lies.
func notePath(folder, directory string) string {
	name := fmt.Sprintf("%s-%08x.json", filepath.Base(directory), crc32.ChecksumIEEE([]byte(directory)))
	return filepath.Join(folder, name)
}

// checkMounted refuses a directory whose disk is not mounted. A new disk at the same mount point is welcome, and so is a
// directory that nothing is noted of.
func (kp *dirKeeper) checkMounted(d *dir) error {
	if kp.notes == "" {
		return nil
	}
	path := notePath(kp.notes, d.path)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var was note
	if err == nil {
		err = json.Unmarshal(text, &was)
	}
	if err != nil {
		kp.log.Warn("cannot read on which disk a cache directory was", "path", d.path, "note", path, "err", err)
		return nil
	}
	is, err := mountPoint(d.path)
	if err != nil {
		return err
	}
	if !unmounted(was.MountPoint, is) {
		return nil
	}
	return because(&fs.PathError{Op: "open cache", Path: d.path, Err: syscall.ENODEV},
		"its disk is not mounted at %s; mount it, or a new empty disk, and start the worker again; to use the disk of %s from now on, delete %s",
		was.MountPoint, is, path)
}

// noteMount notes what a directory lies on. Nothing can be missing below the root of all.
func (kp *dirKeeper) noteMount(d *dir) error {
	if kp.notes == "" {
		return nil
	}
	at, err := mountPoint(d.path)
	if err != nil || at == "/" {
		return err
	}
	text, err := json.Marshal(note{d.path, at})
	if err != nil {
		return err
	}
	path := notePath(kp.notes, d.path)
	if old, err := os.ReadFile(path); err == nil && string(old) == string(text) {
		return nil
	}
	err = os.MkdirAll(kp.notes, 0o700)
	if err == nil {
		err = os.WriteFile(path+".new", text, 0o600)
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		kp.log.Warn("cannot note on which disk a cache directory is: if that is not mounted one day, nobody will notice", "path", d.path, "err", err)
	}
	return nil
}

// unmounted says that a path was on a disk of its own, and is now on one that is mounted further up.
func unmounted(was, is string) bool {
	return was != is && strings.HasPrefix(was, strings.TrimSuffix(is, "/")+"/")
}

// mountPoint is the top folder of the file system that a path lies on, or would lie on if it were made.
func mountPoint(path string) (string, error) {
	at, err := filepath.EvalSymlinks(path)
	for errors.Is(err, fs.ErrNotExist) && path != "/" {
		path = filepath.Dir(path)
		at, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return "", err
	}
	device, err := deviceOf(at)
	for err == nil && at != "/" {
		var above uint64
		if above, err = deviceOf(filepath.Dir(at)); above != device {
			break
		}
		at = filepath.Dir(at)
	}
	return at, err
}

// marks are what shows that a directory is still the one that was opened.
type marks struct {
	lock   fs.FileInfo // of the file that is locked
	device uint64      // of the directory
	whole  diskState   // of the directory when all was there, and it had not been changed for a while
}

// settled is how old a change of a directory must be to tell it from a later one: file systems tell times by the clock's tick.
const settled = time.Second

// inPlace says whether the directory still has its lock, its identity and its blocks. The caller holds dir.checking.
func (d *dir) inPlace() bool {
	if d.cleared.Swap(false) {
		return false
	}
	var s unix.Stat_t
	if err := unix.Stat(d.path, &s); err != nil {
		return false
	}
	state := stateOf(&s)
	if state == d.marks.whole {
		return true // no name in it has come or gone
	}
	now, err := os.Lstat(filepath.Join(d.path, lockName))
	if err != nil || !os.SameFile(now, d.marks.lock) {
		return false
	}
	for _, name := range []string{identityName, "blocks"} {
		if _, err := os.Lstat(filepath.Join(d.path, name)); err != nil {
			return false
		}
	}
	if time.Since(time.Unix(0, state.changed)) > settled {
		d.marks.whole = state
	}
	return true
}

// checkInPlace notices that another program emptied a directory, and puts it right: without its identity, the next start
// could not tell whose blocks it holds. What is gone is dropped, so that the masters hear of it. A directory that cannot be
// put right is out of service. The caller holds no lock.
func (kp *dirKeeper) checkInPlace(d *dir) error {
	d.checking.Lock()
	defer d.checking.Unlock()
	if d.isFailed() {
		return syscall.ENODEV
	}
	if d.inPlace() {
		return nil
	}
	if err := kp.restore(d); err != nil {
		kp.table.failDir(d, err)
		return err
	}
	files, kept, bytes := kp.dropVanished(d)
	if files == 0 {
		kp.log.Warn("another program removed files of the cache directory: made them again", "path", d.path)
		return nil
	}
	kp.log.Error("another program emptied the cache directory: it goes on with what is left", "path", d.path,
		"lost_files", files, "lost_bytes", bytes, "lost_without_another_copy", kept)
	return nil
}

// restore makes again what a directory consists of. The directory itself may go at any moment of that.
func (kp *dirKeeper) restore(d *dir) error {
	err := kp.remake(d)
	if errors.Is(err, fs.ErrNotExist) {
		return because(&fs.PathError{Op: "check cache", Path: d.path, Err: syscall.ENODEV}, "the cache directory does not exist any more")
	}
	return err
}

// remake makes the identity before anything that needs it.
func (kp *dirKeeper) remake(d *dir) error {
	device, err := deviceOf(d.path)
	if err != nil {
		return err
	}
	if device != d.marks.device {
		return because(&fs.PathError{Op: "check cache", Path: d.path, Err: syscall.ENODEV},
			"another file system is at this path now: mount the cache's disk there and start the worker again")
	}
	now, err := os.Lstat(filepath.Join(d.path, lockName))
	if err != nil || !os.SameFile(now, d.marks.lock) {
		old := d.lock
		if err := d.takeLock(); err != nil {
			return err
		}
		_ = old.Unlock() // of a file that has no name
	}
	kp.cluster.Lock()
	err = d.writeIdentity(identity{d.storeID, d.cluster})
	kp.cluster.Unlock()
	if err != nil {
		return err
	}
	return d.makeFolders()
}

// dropVanished drops the files of a directory whose names are gone, and counts them and those that had no other copy.
func (kp *dirKeeper) dropVanished(d *dir) (files, kept int, bytes int64) {
	d.packer.checkPack()
	dormant := d.packer.takeLoss()
	files, bytes = int(dormant.files), dormant.bytes
	kp.counts.damaged.Add(max(dormant.files, bytes/ChunkSize))
	for _, e := range kp.table.entries() {
		b := e.body()
		if b == nil || b.dir != d || b.hasNames() {
			continue
		}
		lost := kp.table.dropBody(b, func() bool { return true })
		if lost == 0 {
			continue
		}
		files++
		bytes += lost
		if b.kept.Load() {
			kept++
		}
		kp.counts.damaged.Add((lost + ChunkSize - 1) / ChunkSize)
	}
	return files, kept, bytes
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// deviceOf is the number of the file system that a path lies on.
func deviceOf(path string) (uint64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, &fs.PathError{Op: "stat", Path: path, Err: syscall.ENOTSUP}
	}
	return s.Dev, nil
}

func (kp *dirKeeper) checkDir(d *dir) {
	if d.isHung() {
		return
	}
	kp.releaseOrphans(d)
	if d.packer.checkPack() {
		d.cleared.Store(true)
	}
	if d.isFailed() || kp.checkInPlace(d) != nil {
		return
	}
	d.spare.Store(kp.neighbor.needsOn(d.marks.device))
	if err := d.measure(); judge(err) == faultDevice {
		kp.table.failDir(d, err)
	}
}

// needsOn is how many bytes the neighbor needs of a file system.
func (n Neighbor) needsOn(device uint64) int64 {
	if n.Needs == 0 {
		return 0
	}
	if its, err := deviceOf(n.Path); err != nil || its != device {
		return 0
	}
	return n.Needs
}

// releaseOrphans closes the unlinked files that no other process has open any more, and releases their space.
func (kp *dirKeeper) releaseOrphans(d *dir) {
	d.mu.Lock()
	orphans := slices.Clone(d.mu.orphans)
	d.mu.Unlock()
	for _, o := range orphans {
		if !o.pair.data.lockAlone() {
			continue
		}
		kp.fds.release(o.pair)
		d.mu.Lock()
		d.mu.orphans = slices.DeleteFunc(d.mu.orphans, func(x orphan) bool { return x.pair == o.pair })
		d.mu.owed -= o.charge
		d.mu.Unlock()
		kp.fds.whenClosed(o.pair.body, func() { d.release(o.charge) })
	}
}
