package write

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// These tests are of the default: two copies, and one while no more hosts can be reached.

func wantCopies(t *testing.T, f *client.FS, path string, want int) {
	t.Helper()
	if got := holders(t, f, path); slices.Min(got) != want || slices.Max(got) != want {
		t.Errorf("the blocks of %s are on %v workers, want %d", path, got, want)
	}
}

func isOn(b client.Block, worker int) bool {
	return slices.ContainsFunc(b.Locations, func(l client.Location) bool { return l.Cached() && l.Host == rolestest.WorkerName(worker) })
}

// fewCopies returns what doctor says of missing copies.
func fewCopies(t *testing.T, f *client.FS) (said string) {
	t.Helper()
	h, err := f.Health(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	for _, fault := range h.Faults {
		if fault.Kind == "few_copies" {
			said += fault.Problem
		}
	}
	return said
}

func TestFirstCopyIsOnTheWritersHost(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 3, BlockSize: blockSize, DurableCopies: 2})
	sick.Store(true)
	f, data := c.ClientOn(1), randomBytes(1, 8*blockSize+100)
	d, err := draft.New(f, draft.Options{Dir: t.TempDir()}).Create(t.Context(), "/lent", 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for piece := range slices.Chunk(data, blockSize) {
		if _, err := d.WriteAt(piece, d.Info().Length); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, "the second copy travels before the file is closed", func() bool { return c.Workers[0].Used()+c.Workers[2].Used() >= 8*blockSize })
	if err := d.Publish(t.Context(), "/lent"); err != nil {
		t.Fatal(err)
	}
	put(t, f, "/streamed", data, client.CreateOptions{Type: client.AsyncThrough})
	putDraft(t, f, client.MustCache, "/cached", data)
	for path, want := range map[string]int{"/lent": 2, "/streamed": 2, "/cached": 1} {
		wantCopies(t, f, path, want)
		if slices.ContainsFunc(stat(t, f, path).Blocks, func(b client.Block) bool { return !isOn(b, 1) }) {
			t.Errorf("the writer's own worker lacks a block of %s", path)
		}
	}
	c.StopWorker(1)
	same(t, c.Client(), "/lent", data)
	same(t, c.Client(), "/streamed", data)
}

// The file that worker 1 has the first copy of is older, and stays.
func TestSecondCopyIsEvictedFirst(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: blockSize, DurableCopies: 2, Quota: 12 * mib, High: 0.95, Low: 0.9})
	f := c.Client()
	for i, path := range []string{"/first", "/second"} {
		putDraft(t, c.ClientOn(1-i), client.AsyncThrough, path, randomBytes(1, 4*blockSize))
		wait.Until(t, path+" is persisted", func() bool { return stat(t, f, path).Persistence == "PERSISTED" })
	}
	on := func(path string) int {
		return len(slices.DeleteFunc(stat(t, f, path).Blocks, func(b client.Block) bool { return !isOn(b, 1) }))
	}
	putDraft(t, c.ClientOn(1), client.MustCache, "/more", randomBytes(1, 4*blockSize))
	wait.Until(t, "worker 1 has evicted something", func() bool { return on("/first")+on("/second") < 8 })
	if on("/first") != 4 {
		t.Errorf("it has %d blocks of its own file, and %d spare ones", on("/first"), on("/second"))
	}
}

// The writer has kept no bytes, so the missing copies come from the surviving ones.
func TestHostDiesUnderAStream(t *testing.T) {
	t.Parallel()
	for name, die := range map[string]func(*rolestest.Cluster){
		"it stops": func(c *rolestest.Cluster) { c.StopWorker(0) },
		"it falls silent": func(c *rolestest.Cluster) {
			c.Net.Silence(rolestest.WorkerName(0), "client")
			c.Net.Silence("client", rolestest.WorkerName(0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 3, BlockSize: blockSize, DurableCopies: 2})
			sick.Store(true)
			f, data := c.ClientOn(0, func(o *client.Config) { o.ResendBytes = 1 }), randomBytes(1, 4*blockSize+100)
			w := create(t, f, "/f", client.CreateOptions{Type: client.AsyncThrough})
			_, before := w.Write(data[:5*blockSize/2])
			die(c)
			_, after := w.Write(data[5*blockSize/2:])
			if err := errors.Join(before, after, w.Close()); err != nil {
				t.Fatal(err)
			}
			for i, b := range stat(t, f, "/f").Blocks {
				if !isOn(b, 1) || !isOn(b, 2) {
					t.Errorf("block %d is at %v", i, b.Locations)
				}
			}
			c.Join(rolestest.WorkerName(0))
			same(t, c.Client(), "/f", data)
		})
	}
}

// The leader's periodic check would come after a minute.
func TestOneCopyIsMadeUp(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: blockSize, DurableCopies: 2})
	sick.Store(true)
	f, data := c.ClientOn(0), randomBytes(1, 2*blockSize+100)
	c.StopWorker(1)
	c.WaitForWorkers(1)
	putDraft(t, f, client.AsyncThrough, "/f", data)
	wantCopies(t, f, "/f", 1)
	if said := fewCopies(t, f); !strings.Contains(said, "Pending files have one copy") {
		t.Errorf("doctor says %q", said)
	}
	c.StartWorker(1)
	wait.Until(t, "the copy is made up", func() bool { return slices.Min(holders(t, f, "/f")) == 2 && fewCopies(t, f) == "" })
	c.StopWorker(0)
	same(t, c.Client(), "/f", data)
}

