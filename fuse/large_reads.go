package fuse

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"goosefs/internal/kernel"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

const dropStep = 8 << 20

// viewer is the ability of a [File] to be read without a copy.
type viewer interface {
	View(ctx context.Context, off int64, n int) (data []byte, release func(), mapped bool)
}

// viewResult needs Slices: after Bytes, go-fuse calls Done before it writes.
type viewResult struct {
	data    []byte
	release func()
}

func (r viewResult) Slices() ([][]byte, gofuse.Status)      { return [][]byte{r.data}, gofuse.OK }
func (r viewResult) Bytes(p []byte) ([]byte, gofuse.Status) { return p[:copy(p, r.data)], gofuse.OK }
func (r viewResult) Size() int                              { return len(r.data) }
func (r viewResult) Done()                                  { r.release() }

func (k *nodeReader) view(ctx context.Context, off int64, n int) (data []byte, release func()) {
	pass, mapped := k.first.Load(), false
	end, due := pass.advance(off, int64(n))
	if file, able := k.File.(viewer); able {
		data, release, mapped = file.View(ctx, off, n)
	}
	if due && mapped {
		go pass.drop(k.n, end)
	}
	return data, release
}

// firstPass drops the mount's pages behind the program that streams a file into the cache. The worker's file has the same bytes in
// memory, and later opens read those by passthrough. So the host holds them once, and reuses pages instead of allocating fresh ones.
// A program that maps the file keeps its pages, as does one that skips or repeats reads.
type firstPass struct {
	read, dropped atomic.Int64 // bytes
	isMapped      func() bool
}

// newFirstPass returns nil if later opens need the mount's pages.
func (h *handle) newFirstPass(thread uint32) *firstPass {
	m := h.n.m
	if !m.wantsDirect(*h.opened) || m.changes != nil || !m.kept.offer().Has(kernel.Passthrough) || m.passthrough.unable.Load() || m.at.helper != "" {
		return nil
	}
	return &firstPass{isMapped: sync.OnceValue(func() bool {
		maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", thread))
		return err != nil || strings.Contains(string(maps), fmt.Sprintf(" %d ", h.n.ino()))
	})}
}

// advance counts a read, and reports whether the pages before an offset are to go.
func (p *firstPass) advance(off, n int64) (end int64, due bool) {
	if p == nil {
		return 0, false
	}
	read, end := p.read.Add(n), (off/dropStep-1)*dropStep
	return end, end > p.dropped.Load() && max(read-off, off-read) < dropStep/2
}

func (p *firstPass) drop(n node, end int64) {
	if from := p.dropped.Swap(end); from < end && !p.isMapped() {
		n.m.notifier.pagesIn(n.id, from, end-from)
	}
}
