package client_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/history"
	"goosefs/test/leaks"
	"goosefs/test/mem"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
	"goosefs/ufs"
)

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	leaks.Main(m)
}

// The stories of this file are told of a whole cluster: three masters, three workers, and a source in memory.

// source counts what is asked of it.
type source struct {
	*mem.UFS
	opens, bytes atomic.Int64
	slow         atomic.Int64 // nanoseconds before each 256 KiB
}

func (s *source) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	s.opens.Add(1)
	s.bytes.Add(n)
	r, err := s.UFS.Open(ctx, name, v, off, n)
	if err != nil {
		return nil, err
	}
	return &body{r, s}, nil
}

type body struct {
	io.ReadCloser
	s *source
}

func (b *body) Read(p []byte) (int, error) {
	if d := b.s.slow.Load(); d > 0 {
		time.Sleep(time.Duration(d))
		p = p[:min(len(p), 256<<10)]
	}
	return b.ReadCloser.Read(p)
}

func (*body) Proven() bool { return true }

// certain are bytes that say where they belong: every 16 are the version and the offset.
func certain(version, size int64) []byte {
	data := make([]byte, (size+15)/16*16)
	for off := int64(0); off < size; off += 16 {
		binary.BigEndian.PutUint64(data[off:], uint64(version))
		binary.BigEndian.PutUint64(data[off+8:], uint64(off))
	}
	return data[:size]
}

func start(t *testing.T, o rolestest.Options) (*rolestest.Cluster, *source) {
	t.Helper()
	s := &source{UFS: mem.New()}
	o.OpenUFS = func(string, map[string]string) (ufs.UFS, string, error) { return s, "mem", nil }
	if o.BlockSize == 0 {
		o.BlockSize = 4 << 20
	}
	if o.StripeSize == 0 {
		o.StripeSize = 4 << 20 // so that one file is on all workers
	}
	return rolestest.Start(t, o), s
}

func open(t *testing.T, f *client.FS, path string) *client.File {
	t.Helper()
	x, err := f.Open(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { x.Close() })
	return x
}

// readAll reads the file in order in pieces, and calls between before each.
func readAll(t *testing.T, x *client.File, between func(off int64)) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*wait.Limit)
	defer cancel()
	data := make([]byte, 0, x.Info().Length)
	for int64(len(data)) < x.Info().Length {
		if between != nil {
			between(int64(len(data)))
		}
		n, err := x.ReadAt(ctx, data[len(data):min(cap(data), len(data)+256<<10)], int64(len(data)))
		data = data[:len(data)+n]
		if err != nil && err != io.EOF {
			t.Fatalf("at %d: %v", len(data), err)
		}
	}
	return data
}

// What may happen to a cluster while a file is read, cold, without the reader noticing.
func TestDeathsWhileReading(t *testing.T) {
	const size = 12<<20 + 5
	for name, happen := range map[string]func(c *rolestest.Cluster, nth int) (undo func()){
		"a worker stops and comes back": func(c *rolestest.Cluster, nth int) func() {
			c.StopWorker(nth)
			return func() { c.StartWorker(nth) }
		},
		"a worker is cut off for a while": func(c *rolestest.Cluster, nth int) func() {
			c.Isolate(rolestest.WorkerName(nth))
			return func() { c.Join(rolestest.WorkerName(nth)) }
		},
		"the leader is cut off for a while": func(c *rolestest.Cluster, _ int) func() {
			leader := rolestest.MasterName(c.Leader())
			c.Isolate(leader)
			return func() { c.Join(leader) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, s := start(t, rolestest.Options{})
			data := certain(1, size)
			s.Put("f", data)
			s.slow.Store(int64(2 * time.Millisecond))
			x := open(t, c.Client(), "/f")
			undo, deaths := func() {}, 0
			got := readAll(t, x, func(off int64) {
				if deaths < 3 && off >= int64(deaths+1)*3<<20 {
					undo()
					undo = happen(c, deaths)
					deaths++
				}
			})
			if !bytes.Equal(got, data) || deaths != 3 {
				t.Errorf("%d bytes, some of them wrong, %d deaths", len(got), deaths)
			}
			undo()
		})
	}
}

