package worker

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"
	"testing"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/roles/worker/fill"

	"google.golang.org/grpc/mem"
)

// What this worker does not own it copies from other hosts only, and only if there is room.
func TestReach(t *testing.T) {
	owners := []*clusterpb.BlockOwner{{End: 2, WorkerId: 1, Node: "a"}, {End: 3, WorkerId: 2, Node: "b"}, {End: 5, WorkerId: 3, Node: "a"}}
	told := &source{FileSource: &clusterpb.FileSource{BlockSize: 10, Length: 45, Owners: owners}}
	for _, c := range []struct {
		src    *source
		node   string
		copies bool
		off, n int64
		want   int64
	}{
		{told, "a", true, 0, 45, 30}, // block 3 is on the same host
		{told, "a", false, 0, 45, 20},
		{told, "a", true, 5, 10, 10},
		{told, "a", true, 25, 20, 5},
		{told, "a", true, 30, 5, 0},
		{told, "", true, 0, 45, 45}, // nobody says what is on this host
		{told, "a", true, 45, 5, 0}, // nobody owns that
		{&source{FileSource: &clusterpb.FileSource{BlockSize: 10, Length: 45}}, "a", false, 0, 45, 45}, // no owners are named
	} {
		if got := c.src.reach(1, c.node, c.copies, c.off, c.n); got != c.want {
			t.Errorf("%d of %d bytes from %d on, with room %t on host %q, want %d", got, c.n, c.off, c.copies, c.node, c.want)
		}
	}
}

// hosts are other workers, by id. Each has the bytes that it sends, or an error.
type hosts struct {
	sync.Mutex
	asked []string
	reply map[int64]func(off, n int64) ([]byte, error)
	peers *peers // of the owner; nil: it fails to choose
}

func (h *hosts) ChoosePeer(_ context.Context, owner client.Location, req *clusterpb.PeerRequest) (client.Location, int64, error) {
	if h.peers == nil {
		return owner, 0, syscall.ENOSYS
	}
	from, n := h.peers.choose(req.GetWorkerId(), req.GetFileId(), req.GetOffset(), req.GetLength(), req.GetFailed())
	return client.Location{WorkerID: from}, n, nil
}

func (h *hosts) ReadHeld(ctx context.Context, from client.Location, req *pb.ReadRequest, take func(mem.Buffer) error) error {
	return h.ForwardRead(ctx, from, req, take)
}

func (h *hosts) ForwardRead(_ context.Context, from client.Location, req *pb.ReadRequest, take func(mem.Buffer) error) error {
	h.Lock()
	off := wire.BlockIndex(req.GetBlockId())*4*mib + req.GetOffset()
	h.asked = append(h.asked, fmt.Sprintf("%d: %d+%d", from.WorkerID, off, req.GetLength()))
	reply := h.reply[from.WorkerID]
	h.Unlock()
	data, err := reply(off, req.GetLength())
	for part := range slices.Chunk(data, 100_000) {
		if err := take(mem.SliceBuffer(part)); err != nil {
			return err
		}
	}
	return err
}

// newHosts makes a file of 16 MiB in blocks of 4 MiB: the first is this worker's, the others belong to worker 2.
func newHosts(t *testing.T) (b *testFills, h *hosts, data []byte) {
	b = newTestFills(t, Options{FillRange: 1 * mib}, blockcache.Options{})
	data = b.put(1, "f", 16*mib)
	h = &hosts{reply: map[int64]func(off, n int64) ([]byte, error){2: func(off, n int64) ([]byte, error) { return data[off : off+n], nil }}}
	b.fills.self, b.fills.neighbours = 1, h
	b.owned(2)
	return b, h, data
}

// owned has the masters say that a worker owns all but the first block.
func (b *testFills) owned(by int64) {
	b.masters.change(1, func(f *clusterpb.FileSource) {
		f.BlockSize, f.Owners = 4*mib, []*clusterpb.BlockOwner{{End: 1, WorkerId: 1}, {End: 4, WorkerId: by}}
	})
}

func (b *testFills) openNear(id int64) *file {
	x := b.open(id)
	x.Near = true
	return x
}

