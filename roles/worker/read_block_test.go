package worker

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/roles/worker/fill"
	"goosefs/test/wait"

	"google.golang.org/protobuf/proto"
)

func randomBytes(n int64) []byte {
	data := make([]byte, n)
	rand.Read(data)
	return data
}

func request(block, off, n int64) *pb.ReadRequest {
	return &pb.ReadRequest{BlockId: &block, Offset: &off, Length: &n}
}

// Every way to ask for bytes gives just those bytes, cold and warm.
func TestReadBlock(t *testing.T) { synctest.Test(t, testReadBlock) }

func testReadBlock(t *testing.T) {
	s := newTestWorker(t, 1, Options{FillRange: mib})
	data := randomBytes(9*mib + 5)
	block := s.put(1, "f", data) // three blocks of 4 MiB
	empty := s.put(2, "empty", nil)
	c := s.client()
	for _, r := range []struct {
		name                   string
		block, off, n          int64
		chunk                  int64
		exact, prefetch, store bool
		want                   []byte
	}{
		{name: "a whole block", block: block, n: 4 * mib, want: data[:4*mib]},
		{name: "the last, short one", block: block + 2, n: mib + 5, want: data[8*mib:]},
		{name: "its last byte", block: block + 2, off: mib + 4, n: 1, want: data[len(data)-1:]},
		{name: "nothing", block: block, off: 7, want: nil},
		{name: "nothing at its end", block: block, off: 4 * mib, want: nil},
		{name: "some in the middle", block: block + 1, off: 100, n: 200_000, exact: true, want: data[4*mib+100:][:200_000]},
		{name: "with read-ahead", block: block + 1, off: mib, n: mib, prefetch: true, want: data[5*mib : 6*mib]},
		{name: "in small messages", block: block, off: 1, n: 1000, chunk: 300, want: data[1:1001]},
		{name: "in messages of a size that is none", block: block, n: 3 * mib, chunk: -1, want: data[:3*mib]},
		{name: "in messages larger than allowed", block: block, n: 3 * mib, chunk: math.MaxInt64, want: data[:3*mib]},
		{name: "an empty file", block: empty, want: nil},
	} {
		for _, when := range []string{"cold", "warm"} {
			req := request(r.block, r.off, r.n)
			req.ChunkSize = &r.chunk
			req.PositionShort = &r.exact
			if r.prefetch {
				req.PrefetchWindow = proto.Int32(8)
			}
			got, frames, err := read(t.Context(), c, req)
			if err != nil || !bytes.Equal(got, r.want) {
				t.Errorf("%s, %s: %d bytes, %v", r.name, when, len(got), err)
			}
			if r.chunk == 300 && frames != 4 {
				t.Errorf("%s: %d messages", r.name, frames)
			}
		}
		s.worker.cache.Drop(block | wire.BlockMask)
	}
}

// A range that goes past the end of its block ends there: with a block that was fetched, and with one that a client wrote.
func TestReadPastTheEndOfABlock(t *testing.T) { synctest.Test(t, testReadPastTheEndOfABlock) }

func testReadPastTheEndOfABlock(t *testing.T) {
	s := newTestWorker(t, 1, Options{})
	data := randomBytes(5 * mib)
	fetched := s.put(1, "f", data)
	written := wire.BlockID(7<<24|wire.BlockMask, 0)
	w, err := s.worker.cache.Create(written, mib, true)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(data[:mib]); err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(); err != nil {
		t.Fatal(err)
	}
	for _, r := range []struct {
		name   string
		req    *pb.ReadRequest
		at, to int64 // in data
	}{
		{"a byte too many", request(fetched, 0, 4*mib+1), 0, 4 * mib},
		{"from within, all that a length can say", request(fetched, 1, math.MaxInt64), 1, 4 * mib},
		{"the short last block", request(fetched+1, 1, 4*mib), 4*mib + 1, 5 * mib},
		{"from the end on", request(fetched, 4*mib, 1), 0, 0},
		{"from behind the end", request(fetched, 5*mib, 1), 0, 0},
		{"a sum that overflows", request(fetched, math.MaxInt64, math.MaxInt64), 0, 0},
		{"a written block", request(written, 100, 4*mib), 100, mib},
		{"a written block from its end on", request(written, mib, 4*mib), 0, 0},
		{"a written block from behind its end", request(written, math.MaxInt64, math.MaxInt64), 0, 0},
	} {
		got, _, err := read(t.Context(), s.client(), r.req)
		if err != nil || !bytes.Equal(got, data[r.at:r.to]) {
			t.Errorf("%s: %d of %d bytes, %v", r.name, len(got), r.to-r.at, err)
		}
	}
}

