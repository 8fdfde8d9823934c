package fuse

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

func openDir(t *testing.T, path string) int {
	t.Helper()
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	return fd
}

func seekDir(t *testing.T, fd int, offset int64) {
	t.Helper()
	if _, err := unix.Seek(fd, offset, 0); err != nil {
		t.Fatal(err)
	}
}

func inboxNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("file-%04d", i))
	}
	return names
}

// inbox is a mount whose root has been read once, with the names and offsets of that.
func inbox(t *testing.T) (tree *memTree, dir string, m *view, fd int, all []string, offsets []int64) {
	tree = newMemTree()
	for _, name := range inboxNames(300) {
		tree.put("/d/"+name, nil)
	}
	dir, m = mounted(t, tree, Options{Root: "/d"})
	fd = openDir(t, dir)
	all, offsets = rawEntries(t, fd)
	return tree, dir, m, fd, all, offsets
}

func TestPlaceOutlivesItsName(t *testing.T) {
	tree, dir, _, fd, all, offsets := inbox(t)
	for _, name := range all[dots:200] {
		tree.remove("/d/" + name)
	}
	tree.push("/d")
	wait.Until(t, "the names are gone", func() bool { return len(listLong(t, dir)) == len(all)-200 })
	for _, from := range []int{250, 199, 100} {
		seekDir(t, fd, offsets[from])
		if rest, _ := rawEntries(t, fd); !slices.Equal(rest, all[max(from+1, 200):]) {
			t.Errorf("behind %s come %d names", all[from], len(rest))
		}
	}
}

// Without its record a place is found by its name. If that is gone too, the reader hears of it.
func TestPlaceThatIsNotRecorded(t *testing.T) {
	tree, _, m, _, all, offsets := inbox(t)
	tree.remove("/d/" + all[100])
	tree.push("/d")
	giveBack(m.nodes.file, placesAt, 1<<30)
	for offset, want := range map[int64]string{offsets[150]: all[151], offsets[100]: "", 50: ""} { // the last was never given out
		h, got := &dirHandle{n: m.root()}, ""
		_, err := h.read(t.Context(), uint64(offset), func(e *placedEntry) bool {
			got = e.Info.Name
			return false
		})
		h.close()
		if got != want || (errnoOf(err) == syscall.ESTALE) != (want == "") {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}

// The kernel takes the end of a cache that fills its last page for the end of the directory, if it has not found the reader's place there.
func TestReaderBesideAnotherOnesCache(t *testing.T) {
	const perPage = 4096 / 32 // of names of up to 8 bytes
	tree := newMemTree()
	for i := range 4*perPage - dots + 1 {
		tree.put(fmt.Sprintf("/d/%04d", i), nil)
	}
	dir, m := mounted(t, tree, Options{})
	wait.Until(t, "changes are heard", func() bool { return m.Stats().Watched })
	listLong(t, dir+"/d")
	slow, other := openDir(t, dir+"/d"), openDir(t, dir+"/d")
	all, offsets := rawEntries(t, slow)
	tree.remove("/d/" + all[10])
	tree.push("/d/"+all[10], "/d")
	m.invalidator.Settle(t.Context())
	if now, _ := rawEntries(t, other); len(now) != 4*perPage {
		t.Fatalf("the other reader has %d entries", len(now))
	}
	seekDir(t, slow, offsets[10])
	if rest, _ := rawEntries(t, slow); !slices.Equal(rest, all[11:]) {
		t.Errorf("behind the removed name come %d, want %d", len(rest), len(all)-11)
	}
}

// A program reads from the kernel's cache. The process dies, and the names that the program has passed go before the next one serves.
func TestReadingGoesOnAfterATakeover(t *testing.T) {
	dir, names := t.TempDir(), inboxNames(1000)
	serve := func(names []string) {
		if err := os.WriteFile(filepath.Join(dir, "inbox"), []byte(strings.Join(names, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	serve(names)
	at, serving := startKeeper(t, dir)
	pid := serving()
	for range 3 {
		listLong(t, at+"/inbox")
	}
	fd, buffer := openDir(t, at+"/inbox"), make([]byte, 1024)
	var seen []string
	for round := 0; ; round++ {
		n, err := unix.ReadDirent(fd, buffer)
		if err != nil {
			t.Fatal(err)
		}
		if n == 0 {
			break
		}
		_, _, seen = unix.ParseDirent(buffer[:n], -1, seen)
		if round%10 == 3 {
			serve(names[len(seen):])
			if err := unix.Kill(pid, unix.SIGKILL); err != nil {
				t.Fatal(err)
			}
			pid = serving()
			listLong(t, at+"/inbox") // the kernel drops its pages
		}
	}
	if !slices.Equal(seen, names) {
		t.Errorf("%d names of %d have come", len(seen), len(names))
	}
}

// The kernel's buffer may have room for many pages of a source. The names that have come do not wait for it to fill.
func TestNamesAreShownAsTheyCome(t *testing.T) {
	tree := newMemTree()
	for _, name := range []string{"a", "b", "c"} {
		tree.put("/d/"+name, nil)
	}
	dir, _ := mounted(t, tree, Options{Root: "/d"})
	nextPage := make(chan struct{})
	tree.mu.Lock()
	tree.held["entry /d 2"], tree.entered = nextPage, make(chan string, 10)
	tree.mu.Unlock()
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	first, err := f.Readdirnames(2)
	close(nextPage)
	rest, restErr := f.Readdirnames(-1)
	if got := fmt.Sprint(first, rest); got != "[a b] [c]" || err != nil || restErr != nil {
		t.Errorf("%s, %v, %v", got, err, restErr)
	}
}
