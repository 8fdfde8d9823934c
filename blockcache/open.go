package blockcache

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"goosefs/internal/host"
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