// Requests that no honest client sends.
func TestHostileRequests(t *testing.T) {
	s := newTestWorker(t, 1, Options{})
	block := s.put(1, "f", randomBytes(5*mib))
	c := s.client()
	for _, r := range []struct {
		name  string
		req   *pb.ReadRequest
		errno syscall.Errno
	}{
		{"nothing at all", &pb.ReadRequest{}, syscall.EINVAL},
		{"block 0", request(0, 0, 1), syscall.EINVAL},
		{"a negative block", request(-5, 0, 1), syscall.EINVAL},
		{"a negative offset", request(block, -1, 1), syscall.EINVAL},
		{"a negative length", request(block, 0, -1), syscall.EINVAL},
		{"the most negative of all", request(block, math.MinInt64, math.MinInt64), syscall.EINVAL},
		{"a block behind the last", request(block+2, 0, 1), syscall.ERANGE},
		{"the last id of the file", request(block|wire.BlockMask, 0, 1), syscall.ERANGE},
		{"a file nobody knows", request(9999999999, 0, 1), syscall.ESTALE},
		{"the last block of all", request(math.MaxInt64, 0, 1), syscall.ESTALE},
	} {
		t.Run(r.name, func(t *testing.T) {
			data, _, err := read(t.Context(), c, r.req)
			mustFail(t, err, r.errno)
			if len(data) > 0 {
				t.Errorf("and %d bytes came", len(data))
			}
			if _, err := c.SyncCache(t.Context(), &pb.SyncCacheRequest{BlockId: r.req.BlockId, Offset: r.req.Offset, Length: proto.Int64(max(1, r.req.GetLength()))}); err == nil && r.errno != syscall.EINVAL {
				t.Error("but it can be cached")
			}
		})
	}
	// Lengths and places that clients give are not believed.
	req := request(block, 0, 4*mib)
	req.OpenUfsBlockOptions = &pb.OpenUfsBlockOptions{UfsPath: proto.String("file:///etc/passwd"), FileLength: proto.Int64(1 << 50), BlockSize: proto.Int64(1), OffsetInFile: proto.Int64(-9)}
	if data, _, err := read(t.Context(), c, req); err != nil || int64(len(data)) != 4*mib {
		t.Errorf("%d bytes, %v", len(data), err)
	}
	stream, err := c.ReadBlock(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	stream.CloseSend()
	_, err = stream.Recv()
	mustFail(t, wire.FromStatus("read", "", err), syscall.EINVAL)
}

// A client that acknowledges every message, and thousands of times, is served like any other.
func TestAcknowledgements(t *testing.T) { synctest.Test(t, testAcknowledgements) }

func testAcknowledgements(t *testing.T) {
	s := newTestWorker(t, 1, Options{})
	data := randomBytes(4 * mib)
	block := s.put(1, "f", data)
	stream, err := s.client().ReadBlock(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	req := request(block, 0, 4*mib)
	req.ChunkSize = proto.Int64(64 << 10)
	if err := stream.Send(req); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Header(); err != nil {
		t.Fatal(err)
	}
	var got []byte
	for int64(len(got)) < 4*mib {
		resp, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, resp.GetChunk().GetData()...)
		for range 100 {
			if err := stream.Send(&pb.ReadRequest{OffsetReceived: proto.Int64(int64(len(got)))}); err != nil && err != io.EOF {
				t.Fatal(err)
			}
		}
	}
	if !bytes.Equal(got, data) {
		t.Error("wrong bytes")
	}
	if _, err := stream.Recv(); err != io.EOF {
		t.Error(err)
	}
}

// A client that goes away once it has enough costs nothing but what was under way, which is kept.
func TestClientLeaves(t *testing.T) { synctest.Test(t, testClientLeaves) }

func testClientLeaves(t *testing.T) {
	s := newTestWorker(t, 1, Options{FillRange: mib})
	block := s.put(1, "f", randomBytes(4*mib))
	ctx, cancel := context.WithCancel(t.Context())
	stream, err := s.client().ReadBlock(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Send(request(block, 0, 4*mib)); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	}
	cancel()
	wait.Until(t, "the block is cached", func() bool { return s.worker.cache.CachedBytes(block|wire.BlockMask) >= mib })
	s.stopWorker() // does not wait for the client
}

// While a source is slow, the client hears that the worker is well. A worker that stops says so in a way that has the
// client ask another.
func TestHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestWorker(t, 1, Options{UFSWait: 25 * time.Second})
		block := s.put(1, "f", randomBytes(mib))
		s.source.UFS = hung{s.mem}
		stream, err := s.client().ReadBlock(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.Send(request(block, 0, mib)); err != nil {
			t.Fatal(err)
		}
		began, beats := time.Now(), 0
		for {
			resp, err := stream.Recv()
			if err != nil {
				mustFail(t, wire.FromStatus("read", "", err), syscall.EIO, "hung:/f")
				break
			}
			if len(resp.GetChunk().GetData()) > 0 {
				t.Fatal("bytes out of nowhere")
			}
			beats++
		}
		if took := time.Since(began); took > 26*time.Second || beats < int(24*time.Second/fill.Heartbeat) || beats > int(25*time.Second/fill.Heartbeat) {
			t.Errorf("%d heartbeats in %v", beats, took)
		}
	})
}

