package worker

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"goosefs/blockcache"
	"goosefs/blockcache/pack"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/wait"
)

// handoutSite is a site whose worker hands descriptors out, and a connection to it.
func handoutSite(t *testing.T) (s *testWorker, path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "below", "socket")
	s = newTestWorker(t, 1, Options{Socket: path, Cache: blockcache.Options{TrustDisks: true}})
	s.belong("one", "m0:9200")
	s.masters[0].until("the worker is there", func() bool { return s.masters[0].mu.resets > 0 && s.worker.cache.InCluster("one") })
	s.settled()
	return s, path
}

func dialHandouts(t *testing.T, path string) *net.UnixConn {
	t.Helper()
	conn, err := wire.DialHandouts(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// askFor asks for a descriptor of a whole file.
func askFor(t *testing.T, conn *net.UnixConn, cluster string, file int64) (*clusterpb.HandoutReply, *os.File) {
	t.Helper()
	return askThe(t, conn, &clusterpb.HandoutRequest{ClusterId: cluster, FileId: file})
}

// askThe asks anything.
func askThe(t *testing.T, conn *net.UnixConn, req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
	t.Helper()
	if err := wire.SendPacket(conn, req, nil); err != nil {
		t.Fatal(err)
	}
	var reply clusterpb.HandoutReply
	f, err := wire.ReceivePacket(conn, &reply)
	if err != nil {
		t.Fatal(err)
	}
	if f != nil {
		t.Cleanup(func() { f.Close() })
	}
	return &reply, f
}

// A descriptor is of the whole file, and good for as long as it is held, whatever becomes of cache and worker.
func TestHandouts(t *testing.T) {
	s, path := handoutSite(t)
	data := randomBytes(5*mib + 3)
	block := s.put(1, "f", data)
	file := block | wire.BlockMask
	if last := s.masters[0].mu.last; last.GetSocket() != path {
		t.Errorf("the masters are told %q", last.GetSocket())
	}
	conn, c := dialHandouts(t, path), s.client()
	if reply, f := askFor(t, conn, "one", file); f != nil || reply.GetRefused() == "" || reply.GetLater() {
		t.Errorf("of what is not cached: %v", reply)
	}
	if _, _, err := read(t.Context(), c, request(block, 0, mib)); err != nil {
		t.Fatal(err)
	}
	if reply, f := askFor(t, conn, "one", file); f != nil || reply.GetRefused() == "" {
		t.Errorf("of a part: %v", reply)
	}
	for i := range int64(2) {
		if _, _, err := read(t.Context(), c, request(block+i, 0, min(4*mib, 5*mib+3-i*4*mib))); err != nil {
			t.Fatal(err)
		}
	}
	var f *os.File
	wait.Until(t, "a descriptor is handed out", func() bool { _, f = askFor(t, conn, "one", file); return f != nil })
	same := func(what string) {
		t.Helper()
		got, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<30))
		if err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: %d bytes, %v", what, len(got), err)
		}
	}
	same("at first")
	if _, err := f.WriteAt([]byte("x"), 0); err == nil {
		t.Error("it can be written to")
	}
	s.worker.cache.Drop(file)
	same("dropped")
	if reply, again := askFor(t, conn, "one", file); again != nil || reply.GetRefused() == "" {
		t.Errorf("of what was dropped: %v", reply)
	}
	s.stopWorker()
	same("without a worker")
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the socket stays: %v", err)
	}
	if _, err := wire.ReceivePacket(conn, &clusterpb.HandoutReply{}); err == nil {
		t.Error("a connection outlives the worker")
	}
}

