package write

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// content is all that a file has now.
func content(t *testing.T, f *draft.File) []byte {
	t.Helper()
	b := make([]byte, f.Info().Length)
	if n, err := f.ReadAt(t.Context(), b, 0); n != len(b) || err != nil && !errors.Is(err, io.EOF) {
		t.Fatalf("read %d of %d bytes: %v", n, len(b), err)
	}
	return b
}

// Random operations on a file that is written have the same results as on a file of this host; and whenever it is published,
// another client reads just that.
func TestDraftIsLikeAFile(t *testing.T) {
	need.Long(t, "uses much processor time")
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: blockSize, Quota: 512 * mib})
	files, other := draft.New(c.Client(), draft.Options{Dir: t.TempDir()}), c.Client()
	for seed := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, 1))
		path, most := fmt.Sprint("/f", seed), []int{300, 20_000, 200_000, 12 * mib, 12 * mib, 1000}[seed]
		model, err := os.Create(t.TempDir() + "/model")
		if err != nil {
			t.Fatal(err)
		}
		defer model.Close()
		f, err := files.Create(t.Context(), path, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		whole := func() []byte {
			b, err := os.ReadFile(model.Name())
			if err != nil {
				t.Fatal(err)
			}
			return b
		}
		for step := range 120 {
			length := f.Info().Length
			switch k := random.IntN(20); {
			case k < 11:
				off := length
				if k < 5 {
					off = random.Int64N(length + 1 + int64(most/20))
				}
				p := randomBytes(seed<<8+uint64(step), int64(random.IntN(1+most/10)))
				if _, err := model.WriteAt(p, off); err != nil {
					t.Fatal(err)
				}
				if _, err := f.WriteAt(p, off); err != nil {
					t.Fatal(err)
				}
			case k < 13:
				to := random.Int64N(length + 1 + int64(most/20))
				if err := errors.Join(model.Truncate(to), f.Truncate(to)); err != nil {
					t.Fatal(err)
				}
			case k < 17:
				if want := whole(); len(want) > 0 {
					off := random.IntN(len(want))
					p := make([]byte, random.IntN(len(want)-off)+1)
					if n, err := f.ReadAt(t.Context(), p, int64(off)); n != len(p) || !bytes.Equal(p, want[off:off+n]) {
						t.Fatalf("seed %d, step %d: read %d of %d bytes from %d of %d, %v", seed, step, n, len(p), off, len(want), err)
					}
				}
			case k < 19:
				if err := f.Publish(t.Context(), path); err != nil {
					t.Fatalf("seed %d, step %d: %v", seed, step, err)
				}
				same(t, other, path, whole())
			default:
				if err := f.Publish(t.Context(), path); err != nil {
					t.Fatal(err)
				}
				f.Close()
				f = files.Open(stat(t, other, path))
			}
		}
		if err := f.Publish(t.Context(), path); err != nil {
			t.Fatal(err)
		}
		same(t, other, path, whole())
		succeeds(t, other.Remove(t.Context(), path, client.RemoveOptions{}))
		f.Close()
	}
	wait.Until(t, "nothing is left in the under file system", func() bool { return len(folder(t, c)) == 0 })
}

