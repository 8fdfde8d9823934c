package mount

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// threeHosts is a cluster of three workers, each on a host of its own, where files are spread in stripes of a MiB.
func threeHosts(t *testing.T, o rolestest.Options) *rolestest.Cluster {
	o.Masters, o.Workers, o.BlockSize, o.StripeSize = 1, 3, 1<<20, 1<<20
	return rolestest.Start(t, o)
}

// fetched is how many bytes came from the source, once the workers have told.
func fetched(t *testing.T, f *client.FS) (bytes int64) {
	t.Helper()
	workers, err := f.Workers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range workers {
		bytes += w.FromUFS
	}
	return bytes
}

func stat(t *testing.T, f *client.FS, path string) client.Info {
	t.Helper()
	info, err := f.Stat(t.Context(), path, client.StatOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// nearBytes are those of near copies, by worker.
func nearBytes(info client.Info) map[string]int64 {
	bytes := make(map[string]int64)
	for _, b := range info.Blocks {
		for _, l := range b.Locations {
			if l.Near {
				bytes[l.Host] += b.Length
			}
		}
	}
	return bytes
}

// On each host a file is read directly from the second time on, and it comes from the source once.
func TestSecondReadIsDirectOnAnyHost(t *testing.T) {
	need.Root(t) // for passthrough
	c := threeHosts(t, rolestest.Options{ReadOnly: true, TrustDisks: true})
	data := randomBytes(40, 12<<20+345)
	small := data[:5000]
	write(t, c, "f", data)
	write(t, c, "small", small)
	var f *client.FS
	for host := range 3 {
		f = c.ClientOn(host)
		dir, m := showAs(t, f, fuse.Options{Passthrough: 1})
		readOnce(t, dir+"/f", data)
		readOnce(t, dir+"/small", small)
		reads := m.Stats().Reads
		same(t, fmt.Sprintf("on host %d", host), direct(t, m, dir+"/f"), data)
		same(t, fmt.Sprintf("small, on host %d", host), direct(t, m, dir+"/small"), small)
		if m.Stats().Reads != reads {
			t.Errorf("host %d: reads reach the mount", host)
		}
	}
	all := int64(len(data) + len(small))
	wait.Until(t, "the workers tell what they fetched", func() bool { return fetched(t, f) >= all })
	if n := fetched(t, f); n != all {
		t.Errorf("%d bytes came from the source, of files with %d", n, all)
	}
	wait.Until(t, "the masters know the near copies", func() bool {
		info := stat(t, f, "/f")
		near := nearBytes(info)
		return info.Percent == 100 && near["worker-0"]+near["worker-1"]+near["worker-2"] >= 2*info.Length
	})
}

// Near copies make nothing go that a worker owns. What has no room for one is read from its owner.
func TestNearCopyWithoutRoom(t *testing.T) {
	need.Long(t, "uses much processor time")
	const size = 32 << 20 // workers have random ids: of fewer stripes, one may own more than it can hold
	c := threeHosts(t, rolestest.Options{Quota: 2 * size})
	f := c.ClientOn(0)
	dir, _ := show(t, f)
	for i := range 3 { // so much that each worker is half full of its own
		data := randomBytes(uint64(50+i), size)
		name := fmt.Sprintf("f%d", i)
		write(t, c, name, data)
		if err := f.Load(t.Context(), stat(t, f, "/"+name), nil); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the masters know that it is cached", func() bool { return stat(t, f, "/"+name).Percent == 100 })
	}
	for range 2 {
		for i := range 3 {
			readOnce(t, filepath.Join(dir, fmt.Sprintf("f%d", i)), randomBytes(uint64(50+i), size))
		}
	}
	for i := range 3 {
		if info := stat(t, f, fmt.Sprintf("/f%d", i)); info.Percent != 100 {
			t.Errorf("only %d%% of %s are left", info.Percent, info.Path)
		}
	}
}

// copyNear reads a file until the worker on the client's host has all of it. One pass may not do: a read that fails there goes to
// another worker, and the kernel does not ask for those pages again.
func copyNear(t *testing.T, f *client.FS, path string) {
	t.Helper()
	wait.Until(t, path+" has a whole copy on this host", func() bool {
		info := stat(t, f, path)
		file := f.OpenInfo(info)
		defer file.Close()
		_, err := file.ReadAt(t.Context(), make([]byte, info.Length), 0)
		check(t, err)
		return f.Directly(t.Context(), info) == nil
	})
}

// Whatever happens to the owners, the copy and the source, readers get the bytes of the version that they opened.
func TestNearCopyInTrouble(t *testing.T) {
	need.Root(t) // for passthrough
	c := threeHosts(t, rolestest.Options{})
	f := c.ClientOn(1)
	dir, m := show(t, f)
	data, next := randomBytes(60, 9<<20+1), randomBytes(61, 9<<20+1)
	write(t, c, "f", data)
	copyNear(t, f, "/f")

	// The copy is damaged while its worker is away.
	path := filepath.Join(c.Dir(), rolestest.WorkerName(1), "blocks", "*", fmt.Sprint(stat(t, f, "/f").ID))
	found, err := filepath.Glob(path)
	if err != nil || len(found) != 1 {
		t.Fatal(found, err)
	}
	c.StopWorker(1)
	readOnce(t, dir+"/f", data) // from the owners
	if err := damages["overwritten"](found[0]); err != nil {
		t.Fatal(err)
	}
	c.StartWorker(1)
	c.WaitForWorkers(3)
	for range 5 {
		readOnce(t, dir+"/f", data)
	}
	copyNear(t, f, "/f")
	same(t, "repaired", direct(t, m, dir+"/f"), data)

	// The source has another version.
	held := direct(t, m, dir+"/f")
	write(t, c, "f", next)
	old := stat(t, f, "/f").ID
	wait.Until(t, "the new version is seen", func() bool {
		info, err := f.Stat(t.Context(), "/f", client.StatOptions{Sync: true})
		return err == nil && info.ID != old
	})
	same(t, "the old version", held, data)
	wait.Until(t, "the new version is opened", func() bool {
		p, err := os.ReadFile(dir + "/f")
		return err == nil && string(p) == string(next)
	})
	copyNear(t, f, "/f")
	same(t, "the new version, directly", direct(t, m, dir+"/f"), next)

	// All copies are freed while it is open.
	freed := direct(t, m, dir+"/f")
	if err := f.Free(t.Context(), "/f", false); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the near copy is freed", func() bool { return len(nearBytes(stat(t, f, "/f"))) == 0 })
	same(t, "freed", freed, next)

	// An owner goes while it is read from. It stays away, or the others would free what they have fetched in its place.
	write(t, c, "g", data)
	g := open(t, dir+"/g")
	got := make([]byte, 2<<20)
	if _, err := g.ReadAt(got, 0); err != nil {
		t.Fatal(err)
	}
	c.StopWorker(0)
	same(t, "without an owner", g, data)
	g.Close()
	copyNear(t, f, "/g")
	same(t, "directly", direct(t, m, dir+"/g"), data)
}

// Several workers on one host are one place: a file lies in one of them, and there is no second copy.
func TestWorkersOfOneHost(t *testing.T) {
	need.Root(t) // for passthrough
	c := threeHosts(t, rolestest.Options{OneHost: true})
	f := c.ClientOn(0)
	dir, m := show(t, f)
	data := randomBytes(70, 12<<20)
	write(t, c, "f", data)
	readOnce(t, dir+"/f", data)
	same(t, "directly", direct(t, m, dir+"/f"), data)
	var used int64
	for _, w := range c.Workers {
		used += w.Used()
	}
	if used > 13<<20 {
		t.Errorf("%d bytes are used for a file of %d", used, len(data))
	}
}

// Without near copies, a file is read from its owners each time.
func TestNearCopiesTurnedOff(t *testing.T) {
	c := threeHosts(t, rolestest.Options{})
	f := c.ClientOn(0, func(o *client.Config) { o.NoNear = true })
	dir, m := show(t, f)
	data := randomBytes(71, 6<<20)
	write(t, c, "f", data)
	for range 3 {
		readOnce(t, dir+"/f", data)
	}
	if near := nearBytes(stat(t, f, "/f")); len(near) > 0 || m.Stats().Direct > 0 {
		t.Errorf("near copies: %v, %+v", near, m.Stats())
	}
}

// A file of several blocks that a client wrote is put together on the host where it is read.
func TestNearCopyOfWrittenBlocks(t *testing.T) {
	need.Root(t) // for passthrough
	c := threeHosts(t, rolestest.Options{})
	data := randomBytes(72, 9<<20+5)
	create(t, c.Client(), "/written", client.MustCache, data)
	dir, m := show(t, c.ClientOn(0))
	readOnce(t, dir+"/written", data)
	same(t, "directly", direct(t, m, dir+"/written"), data)
}

// A worker lends no descriptor of a file that takes more than half of its cache. The reader gets the bytes from it all the same, and not
// once more from their owner.
func TestNearCopyOfALargeFile(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 2, Quota: 16 << 20})
	data := randomBytes(60, 10<<20)
	write(t, c, "f", data)
	at, other := stat(t, c.Client(), "/f").Blocks[0].Locations[0], 0
	if at.Host == "worker-0" {
		other = 1
	}
	owner := &counted{Network: c.Net.Host("client"), to: []string{fmt.Sprint(at.Host, ":", at.Port)}}
	f := c.ClientOn(other, func(o *client.Config) { o.Network = owner })
	x, got := f.OpenInfo(stat(t, f, "/f")), make([]byte, len(data))
	defer x.Close()
	if _, err := x.ReadAt(t.Context(), got, 0); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("other bytes, %v", err)
	}
	if n := owner.calls.Load(); n != 0 {
		t.Errorf("%d calls of the owner", n)
	}
}
