package memory

import "math/bits"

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