// Of two writers of a file on different hosts the last one wins where both wrote. What only one of them wrote stays.
func TestTwoWriters(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	one, two := draft.New(c.Client(), draft.Options{}), draft.New(c.Client(), draft.Options{})
	write := func(f *draft.File, data string, off int64) {
		t.Helper()
		if _, err := f.WriteAt([]byte(data), off); err != nil {
			t.Fatal(err)
		}
	}
	a, err := one.Create(t.Context(), "/f", 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if _, err := two.Create(t.Context(), "/f", 0); !errors.Is(err, syscall.EEXIST) {
		t.Errorf("created twice: %v", err)
	}
	b := two.Open(stat(t, c.Client(), "/f"))
	write(a, "from one", 0)
	write(b, "two", 0)
	if err := b.Publish(t.Context(), "/f"); err != nil {
		t.Fatal(err)
	}
	same(t, c.Client(), "/f", []byte("two"))
	if err := a.Publish(t.Context(), "/f"); err != nil {
		t.Fatal(err)
	}
	same(t, c.Client(), "/f", []byte("from one"))
	b.Close()
	b = two.Open(stat(t, c.Client(), "/f"))
	defer b.Close()
	write(b, "2", 7)
	write(a, "FROM", 0)
	if err := a.Publish(t.Context(), "/f"); err != nil {
		t.Fatal(err)
	}
	if err := b.Publish(t.Context(), "/f"); err != nil {
		t.Fatal(err)
	}
	same(t, c.Client(), "/f", []byte("FROM on2"))

	// What was moved is written where it is; what was removed is not made again.
	f := c.Client()
	write(a, "moved", 0)
	if err := f.Rename(t.Context(), "/f", "/g"); err != nil {
		t.Fatal(err)
	}
	if err := a.Publish(t.Context(), "/f"); err != nil {
		t.Fatal(err)
	}
	same(t, c.Client(), "/g", []byte("movedon2"))
	gone(t, f, "/f")
	write(a, "removed", 0)
	if err := f.Remove(t.Context(), "/g", client.RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := a.Publish(t.Context(), "/g"); err != nil {
		t.Error(err)
	}
	gone(t, f, "/g")
}

// A worker that dies while a file is written, or just before it is closed, costs nothing of it: this host has it still.
func TestWriteOutlivesWorker(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: 4 * mib, Quota: 256 * mib})
	data := randomBytes(5, 30*mib+3)
	for _, dies := range []int{20 * mib, len(data)} {
		f, err := draft.New(c.Client(), draft.Options{Type: client.MustCache}).Create(t.Context(), fmt.Sprint("/f", dies), 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		write := func(from, to int) {
			t.Helper()
			for at := from; at < to; at += mib {
				if _, err := f.WriteAt(data[at:min(to, at+mib)], int64(at)); err != nil {
					t.Fatal(err)
				}
			}
		}
		write(0, dies)
		stopped := stopHolder(t, c)
		write(dies, len(data))
		if err := f.Publish(t.Context(), f.Info().Path); err != nil {
			t.Fatal(err)
		}
		same(t, c.Client(), f.Info().Path, data)
		if err := c.Client().Remove(t.Context(), f.Info().Path, client.RemoveOptions{}); err != nil {
			t.Fatal(err)
		}
		c.StartWorker(stopped)
		c.WaitForWorkers(2)
		wait.Until(t, "nothing is held", func() bool { return held(c) == 0 })
	}
}

// stopHolder stops a worker that has a block, once there is one.
func stopHolder(t *testing.T, c *rolestest.Cluster) (stopped int) {
	t.Helper()
	f := c.Client()
	wait.Until(t, "a worker has a block", func() bool {
		workers, err := f.Workers(t.Context())
		i := slices.IndexFunc(workers, func(w client.Worker) bool { return w.Blocks > 0 })
		if err != nil || i < 0 {
			return false
		}
		_, err = fmt.Sscanf(workers[i].Host, "worker-%d", &stopped)
		return err == nil
	})
	c.StopWorker(stopped)
	return stopped
}

// Where no worker has room a writer is told, and nobody else sees anything of the file.
func TestWriteToFullCache(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: mib, Quota: 8 * mib})
	f, err := draft.New(c.Client(), draft.Options{Type: client.MustCache}).Create(t.Context(), "/f", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for at := 0; at < 20 && err == nil; at++ {
		_, err = f.WriteAt(randomBytes(uint64(at), mib), int64(at)*mib)
	}
	if err == nil {
		err = f.Publish(t.Context(), "/f")
	}
	wants(t, err, syscall.ENOSPC, "no room")
	same(t, c.Client(), "/f", nil)
}

