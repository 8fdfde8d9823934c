package worker

import (
	"bytes"
	"io"
	"testing"

	"goosefs/blockcache/pack"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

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