// What others own comes from them, is a near copy, and is asked of the source only by who reads for another worker: that one may
// be the owner, and would wait for itself.
func TestFetchFromOwners(t *testing.T) {
	b, h, data := newHosts(t)
	began, goOn := make(chan struct{}), make(chan struct{})
	send := h.reply[2]
	h.reply[2] = func(off, n int64) ([]byte, error) {
		if off == 4*mib {
			close(began)
			<-goOn
		}
		return send(off, n)
	}
	x := b.openNear(1)
	done := make(chan error, 1)
	go func() { done <- b.fills.ensure(t.Context(), x, 4*mib, 1000, fill.Demand) }()
	<-began
	other := b.open(1)
	if got, err := b.read(t.Context(), other, 4*mib, 5000); err != nil || !bytes.Equal(got, data[4*mib:][:5000]) {
		t.Errorf("another worker gets %d bytes, %v", len(got), err)
	}
	close(goOn)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if err := b.fills.ensure(t.Context(), x, 0, 16*mib, fill.Demand); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(data))
	if n, err := x.Cached.ReadAt(got, 0); err != nil && err != io.EOF || n != len(data) || !bytes.Equal(got, data) {
		t.Errorf("%d bytes are cached, %v", n, err)
	}
	near := ""
	for i := range int64(4) {
		near += fmt.Sprint(b.cache.IsNear(x.Info.ID, i), " ")
	}
	if near != "false false true true " { // block 1 was wanted of this worker, too
		t.Errorf("near copies: %s", near)
	}
	if asked := b.source.asked(); slices.Contains(asked, fmt.Sprintf("f %d+%d", 8*mib, mib)) {
		t.Errorf("the source was asked for %v", asked)
	}
}

// An owner that fails, sends too little, or has another version costs the reader an error or another try, and leaves no byte. Once
// the masters name another one, that is asked.
func TestOwnersInTrouble(t *testing.T) {
	for name, failure := range map[string]func(data []byte) ([]byte, error){
		"killed":  func(data []byte) ([]byte, error) { return data[:200_000], syscall.ECONNRESET },
		"evicted": func([]byte) ([]byte, error) { return nil, syscall.ENODATA },
		"changed": func([]byte) ([]byte, error) { return nil, syscall.ESTALE },
	} {
		t.Run(name, func(t *testing.T) {
			b, h, data := newHosts(t)
			h.reply[3] = h.reply[2]
			h.reply[2] = func(off, n int64) ([]byte, error) { return failure(data[off : off+n]) }
			if err := b.fills.ensure(t.Context(), b.openNear(1), 12*mib, mib, fill.Demand); err == nil {
				t.Error("no error")
			}
			b.owned(3)
			x := b.openNear(1)
			if err := b.fills.ensure(t.Context(), x, 12*mib, mib, fill.Demand); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, mib)
			if n, err := x.Cached.ReadAt(got, 12*mib); err != nil || !bytes.Equal(got[:n], data[12*mib:][:n]) {
				t.Errorf("%d bytes, %v", n, err)
			}
			if len(b.source.asked()) > 0 {
				t.Errorf("the source was asked for %v", b.source.asked())
			}
		})
	}
}

// Another reader that fails costs a reader no byte: the owner sends what is missing.
func TestPeersInTrouble(t *testing.T) {
	for name, failure := range map[string]func(data []byte) ([]byte, error){
		"killed":  func(data []byte) ([]byte, error) { return data[:200_000], syscall.ECONNRESET },
		"evicted": func([]byte) ([]byte, error) { return nil, errNotHeld },
		"silent":  func(data []byte) ([]byte, error) { return data[:1], syscall.ETIMEDOUT },
	} {
		t.Run(name, func(t *testing.T) {
			b, h, data := newHosts(t)
			h.peers = newPeers(2)
			h.peers.choose(3, 1<<24|wire.BlockMask, 8*mib, 8*mib, 0)
			h.reply[3] = func(off, n int64) ([]byte, error) { return failure(data[off : off+n]) }
			x := b.openNear(1)
			if err := b.fills.ensure(t.Context(), x, 12*mib, mib, fill.Demand); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, mib)
			if n, err := x.Cached.ReadAt(got, 12*mib); err != nil || !bytes.Equal(got[:n], data[12*mib:][:n]) {
				t.Errorf("%d bytes, %v", n, err)
			}
			if len(h.asked) != 2 || h.asked[0][:2] != "3:" || h.asked[1][:2] != "2:" || len(b.source.asked()) > 0 {
				t.Errorf("asked were %v, and the source for %v", h.asked, b.source.asked())
			}
		})
	}
}

