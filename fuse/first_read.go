package fuse

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/client"
)

// firstReads are the times at which files were first read. An older answer still says that no worker has the file.
type firstReads struct {
	mu    sync.Mutex
	nodes map[uint64]int64 // Unix nanoseconds

	buffers sync.Pool // of *[]byte, for bytes that nobody looks at
}

// buffer returns at least n bytes.
func (r *firstReads) buffer(n int64) *[]byte {
	if buf, ok := r.buffers.Get().(*[]byte); ok && int64(len(*buf)) >= n {
		return buf
	}
	return new(make([]byte, n))
}

func (r *firstReads) note(node uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.nodes == nil {
		r.nodes = make(map[uint64]int64)
	}
	r.nodes[node] = time.Now().UnixNano()
}

// since says whether a file was read after an answer about it came.
func (r *firstReads) since(node uint64, a *answer) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return a != nil && r.nodes[node] > a.learned.UnixNano()
}

func (r *firstReads) drop(node uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.nodes, node)
}

// firstBlockCached says if a worker has bytes of the file's beginning.
func firstBlockCached(info client.Info) bool {
	return len(info.Blocks) > 0 && slices.ContainsFunc(info.Blocks[0].Locations, client.Location.Cached)
}

const (
	smallFile = 1 << 20 // is read at once when it is opened for the first time
	firstLook = 64 << 10
)

// firstRead reads the beginning of a file that no worker has yet: it may have changed in its source since it was listed, and
// only the source knows. Then the masters look at the source again, and the kernel, told ESTALE, opens the new version. Later,
// during a read, it would be too late for that. What is read stays for the program; what fails would fail again.
func (h *handle) firstRead(ctx context.Context) error {
	info := h.opened
	if info.Length == 0 || h.n.m.firstReads.since(h.n.id, h.n.lastAnswer()) {
		return nil
	}
	if h.file == nil {
		h.openFile(info)
	}
	if file, able := h.file.(interface{ Packed() bool }); able && file.Packed() { // the answer about it is older than that
		h.n.m.firstReads.note(h.n.id)
		return nil
	}
	h.looked = true
	ctx, stop := withInterruptGrace(ctx)
	defer stop()
	m, p := h.n.m, h.n.path()
	err := h.look(ctx)
	if err == nil || errors.Is(err, io.EOF) {
		m.firstReads.note(h.n.id)
		return nil
	}
	if errnoOf(err) != syscall.ESTALE {
		return err
	}
	if m.follows() { // the tree would show the version of a draft, which is the old one until its publication has returned
		if now, findErr := m.sharer.Find(ctx, h.inode.number); findErr == nil && now.ID != info.ID {
			return nil // a client has written it, and reads follow that
		}
	}
	if p != "" {
		if now, statErr := m.tree.Stat(ctx, p, client.StatOptions{Sync: true}); statErr == nil && now.ID != info.ID {
			m.dirs.forget(p)
			m.inodes.giveUp(h.n.id)
		}
	}
	return err
}

// prober is the ability of a [File] to check its version without reading ahead.
type prober interface {
	Probe(ctx context.Context) error
}

// look reads the beginning of the file, or all of a small one. If its reader is expected to take only a part, it reads the least.
func (h *handle) look(ctx context.Context) error {
	m, look := h.n.m, h.opened.Length
	if file, able := h.file.(prober); able && m.prefetcher.takesParts(h.n, look) {
		return file.Probe(ctx)
	}
	if look > smallFile {
		look = firstLook
	}
	buf := m.firstReads.buffer(look)
	defer m.firstReads.buffers.Put(buf)
	_, err := h.file.ReadAt(ctx, (*buf)[:look], 0)
	return err
}