// A leader that stops while a file is read, and its successor too; then what is cached is read without any master.
func TestWithoutMasters(t *testing.T) {
	c, s := start(t, rolestest.Options{})
	data := certain(1, 12<<20)
	s.Put("f", data)
	x := open(t, c.Client(), "/f")
	stopped := false
	if got := readAll(t, x, func(off int64) {
		if off > 5<<20 && !stopped {
			c.StopMaster(c.Leader())
			stopped = true
		}
	}); !bytes.Equal(got, data) {
		t.Fatal("wrong bytes")
	}
	cached := func() bool {
		var n int64
		for _, w := range c.Workers {
			n += w.Used()
		}
		return n >= 12<<20
	}
	for end := time.Now().Add(wait.Limit); !cached(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("not cached")
		}
	}
	info := x.Info()
	for i := range c.Masters {
		c.StopMaster(i)
	}
	c.StopWorker(1)
	c.StartWorker(1)
	opens := s.opens.Load()
	for range 2 {
		f, err := client.New(client.Config{Masters: c.Addresses(), Network: c.Net.Host("client"), RetryFor: time.Hour}) // a wait for a master would not end
		if err != nil {
			t.Fatal(err)
		}
		y := f.OpenInfo(info) // as a mount does that knows the file
		if got := readAll(t, y, nil); !bytes.Equal(got, data) {
			t.Error("wrong bytes")
		}
		y.Close()
		f.Close()
	}
	if s.opens.Load() != opens {
		t.Error("the source was asked")
	}
}

// A file that changes under an open handle: its bytes are those of one version, or ESTALE; and soon whoever opens it
// gets the new one, though metadata is otherwise believed for ever.
func TestChanges(t *testing.T) {
	c, s := start(t, rolestest.Options{})
	f := c.Client()
	var info client.Info
	s.Put("f", certain(1, 10<<20+1))
	for version := int64(1); version <= 4; version++ {
		data := certain(version, 10<<20+version)
		var x *client.File
		for end := time.Now().Add(wait.Limit); ; time.Sleep(5 * time.Millisecond) {
			x = open(t, f, "/f")
			if x.Info().Length == int64(len(data)) {
				break
			}
			if time.Now().After(end) {
				t.Fatalf("version %d is never seen", version)
			}
		}
		if x.Info().ID == info.ID {
			t.Fatal("another version has the same id")
		}
		info = x.Info()
		part := make([]byte, 1<<20)
		if _, err := x.ReadAt(t.Context(), part, 4<<20); err != nil || !bytes.Equal(part, data[4<<20:5<<20]) {
			t.Fatal(err)
		}
		s.Put("f", certain(version+1, 10<<20+version+1))
		if _, err := x.ReadAt(t.Context(), part, 8<<20); errnoOf(err) != syscall.ESTALE {
			t.Fatalf("bytes of a version that is gone: %v", err)
		}
	}
}

func errnoOf(err error) syscall.Errno {
	var errno syscall.Errno
	errors.As(err, &errno)
	return errno
}

