package released_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/proc"
	"goosefs/test/need"
	"goosefs/test/s3test"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// TestMountedState opens a cluster and the folder of a goosefs mount, both killed with changes pending. While the buckets are down, packs,
// patches and pending files must come from that state. Then the buckets return, and must get every change.
func TestMountedState(t *testing.T) {
	need.Root(t) // the files of the state belong to root
	need.Mount(t)
	releases(t, "state.tar.gz", func(t *testing.T, r *release) {
		r.unpack("state.tar.gz")
		if r.hasQuorum() {
			s3test.StartOn(t, filepath.Join(r.home, "steady"), steadyAddress, s3Key, s3Secret)
		}
		stopMasters := r.startMasters([]int{2, 3})
		stopWorker := r.startWorkerIn("worker")
		p := r.pending(nil)
		cluster := filepath.Join(r.home, "cluster-mount")
		var stopMount func()
		p.mount(cluster, func() { stopMount = r.start("fuse", "-o", "rw,xattr", cluster) })
		single, stopSingle := p.mountSource("one", "s3://one/", "-o", "rw")
		defer stopSingle()
		files := r.sums("cluster.txt")
		compare := func(bkt, one string) error {
			return errors.Join(compareTree(bkt, files), compareTree(one, r.sums("one.txt")))
		}
		if err := compare(filepath.Join(cluster, "bkt"), single); err != nil {
			t.Error(err)
		}
		if got, want := r.mountFacts(filepath.Join(cluster, "bkt", "w")), r.read("facts.txt"); got != want {
			t.Errorf("the facts are\n%s\nnot\n%s", got, want)
		}
		if r.hasQuorum() {
			if err := compareTree(filepath.Join(cluster, ".snapshots/hers"), r.sums("hers.txt")); err != nil {
				t.Error(err)
			}
			p.awaitJob()
		}

		store := filepath.Join(r.home, "store")
		files["w/link"] = sumOf([]byte("first")) // which that version kept in its namespace
		if r.hasSnapshots() {
			r.compareSettings()
			r.compareAttributes(filepath.Join(cluster, "bkt"))
			files["tools/link"] = sumOf([]byte("run"))
			t.Setenv("VGW_VERSIONING_DIR", filepath.Join(r.home, "versions"))
		}
		s3test.StartOn(t, store, s3Address, s3Key, s3Secret)
		wait.NoError(t, "the buckets have all changes", func() error { return compare(filepath.Join(store, "bkt"), filepath.Join(store, "one")) })
		if r.hasSnapshots() {
			r.run("fs", "flush")
			p.checkEviction()
			p.compareSnapshots(cluster)
			if r.hasQuorum() {
				r.checkNames()
			}
			stopMasters()
			r.checkExpiry()
			stopMount() // before the new masters stop
			stopWorker()
		}
	})
}

// TestMountedBackup begins a new cluster from the backup of that state. It has the small pending files, whose bytes are in the journal.
func TestMountedBackup(t *testing.T) {
	releases(t, "state.tar.gz", func(t *testing.T, r *release) {
		backup, err := filepath.Abs(filepath.Join(r.dir, "backup.gz"))
		if err != nil {
			t.Fatal(err)
		}
		r.startMasters([]int{1, 2, 3}, "--restore", backup)
		r.startWorker()
		if r.hasSnapshots() {
			r.compareSettings()
		}
		sums := r.sums("cluster.txt")
		for _, name := range []string{"w/empty", "w/first", "w/second", "w/名 前"} {
			if got := sumOf([]byte(r.run("fs", "cat", "/bkt/"+name))); got != sums[name] {
				t.Errorf("%s reads wrong: sha256 %s, not %s", name, got, sums[name])
			}
		}
	})
}