// startWithFullHost starts two workers, of which the second has less than a block free.
func startWithFullHost(t *testing.T) (*rolestest.Cluster, *atomic.Bool) {
	t.Helper()
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: blockSize, DurableCopies: 2, Quota: 8 * mib})
	fillSecondHost(t, c, client.MustCache)
	return c, sick
}

func fillSecondHost(t *testing.T, c *rolestest.Cluster, kind client.WriteType) {
	t.Helper()
	c.StopWorker(0)
	c.WaitForWorkers(1)
	f := c.Client()
	for path := "/filler"; ; path += "+" {
		w := create(t, f, path, client.CreateOptions{Type: kind})
		_, err := w.Write(randomBytes(2, blockSize))
		if err = errors.Join(err, w.Close()); errors.Is(err, syscall.ENOSPC) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	c.StartWorker(0)
	c.WaitForWorkers(2)
}

func TestSecondHostMakesRoom(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: blockSize, Quota: 8 * mib}) // the leader makes no second copies
	sick.Store(true)
	fillSecondHost(t, c, client.AsyncThrough)
	f := c.ClientOn(0, func(o *client.Config) { o.DurableCopies, o.DurableCopiesMin = 2, 1 })
	w, ended := create(t, f, "/f", client.CreateOptions{Type: client.AsyncThrough}), make(chan error)
	go func() {
		_, err := w.Write(randomBytes(1, 2*blockSize))
		ended <- errors.Join(err, w.Close())
	}()
	wait.Until(t, "the first copy is there", func() bool { return c.Workers[0].Used() >= blockSize })
	sick.Store(false)
	if err := <-ended; err != nil || w.LacksCopy() {
		t.Errorf("the second host has not got its copy; %v", err)
	}
}

// congested is an under file system that does not get on with the files of the folder backlog.
type congested struct {
	ufs.UFS
	ufs.Changer
}

func (c congested) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	if strings.Contains(d.Name, "backlog/") {
		<-ctx.Done()
		return ufs.Info{}, ctx.Err()
	}
	return c.Changer.PutFile(ctx, d, content)
}

// A second host is full when the backlog is long. The file that waits for the source instead must not wait for that backlog.
func TestFileWithOneCopyPassesTheBacklog(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{
		Masters: 1, Workers: 2, BlockSize: blockSize, DurableCopies: 2, Quota: 8 * mib,
		OpenUFS: func(uri string, options map[string]string) (ufs.UFS, string, error) {
			u, kind, err := scheme.Open(uri, options)
			return congested{u, u.(ufs.Changer)}, kind, err
		},
	})
	fillSecondHost(t, c, client.MustCache)
	f, data := c.ClientOn(0), randomBytes(1, blockSize)
	for i := range 70 { // more than write-back tries at once
		put(t, f, fmt.Sprint("/backlog/", i), []byte("x"), client.CreateOptions{Recursive: true, Type: client.AsyncThrough})
	}
	ctx, cancel := context.WithCancel(t.Context())
	_ = f.Flush(ctx, "/backlog", func(client.Backlog) { cancel() }) // they have begun
	w, ended := create(t, f, "/f", client.CreateOptions{Type: client.AsyncThrough}), make(chan error, 1)
	go func() {
		_, err := w.Write(data)
		ended <- errors.Join(err, w.Close())
	}()
	wait.Until(t, "the file is closed", func() bool { return len(ended) > 0 })
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	inFolder(t, c, "/f", data)
}

func TestSourceStandsInForAFullHost(t *testing.T) {
	t.Parallel()
	c, sick := startWithFullHost(t)
	f, data := c.ClientOn(0), randomBytes(1, 2*blockSize)
	open := func(path string) *draft.File {
		d, err := draft.New(f, draft.Options{Dir: t.TempDir()}).Create(t.Context(), path, 0o644)
		if err == nil {
			t.Cleanup(d.Close)
			_, err = d.WriteAt(data, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	for _, path := range []string{"/closed", "/synced", "/shared", "/streamed", "/refused"} {
		var end func(context.Context) error
		if path == "/streamed" {
			w := create(t, f, path, client.CreateOptions{Type: client.AsyncThrough})
			end = func(context.Context) error {
				_, err := w.Write(data)
				return errors.Join(err, w.Close())
			}
		} else {
			d := open(path)
			end = func(ctx context.Context) error {
				switch path {
				case "/synced":
					return d.Sync(ctx, path)
				case "/shared": // it is published before its close
					return errors.Join(d.Share(ctx, path), d.Publish(ctx, path))
				}
				return d.Publish(ctx, path)
			}
		}
		sick.Store(true)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- end(ctx) }()
		wait.Until(t, "the source has failed to take "+path, func() bool {
			b, err := f.Backlog(t.Context(), path, 0)
			return err == nil && b.Total().Failing > 0
		})
		if path == "/refused" {
			cancel()
			wants(t, <-ended, syscall.EIO, "has one copy, because the other hosts have no room")
			return
		}
		select {
		case err := <-ended:
			t.Fatalf("%s is acknowledged with one copy: %v", path, err)
		default:
		}
		sick.Store(false)
		err := <-ended
		if cancel(); err != nil {
			t.Fatal(path, err)
		}
		inFolder(t, c, path, data)
	}
}