// After a restart nothing is handed out that was not verified since; asking for it has it verified.
func TestHandoutsAfterARestart(t *testing.T) {
	s, path := handoutSite(t)
	data := randomBytes(3 * mib)
	block := s.put(1, "f", data)
	if _, _, err := read(t.Context(), s.client(), request(block, 0, 3*mib)); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the block is cached", func() bool { return s.worker.cache.CachedBytes(block|wire.BlockMask) == 3*mib })
	s.stopWorker()
	s.startWorker()
	conn := dialHandouts(t, path)
	reply, f := askFor(t, conn, "one", block|wire.BlockMask)
	if f != nil || !reply.GetLater() {
		t.Errorf("at once: %v", reply)
	}
	wait.Until(t, "the block is verified", func() bool { _, f = askFor(t, conn, "one", block|wire.BlockMask); return f != nil })
	if got, err := io.ReadAll(f); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

// Those of another cluster get nothing, and bad packets end the connection, not the worker.
func TestHandoutsRefused(t *testing.T) {
	s, path := handoutSite(t)
	block := s.put(1, "f", randomBytes(mib))
	if _, _, err := read(t.Context(), s.client(), request(block, 0, mib)); err != nil {
		t.Fatal(err)
	}
	conn := dialHandouts(t, path)
	for _, cluster := range []string{"", "two"} {
		if reply, f := askFor(t, conn, cluster, block|wire.BlockMask); f != nil || !reply.GetForeign() {
			t.Errorf("cluster %q: %v", cluster, reply)
		}
	}
	for _, id := range []int64{0, -1, 1, 99<<24 | wire.BlockMask} {
		if reply, f := askFor(t, conn, "one", id); f != nil || reply.GetRefused() == "" {
			t.Errorf("file %d: %v", id, reply)
		}
	}
	if _, err := conn.Write([]byte{0xff, 0xff}); err != nil {
		t.Fatal(err)
	}
	if _, err := wire.ReceivePacket(conn, &clusterpb.HandoutReply{}); !errors.Is(err, io.EOF) {
		t.Errorf("after garbage: %v", err)
	}
	if reply, _ := askFor(t, dialHandouts(t, path), "two", 1); !reply.GetForeign() {
		t.Errorf("the next connection: %v", reply)
	}
	// No more connections than it bears; others are let in when some have left.
	var all []*net.UnixConn
	for range shortCircuitConns + 8 {
		all = append(all, dialHandouts(t, path))
	}
	for _, c := range all {
		c.Close()
	}
	wait.Until(t, "a connection is accepted again", func() bool {
		c, err := wire.DialHandouts(path)
		if err != nil {
			return false
		}
		defer c.Close()
		if wire.SendPacket(c, &clusterpb.HandoutRequest{FileId: 1}, nil) != nil {
			return false
		}
		_, err = wire.ReceivePacket(c, &clusterpb.HandoutReply{})
		return err == nil
	})
}

// A worker whose socket cannot be made serves all the same.
func TestHandoutsWithoutASocket(t *testing.T) {
	s := newTestWorker(t, 1, Options{Socket: "/proc/none/socket"})
	block := s.put(1, "f", randomBytes(mib))
	if _, _, err := read(t.Context(), s.client(), request(block, 0, mib)); err != nil {
		t.Fatal(err)
	}
	if s.worker.socket() != "" {
		t.Errorf("it says that it listens at %q", s.worker.socket())
	}
}

func TestPacksAreLent(t *testing.T) {
	s, path := handoutSite(t)
	data := randomBytes(300 << 10)
	block := s.put(1, "f", data)
	file, conn := block|wire.BlockMask, dialHandouts(t, path)
	s.cacheRange(block, 0, int64(len(data)))
	reply, _ := askThe(t, conn, &clusterpb.HandoutRequest{ClusterId: "one", FileId: file, Worker: "worker:9203", Length: 4096, ReadsPacks: true})
	id := reply.GetPack()
	if id == 0 || reply.GetHere() {
		t.Fatalf("%v", reply)
	}
	about := func(cluster string, id uint64, open clusterpb.PackRequest_Part) *clusterpb.HandoutRequest {
		return &clusterpb.HandoutRequest{ClusterId: cluster, Pack: &clusterpb.PackRequest{Id: id, Open: open}}
	}
	_, records := askThe(t, conn, about("one", id, clusterpb.PackRequest_RECORDS))
	_, index := askThe(t, conn, about("one", id, clusterpb.PackRequest_INDEX))
	stat, err := index.Stat()
	if err != nil {
		t.Fatal(err)
	}
	reader, err := pack.NewReader(records)
	if err != nil {
		t.Fatal(err)
	}
	at, _ := pack.Lookup(index, stat.Size(), file)
	got := make([]byte, len(data))
	if err := reader.Read(at, file, int64(len(data)), got, 0); err != nil || !bytes.Equal(got, data) {
		t.Errorf("from the pack: %v", err)
	}
	if _, err := records.WriteAt([]byte{1}, 0); err == nil {
		t.Error("the pack can be written")
	}
	for what, req := range map[string]*clusterpb.HandoutRequest{
		"another cluster": about("two", id, clusterpb.PackRequest_RECORDS),
		"another pack":    about("one", id+1, clusterpb.PackRequest_INDEX),
		"no pack":         about("one", 0, clusterpb.PackRequest_NONE),
	} {
		if reply, f := askThe(t, conn, req); f != nil || reply.GetPack() != 0 || reply.GetRefused() == "" {
			t.Errorf("%s: %v", what, reply)
		}
	}
}

// Direct reads and official clients expect the bytes at the start of a file.
func TestThoseWhoReadNoPacksGetAFile(t *testing.T) {
	s, path := handoutSite(t)
	conn, data := dialHandouts(t, path), randomBytes(100<<10)
	for i, open := range []func(block int64) io.Reader{
		func(block int64) io.Reader {
			_, f := askPart(t, conn, 0, block|wire.BlockMask, 0, 1)
			return f
		},
		func(block int64) io.Reader {
			_, f := askFor(t, conn, "one", block|wire.BlockMask)
			return f
		},
		func(block int64) io.Reader {
			f, _, _, err := s.worker.openBlockFile(t.Context(), block, false)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { f.Close() })
			return f
		},
	} {
		block := s.put(int64(i+1), string(rune('a'+i)), data)
		s.cacheRange(block, 0, int64(len(data)))
		reply, _ := askThe(t, conn, &clusterpb.HandoutRequest{ClusterId: "one", FileId: block | wire.BlockMask, Worker: "worker:9203", Length: 1, ReadsPacks: true})
		if got, err := io.ReadAll(open(block)); reply.GetPack() == 0 || err != nil || !bytes.Equal(got, data) {
			t.Errorf("way %d: %d bytes, %v; before: %v", i, len(got), err, reply)
		}
	}
}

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
