package mount

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// crowd is clients on many hosts that read one file at once. between is called when each has read a third of it. An error that is
// allowed may end a reader.
func crowd(t *testing.T, c *rolestest.Cluster, path string, data []byte, allowed error, between func()) {
	var readers, third sync.WaitGroup
	third.Add(len(c.Workers))
	goOn := make(chan struct{})
	for host := range c.Workers {
		f := c.ClientOn(host)
		readers.Go(func() {
			err := readAsMany(t.Context(), f, path, data, func() {
				third.Done()
				<-goOn
			})
			if err != nil && (allowed == nil || !errors.Is(err, allowed)) {
				t.Errorf("host %d: %v", host, err)
			}
		})
	}
	third.Wait()
	between()
	close(goOn)
	readers.Wait()
}

func readAsMany(ctx context.Context, f *client.FS, path string, data []byte, between func()) error {
	x, err := f.Open(ctx, path)
	if err != nil {
		between()
		return err
	}
	defer x.Close()
	buf := make([]byte, 256<<10)
	for off := 0; off < len(data); off += len(buf) {
		if before := len(data) / 3; off <= before && before < off+len(buf) {
			between()
		}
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

// Many hosts that read a new file at once cost the source its size once. Its owner sends it about once, too: they have the
// rest from each other.
func TestManyHostsReadOneFile(t *testing.T) {
	const hosts = 8
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: hosts, BlockSize: 4 << 20})
	data := randomBytes(80, 12<<20+345)
	write(t, c, "f", data)
	crowd(t, c, "/f", data, nil, func() {})
	f := c.Client()
	wait.Until(t, "the workers tell what they fetched", func() bool { return fetched(t, f) >= int64(len(data)) })
	if n := fetched(t, f); n != int64(len(data)) {
		t.Errorf("%d bytes came from the source, of a file of %d", n, len(data))
	}
	owner := stat(t, f, "/f").Blocks[0].Locations[0].Host
	for from := range hosts {
		var sent int64
		for to := range hosts {
			sent += c.Net.Sent(rolestest.WorkerName(from), rolestest.WorkerName(to))
		}
		t.Logf("worker %d sent the file %.2f times", from, float64(sent)/float64(len(data)))
		if rolestest.WorkerName(from) == owner && sent > int64(2*len(data)) {
			t.Errorf("the owner sent %d bytes of a file of %d", sent, len(data))
		}
	}
}

// What befalls readers that others read from, or the file, costs these no byte.
func TestManyHostsInTrouble(t *testing.T) {
	need.Long(t, "uses much processor time")
	data, next := randomBytes(81, 12<<20+345), randomBytes(82, 12<<20+345)
	for _, trouble := range []struct {
		name    string
		allowed error
		happens func(t *testing.T, c *rolestest.Cluster, f *client.FS)
	}{
		{"two readers' workers die", nil, func(t *testing.T, c *rolestest.Cluster, f *client.FS) {
			owner := stat(t, f, "/f").Blocks[0].Locations[0].Host
			gone := 0
			for i := range c.Workers {
				if rolestest.WorkerName(i) != owner && gone < 2 {
					c.StopWorker(i)
					gone++
				}
			}
		}},
		{"all copies are freed", nil, func(t *testing.T, c *rolestest.Cluster, f *client.FS) {
			if err := f.Free(t.Context(), "/f", false); err != nil {
				t.Error(err)
			}
		}},
		{"the source changes", syscall.ESTALE, func(t *testing.T, c *rolestest.Cluster, f *client.FS) {
			write(t, c, "f", next)
			if _, err := f.Stat(t.Context(), "/f", client.StatOptions{Sync: true}); err != nil {
				t.Error(err)
			}
		}},
	} {
		t.Run(trouble.name, func(t *testing.T) {
			c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 5, BlockSize: 4 << 20})
			write(t, c, "f", data)
			crowd(t, c, "/f", data, trouble.allowed, func() { trouble.happens(t, c, c.Client()) })
		})
	}
}

// A reader's copy that was damaged reaches no other host.
func TestDamagedCopyIsNotPassedOn(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 4, BlockSize: 4 << 20})
	data := randomBytes(83, 12<<20+345)
	write(t, c, "f", data)
	f := c.Client()
	owner := stat(t, f, "/f").Blocks[0].Locations[0].Host
	first := 0
	if owner == rolestest.WorkerName(first) {
		first = 1
	}
	if err := readAsMany(t.Context(), c.ClientOn(first), "/f", data, func() {}); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the copy is whole", func() bool {
		info := stat(t, f, "/f")
		return nearBytes(info)[rolestest.WorkerName(first)] == info.Length
	})
	copies, err := filepath.Glob(filepath.Join(c.Dir(), rolestest.WorkerName(first), "blocks", "*", fmt.Sprint(stat(t, f, "/f").ID)))
	if err != nil || len(copies) != 1 {
		t.Fatal(copies, err)
	}
	if err := damages["overwritten"](copies[0]); err != nil {
		t.Fatal(err)
	}
	for host := range c.Workers {
		if host == first {
			continue
		}
		if err := readAsMany(t.Context(), c.ClientOn(host), "/f", data, func() {}); err != nil {
			t.Errorf("host %d: %v", host, err)
		}
	}
}