// Who asks for what others took before is sent to them by turns. Who asks again gets it from the owner, which is worker 1.
func TestChoosePeer(t *testing.T) {
	const piece = pieceSize
	for name, steps := range map[string][]struct {
		worker, off, n, failed int64
		want                   string // worker+bytes
	}{
		"one after the other": {
			{2, 0, piece, 0, "1+8388608"},
			{3, 0, piece, 0, "2+8388608"},
			{4, 0, piece, 0, "3+8388608"},
			{5, 0, piece, 0, "4+8388608"},
			{4, piece, piece, 0, "1+8388608"},
			{3, piece, piece, 0, "4+8388608"},
			{2, piece, piece, 0, "3+8388608"},
		},
		"only what is there": {
			{2, 100, 200, 0, "1+200"},
			{3, 0, 300, 0, "1+300"}, // the first byte is nobody's
			{4, 200, 300, 0, "2+100"},
			{4, 300, 200, 0, "1+200"},
			{5, 250, 250, 0, "3+50"},
		},
		"ranges in a row are one": {
			{2, 0, 100, 0, "1+100"},
			{2, 100, 100, 0, "1+100"},
			{3, 50, 150, 0, "2+150"},
		},
		"not beyond a piece": {
			{2, piece - 10, 30, 0, "1+10"},
			{2, piece, 20, 0, "1+20"},
			{3, piece - 10, 30, 0, "2+10"},
		},
		"asked again": {
			{2, 0, 100, 0, "1+100"},
			{3, 0, 100, 0, "2+100"},
			{2, 0, 100, 0, "1+100"}, // its copy is gone, and worker 3 may be waiting for it
			{3, 10, 90, 0, "1+90"},
		},
		"failed": {
			{2, 0, 100, 0, "1+100"},
			{3, 0, 100, 0, "2+100"},
			{3, 40, 60, 2, "1+60"},
			{4, 50, 50, 0, "3+50"},
			{5, 0, 50, 0, "3+50"}, // not worker 2
			{2, 0, 50, 0, "1+50"}, // it is well again
			{6, 0, 50, 0, "5+50"},
			{7, 0, 10, 0, "6+10"},
			{8, 20, 30, 0, "2+30"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPeers(1)
			for i, s := range steps {
				from, n := p.choose(s.worker, 7, s.off, s.n, s.failed)
				if got := fmt.Sprintf("%d+%d", from, n); got != s.want {
					t.Errorf("step %d: worker %d copies from %s, want %s", i, s.worker, got, s.want)
				}
			}
		})
	}
}

// Many hosts take the same from the owner and from each other.
func TestPeersShareTheWork(t *testing.T) {
	const workers, pieces = 8, 64
	p, sent := newPeers(1), make(map[int64]int)
	for i := range int64(pieces) {
		for w := range int64(workers - 1) {
			asks := 2 + (w+i*5)%(workers-1) // in another order each time
			from, _ := p.choose(asks, 7, i*pieceSize, pieceSize, 0)
			sent[from]++
		}
	}
	for w := range int64(workers) {
		if n := sent[1+w]; n < pieces*3/4 || n > pieces*5/4 {
			t.Errorf("worker %d sends %d pieces of %d", 1+w, n, pieces)
		}
	}
}

// One reader alone has all from the owner, whatever others took before.
func TestAloneWithTheOwner(t *testing.T) {
	p := newPeers(1)
	for i := range int64(2 * aloneAfter) {
		p.choose(2, 7, i*pieceSize, pieceSize, 0)
	}
	for i := range int64(2 * aloneAfter) {
		if from, _ := p.choose(3, 7, i*pieceSize, pieceSize, 0); from != 1 && i > aloneAfter {
			t.Errorf("piece %d comes from worker %d", i, from)
		}
	}
}

// What is remembered is bounded.
func TestPeersForget(t *testing.T) {
	p := newPeers(1)
	for i := range int64(piecesKept + 100) {
		p.choose(2, i, 0, 10, 0)
	}
	if n := len(p.mu.taken); n != piecesKept {
		t.Errorf("%d pieces are noted", n)
	}
	if from, _ := p.choose(3, 5, 0, 10, 0); from != 1 {
		t.Errorf("a file that was forgotten comes from worker %d", from)
	}
}
