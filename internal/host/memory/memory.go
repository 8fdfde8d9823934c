// Package memory turns one memory limit into the sizes of all large buffers.
//
// [Limit] finds the limit. [Divide] splits it into a [Share] for each role that runs under it, and a share is split among the consumers of
// its role ([Share]). Both steps are pure. The split is static, so processes need not talk to each other and no consumer waits for
// another's memory. A child process gets its share as its limit.
package memory

import (
	"context"
	"errors"
	"math"
	"math/bits"
	"os"
	"path/filepath"
	"runtime/debug"
	"sort"

	"goosefs/internal/host"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"
)

// Limit returns the lowest limit of the process's control group and its ancestors, or the host's memory if that is less. With an error
// it returns the host's memory.
func Limit() (int64, error) {
	host := uint64(math.MaxInt64)
	if info := new(unix.Sysinfo_t); unix.Sysinfo(info) == nil {
		host = uint64(info.Totalram) * uint64(info.Unit)
	}
	return limitOf(host, memlimit.FromCgroup)
}

func limitOf(host uint64, cgroup memlimit.Provider) (int64, error) {
	switch limit, err := cgroup(); {
	case err == nil:
		return int64(min(limit, host)), nil
	case errors.Is(err, memlimit.ErrNoLimit), errors.Is(err, memlimit.ErrNoCgroup):
		return int64(host), nil
	default:
		return int64(host), err
	}
}

// Default returns the share of a role that nobody has given one: all of the limit, within Go's soft limit.
func Default() Share {
	limit, _ := Limit() // the host's memory has to do
	return Share(limit).withinHeap(debug.SetMemoryLimit(-1))
}

// SetHeap sets Go's soft limit, unless GOMEMLIMIT has. Near it the garbage collector runs more often.
func SetHeap(bytes int64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(bytes)
	}
}

// WithinGoLimit lowers a share so that the heaps of n such roles in this process fit into GOMEMLIMIT, if that is set.
func (s Share) WithinGoLimit(n int) Share {
	if os.Getenv("GOMEMLIMIT") == "" {
		return s
	}
	return s.withinHeap(debug.SetMemoryLimit(-1) / int64(n))
}

// withinHeap inverts [Share.Heap], to a MiB.
func (s Share) withinHeap(heap int64) Share {
	if s.Heap() <= heap {
		return s
	}
	return mib * Share(max(1, sort.Search(int(s/mib), func(n int) bool { return (Share(n+1) * mib).Heap() > heap })))
}

// Share is the bytes of memory that one role may be charged for.
type Share int64

// Heap returns Go's soft limit. The rest is for what the runtime does not count: the program's pages, socket buffers, dirty pages, direct
// buffers and a mount's holder.
func (s Share) Heap() int64 { return int64(s - max(s/10, min(s/4, 128*mib))) }

// Mount is the budget of a mount, in bytes. A third of its heap is for Cache, a third for the kernel's requests, and a third for
// their bytes in transit and for garbage. It needs no smaller gRPC windows, because it asks only for bytes that it has room for.
type Mount struct {
	Cache int64 // names, listings and readers' buffers; an eighth as much lies outside the heap, for direct reads
	// Request is the size of a FUSE request and of the kernel's readahead. Each request has its buffer before the mount sees it, and
	// those beyond Requests wait in the kernel, hits behind misses. So their size shrinks to leave room for [MinRequests].
	Request  int64
	Requests int64 // how many buffered reads the kernel may have in flight
}

const (
	// MinRequests is the number of buffered reads in flight that a mount's request size is chosen for. A stalled reader holds two
	// until three quarters are taken. From then on the kernel stops reading ahead, and further readers hold one.
	MinRequests = 512
	// MaxRequests is as many as a connection to a worker has streams.
	MaxRequests = 1024
)

// Mount splits the share of a mount.
func (s Share) Mount() Mount {
	third := s.Heap() / 3
	request := floorPowerOfTwo(clamp(third/MinRequests, 16*kib, mib))
	return Mount{Cache: clamp(third, mib, 256*mib), Request: request, Requests: clamp(third/request, MinRequests, MaxRequests)}
}

