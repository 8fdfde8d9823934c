package worker

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"goosefs/internal/wire"
	"goosefs/test/wait"
)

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