// A file that somebody changed in the under file system, while it was written here, stays as it is there, and the other in the cache.
func TestSourceChangedMeanwhile(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	f, files := c.Client(), draft.New(c.Client(), draft.Options{})
	put(t, f, "/f", []byte("before"), client.CreateOptions{Type: client.CacheThrough})
	d := files.Open(stat(t, f, "/f"))
	defer d.Close()
	if _, err := d.WriteAt([]byte("ours"), 0); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(c.Root+"/f", []byte("theirs, and longer"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := d.Publish(t.Context(), "/f"); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "it is said why", func() bool {
		tries, err := f.PersistTries(t.Context(), "/f")
		return err == nil && tries.Stuck
	})
	same(t, c.Client(), "/f", []byte("oursre"))
	inFolder(t, c, "/f", []byte("theirs, and longer"))
}

// A process may be killed when the masters have published a file, and before it could note so. What that version was made of is gone then.
func TestDraftWasPublishedByADeadProcess(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	dir, known := t.TempDir()+"/drafts", make(map[int64]bool)
	next := func() *draft.Files {
		files := draft.New(c.Client(), draft.Options{})
		if err := files.Resume(dir, known); err != nil {
			t.Fatal(err)
		}
		return files
	}
	f, err := next().Create(t.Context(), "/f", 0o600)
	if err != nil {
		t.Fatal(err)
	}
	known[f.Number()] = true
	data := randomBytes(1, 3*mib)
	publish := func(part []byte, off int64) {
		t.Helper()
		if _, err := f.WriteAt(part, off); err != nil {
			t.Fatal(err)
		}
		if err := f.Publish(t.Context(), "/f"); err != nil {
			t.Fatal(err)
		}
	}
	publish(data, 0)
	f.Close() // what is read from now on is of the version that is published
	f = next().Open(stat(t, c.Client(), "/f"))
	publish([]byte("once"), mib)
	journal, err := os.ReadFile(dir + "/journal")
	if err != nil {
		t.Fatal(err)
	}
	lines := bytes.SplitAfter(journal, []byte("\n"))
	if err := os.WriteFile(dir+"/journal", bytes.Join(lines[:len(lines)-2], nil), 0o600); err != nil {
		t.Fatal(err)
	}
	f = next().Number(f.Number())
	publish([]byte("more"), 2*mib)
	copy(data[mib:], "once")
	copy(data[2*mib:], "more")
	same(t, c.Client(), "/f", data)
}

// A process that writes files is gone, and the next one goes on with them: with all that was written, who has them open, and what others see.
func TestDraftsOutliveTheirProcess(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	dir, known := t.TempDir()+"/drafts", make(map[int64]bool)
	next := func() *draft.Files {
		t.Helper()
		files := draft.New(c.Client(), draft.Options{})
		if err := files.Resume(dir, known); err != nil {
			t.Fatal(err)
		}
		return files
	}
	files := next()
	f, err := files.Create(t.Context(), "/f", 0o600)
	if err != nil {
		t.Fatal(err)
	}
	closed, err := files.Create(t.Context(), "/closed", 0o600)
	if err != nil {
		t.Fatal(err)
	}
	number := f.Number()
	known[number], known[closed.Number()] = true, true
	write := func(f *draft.File, data []byte, off int64) {
		t.Helper()
		if _, err := f.WriteAt(data, off); err != nil {
			t.Fatal(err)
		}
	}
	write(closed, []byte("closed"), 0)
	if err := closed.Publish(t.Context(), "/closed"); err != nil {
		t.Fatal(err)
	}
	closed.Close()
	data := randomBytes(1, 5*mib)
	write(f, data, 0)
	if err := f.Publish(t.Context(), "/f"); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		copy(data[mib*(i+1):], "changed")
		write(f, []byte("changed"), int64(mib*(i+1)))
		if i == 1 {
			data = data[:4*mib]
			if err := f.Truncate(4 * mib); err != nil {
				t.Fatal(err)
			}
		}
		files = next()
		if f = files.Number(number); f == nil || !f.Resumed() || !f.IsOpen() {
			t.Fatalf("%d: the file is not there any more, or not open", i)
		}
		if !bytes.Equal(content(t, f), data) {
			t.Errorf("%d: the next process reads other bytes", i)
		}
	}
	if x := files.Version(stat(t, c.Client(), "/closed").ID); x == nil || x.IsOpen() || x.Number() != closed.Number() {
		t.Error("a file that was closed has another number, or is open")
	}
	if err := f.Publish(t.Context(), "/f"); err != nil {
		t.Fatal(err)
	}
	same(t, c.Client(), "/f", data)
	f.Close()
	names, err := os.ReadDir(dir)
	if err != nil || len(names) != 1 {
		t.Errorf("left of files that are closed: %v, %v", names, err)
	}
	delete(known, number)
	if next().Number(number) != nil {
		t.Error("a file is there that nobody knows")
	}
}

// A writer does not wait for the workers to take a hole, which is sent only at the end.
func TestWriteBehindALargeHole(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	f, err := draft.New(c.Client(), draft.Options{}).Create(t.Context(), "/f", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	go func() {
		for _, at := range []int64{0, 1, 2, 3, 4, 500, 501} {
			f.WriteAt(make([]byte, mib), at*mib)
		}
	}()
	wait.Until(t, "all is written", func() bool { return f.Info().Length == 502*mib })
}

// Of too many files the oldest are to be forgotten, but none that is open.
func TestExcessDrafts(t *testing.T) {
	files := draft.New(nil, draft.Options{})
	for id := range int64(6) {
		if f := files.Open(client.Info{ID: id}); id != 1 {
			f.Close()
		}
	}
	if none, some := files.Excess(6), files.Excess(4); none != nil || !slices.Equal(some, []int64{0, 2, 3}) {
		t.Errorf("to be forgotten: %v of no more than may be, %v of too many", none, some)
	}
}