// Worker is the budget of a worker, in bytes. What its consumers leave of the heap is for garbage.
type Worker struct {
	Index     int64 // the entries of cached files; beyond it files are evicted
	Fetches   int64 // the buffers of flights; further flights wait
	Range     int64 // of one flight, so that many fit: a source's connections are slow
	Frames    int64 // bytes on their way to readers; frames shrink as it fills, so a hit never waits
	Uploads   int64 // parts on their way to a source; further uploads wait
	ReadAhead int64 // of the worker's own reads, as for uploads
	Window    int64 // what one writer may send ahead of the disk
	Direct    int64 // buffers for direct reads, outside the heap
}

// Worker splits the share of a worker.
func (s Share) Worker() Worker {
	heap := max(s.Heap(), minUnit)
	fetches := min(heap/4, 512*mib)
	return Worker{
		Index: heap / 3, Fetches: fetches, Frames: min(heap/8, 256*mib), Uploads: heap / 5, ReadAhead: heap / 16,
		Range: floorPowerOfTwo(clamp(fetches/32, 256*kib, 8*mib)), Window: clamp(heap/128, 64*kib, 16*mib), Direct: min(heap/32, 32*mib),
	}
}

// ProxyReadAhead returns the bytes of all readers' buffers in a proxy.
func (s Share) ProxyReadAhead() int64 { return clamp(s.Heap()/4, mib, 64*mib) }

func clamp(n, low, high int64) int64 { return max(low, min(n, high)) }

func floorPowerOfTwo(n int64) int64 { return 1 << (bits.Len64(uint64(n)) - 1) }

const (
	kib = 1 << 10
	mib = 1 << 20
)

// The roles that buffer file data get three times as much as the others.
const (
	masterWeight = 1
	workerWeight = 3
	mountWeight  = 3
	proxyWeight  = 1

	minUnit = 16 * mib // for each unit of weight, beside the tiers
)

// Group is what runs under one limit, in one process or several.
type Group struct {
	Masters, Workers, Mounts, Proxies int

	Tiers int64 // bytes that all workers may cache in memory file systems, which the kernel cannot reclaim
}

// Shares are the share of one instance of each role.
type Shares struct {
	Master, Worker, Mount, Proxy Share

	// Overcommitted is true if full tiers would leave the processes too little. They share half of the limit then.
	Overcommitted bool
}

// Divide splits what the tiers leave of a limit among the roles of a group.
func Divide(limit int64, g Group) Shares {
	weights := int64(max(1, g.Masters*masterWeight+g.Workers*workerWeight+g.Mounts*mountWeight+g.Proxies*proxyWeight))
	rest := limit - g.Tiers
	over := g.Tiers > 0 && rest < weights*minUnit
	if over {
		rest = limit / 2
	}
	share := func(count int, weight int64) Share {
		if count == 0 {
			return 0
		}
		return Share(max(1, rest/weights*weight+rest%weights*weight/weights))
	}
	return Shares{share(g.Masters, masterWeight), share(g.Workers, workerWeight), share(g.Mounts, mountWeight), share(g.Proxies, proxyWeight), over}
}

// Pool is a budget that consumers wait for, in order of arrival. A consumer must not wait while it holds a part of it.
type Pool struct {
	size int64
	free *semaphore.Weighted
}

// NewPool returns a pool of size bytes.
func NewPool(size int64) *Pool { return &Pool{size, semaphore.NewWeighted(size)} }

// Acquire waits for n bytes. A consumer that needs more than the pool has runs alone.
func (p *Pool) Acquire(ctx context.Context, n int64) (release func(), err error) {
	n = clamp(n, 0, p.size)
	if err := p.free.Acquire(ctx, n); err != nil {
		return nil, err
	}
	return func() { p.free.Release(n) }, nil
}

// TryAcquire takes n bytes if nobody has to wait for that. It returns nil otherwise, and for a nil pool.
func (p *Pool) TryAcquire(n int64) (release func()) {
	if p == nil || !p.free.TryAcquire(n) {
		return nil
	}
	return func() { p.free.Release(n) }
}

type poolKey struct{}

// WithPool returns a context whose calls take their buffers from a pool.
func WithPool(ctx context.Context, p *Pool) context.Context {
	return context.WithValue(ctx, poolKey{}, p)
}

// PoolOf returns what [WithPool] has set, or nil.
func PoolOf(ctx context.Context) *Pool {
	p, _ := ctx.Value(poolKey{}).(*Pool)
	return p
}

// Backs reports whether a folder is on a memory file system, or will be once it is made.
func Backs(folder string) bool {
	if _, err := os.Stat(folder); err != nil && folder != filepath.Dir(folder) {
		return Backs(filepath.Dir(folder))
	}
	return host.InMemory(folder)
}
