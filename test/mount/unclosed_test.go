package mount

import (
	"bufio"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// wantContent checks a file. nil means that there is none.
func wantContent(t *testing.T, name string, want []byte) {
	t.Helper()
	if got, err := os.ReadFile(name); (want == nil) != errors.Is(err, fs.ErrNotExist) || !bytes.Equal(got, want) {
		t.Fatalf("%s: %s; %v", name, difference(got, want), err)
	}
}

// pausedScript runs a script up to its "pause", and returns a function that lets it end.
func pausedScript(t *testing.T, dir, script string) (finish func()) {
	t.Helper()
	sh := exec.Command("sh", "-ec", `cd "$0"; pause() { echo >&2; read line; }; `+script, dir)
	in, inErr := sh.StdinPipe()
	out, outErr := sh.StderrPipe()
	check(t, inErr, outErr, sh.Start())
	t.Cleanup(func() { in.Close(); _ = sh.Wait() })
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "\n" {
		t.Fatal(line, err)
	}
	return func() {
		_, err := in.Write([]byte("\n"))
		check(t, err, sh.Wait())
	}
}

func TestRedirectedOutputIsStoredAtItsEnd(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	ctx := t.Context()
	check(t, os.WriteFile(h.dirs[0]+"/old", []byte("before"), 0o644), os.WriteFile(h.dirs[0]+"/other", []byte("x"), 0o644), h.flush(ctx, "/"))
	finish := pausedScript(t, h.dirs[0], `{ /bin/echo one; /bin/echo ONE >&3; rm other; pause; /bin/echo two; echo TWO >&3; } >new 3>old`)
	check(t, h.flush(ctx, "/"))
	wantContent(t, h.dirs[1]+"/new", []byte("one\n"))
	wantContent(t, h.Root+"/new", nil)
	wantContent(t, h.Root+"/old", []byte("before"))
	wantContent(t, h.Root+"/other", nil)
	if lacking, err := h.admin.Unstored(ctx, "/"); lacking.Unclosed.Files != 2 {
		t.Errorf("%#v, %v", lacking, err)
	}
	finish()
	check(t, h.flush(ctx, "/"))
	wantContent(t, h.Root+"/new", []byte("one\ntwo\n"))
	wantContent(t, h.Root+"/old", []byte("ONE\nTWO\n"))
}

func TestRedirectedOutputIsWrittenThroughAtItsEnd(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, _ := showAs(t, c.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, DraftDir: t.TempDir(), WriteType: client.CacheThrough, LastCloseWait: rolestest.Patience})
	finish := pausedScript(t, dir, `{ pause; echo one; } >new`)
	wantContent(t, c.Root+"/new", nil)
	finish()
	wantContent(t, c.Root+"/new", []byte("one\n"))
}

func TestUnclosedFileIsStoredOnRequest(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	ctx, source := t.Context(), t.TempDir()
	check(t, h.admin.Mount(ctx, "/m", source, client.MountOptions{}))
	defer pausedScript(t, h.dirs[0], `{ /bin/echo one; pause; } >m/f`)()
	if err := h.admin.Unmount(ctx, "/m"); !errors.Is(err, syscall.EBUSY) {
		t.Fatalf("the unmount of its source: %v", err)
	}
	if err := h.admin.Remove(ctx, "/m/f", client.RemoveOptions{CacheOnly: true}); !errors.Is(err, syscall.EBUSY) {
		t.Fatalf("its removal from the cache: %v", err)
	}
	_, err := h.admin.StartPersist(ctx, "/m", client.PersistOptions{})
	check(t, err)
	wait.Until(t, "the source has it", func() bool { got, _ := os.ReadFile(source + "/f"); return string(got) == "one\n" })
}

// Each close of a copy publishes a piece that fits into the cache. Together they do not.
func TestUnclosedFileOutgrowsTheCache(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: 1 << 20, Quota: 8 << 20})
	piece, local := randomBytes(1, 1<<20), t.TempDir()+"/piece"
	check(t, os.WriteFile(local, piece, 0o644))
	pausedScript(t, h.dirs[0], `for i in $(seq 12); do cat `+local+`; done >f; pause`)()
	check(t, h.flush(t.Context(), "/"))
	wantContent(t, h.Root+"/f", bytes.Repeat(piece, 12))
}

func TestSyncedFileOutlivesItsObject(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: 1 << 20})
	ctx := t.Context()
	for _, length := range []int{100, 2 << 20} {
		check(t, os.MkdirAll(h.dirs[0]+"/inbox", 0o755))
		f, err := os.Create(h.dirs[0] + "/inbox/f")
		check(t, err)
		defer f.Close()
		var want []byte
		for round := range uint64(3) {
			more := randomBytes(round, length)
			_, err := f.Write(more)
			check(t, err, f.Sync(), h.flush(ctx, "/"))
			want = slices.Concat(want, more)
			wantContent(t, h.Root+"/inbox/f", want)
			check(t, os.Remove(h.Root+"/inbox/f"))
			_, err = h.admin.Stat(ctx, "/inbox/f", client.StatOptions{Sync: true})
			check(t, err)
		}
		check(t, f.Close())
		wait.Until(t, "the closed file goes", func() bool {
			_, err := h.admin.Stat(ctx, "/inbox/f", client.StatOptions{Sync: true})
			return errors.Is(err, fs.ErrNotExist)
		})
		// A mount learns of a change in the source a moment after the masters. Until then the name opens the file that is gone.
		wait.Until(t, "the mount knows that", func() bool {
			_, err := os.Stat(h.dirs[0] + "/inbox/f")
			return errors.Is(err, fs.ErrNotExist)
		})
	}
}

// A writer must not be told that its bytes are safe when the masters have lost its file.
func TestWriterLearnsThatItsFileIsGone(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.WriteFile(h.Root+"/log", []byte("one\n"), 0o644))
	log := openAs(t, h.dirs[0]+"/log", os.O_WRONLY)
	check(t, os.WriteFile(h.Root+"/log", []byte("theirs"), 0o644))
	_, err := h.admin.Stat(t.Context(), "/log", client.StatOptions{Sync: true})
	check(t, err, h.admin.Remove(t.Context(), "/log", client.RemoveOptions{}))
	if _, err = log.WriteAt([]byte("two\n"), 4); !errors.Is(errors.Join(err, log.Sync()), syscall.ESTALE) {
		t.Error("write and fsync succeed")
	}
}

func TestAppendedBytesOutliveTheirBase(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	ctx, base := t.Context(), randomBytes(1, 2<<20)
	check(t, os.WriteFile(h.Root+"/log", base, 0o644))
	log := openAs(t, h.dirs[0]+"/log", os.O_WRONLY|os.O_APPEND)
	check(t, os.Remove(h.Root+"/log"))
	_, err := log.WriteString("new")
	check(t, err, log.Sync())
	if _, stuck := errors.AsType[*client.StuckError](h.flush(ctx, "/")); !stuck {
		t.Fatal("the flush does not report it")
	}
	if _, _, err := h.admin.Resolve(ctx, "/log", client.KeepGooseFS); !errors.Is(err, syscall.EBUSY) {
		t.Errorf("keeping it: %v", err)
	}
	got := make([]byte, 3)
	if _, err := open(t, h.dirs[1]+"/log").ReadAt(got, int64(len(base))); string(got) != "new" {
		t.Errorf("its end is %q: %v", got, err)
	}
}