// mountSource runs goosefs mount with a folder below home, and returns the mount point. A mount that writes must stop before its store,
// even if that was started later: it fails if it ends before it has confirmed the last change.
func (r *release) mountSource(folder, source string, flags ...string) (point string, stop func()) {
	r.t.Helper()
	point = filepath.Join(r.home, folder+"-mount")
	r.mount(point, func() {
		cmd := r.command(append([]string{"mount", "-f", source, point, "--cache", filepath.Join(r.home, folder), "--size", "64M"}, flags...)...)
		cmd.Env = append(cmd.Env, storeEnv(s3Address)...)
		stop = r.background("mount", cmd)
	})
	return point, stop
}

// mount makes a mount point, calls start, and returns when something is mounted there.
func (r *release) mount(point string, start func()) {
	r.t.Helper()
	if err := os.Mkdir(point, 0o755); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { unix.Unmount(point, unix.MNT_DETACH) }) // in case its process was killed
	start()
	wait.NoError(r.t, "the mount is up", func() error {
		if _, mounted, err := proc.MountAt(point); !mounted {
			return errors.Join(err, fmt.Errorf("nothing is mounted at %s", point))
		}
		return nil
	})
}

// storeEnv tells a program where the S3 server is.
func storeEnv(address string) []string {
	return []string{"AWS_ENDPOINT_URL=http://" + address, "AWS_ACCESS_KEY_ID=" + s3Key, "AWS_SECRET_ACCESS_KEY=" + s3Secret}
}

// sums reads the lines that sha256sum wrote to a file, and returns the checksums by path.
func (r *release) sums(name string) map[string]string {
	r.t.Helper()
	sums := map[string]string{}
	for line := range strings.Lines(r.read(name)) {
		if sum, path, is := strings.Cut(strings.TrimSpace(line), "  ./"); is {
			sums[path] = sum
		}
	}
	return sums
}

func sumOf(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// compareTree returns an error unless the regular files below root are exactly those of want. It ignores the S3 server's own folder.
func compareTree(root string, want map[string]string) error {
	missing := maps.Clone(want)
	var wrong []string
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		if name == ".sgwtmp" {
			return fs.SkipDir
		}
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(root, name))
		if sumOf(data) != want[name] {
			wrong = append(wrong, name)
		}
		delete(missing, name)
		return err
	})
	if err == nil && len(wrong)+len(missing) > 0 {
		err = fmt.Errorf("%s: wrong or extra: %q, missing: %q", root, wrong, slices.Sorted(maps.Keys(missing)))
	}
	return err
}

// mountFacts returns what is stored besides bytes, in the form of facts.txt: links, modes, inode numbers, a time, an extended attribute and
// the user of an S3 key.
func (r *release) mountFacts(dir string) string {
	r.t.Helper()
	var facts strings.Builder
	kinds := map[uint32]string{unix.S_IFREG: "regular file", unix.S_IFLNK: "symbolic link", unix.S_IFDIR: "directory"}
	lstat := func(name string) (st unix.Stat_t) {
		if err := unix.Lstat(filepath.Join(dir, name), &st); err != nil {
			r.t.Errorf("lstat %s: %v", name, err)
		}
		return st
	}
	for _, name := range []string{"first", "second", "link", "empty-dir"} {
		st := lstat(name)
		fmt.Fprintf(&facts, "%s %s %o %d %d\n", name, kinds[st.Mode&unix.S_IFMT], st.Mode&0o7777, st.Nlink, st.Ino)
	}
	target, err := os.Readlink(filepath.Join(dir, "link"))
	if err != nil {
		r.t.Fatal(err)
	}
	colour := make([]byte, 64)
	n, err := unix.Getxattr(filepath.Join(dir, "first"), "user.colour", colour)
	if err != nil {
		r.t.Fatalf("getxattr: %v", err)
	}
	modified := lstat("first").Mtim
	fmt.Fprintf(&facts, "%d.%09d\n%s\nb'%s'\n", modified.Sec, modified.Nsec, target, colour[:n])
	if slices.Contains(strings.Fields(r.run("accesskey", "list")), "ann") {
		facts.WriteString("ann\n")
	}
	return facts.String()
}
