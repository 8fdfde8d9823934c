package client

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/mem"
)

// Source tells a worker where the bytes of a file id come from: the under file system, the object's name in it, and
// the version of it that the id stands for.
func (f *FS) Source(ctx context.Context, file int64) (*clusterpb.FileSource, error) {
	return clusterpb.NewWorkersClient(f.toLeader("source", fmt.Sprint(file))).Source(ctx, &clusterpb.SourceRequest{FileId: file})
}

// Destination tells a worker where a file goes that a client writes through to a place in the under file system of a mount.
func (f *FS) Destination(ctx context.Context, mount int64, place string) (*clusterpb.FileSource, error) {
	return clusterpb.NewWorkersClient(f.toLeader("write", place)).Destination(ctx, &clusterpb.DestinationRequest{MountId: mount, UfsPath: place})
}

// BeginUpload is Destination that has the masters begin an upload for the worker to fill.
func (f *FS) BeginUpload(ctx context.Context, mount int64, place string) (*clusterpb.FileSource, error) {
	return clusterpb.NewWorkersClient(f.toLeader("write", place)).Destination(ctx, &clusterpb.DestinationRequest{MountId: mount, UfsPath: place, Upload: true})
}

// InfoOfOrder is the file that a worker is to send.
func InfoOfOrder(order *clusterpb.UploadOrder) (Info, error) {
	return decodeInfo(order.GetInfo())
}

// Persisted tells the masters what came of an order to a worker to persist a file.
func (f *FS) Persisted(ctx context.Context, what *clusterpb.PersistedRequest) error {
	return change(ctx, clusterpb.NewWorkersClient(f.toLeader("persist", fmt.Sprint(what.GetFileId()))).Persisted, what)
}

// Loaded tells the masters what came of an order to a worker to load files. The reply says whether they want the rest.
func (f *FS) Loaded(ctx context.Context, what *clusterpb.LoadedRequest) (*clusterpb.LoadedReply, error) {
	return clusterpb.NewWorkersClient(f.toLeader("load", fmt.Sprint("job ", what.GetJob()))).Loaded(ctx, what)
}

// ConfirmPut returns nil if the leader still wants the request of an order.
func (f *FS) ConfirmPut(ctx context.Context, ticket uint64) error {
	return change(ctx, clusterpb.NewWorkersClient(f.toLeader("persist", "a file")).ConfirmPut, &clusterpb.ConfirmPutRequest{Ticket: ticket})
}

// peerWait is how long an owner may take to name a peer, and a peer may be silent. Giving up on busy workers sooner would put all load on
// the owner. A reader waits only for [nearWait].
const peerWait = 10 * time.Second

// ChoosePeer asks the worker that owns a file where another one should copy n bytes of it: there, or from a peer that has them.
func (f *FS) ChoosePeer(ctx context.Context, owner Location, req *clusterpb.PeerRequest) (from Location, n int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, peerWait)
	defer cancel()
	conn, err := f.workers.conn(owner)
	if err != nil {
		return Location{}, 0, err
	}
	choice, err := clusterpb.NewPeersClient(conn).ChoosePeer(ctx, req)
	if err != nil || choice.GetWorkerId() == owner.WorkerID {
		return owner, choice.GetLength(), err
	}
	live := f.workers.list(ctx)
	i := slices.IndexFunc(live, func(l Location) bool { return l.WorkerID == choice.GetWorkerId() })
	if i < 0 {
		return Location{}, 0, fmt.Errorf("worker %d is not known to be live: %w", choice.GetWorkerId(), syscall.ENOENT)
	}
	return live[i], choice.GetLength(), nil
}

// ReadHeld is [FS.ForwardRead] from a worker that has the bytes, or is getting them, and fetches nothing.
func (f *FS) ReadHeld(ctx context.Context, from Location, req *pb.ReadRequest, take func(mem.Buffer) error) error {
	conn, err := f.workers.conn(from)
	if err == nil {
		err = f.receive(wire.OnlyHeld(ctx), conn, req, &forwarder{left: int(req.GetLength()), next: take, buffers: f.workers.buffers}, peerWait)
	}
	return wire.FromStatus("read", fmt.Sprint("block ", req.GetBlockId()), err)
}

