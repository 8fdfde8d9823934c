package worker

import (
	"bytes"
	"net"
	"os"
	"testing"

	"goosefs/test/wait"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

// askPart asks for bytes of a file until they are there, or refused. has is the descriptor that the asker has.
func askPart(t *testing.T, conn *net.UnixConn, has uint64, file, off, n, ahead int64) (*clusterpb.HandoutReply, *os.File) {
	t.Helper()
	for {
		reply, f := askThe(t, conn, &clusterpb.HandoutRequest{
			ClusterId: "one", FileId: file, Worker: "worker:9203", Offset: off, Length: n, Ahead: ahead, Lent: has,
		})
		if !reply.GetLater() {
			return reply, f
		}
	}
}

// Bytes that nobody has are fetched, just those, and are in the descriptor then; with those that will be wanted soon the
// next question finds more.
func TestPartsAreFetched(t *testing.T) {
	s, path := handoutSite(t)
	data := randomBytes(9*mib + 5)
	file := s.put(1, "f", data) | wire.BlockMask
	conn := dialHandouts(t, path)
	reply, f := askPart(t, conn, 0, file, 5*mib, 4096, 0)
	if f == nil || reply.GetReady() != chunk || !reply.GetHere() {
		t.Fatalf("%v", reply)
	}
	if n := s.worker.fills.counts.fromUFS.Load(); n != chunk {
		t.Errorf("%d bytes were fetched for 4096", n)
	}
	same := func(off, n int64) {
		t.Helper()
		got := make([]byte, n)
		if _, err := f.ReadAt(got, off); err != nil || !bytes.Equal(got, data[off:off+n]) {
			t.Errorf("%d bytes from %d on: %v", n, off, err)
		}
	}
	same(5*mib, chunk)
	has := reply.GetLent()
	for off := int64(0); off < int64(len(data)); {
		n := min(mib, int64(len(data))-off, 4*mib-off%(4*mib)) // of one block
		reply, again := askPart(t, conn, has, file, off, n, 8*mib)
		if again != nil || reply.GetLent() != has || reply.GetReady() < n {
			t.Fatalf("at %d: %v", off, reply)
		}
		same(off, reply.GetReady())
		off += reply.GetReady()
	}
	if n := s.worker.fills.counts.fromUFS.Load(); n != int64(len(data)) {
		t.Errorf("%d bytes were fetched of %d", n, len(data))
	}
}

// After a restart what is there is verified, and what is damaged is fetched again.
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
	reply, f := askPart(t, dialHandouts(t, path), 0, block|wire.BlockMask, mib/2, mib, 0)
	if f == nil || reply.GetReady() < mib/2 {
		t.Fatalf("%v", reply)
	}
	got := make([]byte, reply.GetReady())
	if _, err := f.ReadAt(got, mib/2); err != nil || !bytes.Equal(got, data[mib/2:][:len(got)]) {
		t.Error("wrong bytes", err)
	}
	if n := s.worker.fills.counts.fromUFS.Load(); n != mib/2 {
		t.Errorf("%d bytes were fetched", n)
	}
}

// A refusal leaves the asker to a stream.
func TestPartsRefused(t *testing.T) {
	s, path := handoutSite(t)
	file := s.put(1, "f", randomBytes(mib)) | wire.BlockMask
	gone := s.put(2, "gone", randomBytes(mib)) | wire.BlockMask
	s.mem.Put("gone", randomBytes(5)) // another version
	conn := dialHandouts(t, path)
	for what, req := range map[string]*clusterpb.HandoutRequest{
		"another worker's":        {FileId: file, Worker: "other:9203", Length: 1},
		"in front":                {FileId: file, Worker: "worker:9203", Offset: -1, Length: 1},
		"behind the end":          {FileId: file, Worker: "worker:9203", Offset: mib, Length: 1},
		"longer than the file":    {FileId: file, Worker: "worker:9203", Offset: 1, Length: mib},
		"nothing of what is next": {FileId: file, Worker: "worker:9203", Length: 1, Ahead: -1},
		"unknown":                 {FileId: 99<<24 | wire.BlockMask, Worker: "worker:9203", Length: 1},
		"changed at the source":   {FileId: gone, Worker: "worker:9203", Length: 1},
	} {
		req.ClusterId = "one"
		if reply, f := askThe(t, conn, req); f != nil || reply.GetRefused() == "" {
			t.Errorf("%s: %v", what, reply)
		}
	}
}

// A request for cached bytes asks neither the masters nor the source.
func TestCachedOnly(t *testing.T) {
	s, path := handoutSite(t)
	file, conn := s.put(1, "f", randomBytes(2*mib))|wire.BlockMask, dialHandouts(t, path)
	ask := func(off int64) *clusterpb.HandoutReply {
		reply, _ := askThe(t, conn, &clusterpb.HandoutRequest{ClusterId: "one", FileId: file, Worker: "worker:9203", Offset: off, Length: 1, Ahead: mib, CachedOnly: true})
		return reply
	}
	if reply := ask(0); !reply.GetPartial() || s.files.calls() > 0 {
		t.Errorf("a cold file: %v", reply)
	}
	askPart(t, conn, 0, file, 0, 1, 0)
	if hit, miss := ask(0), ask(mib); hit.GetReady() != chunk || !miss.GetPartial() || len(s.source.asked()) != 1 {
		t.Errorf("a hit: %v; a miss: %v; the source was asked for %v", hit, miss, s.source.asked())
	}
}
