package fuse

import (
	"sync"
	"time"

	"goosefs/internal/host/pagecache"
)

// The budget of pageChecks: a million cached pages a second, and four million at once.
const (
	pageCheckCost  = time.Microsecond
	pageCheckBurst = 4 * time.Second
)

// pageChecks finds the disk errors that passthrough hides from the mount and the worker. An open looks for pages of the worker's file whose
// read has failed. If there is one, the mount reads the file itself, and turns to the worker where that fails.
//
// A check takes time for each cached page of the file. So that programs which reopen large files do not pay for it each time, opens beyond
// a budget are not checked. mu is a leaf.
type pageChecks struct {
	mu   sync.Mutex
	paid time.Time // until when the budget is used
}

func (c *pageChecks) allowed(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.paid.Sub(now) < pageCheckBurst
}

func (c *pageChecks) charge(pages int64, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paid = now.Add(max(0, c.paid.Sub(now)) + time.Duration(pages)*pageCheckCost)
}

// checkPages keeps a descriptor with a failed page from the kernel. If the kernel has it already, the handle is closed, and the
// error is errStaleInode.
func (h *handle) checkPages() error {
	m, d := h.n.m, h.direct
	if d.noPassthrough.Load() || m.passthrough.unable.Load() || !m.passthrough.checks.allowed(time.Now()) {
		return nil
	}
	pages, err := pagecache.FindFailed(d.file, h.opened.Length)
	if m.passthrough.checks.charge(pages, time.Now()); err == nil {
		return nil
	}
	if d.noPassthrough.Store(true); !m.open.passed(h.n.id) {
		return nil
	}
	h.inode.mode.close()
	return errStaleInode
}
