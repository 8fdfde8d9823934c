package roles

import (
	"io"
	"log/slog"

	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
)

const (
	memoryProperty      = "goosefs.memory.limit"
	mountMemoryProperty = "goosefs.fuse.memory.bytes.max"
	readAheadProperty   = "goosefs.fuse.readahead.bytes"
)

// memoryLimit returns the limit of this process and its children. It is usable with an error, too.
func memoryLimit(c *conf.Conf) (int64, error) {
	if limit := c.Bytes(memoryProperty); limit > 0 {
		return limit, nil
	}
	return memory.Limit()
}

// limitHeap sets Go's soft limit for a process that has the memory limit to itself. [divideMemory] lowers it for the others.
func limitHeap(c *conf.Conf, log *slog.Logger) {
	limit, err := memoryLimit(c)
	if err != nil {
		log.Warn("cannot read the memory limit of the control group", "err", err, "remedy", "set "+memoryProperty)
	}
	memory.SetHeap(memory.Share(limit).Heap())
}

// wholeMemory returns the share of a role that has the limit to itself.
func wholeMemory(c *conf.Conf) memory.Share {
	limit, _ := memoryLimit(c) // limitHeap logs the error
	return memory.Share(limit).WithinGoLimit(1)
}

// divideMemory divides the limit among a group with workers, and sets Go's soft limit. All but its mounts run in this process.
func divideMemory(c *conf.Conf, g memory.Group, log *slog.Logger) memory.Shares {
	limit, _ := memoryLimit(c) // limitHeap logs the error
	s := memory.Divide(limit, g)
	if s.Overcommitted {
		log.Warn("the cache folders in memory do not fit into the memory limit: the kernel may kill this process when they fill",
			"quotas", conf.FormatSize(g.Tiers), "limit", conf.FormatSize(limit), "remedy", "lower the quotas or raise the limit")
	}
	memory.SetHeap((s.Master + s.Worker*memory.Share(g.Workers) + s.Proxy).Heap())
	s.Worker = s.Worker.WithinGoLimit(g.Workers)
	return s
}

// mountMemory returns the budget of a mount, with what the properties override.
func mountMemory(c *conf.Conf) (budget memory.Mount, kernelReadAhead int64) {
	budget = wholeMemory(c).Mount()
	if c.Set(mountMemoryProperty) {
		budget.Cache = c.Bytes(mountMemoryProperty)
	}
	if c.Set(readAheadProperty) {
		return budget, c.Bytes(readAheadProperty)
	}
	return budget, budget.Request
}

// localGroup returns what shares the memory of a local cluster.
func (e Env) localGroup(l local) (memory.Group, error) {
	g := memory.Group{Masters: 1, Workers: len(l.workers), Mounts: l.mounts}
	if l.noMaster {
		g.Masters = 0
	}
	if l.proxy {
		g.Proxies = 1
	}
	for _, e.Properties = range l.workers {
		cfg, err := e.load(conf.RoleWorker, io.Discard)
		if err != nil {
			return g, err
		}
		g.Tiers += tiersInMemory(cfg, memory.Backs(l.dir))
	}
	return g, nil
}

// tiersInMemory sums the quotas of a worker's folders on memory file systems. Unless anyMedium is set it looks only at MEM folders,
// because a disk may hang.
func tiersInMemory(c *conf.Conf, anyMedium bool) (bytes int64) {
	tiers, _ := c.Tiers() // conf has checked them
	for _, t := range tiers {
		for _, d := range t.Dirs {
			if (anyMedium || d.Medium == "MEM") && memory.Backs(d.Path) {
				bytes += d.Quota
			}
		}
	}
	return bytes
}
