package mount

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/proc"
	"goosefs/internal/wire/history"
	"goosefs/roles/shell"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/rolestest"
	"goosefs/test/shelltest"
	"goosefs/test/wait"
	"goosefs/ufs/frozen"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

// goosefs runs a command on the cluster.
func goosefs(t *testing.T, c *rolestest.Cluster, words ...string) {
	t.Helper()
	commands := func(args []string) (*cli.App, []string) {
		return &cli.App{Name: "goosefs", Commands: shell.Commands(shell.Deps{
			Open: func(*cli.Context) (*client.FS, error) { return c.Client(), nil },
			Conf: func(*cli.Context) (*conf.Conf, error) { return conf.Defaults(), nil },
		})}, args
	}
	if _, stderr, code := shelltest.Run(commands, words...); code != 0 {
		t.Fatalf("goosefs %s: exit %d, %s", strings.Join(words, " "), code, stderr)
	}
}

// showFrozen mounts a frozen state.
func showFrozen(t *testing.T, f *client.FS, name string) (dir string, m *fuse.Mounted) {
	t.Helper()
	need.Mount(t)
	dir = t.TempDir()
	m, err := fuse.MountFrozen(t.Context(), fuse.FromClient(f), dir, fuse.Options{Root: frozen.Dir + "/" + name})
	if reason, cannot := errors.AsType[*fuse.NoImageError](err); cannot {
		program.Need(t, reason)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Unmount(context.Background()); err != nil {
			t.Error(err)
		}
		<-m.Ended()
	})
	return dir, m
}

