package client

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/blockcache/pack"
	"goosefs/internal/host/pagecache"
	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
)

// A worker keeps small files in packs. When it answers that a file is in one, the client borrows the pack and its index, and from
// then on finds that worker's small files by itself. Each read is verified, so nothing has to be invalidated. Once a second the
// worker confirms that the pack is still that of the client's cluster.

const (
	packConfirmEvery = time.Second
	packLease        = 3 * time.Second // how long after the worker's last answer a pack is read
	packIdle         = 5               // confirmations without a read; then the pack is given back
)

// packs are those that the client has borrowed. The zero value has none.
type packs struct {
	borrowing sync.Mutex // one at a time asks for descriptors; taken before mu
	mu        struct {
		sync.Mutex
		all []*borrowedPack // replaced, never changed
	}
}

// borrowedPack is a pack and its index. The files may be closed while they are read: that read fails.
type borrowedPack struct {
	id             uint64
	cluster        string // that the ids in it belong to
	worker, socket string
	records, index *os.File
	indexSize      int64
	uncached       *pagecache.Reader         // of records
	reader, once   *pack.Reader              // through the page cache, and by uncached
	until          atomic.Pointer[time.Time] // the end of the lease
	idle           atomic.Int32              // confirmations since the last read
}

// readPacked fills p from a borrowed pack, or returns false.
func (x *File) readPacked(p []byte, off int64) bool {
	for _, b := range x.fs.packs.list() {
		reader := b.reader
		if x.readOnce {
			reader = b.once
		}
		if at := b.placeOf(x.info); at == 0 || reader.Read(at, x.info.ID, x.info.Length, p, off) != nil {
			continue
		}
		if b.idle.Store(0); !x.shortCircuit.reported.Swap(true) {
			x.fs.workers.noteUse(useTarget{b.worker, b.cluster}, x.info.ID)
		}
		return true
	}
	return false
}

// Packed says whether a worker on this host is known to have the file in a pack. It asks nobody.
func (x *File) Packed() bool {
	return slices.ContainsFunc(x.fs.packs.list(), func(b *borrowedPack) bool { return b.placeOf(x.info) != 0 })
}

var errPackLease = errors.New("the worker has not confirmed the pack lately")

// find is where a file is in the pack, or 0. An error says that the pack must be borrowed again.
func (b *borrowedPack) find(file int64) (at int64, err error) {
	if time.Now().After(*b.until.Load()) {
		return 0, errPackLease
	}
	return pack.Lookup(b.index, b.indexSize, file)
}

// placeOf is where a file of any cluster can be read in the pack, or 0.
func (b *borrowedPack) placeOf(file Info) int64 {
	if at, err := b.find(file.ID); err == nil && file.ClusterID == b.cluster {
		return at
	}
	return 0
}

func (s *packs) list() []*borrowedPack {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.all
}

// borrowPack gets a pack from a worker, unless the client has it and can use it.
func (f *FS) borrowPack(ctx context.Context, cluster, worker, socket string, id uint64) error {
	f.packs.borrowing.Lock()
	defer f.packs.borrowing.Unlock()
	for _, b := range f.packs.list() {
		if b.id != id || b.worker != worker {
			continue
		}
		if _, err := b.find(0); err == nil && b.cluster == cluster {
			return nil
		}
		f.packs.remove(b)
	}
	b := &borrowedPack{id: id, cluster: cluster, worker: worker, socket: socket}
	if err := f.openPack(ctx, b); err != nil {
		b.close()
		return err
	}
	f.packs.add(b)
	f.background(func(ctx context.Context) { f.keepPack(ctx, b) })
	if f.ctx.Err() != nil { // Close may have come first
		f.packs.remove(b)
	}
	return nil
}

func (f *FS) openPack(ctx context.Context, b *borrowedPack) (err error) {
	if b.records, err = f.askPack(ctx, b, clusterpb.PackRequest_RECORDS); err != nil {
		return err
	}
	if b.reader, err = pack.NewReader(b.records); err != nil {
		return err
	}
	b.uncached = pagecache.NewReader(b.records, pagecache.Bypass)
	b.once = b.reader.By(b.uncached)
	if b.index, err = f.askPack(ctx, b, clusterpb.PackRequest_INDEX); err != nil {
		return err
	}
	stat, err := b.index.Stat()
	if err == nil {
		b.indexSize = stat.Size()
	}
	return err
}

// askPack sends a request about a pack. There is a file if and only if one was asked for.
func (f *FS) askPack(ctx context.Context, b *borrowedPack, open clusterpb.PackRequest_Part) (*os.File, error) {
	req, asked := &clusterpb.PackRequest{Id: b.id, Open: open}, time.Now()
	reply, file, err := f.sockets.request(ctx, b.socket, shortCircuitTimeout, &clusterpb.HandoutRequest{ClusterId: b.cluster, Pack: req}, nil)
	if err == nil && (reply.GetPack() != b.id || (file != nil) != (open != clusterpb.PackRequest_NONE)) {
		err = errors.New("the worker does not lend the pack: " + reply.GetRefused())
	}
	if err != nil {
		file.Close() // nil is fine
		return nil, err
	}
	b.until.Store(new(asked.Add(packLease)))
	return file, nil
}

// keepPack renews the lease of a pack until it is idle, replaced, or not the worker's any more. Then it gives the pack back.
func (f *FS) keepPack(ctx context.Context, b *borrowedPack) {
	defer f.packs.remove(b)
	for retry.Sleep(ctx, packConfirmEvery); ctx.Err() == nil && b.idle.Add(1) <= packIdle && slices.Contains(f.packs.list(), b); retry.Sleep(ctx, packConfirmEvery) {
		if _, err := f.askPack(ctx, b, clusterpb.PackRequest_NONE); err != nil {
			return
		}
	}
}

func (s *packs) add(b *borrowedPack) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.all = append(slices.Clone(s.mu.all), b)
}

// remove gives a pack back. It may be called twice.
func (s *packs) remove(b *borrowedPack) {
	s.mu.Lock()
	s.mu.all = slices.DeleteFunc(slices.Clone(s.mu.all), func(other *borrowedPack) bool { return other == b })
	s.mu.Unlock()
	b.close()
}

func (b *borrowedPack) close() {
	if b.uncached != nil {
		b.uncached.Close()
	}
	b.records.Close() // nil is fine
	b.index.Close()
}
