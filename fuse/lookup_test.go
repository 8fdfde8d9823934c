package fuse

import (
	"context"
	"fmt"
	"io"
	"iter"
	"os"
	"os/exec"
	"path"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire/history"
	"goosefs/test/wait"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// readAll reads a directory as the kernel does when it has nothing cached, and returns the sizes by name.
func readAll(ctx context.Context, h *dirHandle) (map[string]int64, error) {
	sizes := map[string]int64{}
	for offset := uint64(0); ; {
		given, err := h.read(ctx, offset, func(e *placedEntry) bool {
			sizes[e.Info.Name], offset = e.Info.Length, e.offset
			return true
		})
		if given == 0 {
			return sizes, err
		}
	}
}

// listedMount shows a directory of so many files, and has listed it.
func listedMount(t *testing.T, files int, grants bool, o Options) (tree *memTree, m *view, sizes func() map[string]int64) {
	tree = newMemTree()
	tree.grants = grants
	for i := range files {
		tree.put(fmt.Sprintf("/d/%02d", i), []byte("x"))
	}
	o.Root = "/d"
	_, m = mounted(t, tree, o)
	sizes = func() map[string]int64 {
		t.Helper()
		h := &dirHandle{n: m.root()}
		defer h.close()
		seen, err := readAll(t.Context(), h)
		if err != nil {
			t.Fatal(err)
		}
		return seen
	}
	wait.Until(t, "changes are heard", func() bool { return m.Stats().Watched })
	sizes()
	return tree, m, sizes
}

// What is asked for again comes from the table. In a complete directory a push costs a lookup for each name, and else a listing.
func TestAskedForAgain(t *testing.T) {
	for grants, lists := range map[bool]int{false: 2, true: 1} {
		tree, m, sizes := listedMount(t, 50, grants, Options{})
		stats := tree.count("stat")
		if seen := sizes(); len(seen) != 52 || tree.count("list") != 1 {
			t.Errorf("%d entries by %d lists", len(seen), tree.count("list"))
		}
		var out gofuse.EntryOut
		if errno := m.root().lookup(t.Context(), "07", &out); errno != 0 || out.Size != 1 || tree.count("stat") != stats {
			t.Errorf("a name that was listed: %v, %d bytes, %d stats", errno, out.Size, tree.count("stat")-stats)
		}
		tree.put("/d/new", []byte("yy"))
		tree.put("/d/07", []byte("changed"))
		tree.remove("/d/08")
		tree.push("/d/new", "/d/07", "/d/08")
		if errno := m.root().lookup(t.Context(), "07", &out); errno != 0 || out.Size != 7 {
			t.Errorf("after a push: %v, %d bytes", errno, out.Size)
		}
		if seen := sizes(); len(seen) != 52 || seen["07"] != 7 || seen["new"] != 2 || seen["08"] != 0 || tree.count("list") != lists {
			t.Errorf("granted %t, after a push: %d entries by %d lists, %d, %d", grants, len(seen), tree.count("list"), seen["07"], seen["new"])
		}
	}
}

// A name that a push has not concerned keeps all of its time in the kernel.
func TestPushLeavesOtherNames(t *testing.T) {
	tree, m, _ := listedMount(t, 5, true, Options{})
	tree.push("/d/new", "/d")
	stats := tree.count("stat")
	var out gofuse.EntryOut
	if errno := m.root().lookup(t.Context(), "03", &out); errno != 0 || out.AttrTimeout() < time.Minute || tree.count("stat") != stats {
		t.Errorf("%v, believed for %s, by %d stats", errno, out.AttrTimeout(), tree.count("stat")-stats)
	}
}

func TestManyChangedNamesAreListed(t *testing.T) {
	tree, _, sizes := listedMount(t, 50, true, Options{})
	stats := tree.count("stat")
	for i := range 20 {
		tree.put(fmt.Sprint("/d/new", i), nil)
		tree.push(fmt.Sprint("/d/new", i))
	}
	if seen := sizes(); len(seen) != 72 || tree.count("list") != 2 || tree.count("stat") != stats {
		t.Errorf("%d entries by %d lists and %d stats", len(seen), tree.count("list"), tree.count("stat")-stats)
	}
}

func TestChangedNameThatCannotBeAskedFor(t *testing.T) {
	tree, _, sizes := listedMount(t, 5, true, Options{})
	tree.fail("stat /d/03", syscall.EIO)
	tree.push("/d/03")
	if seen := sizes(); len(seen) != 7 {
		t.Errorf("the listing has %v", seen)
	}
}

func TestWhoAnswersAbsent(t *testing.T) {
	for what, c := range map[string]struct {
		grants bool
		o      Options
		then   func(*memTree)
		stats  int
	}{
		"a complete directory":     {grants: true},
		"one without a grant":      {stats: 1},
		"no negative timeout":      {grants: true, o: Options{NegativeTimeout: -1}, stats: 1},
		"a push of another name":   {grants: true, then: func(t *memTree) { t.push("/d/other", "/d") }},
		"a push of the name":       {grants: true, then: func(t *memTree) { t.push("/d/none", "/d") }, stats: 1},
		"a push of the directory":  {grants: true, then: func(t *memTree) { t.push("/d") }, stats: 1},
		"a lost stream":            {grants: true, then: (*memTree).lose, stats: 1},
		"a stream that is up anew": {grants: true, then: func(t *memTree) { t.lose(); t.push() }, stats: 1},
	} {
		tree, m, _ := listedMount(t, 5, c.grants, c.o)
		if c.then != nil {
			c.then(tree)
		}
		before := m.Stats().Lookups
		if errno := m.root().lookup(t.Context(), "none", &gofuse.EntryOut{}); errno != syscall.ENOENT || int(m.Stats().Lookups-before) != c.stats {
			t.Errorf("%s: %v, by %d calls", what, errno, m.Stats().Lookups-before)
		}
	}
}

// The kernel believes a name for all of its time. An open must not ask the masters in the second half of that.
func TestListingServesOpensAsLongAsTheKernel(t *testing.T) {
	tree := newMemTree()
	tree.put("/d/f", []byte("x"))
	dir, m := mounted(t, tree, Options{Root: "/d"})
	wait.Until(t, "changes are heard", func() bool { return m.Stats().Watched })
	if _, err := os.Stat(dir + "/f"); err != nil {
		t.Fatal(err)
	}
	info, _ := tree.Stat(t.Context(), "/d/f", client.StatOptions{})
	file := m.root().child("f", info)
	for age, stats := range map[time.Duration]int{defaultLifetime * 3 / 4: 0, defaultLifetime: 1} {
		m.names.Entries.Drop(file.id)
		m.names.Invalidate("/d")
		old := m.names.List("/d", names.Date{Asked: m.trust.now(), Learned: time.Now().Add(-age)})
		old.Add(info)
		old.Keep(m.root().ino(), names.Complete)
		old.End()
		before := tree.count("stat")
		if _, err := file.verified(t.Context()); err != nil || tree.count("stat")-before != stats {
			t.Errorf("after %s: %d stats, %v", age, tree.count("stat")-before, err)
		}
		if m.lacks(m.names.Find(m.root().asDir(), "none")) {
			t.Errorf("after %s it still answers for absent names", age)
		}
	}
}

// The leader does not follow the source for as long as an operator may have the kernel believe attributes.
func TestLongTimeoutsDoNotHideNewNames(t *testing.T) {
	_, m, _ := listedMount(t, 1, true, Options{AttrTimeout: 2 * time.Hour})
	r := m.names.Find(m.root().asDir(), "none")
	fresh := m.lacks(r)
	r.Learned = r.Learned.Add(-defaultLifetime)
	if !fresh || m.lacks(r) {
		t.Errorf("a new listing answers: %t, an old one: %t", fresh, m.lacks(r))
	}
}

func TestEmptyDirectoryOfAConsistentNamespace(t *testing.T) {
	tree := newMemTree()
	tree.mkdir("/d")
	tree.update("/d", func(info *client.Info) { info.ReadPolicy = client.CacheConsistent })
	dir, _ := mounted(t, tree, Options{})
	for want := range 2 {
		if seen := listLong(t, dir+"/d"); len(seen) != want {
			t.Errorf("it has %v", seen)
		}
		tree.put("/d/f", nil)
	}
}

func TestEarnsListing(t *testing.T) {
	for _, c := range []struct {
		misses  int
		entries int64
		want    bool
	}{{0, 0, false}, {2, 0, false}, {4, 0, true}, {5, 0, false}, {4, 257, false}, {8, 257, true}} {
		if got := earnsListing(c.misses, c.entries); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}

// wideTree has one directory of so many files, and takes no memory for them.
type wideTree struct {
	plainTree
	files int
}

func (t wideTree) file(i int) client.Info {
	name := fmt.Sprintf("file-%08d", i)
	return client.Info{
		Path: "/d/" + name, Name: name, ID: int64(i+1) << 24, Length: 100 + int64(i%1000), BlockSize: 64 << 20,
		Mode: 0o644, Modified: somewhen, Completed: true, Percent: 100,
	}
}

func (t wideTree) Stat(_ context.Context, at string, _ client.StatOptions) (client.Info, error) {
	if i, err := strconv.Atoi(strings.TrimPrefix(path.Base(at), "file-")); err == nil && i < t.files {
		return t.file(i), nil
	}
	if at != "/" && at != "/d" {
		return client.Info{}, syscall.ENOENT
	}
	return client.Info{Path: at, Name: path.Base(at), ID: int64(len(at)) + 1, Dir: true, Mode: 0o755, Modified: somewhen}, nil
}

func (t wideTree) List(_ context.Context, at string, _ client.StatOptions) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		for i := 0; i < t.files && yield(t.file(i), nil); i++ {
		}
	}
}

