package blockcache

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/host"

	"golang.org/x/sys/unix"
)

// Open locks the directories, reads back what is cached in them, and starts the
// evictor. A directory whose disk is sick is out of service; one that belongs to
// another worker or another process, or cannot be one, is refused by name.
func Open(o Options) (*Cache, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	c := &Cache{
		log:        o.Log,
		notes:      o.Notes,
		neighbor:   o.Neighbor,
		open:       o.open,
		evicts:     o.Policy != NONE,
		pack:       o.Pack,
		trustDisks: o.TrustDisks,
		fds:        newDescriptors(o.open, o.OpenFiles),
		changes:    newChangeLog(maxChanges),
		shared:     newSharedFiles(o.open, o.SharedFiles),
		unverified: newFileQueue(),
		kick:       make(chan struct{}, 1),
		spoolKick:  make(chan struct{}, 1),
	}
	c.files.byID = map[int64]*entry{}
	for _, t := range o.Tiers {
		tt := &tier{alias: t.Alias, high: t.High, low: t.Low}
		for _, od := range t.Dirs {
			c.dirs = append(c.dirs, tt.addDir(od, o.Policy, c))
		}
		c.tiers = append(c.tiers, tt)
	}
	c.past.dirs = len(c.dirs)
	shareMemory(c.dirs, o.IndexMemory)
	if o.Policy == ADAPTIVE && len(c.tiers) > 1 {
		c.hot = newFileQueue()
		for _, d := range c.dirs[len(c.tiers[0].dirs):] {
			d.hot = c.hot
		}
	}
	if err := c.start(o); err != nil {
		for _, d := range c.dirs {
			d.closePack()
		}
		_ = unlockAll(c.dirs)
		return nil, err
	}
	return c, nil
}

func (t *tier) addDir(o Dir, policy string, c *Cache) *dir {
	d := &dir{path: o.Path, tier: t, changes: c.changes, kick: make(chan struct{}, 1)}
	p := newPolicy(policy, &c.past, &d.mu.rows)
	d.packer.mu.catalog.open = c.open
	d.quota.Store(o.Quota)
	d.mu.policy, d.mu.shards = p, map[string]bool{}
	d.adaptive, _ = p.(*adaptive)
	d.setLimitLocked(o.Quota)
	t.dirs = append(t.dirs, d)
	return d
}

// start brings the directories into service.
func (c *Cache) start(o Options) error {
	if err := c.eachDir(c.prepare); err != nil {
		return err
	}
	if err := c.identify(); err != nil {
		return err
	}
	if err := c.eachDir(c.noteMount); err != nil {
		return err
	}
	if err := c.eachDir((*dir).makeFolders); err != nil {
		return err
	}
	c.findDisks(o)
	for _, d := range c.dirs {
		d.mu.used = ownNames * pageSize
	}
	if err := c.load(); err != nil {
		return err
	}
	c.checkDirs()
	if c.aboveQuota() {
		c.round(context.Background())
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.stop = cancel
	c.evictor.Go(func() { c.run(ctx) })
	for _, d := range c.dirs {
		c.evictor.Go(func() { c.runEvictor(ctx, d) })
		c.evictor.Go(func() { c.maintainCatalog(ctx, d) })
	}
	c.evictor.Go(func() { c.verify(ctx) })
	if c.spool != nil {
		c.evictor.Go(func() { c.emptySpool(ctx) })
	}
	if c.hot != nil {
		c.evictor.Go(func() { c.promoteAll(ctx) })
	}
	if o.ScrubRate > 0 {
		c.evictor.Go(func() { c.scrub(ctx, o.ScrubRate, o.ScrubInterval) })
	}
	if o.HangAfter > 0 {
		for _, d := range c.dirs {
			c.evictor.Go(func() { c.watchDisk(ctx, d, max(time.Millisecond, o.HangAfter/ticksToHang)) })
		}
	}
	c.wake()
	return nil
}

// eachDir does a step for every directory in service. A sick disk takes its
// directory out of service; any other error, or no directory left, is returned.
func (c *Cache) eachDir(step func(*dir) error) error {
	var first error
	left := 0
	for _, d := range c.dirs {
		if d.isFailed() {
			continue
		}
		err := step(d)
		switch {
		case err == nil:
			left++
		case isSick(err):
			c.failDir(d, err)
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

func (c *Cache) prepare(d *dir) (err error) {
	if err := c.checkMounted(d); err != nil {
		return err
	}
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return err
	}
	if d.marks.device, err = deviceOf(d.path); err != nil {
		return err
	}
	d.trusted = c.trustDisks || host.InMemory(d.path)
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
func (c *Cache) checkMounted(d *dir) error {
	if c.notes == "" {
		return nil
	}
	path := notePath(c.notes, d.path)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var was note
	if err == nil {
		err = json.Unmarshal(text, &was)
	}
	if err != nil {
		c.log.Warn("cannot read on which disk a cache directory was", "path", d.path, "note", path, "err", err)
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
func (c *Cache) noteMount(d *dir) error {
	if c.notes == "" {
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
	path := notePath(c.notes, d.path)
	if old, err := os.ReadFile(path); err == nil && string(old) == string(text) {
		return nil
	}
	err = os.MkdirAll(c.notes, 0o700)
	if err == nil {
		err = os.WriteFile(path+".new", text, 0o600)
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		c.log.Warn("cannot note on which disk a cache directory is: if that is not mounted one day, nobody will notice", "path", d.path, "err", err)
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
func (c *Cache) checkInPlace(d *dir) error {
	d.checking.Lock()
	defer d.checking.Unlock()
	if d.isFailed() {
		return syscall.ENODEV
	}
	if d.inPlace() {
		return nil
	}
	if err := c.restore(d); err != nil {
		c.failDir(d, err)
		return err
	}
	files, kept, bytes := c.dropVanished(d)
	if files == 0 {
		c.log.Warn("another program removed files of the cache directory: made them again", "path", d.path)
		return nil
	}
	c.log.Error("another program emptied the cache directory: it goes on with what is left", "path", d.path,
		"lost_files", files, "lost_bytes", bytes, "lost_without_another_copy", kept)
	return nil
}

// restore makes again what a directory consists of. The directory itself may go at any moment of that.
func (c *Cache) restore(d *dir) error {
	err := c.remake(d)
	if errors.Is(err, fs.ErrNotExist) {
		return because(&fs.PathError{Op: "check cache", Path: d.path, Err: syscall.ENODEV}, "the cache directory does not exist any more")
	}
	return err
}

// remake makes the identity before anything that needs it.
func (c *Cache) remake(d *dir) error {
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
	c.cluster.Lock()
	err = d.writeIdentity(identity{d.storeID, d.cluster})
	c.cluster.Unlock()
	if err != nil {
		return err
	}
	return d.makeFolders()
}

// dropVanished drops the files of a directory whose names are gone, and counts them and those that had no other copy.
func (c *Cache) dropVanished(d *dir) (files, kept int, bytes int64) {
	d.checkPack()
	dormant := d.takeLoss()
	files, bytes = int(dormant.files), dormant.bytes
	c.counts.damaged.Add(max(dormant.files, bytes/ChunkSize))
	for _, e := range c.entries() {
		e.mu.Lock()
		b := e.mu.body
		e.mu.Unlock()
		if b == nil || b.dir != d || b.hasNames() {
			continue
		}
		lost := c.dropBody(b, func() bool { return true })
		if lost == 0 {
			continue
		}
		files++
		bytes += lost
		if b.kept.Load() {
			kept++
		}
		c.counts.damaged.Add((lost + ChunkSize - 1) / ChunkSize)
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