// What is cached is read while no master answers; what is not fails in time, and works again with the masters.
func TestNoMasters(t *testing.T) { synctest.Test(t, testNoMasters) }

func testNoMasters(t *testing.T) {
	s := newTestWorker(t, 1, Options{})
	data := randomBytes(2 * mib)
	block := s.put(1, "f", data)
	c := s.client()
	if _, _, err := read(t.Context(), c, request(block, 0, mib)); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the block is cached", func() bool { return s.worker.cache.CachedBytes(block|wire.BlockMask) == mib })
	s.stopWorker()
	s.masters[0].stop()
	s.startWorker() // knows of the file only what its disk says
	c = s.client()  // the old one may not have seen yet that its connection is closed
	if got, _, err := read(t.Context(), c, request(block, 0, mib)); err != nil || !bytes.Equal(got, data[:mib]) {
		t.Fatal(err)
	}
	_, _, err := read(t.Context(), c, request(block, 0, 2*mib))
	mustFail(t, err, syscall.ETIMEDOUT, "cannot ask where file")
	s.masters[0].start()
	if got, _, err := read(t.Context(), c, request(block, 0, 2*mib)); err != nil || !bytes.Equal(got, data) {
		t.Fatal(err)
	}
}

// A client may want its bytes not to be kept.
func TestNoCache(t *testing.T) { synctest.Test(t, testNoCache) }

func testNoCache(t *testing.T) {
	s := newTestWorker(t, 1, Options{})
	data := randomBytes(mib)
	block := s.put(1, "f", data)
	req := request(block, 0, mib)
	req.OpenUfsBlockOptions = &pb.OpenUfsBlockOptions{NoCache: proto.Bool(true)}
	if got, _, err := read(t.Context(), s.client(), req); err != nil || !bytes.Equal(got, data) {
		t.Fatal(err)
	}
	if n := s.worker.cache.CachedBytes(block | wire.BlockMask); n != 0 {
		t.Errorf("%d bytes are kept", n)
	}
}

// Other workers get what is here, or just comes, and nothing is fetched for them. A damaged byte is not here.
func TestReadHeld(t *testing.T) { synctest.Test(t, testReadHeld) }

func testReadHeld(t *testing.T) {
	s := newTestWorker(t, 1, Options{FillRange: mib})
	data := randomBytes(9 * mib)
	block := s.put(1, "f", data)
	c := s.client()
	if _, _, err := read(wire.OnlyHeld(t.Context()), c, request(block, 0, 1000)); err == nil {
		t.Error("a file that nobody has read is here")
	}
	if _, _, err := read(t.Context(), c, request(block+1, 0, 2*mib)); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the block is cached", func() bool { return s.worker.cache.CachedBytes(block|wire.BlockMask) == 2*mib })
	wait.Until(t, "the fetch ends", func() bool { // until then the bytes come from memory, whatever the disk has
		return s.worker.fills.Flights() == 0
	})
	asked := fmt.Sprint(s.source.asked())
	got, _, err := read(wire.OnlyHeld(t.Context()), c, request(block+1, 1000, mib))
	if err != nil || !bytes.Equal(got, data[4*mib+1000:][:mib]) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	got, _, err = read(wire.OnlyHeld(t.Context()), c, request(block+1, mib, 2*mib))
	if !bytes.Equal(got, data[5*mib:6*mib]) {
		t.Errorf("%d bytes of %d that are here", len(got), mib)
	}
	mustFail(t, err, syscall.ENODATA)

	found, err := filepath.Glob(filepath.Join(s.dir, "tier", "blocks", "*", fmt.Sprint(block|wire.BlockMask)))
	if err != nil || len(found) != 1 {
		t.Fatal(found, err)
	}
	f, err := os.OpenFile(found[0], os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte("damage"), 4*mib+1000); err != nil {
		t.Fatal(err)
	}
	got, _, err = read(wire.OnlyHeld(t.Context()), c, request(block+1, 0, mib))
	mustFail(t, err, syscall.ENODATA)
	if !bytes.Equal(got, data[4*mib:][:len(got)]) {
		t.Error("damaged bytes are sent")
	}
	if now := fmt.Sprint(s.source.asked()); now != asked {
		t.Errorf("the source was asked for %s, before for %s", now, asked)
	}
}