func (wideTree) OpenInfo(info client.Info) File                   { return xFile{length: info.Length} }
func (wideTree) Workers(context.Context) ([]client.Worker, error) { return nil, nil }

func (t wideTree) Bind(*history.Binding) Tree { return t }

func (t wideTree) Find(ctx context.Context, number int64) (client.Info, error) {
	switch number {
	case 2:
		return t.Stat(ctx, "/", client.StatOptions{})
	case 3:
		return t.Stat(ctx, "/d", client.StatOptions{})
	}
	return t.file(int(number>>24) - 1), nil
}

func (wideTree) NewSession(id uint64, o client.Observer) Session {
	return newMemSession(id, o, func(ctx context.Context, changed func([]string, bool)) error {
		changed(nil, false)
		<-ctx.Done()
		return nil
	})
}

// xFile is a file of so many times the letter x.
type xFile struct {
	plainFile
	length int64
}

func (f xFile) ReadAt(_ context.Context, p []byte, off int64) (int, error) {
	n := max(0, min(len(p), int(f.length-off)))
	for i := range p[:n] {
		p[i] = 'x'
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (xFile) Close() error { return nil }

// ownMemory is what this process takes, without the pages of its program: its heap and what it shares with others.
func ownMemory(t testing.TB) (heap, shared int64) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	of := make(map[string]int64)
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 3 {
			n, _ := strconv.ParseInt(f[1], 10, 64)
			of[f[0]] = n << 10
		}
	}
	return of["RssAnon:"], of["RssShmem:"]
}