// A hundred clients read one cold file at once: the source gives every byte once.
func TestHerd(t *testing.T) {
	const size = 3 << 18
	c, s := start(t, rolestest.Options{BlockSize: 1 << 18, StripeSize: 1 << 18})
	data := certain(1, size)
	s.Put("f", data)
	s.slow.Store(int64(time.Millisecond))
	f := c.Client()
	info, err := f.Stat(t.Context(), "/f", client.StatOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var group sync.WaitGroup
	for range 100 {
		group.Go(func() {
			x := f.OpenInfo(info)
			defer x.Close()
			buf := make([]byte, 64<<10)
			for off := int64(0); off < size; off += 64 << 10 {
				if n, err := x.ReadAt(t.Context(), buf, off); err != nil || !bytes.Equal(buf[:n], data[off:off+64<<10]) {
					t.Errorf("%d: %v", off, err)
					return
				}
			}
		})
	}
	group.Wait()
	if n := s.bytes.Load(); n != size {
		t.Errorf("the source gave %d bytes for %d", n, size)
	}
}

// A dataset several times as large as the cache is read once: every byte is right, no tier is ever above its quota, and
// the source gives little more than what is read.
func TestLargerThanTheCache(t *testing.T) {
	const quota = 8 << 20
	c, s := start(t, rolestest.Options{Quota: quota, High: 0.8, Low: 0.7})
	f := c.ClientOn(0, func(o *client.Config) { o.Node, o.ReadAhead = "", quota/4 }) // what it asks for at once has to fit into a cache
	const files, size = 12, 8 << 20
	for i := range int64(files) {
		s.Put(string(rune('a'+i)), certain(i, size))
	}
	for i := range int64(files) {
		x := open(t, f, "/"+string(rune('a'+i)))
		if got := readAll(t, x, func(int64) {
			for _, w := range c.Workers {
				if used := w.Used(); used > quota {
					t.Fatalf("%d of %d bytes are used", used, quota)
				}
			}
		}); !bytes.Equal(got, certain(i, size)) {
			t.Fatal("wrong bytes")
		}
		x.Close()
	}
	if n := s.bytes.Load(); n > files*size*11/10 {
		t.Errorf("the source gave %d bytes for %d", n, files*size)
	}
}

// Right after a load, every byte is said to be cached.
func TestLoadIsSeenAtOnce(t *testing.T) { synctest.Test(t, testLoadIsSeenAtOnce) }

func testLoadIsSeenAtOnce(t *testing.T) {
	c, s := start(t, rolestest.Options{Simulated: true})
	f := c.Client()
	for i := range int64(5) {
		name := string(rune('a' + i))
		s.Put(name, certain(i, 9<<20))
		info, err := f.Stat(t.Context(), "/"+name, client.StatOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Load(t.Context(), info, nil); err != nil {
			t.Fatal(err)
		}
		if info, err = f.Stat(t.Context(), "/"+name, client.StatOptions{}); err != nil || info.Percent != 100 {
			t.Errorf("%d %% of it are cached, %v", info.Percent, err)
		}
	}
}

// A client that is given a cluster's id changes nothing in another cluster, and learns that at once, whichever master it asks first.
func TestClusterID(t *testing.T) { synctest.Test(t, testClusterID) }

func testClusterID(t *testing.T) {
	c, _ := start(t, rolestest.Options{Simulated: true})
	ctx := t.Context()
	id, err := c.Client().ClusterID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	clientOf := func(id string, first int) *client.FS {
		o := c.ClientConfig(client.Config{ClusterID: id, Login: c.Login("")})
		o.Masters = slices.Concat(o.Masters[first:], o.Masters[:first])
		f, err := client.New(o)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return f
	}
	for first := range c.Masters {
		for name, call := range map[string]func(*client.FS) error{
			"mkdir":   func(f *client.FS) error { return f.Mkdir(ctx, "/made", client.MkdirOptions{}) },
			"stat":    func(f *client.FS) error { _, err := f.Stat(ctx, "/", client.StatOptions{}); return err },
			"cluster": func(f *client.FS) error { _, err := f.Cluster(ctx); return err },
			"leader":  func(f *client.FS) error { _, err := f.Leader(ctx); return err },
		} {
			err := call(clientOf("another", first))
			if want := "its id is " + id + ", not another"; !errors.Is(err, syscall.ENOKEY) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s, master %d first: %v", name, first, err)
			}
		}
	}

	own := clientOf(id, 0)
	if err := own.Mkdir(ctx, "/made", client.MkdirOptions{}); err != nil {
		t.Errorf("with the cluster's own id: %v", err)
	}
	if _, err := own.Stat(history.Pin(ctx, history.Of(id, 7)), "/made", client.StatOptions{}); !errors.Is(err, history.ErrEnded) {
		t.Errorf("a call for another epoch of that cluster: %v", err)
	}
}

// An open that overtook the removal of a closed file would get one that the cluster does not retain.
func TestOpenWaitsForASlowRemoval(t *testing.T) {
	for name, c := range map[string]struct {
		open          bool
		removal, want time.Duration
	}{
		"a large file is copied": {false, 40 * time.Second, 40 * time.Second},
		"the store hangs":        {false, time.Hour, time.Minute},
		"the file is open":       {true, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			const number = 7
			s := new(client.FS).NewSession(1, nil)
			if c.open {
				s.Open(t.Context(), number, nil)
			}
			_, lift := s.Doom(t.Context(), number)
			defer time.AfterFunc(c.removal, lift).Stop()
			began := time.Now()
			if s.Open(t.Context(), number, nil); time.Since(began) != c.want {
				t.Errorf("%s: the open has waited %v, want %v", name, time.Since(began), c.want)
			}
		})
	}
}
