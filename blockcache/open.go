package blockcache

import (
	"context"
	"time"
)

// Open locks the directories, reads back what is cached in them, and starts the
// evictor. A directory whose disk is sick is out of service; one that belongs to
// another worker or another process, or cannot be one, is refused by name.
func Open(o Options) (*Cache, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	c := newCache(o)
	for _, t := range o.Tiers {
		tt := &tier{alias: t.Alias, high: t.High, low: t.Low}
		for _, od := range t.Dirs {
			c.dirs = append(c.dirs, tt.addDir(od, o.Policy, &c.resources))
		}
		c.tiers = append(c.tiers, tt)
	}
	c.past.dirs = len(c.dirs)
	shareMemory(c.dirs, o.IndexMemory)
	if o.Policy == ADAPTIVE && len(c.tiers) > 1 {
		c.mover.hot = newFileQueue()
		for _, d := range c.dirs[len(c.tiers[0].dirs):] {
			d.hot = c.mover.hot
		}
	}
	if err := c.start(o); err != nil {
		for _, d := range c.dirs {
			d.packer.closePack()
		}
		_ = unlockAll(c.dirs)
		return nil, err
	}
	return c, nil
}

// newCache connects the parts of a cache that has no directories yet.
func newCache(o Options) *Cache {
	c := &Cache{pack: o.Pack, unverified: newFileQueue()}
	r, table := &c.resources, &c.table
	r.log, r.open, r.changes = o.Log, o.open, newChangeLog(maxChanges)
	r.fds, r.shared = newDescriptors(o.open, o.OpenFiles), newSharedFiles(o.open, o.SharedFiles)
	table.resources, table.files.byID = r, map[int64]*entry{}
	c.evictor = evictor{resources: r, table: table, demote: c.mover.demote, evicts: o.Policy != NONE, kick: make(chan struct{}, 1)}
	c.keeper = dirKeeper{resources: r, table: table, notes: o.Notes, neighbor: o.Neighbor, trustDisks: o.TrustDisks}
	c.catalogs = cataloger{r, table}
	c.loader = loader{r, table, &c.catalogs}
	c.watcher = diskWatcher{resources: r, table: table}
	c.scrubber = scrubber{resources: r, table: table}
	c.mover = mover{resources: r, table: table, evictor: &c.evictor, keeper: &c.keeper, cache: c, spoolKick: make(chan struct{}, 1)}
	return c
}

func (t *tier) addDir(o Dir, policy string, r *resources) *dir {
	d := &dir{path: o.Path, tier: t, changes: r.changes, kick: make(chan struct{}, 1)}
	p := newPolicy(policy, &r.past, &d.mu.rows)
	d.packer.resources, d.packer.dir = r, d
	d.quota.Store(o.Quota)
	d.mu.policy, d.mu.shards = p, map[string]bool{}
	d.adaptive, _ = p.(*adaptive)
	d.setLimitLocked(o.Quota)
	t.dirs = append(t.dirs, d)
	return d
}

// start brings the directories into service.
func (c *Cache) start(o Options) error {
	if err := c.keeper.eachDir(c.keeper.prepare); err != nil {
		return err
	}
	if err := c.keeper.identify(); err != nil {
		return err
	}
	if err := c.keeper.eachDir(c.keeper.noteMount); err != nil {
		return err
	}
	if err := c.keeper.eachDir((*dir).makeFolders); err != nil {
		return err
	}
	c.findDisks(o)
	for _, d := range c.dirs {
		d.mu.used = ownNames * pageSize
	}
	if err := c.loader.load(); err != nil {
		return err
	}
	c.checkDirs()
	if c.evictor.aboveQuota() {
		c.evictor.round(context.Background())
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.stop = cancel
	c.background.Go(func() { c.run(ctx) })
	for _, d := range c.dirs {
		c.background.Go(func() { c.runEvictor(ctx, d) })
		c.background.Go(func() { c.catalogs.maintainCatalog(ctx, d) })
	}
	c.background.Go(func() { c.verify(ctx) })
	if c.spool != nil {
		c.background.Go(func() { c.mover.emptySpool(ctx) })
	}
	if c.mover.hot != nil {
		c.background.Go(func() { c.mover.promoteAll(ctx) })
	}
	if o.ScrubRate > 0 {
		c.background.Go(func() { c.scrubber.scrub(ctx, o.ScrubRate, o.ScrubInterval) })
	}
	if o.HangAfter > 0 {
		for _, d := range c.dirs {
			c.background.Go(func() { c.watcher.watchDisk(ctx, d, max(time.Millisecond, o.HangAfter/ticksToHang)) })
		}
	}
	c.evictor.wake()
	return nil
}

// roundInterval is how often the evictor checks the disks: for space that others took or freed, and for unlinked files that
// were closed.
const roundInterval = time.Second

// run keeps the clocks of the evictors, and starts their rounds.
func (c *Cache) run(ctx context.Context) {
	tick := time.NewTicker(roundInterval)
	defer tick.Stop()
	var ages ages
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.evictor.kick:
		case <-tick.C:
			idle, expired := ages.next(c.touches.Load(), c.past.now())
			for _, d := range c.dirs {
				d.age(idle, expired)
			}
			if c.mover.hot != nil {
				c.mover.demotions.Store(moveRate)
			}
		}
		c.checkShared()
		for _, d := range c.dirs {
			notify(d.kick)
		}
	}
}

// runEvictor is the evictor of one directory, so a slow disk holds up no other.
func (c *Cache) runEvictor(ctx context.Context, d *dir) {
	for received(ctx, d.kick) {
		c.keeper.checkDir(d)
		if c.evictor.evicts || c.evictor.aboveQuota() {
			c.evictor.drain(ctx, d)
		}
	}
}

// checkDirs updates what is known of shared files and free disk space.
func (c *Cache) checkDirs() {
	c.checkShared()
	for _, d := range c.dirs {
		c.keeper.checkDir(d)
	}
}

func (c *Cache) checkShared() {
	for _, b := range c.shared.poll() {
		c.verifyChanged(b)
	}
}

// notify leaves a token in a channel that holds one.
func notify(kick chan<- struct{}) {
	select {
	case kick <- struct{}{}:
	default:
	}
}

// received waits for the channel, and reports false if ctx ended first.
func received[T any](ctx context.Context, until <-chan T) bool {
	select {
	case <-ctx.Done():
		return false
	case <-until:
		return true
	}
}