// BenchmarkManyNames does what ls -l does to a large directory, of which 10,000 files are open.
func BenchmarkManyNames(b *testing.B) {
	for _, files := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(files), func(b *testing.B) {
			dir, m := mounted(b, wideTree{files: files}, Options{})
			for i := range 10_000 {
				fd, err := unix.Open(fmt.Sprintf("%s/d/file-%08d", dir, i), unix.O_RDONLY|unix.O_CLOEXEC, 0)
				if err != nil {
					b.Fatal(err)
				}
				defer unix.Close(fd)
			}
			runtime.GC()
			debug.FreeOSMemory()
			var most, mostShared int64
			go func() {
				for m.serving.Err() == nil {
					heap, shared := ownMemory(b)
					most, mostShared = max(most, heap+shared), max(mostShared, shared)
					time.Sleep(10 * time.Millisecond)
				}
			}()
			for b.Loop() {
				out, err := exec.Command("sh", "-c", "LC_ALL=C ls -l "+dir+"/d | wc -l").Output()
				if string(out) != fmt.Sprintln(files+1) {
					b.Fatalf("%s lines, %v", out, err)
				}
			}
			b.ReportMetric(float64(most)/1e6, "MB")
			b.ReportMetric(float64(mostShared)/1e6, "MB-shared")
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(files), "ns/name")
		})
	}
}
