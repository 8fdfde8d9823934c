package fuse

import (
	"context"
	"errors"
	"math"
	"syscall"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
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
	dropped := runUntil(f.Publishing, func() { m.nodeOf(d.File).dropPages(pages) }) // they wait for a publication, which may wait for the other host
	if !dropped || !m.notifier.awaitsWriteback() {
		uncopied = f.CopyPages(ctx, pages)
	}
	if err := errors.Join(uncopied, f.Separate(ctx, pages)); err != nil && ctx.Err() == nil {
		m.log.Warn("a mapping cannot share its pages with another host: its writes to them may fail", "path", f.Published().Path, "err", err)
	}
}

// noteMappable is called before an open for writing is answered.
func (n node) noteMappable(f *draft.File, flags uint32) {
	if flags&syscall.O_ACCMODE != syscall.O_RDWR {
		return
	}
	known, _ := n.m.nodes.get(n.id)
	// With O_TRUNC the kernel drops all pages by itself, and writes none back meanwhile.
	if shared := f.MayBeMapped(known.used); flags&syscall.O_TRUNC == 0 {
		n.dropPages(shared)
	}
}

// dropPages has the kernel write pages back, and drop them.
func (n node) dropPages(pages []client.Span) {
	if o := n.m.openNodes.find(n.id); o != nil && len(pages) > 0 {
		o.refills.dropping(math.MaxInt64)
		for _, s := range pages {
			n.m.notifier.pagesIn(n.id, s.From, s.To-s.From)
		}
	}
}
