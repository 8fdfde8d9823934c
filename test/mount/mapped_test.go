package mount

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// Of a file that is mapped, all comes to the host where it is read, also what another one owns: what the kernel asks for at
// page faults are large reads here and there.
func TestMappedFileIsFetchedWhole(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: 4 << 20, StripeSize: 8 << 20})
	data := randomBytes(90, 24<<20)
	write(t, c, "model", data)
	f := c.ClientOn(1)
	if err := jump(t.Context(), f, "/model", data, func() {}); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "all of it is cached, and near", func() bool {
		info := stat(t, f, "/model")
		var here int64
		for _, b := range info.Blocks {
			for _, l := range b.Locations {
				if l.Host == rolestest.WorkerName(1) && l.Cached() {
					here += b.Length
				}
			}
		}
		return info.Percent == 100 && here == info.Length
	})
	if got := fetched(t, f); got != int64(len(data)) {
		t.Errorf("%d bytes came from the source, of a file of %d", got, len(data))
	}
}

// jump reads here and there, as a program that maps a file. between is called when blocks are being fetched.
func jump(ctx context.Context, f *client.FS, path string, data []byte, between func()) error {
	x, err := f.Open(ctx, path)
	if err != nil {
		return err
	}
	defer x.Close()
	buf := make([]byte, 1<<20)
	for i, mib := range []int{13, 2, 21, 6, 10, 17, 4, 15, 0, 23, 8, 19, 12} {
		if i == 4 {
			between()
		}
		off := mib<<20 | 4096
		want := data[off:min(len(data), off+len(buf))]
		if n, err := x.ReadAt(ctx, buf[:len(want)], int64(off)); n < len(want) {
			return fmt.Errorf("%d of %d bytes from %d on: %w", n, len(want), off, err)
		}
		if !bytes.Equal(buf[:len(want)], want) {
			return fmt.Errorf("other bytes from %d on", off)
		}
	}
	return nil
}

// What happens while a mapped file is fetched costs its reader no byte. A version that is gone is an error.
func TestMappedFileInTrouble(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 3, BlockSize: 4 << 20, StripeSize: 8 << 20})
	f := c.ClientOn(1)
	for i, trouble := range []struct {
		name    string
		allowed error
		happens func(name string)
	}{
		{"a worker dies", nil, func(string) { c.StopWorker(0) }},
		{"all copies are freed", nil, func(name string) {
			if err := f.Free(t.Context(), "/"+name, false); err != nil {
				t.Error(err)
			}
		}},
		{"the source changes", syscall.ESTALE, func(name string) { write(t, c, name, randomBytes(99, 24<<20)) }},
	} {
		name, data := fmt.Sprint("model", i), randomBytes(uint64(91+i), 24<<20)
		write(t, c, name, data)
		err := jump(t.Context(), f, "/"+name, data, func() { trouble.happens(name) })
		if err != nil && (trouble.allowed == nil || !errors.Is(err, trouble.allowed)) {
			t.Errorf("%s: %v", trouble.name, err)
		}
	}
}