// A frozen state shows a tree as it was, and never bytes of another version.
func TestFrozen(t *testing.T) {
	need.Root(t)
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 2})
	files := map[string][]byte{"empty": nil, "large": randomBytes(1, 3<<20+5)}
	for i := range 100 {
		files[fmt.Sprintf("d%d/file-%d", i%7, i)] = randomBytes(uint64(i%250+2), 100+i*37)
	}
	when := time.Unix(1_600_000_000, 0)
	for name, data := range files {
		path := filepath.Join(c.Root, "tree", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o640), os.Chtimes(path, when, when)); err != nil {
			t.Fatal(err)
		}
	}
	f := c.Client()
	if err := f.Symlink(t.Context(), "file-1", "/tree/d1/link", client.SymlinkOptions{}); err != nil {
		t.Fatal(err)
	}
	create(t, f, "/tree/written", client.MustCache, []byte("only workers have it"))
	files["written"] = []byte("only workers have it")

	goosefs(t, c, "fs", "freeze", "/tree")
	dir, m := showFrozen(t, f, "tree")
	for name, want := range files {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%s: %d bytes of %d, %v", name, len(got), len(want), err)
		}
	}
	info, err := os.Stat(dir + "/d1/link")
	if err != nil || info.Size() != int64(len(files["d1/file-1"])) || info.Mode() != 0o640 || !info.ModTime().Equal(when) {
		t.Errorf("through the link: %v, %v", info, err)
	}
	if target, err := os.Readlink(dir + "/d1/link"); err != nil || target != "file-1" {
		t.Errorf("the link leads to %q, %v", target, err)
	}
	if err := os.WriteFile(dir+"/new", nil, 0o644); !errors.Is(err, unix.EROFS) {
		t.Errorf("writing: %v", err)
	}
	if info, err := f.Stat(t.Context(), frozen.Dir, client.StatOptions{}); err != nil || info.Mode != 0o700 {
		t.Errorf("everybody can read the bytes of all files: %o, %v", info.Mode, err)
	}

	// What is not cached any more and was changed in the source cannot be read, nor what is fetched together with it.
	if err := m.Unmount(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, mounted, err := proc.MountAt(dir); mounted || err != nil {
		t.Errorf("still mounted: %v", err)
	}
	if err := os.WriteFile(filepath.Join(c.Root, "tree/large"), randomBytes(9, 3<<20+5), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Stat(t.Context(), "/tree/large", client.StatOptions{Sync: true}); err != nil {
		t.Fatal(err)
	}
	if err := f.Free(t.Context(), frozen.Dir+"/tree/"+frozen.Data, false); err != nil {
		t.Fatal(err)
	}
	dir, _ = showFrozen(t, f, "tree")
	if got, err := os.ReadFile(dir + "/large"); err == nil {
		t.Errorf("%d bytes of a file that was changed; those of the old version: %v", len(got), bytes.Equal(got, files["large"]))
	}
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		name, _ := filepath.Rel(dir, path)
		if err != nil || name == "large" || !d.Type().IsRegular() {
			return err
		}
		got, err := os.ReadFile(path)
		switch {
		case err == nil && !bytes.Equal(got, files[name]):
			return fmt.Errorf("%s has other bytes", name)
		case err != nil && !errors.Is(err, unix.EIO):
			return err
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// When a worker of the reader's host holds all of a state, the kernel reads its disk, and needs no process for it any more.
func TestFrozenDirectly(t *testing.T) {
	need.Root(t)
	c := rolestest.Start(t, rolestest.Options{TrustDisks: true, Masters: 1, Workers: 1})
	files := map[string][]byte{}
	for i := range 20 {
		files[fmt.Sprintf("file-%d", i)] = randomBytes(uint64(i+1), 200_000+i)
		write(t, c, fmt.Sprintf("file-%d", i), files[fmt.Sprintf("file-%d", i)])
	}
	f := c.Client()
	goosefs(t, c, "fs", "freeze", "/", "all")
	dir, _ := showFrozen(t, f, "all")
	first, err := proc.Mounts()
	if err != nil {
		t.Fatal(err)
	}
	open := open(t, dir+"/file-3")
	goosefs(t, c, "fs", "load", frozen.Dir+"/all/"+frozen.Data)
	show(t, f) // any new mount has the mount look whether it can do better
	wait.Until(t, "a new image, and only that", func() bool {
		now, err := proc.Mounts()
		here := slices.DeleteFunc(now, func(m proc.Mount) bool { return m.Point != dir })
		return err == nil && len(here) == 1 && !slices.Contains(first, here[0])
	})
	if err := f.Free(t.Context(), frozen.Dir+"/all/"+frozen.Data, false); err != nil {
		t.Fatal(err)
	}
	c.StopWorker(0)
	for name, want := range files {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%s: %d bytes, %v", name, len(got), err)
		}
	}
	now, err := proc.Mounts()
	here := slices.DeleteFunc(now, func(m proc.Mount) bool { return m.Point != dir })
	if err != nil || len(here) != 1 {
		t.Errorf("mounted there: %v, %v", here, err)
	}
	open.Close()
}

// The cached bytes of a state that were damaged while nobody looked are fetched again.
func TestDamagedFrozenState(t *testing.T) {
	need.Root(t)
	c := rolestest.Start(t, rolestest.Options{TrustDisks: true, Masters: 1, Workers: 1})
	data := randomBytes(7, 3<<20)
	write(t, c, "file", data)
	f := c.Client()
	goosefs(t, c, "fs", "freeze", "/", "all")
	goosefs(t, c, "fs", "load", frozen.Dir+"/all/"+frozen.Data)
	path := cacheFile(t, c, f, frozen.Dir+"/all/"+frozen.Data)
	c.StopWorker(0)
	if err := damages["overwritten"](path); err != nil {
		t.Fatal(err)
	}
	c.StartWorker(0)
	c.WaitForWorkers(1)
	dir, _ := showFrozen(t, f, "all")
	if got, err := os.ReadFile(dir + "/file"); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

// The kernel mounts no image over a file on overlayfs, where a container without a volume has its cache. The mount serves the bytes then.
func TestFrozenFromStackedCache(t *testing.T) {
	need.Root(t)
	top, err := os.MkdirTemp("/dev/shm", "goosefs-overlay-")
	program.Need(t, err)
	t.Cleanup(func() { os.RemoveAll(top) })
	for _, name := range []string{"lower", "upper", "work", "all"} {
		if err := os.Mkdir(filepath.Join(top, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	program.Need(t, unix.Mount("overlay", top+"/all", "overlay", 0, fmt.Sprintf("lowerdir=%[1]s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", top)))
	t.Cleanup(func() { unix.Unmount(top+"/all", unix.MNT_DETACH) })
	t.Setenv("TMPDIR", top+"/all")

	c := rolestest.Start(t, rolestest.Options{TrustDisks: true, Masters: 1, Workers: 1})
	data := randomBytes(7, 2<<20)
	write(t, c, "file", data)
	goosefs(t, c, "fs", "freeze", "/", "all")
	goosefs(t, c, "fs", "load", frozen.Dir+"/all/"+frozen.Data)
	dir, _ := showFrozen(t, c.Client(), "all")
	if got, err := os.ReadFile(dir + "/file"); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

// beforeStat is a tree that calls a function before each Stat.
type beforeStat struct {
	fuse.Tree
	call func()
}

func (b beforeStat) Bind(to *history.Binding) fuse.Tree { return beforeStat{b.Tree.Bind(to), b.call} }

func (b beforeStat) Stat(ctx context.Context, path string, o client.StatOptions) (client.Info, error) {
	b.call()
	return b.Tree.Stat(ctx, path, o)
}

// An image does not hide what has come to its mount point while it waited for the masters.
func TestFrozenMountPointTakenDuringTheStart(t *testing.T) {
	need.Root(t)
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	mkdir := func(dir string) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Error(err)
		}
	}
	mkdir(c.Root + "/tree/d")
	goosefs(t, c, "fs", "freeze", "/tree")
	showFrozen(t, c.Client(), "tree") // this host can do it
	dir := t.TempDir()
	tree := beforeStat{fuse.FromClient(c.Client()), sync.OnceFunc(func() { mkdir(dir + "/theirs") })}
	m, err := fuse.MountFrozen(t.Context(), tree, dir, fuse.Options{Root: frozen.Dir + "/tree"})
	if err == nil {
		defer m.Unmount(t.Context())
	}
	if !errors.Is(err, unix.ENOTEMPTY) {
		t.Errorf("mounting: %v", err)
	}
}
