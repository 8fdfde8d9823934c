package worker

import (
	"bytes"
	"net"
	"os"
	"testing"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/wait"
)

// askPart asks for bytes of a file. has is the descriptor that the asker has.
func askPart(t *testing.T, conn *net.UnixConn, has uint64, file, off, n int64) (*clusterpb.HandoutReply, *os.File) {
	t.Helper()
	return askThe(t, conn, &clusterpb.HandoutRequest{ClusterId: "one", FileId: file, Worker: "worker:9203", Offset: off, Length: n, Lent: has})
}

// cacheRange has the worker fetch a range of a block.
func (s *testWorker) cacheRange(block, off, n int64) {
	s.t.Helper()
	if _, _, err := read(s.t.Context(), s.client(), request(block, off, n)); err != nil {
		s.t.Fatal(err)
	}
	s.fetchedAfter()
}

// One descriptor serves all ranges of a file, also those that are cached later.
func TestPartsShareADescriptor(t *testing.T) {
	s, path := handoutSite(t)
	data := randomBytes(3 * mib)
	block := s.put(1, "f", data)
	conn := dialHandouts(t, path)
	s.cacheRange(block, 2*mib, chunk)
	first, f := askPart(t, conn, 0, block|wire.BlockMask, 2*mib, 4096)
	if f == nil || first.GetReady() != chunk || !first.GetHere() {
		t.Fatalf("%v", first)
	}
	s.cacheRange(block, 0, mib)
	second, again := askPart(t, conn, first.GetLent(), block|wire.BlockMask, 0, 4096)
	if again != nil || second.GetLent() != first.GetLent() || second.GetReady() != mib {
		t.Fatalf("%v", second)
	}
	for off, n := range map[int64]int64{0: mib, 2 * mib: chunk} {
		got := make([]byte, n)
		if _, err := f.ReadAt(got, off); err != nil || !bytes.Equal(got, data[off:off+n]) {
			t.Errorf("%d bytes from %d on: %v", n, off, err)
		}
	}
}

// After a restart what is there is verified, and not fetched again.
func TestPartsAfterARestart(t *testing.T) {
	s, path := handoutSite(t)
	data := randomBytes(2 * mib)
	block := s.put(1, "f", data)
	if _, _, err := read(t.Context(), s.client(), request(block, 0, mib)); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the block is cached", func() bool { return s.worker.cache.CachedBytes(block|wire.BlockMask) == mib })
	s.stopWorker()
	s.startWorker()
	reply, f := askPart(t, dialHandouts(t, path), 0, block|wire.BlockMask, mib/2, mib/2)
	if f == nil || reply.GetReady() < mib/2 {
		t.Fatalf("%v", reply)
	}
	got := make([]byte, reply.GetReady())
	if _, err := f.ReadAt(got, mib/2); err != nil || !bytes.Equal(got, data[mib/2:][:len(got)]) {
		t.Error("wrong bytes", err)
	}
	if n := s.worker.fills.counts.fromUFS.Load(); n != 0 {
		t.Errorf("%d bytes were fetched", n)
	}
}

// A refusal leaves the asker to a stream.
func TestPartsRefused(t *testing.T) {
	s, path := handoutSite(t)
	block := s.put(1, "f", randomBytes(mib))
	s.cacheRange(block, 0, mib)
	file := block | wire.BlockMask
	conn := dialHandouts(t, path)
	for what, req := range map[string]*clusterpb.HandoutRequest{
		"another worker's":     {FileId: file, Worker: "other:9203", Length: 1},
		"in front":             {FileId: file, Worker: "worker:9203", Offset: -1, Length: 1},
		"behind the end":       {FileId: file, Worker: "worker:9203", Offset: mib, Length: 1},
		"longer than the file": {FileId: file, Worker: "worker:9203", Offset: 1, Length: mib},
	} {
		req.ClusterId = "one"
		if reply, f := askThe(t, conn, req); f != nil || reply.GetRefused() == "" {
			t.Errorf("%s: %v", what, reply)
		}
	}
}

// A request for bytes that are not cached asks neither the masters nor the source.
func TestPartsAreNotFetched(t *testing.T) {
	s, path := handoutSite(t)
	block, conn := s.put(1, "f", randomBytes(2*mib)), dialHandouts(t, path)
	ask := func(off int64) *clusterpb.HandoutReply {
		reply, _ := askPart(t, conn, 0, block|wire.BlockMask, off, 1)
		return reply
	}
	if reply := ask(0); !reply.GetPartial() || s.files.calls() > 0 {
		t.Errorf("a cold file: %v", reply)
	}
	s.cacheRange(block, 0, chunk)
	if hit, miss := ask(0), ask(mib); hit.GetReady() != chunk || !miss.GetPartial() || len(s.source.asked()) != 1 {
		t.Errorf("a hit: %v; a miss: %v; the source was asked for %v", hit, miss, s.source.asked())
	}
}