// BlockLocations tells a worker who holds a block, or did when he was last heard of.
func (f *FS) BlockLocations(ctx context.Context, block int64) (*clusterpb.BlockWhereabouts, error) {
	return clusterpb.NewWorkersClient(f.toLeader("whereabouts", fmt.Sprint("block ", block))).Whereabouts(ctx, &clusterpb.WhereaboutsRequest{BlockId: block})
}

// ForwardRead has a worker pass a read on to another, which passes it to nobody. take gets the bytes as they come, in order, and
// their references. It returns nil once all that req asks for came, and the first error of take, which ends the read.
func (f *FS) ForwardRead(ctx context.Context, from Location, req *pb.ReadRequest, take func(mem.Buffer) error) error {
	conn, err := f.workers.conn(from)
	if err == nil {
		err = auth.LimitWait(ctx, f.cfg.Log, func() error {
			return f.receive(wire.Relaying(ctx), conn, req, &forwarder{left: int(req.GetLength()), next: take, buffers: f.workers.buffers}, f.cfg.StreamTimeout)
		})
	}
	return wire.FromStatus("read", fmt.Sprint("block ", req.GetBlockId()), err)
}

// forwarder is a [reader.Sink] that passes each frame on before the next is received.
type forwarder struct {
	left    int
	next    func(mem.Buffer) error
	buffers mem.BufferPool
	pending *[]byte // not passed on yet
}

func (p *forwarder) Missing() int { return p.left }

func (p *forwarder) Fill(r io.Reader, n int) (err error) {
	if n > 0 {
		p.pending, p.left = p.buffers.Get(n), p.left-n
		_, err = io.ReadFull(r, *p.pending)
	}
	return err
}

func (p *forwarder) flush() error {
	frame := p.pending
	if p.pending = nil; frame == nil {
		return nil
	}
	return p.next(mem.NewBuffer(frame, p.buffers))
}

// PrefetchWorker is the id of the worker to ask for a file with [FS.Prefetch]. It is false if this client's reads of the file are not
// cached, if the file is not one plain block, or if only small parts of its neighbors were read.
func (f *FS) PrefetchWorker(info Info) (worker int64, ok bool) {
	x := File{fs: f, info: info}
	if !x.cached() || info.Patched || len(info.Blocks) != 1 || len(info.Blocks[0].Locations) == 0 || f.readers.TakesParts(path.Dir(info.Path), info.Length) {
		return 0, false
	}
	block := x.reroute(info.Blocks[0])
	return block.Locations[0].WorkerID, !x.detoured(block)
}

// Prefetch has a worker cache small files, given by their ids, with what readers leave of their source. It returns when that is
// over. It is a hint: the worker skips files that are gone or too large, and no other worker is tried.
func (f *FS) Prefetch(ctx context.Context, worker int64, files []int64) error {
	what := fmt.Sprint("files on worker ", worker)
	live := f.workers.list(ctx)
	i := slices.IndexFunc(live, func(l Location) bool { return l.WorkerID == worker })
	if i < 0 {
		f.workers.expireList()
	}
	if i < 0 || f.workers.failedLately(live[i]) {
		return &fs.PathError{Op: "prefetch", Path: what, Err: syscall.EHOSTDOWN}
	}
	conn, err := f.workers.conn(live[i])
	if err != nil {
		return err
	}
	ctx = history.Pin(ctx, f.binding.Name().Cluster())
	for some := range slices.Chunk(files, wire.MaxPrefetch) {
		if _, err := clusterpb.NewPrefetchClient(conn).PrefetchFiles(ctx, &clusterpb.FileIDs{Ids: some}); err != nil {
			return wire.FromStatus("prefetch", what, err)
		}
	}
	return nil
}

// FindSources is [FS.Source] for many files. It leaves out those that are gone or not persisted.
func (f *FS) FindSources(ctx context.Context, files []int64) ([]*clusterpb.FileSource, error) {
	found, err := clusterpb.NewFileSourcesClient(f.toLeader("source", fmt.Sprint(len(files), " files"))).FindSources(ctx, &clusterpb.FileIDs{Ids: files})
	return found.GetSources(), err
}
