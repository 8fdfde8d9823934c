package client

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"

	"goosefs/internal/client/reader"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"

	"google.golang.org/protobuf/proto"
)

// FS is a client of one cluster. It is safe for concurrent use.
type FS struct {
	cfg        Config
	id         string           // by which the masters tell this client from others
	parent     *FS              // see [FS.For] and [FS.Bind]; nil: none
	binding    *history.Binding // see [FS.Bind]; nil: none
	masters    *masters
	workers    *workers
	stats      *statBatcher
	sockets    *sockets
	packs      *packs
	chunkEdges sync.Pool // for reads from lent files that begin or end within a chunk
	reserved   reserved
	barrier    Barrier // see [FS.OrderBehind]; nil: none
	readers    *reader.Group

	mount atomic.Pointer[MountSession] // see [FS.Introduce]; nil: it was not called

	listings                atomic.Int64 // under way
	watches                 atomic.Int64 // the same
	uses                    uses         // see [FS.NoteUse]
	localReads, passthrough atomic.Int64 // bytes that are not reported yet

	ctx    context.Context // of what is done in the background
	cancel context.CancelFunc
	wg     sync.WaitGroup // of the same

	mu struct {
		sync.Mutex
		closed bool // nothing more is begun in the background
	}
}

// New makes a client. It connects when it is first used.
func New(cfg Config) (*FS, error) {
	if len(cfg.Masters) == 0 {
		return nil, fmt.Errorf("no master address is configured: set goosefs.master.rpc.addresses, such as m1:9200,m2:9200,m3:9200")
	}
	f := newFS(cfg.WithDefaults())
	f.sockets, f.packs = &sockets{}, &packs{}
	f.readers = &reader.Group{Buffer: f.cfg.ReadAhead, Memory: cfg.ReadAheadTotal, NoWhole: cfg.NoFill, Pool: f.workers.buffers}
	return f, nil
}

func newFS(cfg Config) *FS {
	f := &FS{cfg: cfg, id: rand.Text(), masters: newMasters(cfg)}
	f.workers, f.stats = newWorkers(cfg, f), &statBatcher{fs: f}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// For makes a client whose calls are made for a user, see [auth.Login.For]. It shares the memory for reading ahead, and what workers on this
// host lend, so it must read only files that its own Stat has described. It is closed before this one.
func (f *FS) For(user string) *FS {
	cfg := f.cfg
	cfg.Login.For = user
	other := newFS(cfg)
	other.sockets, other.packs, other.readers, other.parent = f.sockets, f.packs, f.readers, f
	return other
}

// Close drops all connections. Open files, and calls under way, fail from then on with EBADF. A bound client has none of its own.
func (f *FS) Close() error {
	if f.binding != nil {
		return nil
	}
	f.reportUses(f.ctx, directFor)
	f.mu.Lock()
	f.mu.closed = true
	f.mu.Unlock()
	f.cancel()
	f.workers.close()
	if f.parent == nil {
		f.sockets.close()
	}
	f.masters.close()
	f.wg.Wait()
	return nil
}

// background does something that nobody waits for but Close.
func (f *FS) background(do func(context.Context)) {
	f = f.unbound()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.mu.closed {
		f.wg.Go(func() { do(f.ctx) })
	}
}

// newOperation makes the options of a change: its operation id stays the same through all retries.
func newOperation() *pb.FileSystemMasterCommonPOptions {
	id := randomID()
	return &pb.FileSystemMasterCommonPOptions{OperationId: &pb.FsOpPId{
		MostSignificantBits:  proto.Int64(int64(binary.BigEndian.Uint64(id[:8]))),
		LeastSignificantBits: proto.Int64(int64(binary.BigEndian.Uint64(id[8:]))),
	}}
}

func randomID() []byte {
	id := make([]byte, 16)
	rand.Read(id)
	return id
}
