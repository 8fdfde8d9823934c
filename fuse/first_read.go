package fuse

import (
	"context"
	"errors"
	"io"
	"slices"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
)

// firstReads are the times at which files were first read. An older answer still says that no worker has the file.
type firstReads struct{ lockedMap[uint64, int64] } // Unix nanoseconds, by node

// since says whether a file was read after an answer about it came.
func (r *firstReads) since(node uint64, a *names.Entry) bool {
	return a != nil && r.of(node) > a.Learned.UnixNano()
}

// firstBlockCached says if a worker has bytes of the file's beginning.
func firstBlockCached(info client.Info) bool {
	return len(info.Blocks) > 0 && slices.ContainsFunc(info.Blocks[0].Locations, client.Location.Cached)
}

const smallFile = 1 << 20 // is read at once when it is opened for the first time

// firstRead reads the beginning of a file that no worker has yet: it may have changed in its source since it was listed, and
// only the source knows. Then the masters look at the source again, and the kernel, told ESTALE, opens the new version. Later,
// during a read, it would be too late for that. What is read stays for the program; what fails would fail again.
func (h *handle) firstRead(ctx context.Context) error {
	info := h.opened
	if info.Length == 0 || h.n.m.firstReads.since(h.n.id, h.n.lastEntry()) {
		return nil
	}
	k := h.use(info)
	defer h.n.m.readers.release(k, true)
	m, began := h.n.m, time.Now()
	err := prepareFile(ctx, k.File)
	if err == nil || errors.Is(err, io.EOF) {
		m.firstReads.set(h.n.id, time.Now().UnixNano())
		m.prefetcher.waited(time.Since(began))
		return nil
	}
	if errnoOf(err) != syscall.ESTALE {
		return err
	}
	// Stat would show the version of a draft, which is the old one until its publication has returned.
	if now, findErr := m.tree.Find(ctx, h.inode.number); findErr == nil && (now.ID != info.ID || now.Percent == 100) {
		return nil // a client has written it, or other workers have all of it by now. Reads follow both
	}
	if p := h.n.path(); p != "" {
		if now, statErr := m.tree.Stat(ctx, p, client.StatOptions{Sync: true}); statErr == nil && now.ID != info.ID {
			m.names.Invalidate(p)
			m.inodes.giveUp(h.n.id)
		} else if errors.Is(statErr, syscall.ENOENT) { // the kernel's second try may come before the masters' push
			m.names.Invalidate(p)
			m.mark(p, m.trust.tick(), false)
		}
	}
	return err
}

// prepareFile is [client.File.Prepare], or else a read of one byte.
func prepareFile(ctx context.Context, file File) error {
	if file, able := file.(interface{ Prepare(context.Context) error }); able {
		return file.Prepare(ctx)
	}
	_, err := file.ReadAt(ctx, make([]byte, 1), 0)
	return err
}
