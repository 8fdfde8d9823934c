package fuse

import (
	"context"
	"errors"
	"math"
	"os"
	"reflect"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/extent"
	"goosefs/internal/host/pagecache"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// The kernel does not say which files are mapped, so each that is open for reading and writing may be. Package draft says how mappings share
// a page with another host.

// sharePages returns when no mapping of this host can undo the patch that a demand announces.
func (m *view) sharePages(ctx context.Context, d client.Demand) {
	f, pages := m.changes.files.SharePages(d)
	if f == nil {
		return
	}
	var uncopied error
	// The pages wait for a publication, which may wait for the other host.
	dropped := runUntil(f.Publishing, func() { m.nodeOf(d.File).opened().dropPages(pages) })
	if !dropped || !m.notifier.awaitsWriteback() {
		uncopied = f.CopyPages(ctx, pages)
	}
	if err := errors.Join(uncopied, f.Separate(ctx, pages)); err != nil && ctx.Err() == nil {
		m.log.Warn("a mapping cannot share its pages with another host: its writes to them may fail", "path", f.Published().Path, "err", err)
	}
}

// noteMappable is called before an open for writing is answered.
func (n draftNode) noteMappable(flags uint32) {
	if flags&syscall.O_ACCMODE != syscall.O_RDWR {
		return
	}
	known, _ := n.m.nodes.get(n.id)
	// With O_TRUNC the kernel drops all pages by itself, and writes none back meanwhile.
	if shared := n.f.MayBeMapped(known.used); flags&syscall.O_TRUNC == 0 {
		n.opened().dropPages(shared)
	}
}

// dropPages has the kernel write pages back, and drop them.
func (o *openNode) dropPages(pages []client.Span) {
	if o != nil && len(pages) > 0 {
		o.refills.dropping(math.MaxInt64)
		for _, s := range pages {
			o.n.m.notifier.pagesIn(o.n.id, s.From, s.To-s.From)
		}
	}
}

// The kernel puts written bytes into its page before it sends them. If the mount has that page dropped in between, a reader fills it again
// with the old bytes, and they stay. So a write has those of its pages dropped that were read since pages were dropped.

const refillsMax = 1024

// refills are the ranges of an open file that the kernel has read since then.
type refills struct {
	mu      sync.Mutex
	dropped bool // or nothing is noted
	read    extent.Spans
}

// dropping is called before pages are dropped, from an offset on.
func (r *refills) dropping(from int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropped, r.read = true, r.read.Cut(from)
}

// reading is called before the bytes are read.
func (r *refills) reading(from, to int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.dropped {
		return
	}
	if r.read = r.read.Add(from, to); len(r.read) > refillsMax {
		r.read = r.read.Joined(refillsMax / 2)
	}
}

// written is called when the bytes are stored. It says whether their pages have to be dropped.
func (r *refills) written(from, to int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.read.Within(from, to)) == 0 {
		return false
	}
	page := int64(os.Getpagesize())
	r.read = slices.Concat(r.read.Within(0, from/page*page), r.read.Within((to+page-1)/page*page, math.MaxInt64))
	return true
}

// dropRefilled is for a write that has stored its bytes. It does not wait long if the write itself may hold a page: one that it fills in
// part, or any on older kernels.
func (o *openNode) dropRefilled(off, length int64) {
	if o == nil || !o.refills.written(off, off+length) {
		return
	}
	wait := blockedAfter
	if (off|length)%int64(os.Getpagesize()) == 0 && o.n.m.notifier.expires() {
		wait = settleWait
	}
	runFor(context.Background(), wait, func() { o.n.m.notifier.pagesIn(o.n.id, off, length) })
}

// dropBypassed is for a write that has stored its bytes without the kernel's pages. Linux before 6.6 keeps the old ones. Some later versions
// drop them only before the write, so a reader may have filled them again.
func (n node) dropBypassed(off, length int64) {
	if !n.m.openNodes.streamed(n.id) {
		runFor(context.Background(), settleWait, func() { n.m.notifier.pagesIn(n.id, off, length) })
	}
}

// requestMost is more than any request takes that does not write.
const requestMost = 16 << 10

// holdPages has the kernel find memory in the buffers that it copies requests to. It takes what is missing while it copies; for a
// process that was killed meanwhile it cannot, and fails the request, which the next process would have been sent. writes says that requests
// may fill the buffers.
func holdPages(server *gofuse.Server, writes bool) error {
	pool := readPool(server)
	if pool == nil {
		return errors.New("this version of go-fuse has no pool of buffers where it is expected")
	}
	bare := pool.New
	pool.New = func() any { return touched(bare().([]byte), writes) }
	first := pool.Get() // it was there for the first request
	touched(first.([]byte), writes)
	pool.Put(first)
	return nil
}

// readPool finds a field that go-fuse does not export; nil if it is not what it was.
func readPool(server any) *sync.Pool {
	field := reflect.ValueOf(server).Elem().FieldByName("readPool")
	if !field.IsValid() || field.Type() != reflect.TypeFor[sync.Pool]() {
		return nil
	}
	pool := (*sync.Pool)(field.Addr().UnsafePointer())
	if pool.New == nil {
		return nil
	}
	if _, buffers := pool.New().([]byte); !buffers {
		return nil
	}
	return pool
}

func touched(buffer []byte, whole bool) []byte {
	used := buffer
	if !whole {
		used = buffer[:min(len(buffer), requestMost)]
	}
	for at := 0; at < len(used); at += os.Getpagesize() {
		used[at] = 0
	}
	used[len(used)-1] = 0 // it need not begin at a page
	return buffer
}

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
