package released_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"goosefs/internal/host"
	"goosefs/test/need"
	"goosefs/test/s3test"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// TestUnclosedState opens a cluster that began with a token, and the folder of a goosefs mount. Both were killed while programs were
// writing. First the buckets are down. Then they return, and must get the pending and the unclosed files, and keep no upload.
func TestUnclosedState(t *testing.T) {
	need.Root(t) // the files of the state belong to root
	need.Mount(t)
	releasesWithToken(t, func(t *testing.T, r *release) {
		r = r.unpackWithCertificates()
		r.startHosts([]int{2, 3})
		cluster := filepath.Join(r.home, "cluster-mount")
		r.mount(cluster, func() { r.startHost("fuse", "fuse", "-o", "rw,xattr", cluster) })
		single, stopSingle := r.as("").mountSource("one", "s3://one/", "-o", "rw")
		defer stopSingle()
		files := r.sums("cluster.txt")
		compare := func(bkt, one string) error {
			return errors.Join(compareTree(bkt, files), compareTree(one, r.sums("one.txt")))
		}
		if err := compare(filepath.Join(cluster, "bkt"), single); err != nil {
			t.Error(err)
		}
		r.compareOwners(filepath.Join(cluster, "bkt"), single)
		r.compareSettings()
		r.checkUsers()

		store := r.startStore()
		files["w/link"] = sumOf([]byte("first"))
		wait.NoError(t, "the buckets have all changes", func() error { return compare(filepath.Join(store, "bkt"), filepath.Join(store, "one")) })
		r.run("fs", "flush", "/bkt")
		r.run("fs", "flush", "/tagged")
		r.awaitNoUpload()
		r.compareTags("tagged/pending", map[string]string{"state": "pending", "team": "b"})
		for line := range strings.Lines(r.read("large.txt")) {
			want, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
			if data, err := os.ReadFile(filepath.Join(cluster, "tagged", name)); err != nil || sumOf(data) != want {
				t.Errorf("%s, which was uploaded while it was written, reads wrong: %d bytes, %v", name, len(data), err)
			}
		}
		if err := compareTree(filepath.Join(cluster, ".snapshots/v1"), r.sums("v1.txt")); err != nil {
			t.Error(err)
		}
		r.checkHeldCopy(filepath.Join(cluster, "held"))
	})
}

// TestUnclosedJournal gives the lead to a master that has rebuilt its metastore from the whole journal of that cluster.
func TestUnclosedJournal(t *testing.T) {
	need.Root(t)
	releasesWithToken(t, func(t *testing.T, r *release) {
		r = r.unpackWithCertificates()
		r.must(os.RemoveAll(filepath.Join(r.home, "master1/metastore")))
		r.startHosts([]int{1, 2})
		wait.NoError(t, "the first master leads", func() error {
			return r.command("fsadmin", "journal", "quorum", "elect", "-address", masterHost(1)+":19312").Run()
		})
		r.awaitFiles(slices.Collect(maps.Keys(r.sums("cluster.txt")))...)
		r.compareSettings()
		r.checkUsers()
	})
}

// TestUnclosedBackup begins a new cluster from the backup of that state. The masters keep their keys, and only the worker knows that carl
// was revoked after the backup.
func TestUnclosedBackup(t *testing.T) {
	need.Root(t) // its superuser is root
	releasesWithToken(t, func(t *testing.T, r *release) {
		r = r.unpackWithCertificates()
		for _, pattern := range []string{"master?", "worker", "tls/master?/revoked*"} {
			found, err := filepath.Glob(filepath.Join(r.home, pattern))
			r.must(err)
			for _, name := range found {
				r.must(os.RemoveAll(name))
			}
		}
		backup, err := filepath.Abs(filepath.Join(r.dir, "backup.gz"))
		r.must(err)
		r.startHosts([]int{1, 2, 3}, "--restore", backup)
		small := []string{"open/replaced", "open/small", "w/empty", "w/first", "w/second", "w/名 前"}
		r.awaitFiles(small...)
		r.compareSettings()
		r.checkUsers()

		// The empty file waits for a large one of its writer, whose bytes no backup has.
		store := r.startStore()
		commands := regexp.MustCompile(`(?m)run: goosefs (fs resolve --keep store (\S+))$`).FindAllStringSubmatch(r.run("fs", "resolve"), -1)
		var dropped []string
		for _, c := range commands {
			r.run(strings.Fields(c[1])...)
			dropped = append(dropped, c[2])
		}
		if slices.Sort(dropped); !slices.Equal(dropped, []string{"/bkt/early/closed", "/bkt/open/large", "/bkt/w/large"}) {
			t.Fatalf("the files without bytes are %q", dropped)
		}
		sums := r.sums("cluster.txt")
		for _, name := range append(small, "w/log", "w/patched") {
			wait.Until(t, "the bucket has "+name, func() bool {
				data, err := os.ReadFile(filepath.Join(store, "bkt", name))
				return err == nil && sumOf(data) == sums[name]
			})
		}
		r.awaitNoUpload()
	})
}

// TestKilledJobs repeats the killed jobs of goosefs run with another program: one with a mount, one with an S3 endpoint, and one on two
// hosts, which swap their ranks. Their bucket must get what was pending.
func TestKilledJobs(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	releasesWithToken(t, func(t *testing.T, r *release) {
		r.unpack("state.tar.gz")
		store := r.startStore()
		job := func(folder string, env []string, args ...string) {
			cmd := r.command(slices.Concat([]string{"run", "-o", "rw", "--cache", filepath.Join(r.home, folder), "--size", "64M"}, args, []string{"--", "true"})...)
			cmd.Env = slices.Concat(cmd.Env, storeEnv(s3Address), env)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("the job in %s: %v\n%s", folder, err, out)
			}
		}
		job("run", nil, "s3://jobs/run", t.TempDir())
		job("s3", nil, "--s3", "s3://jobs/s3")
		var hosts sync.WaitGroup
		port := host.ReservePort(t)
		for rank, folder := range []string{"node1", "node0"} {
			launcher := []string{fmt.Sprint("RANK=", rank), "WORLD_SIZE=2", "MASTER_ADDR=127.0.0.1", fmt.Sprint("MASTER_PORT=", port)}
			hosts.Go(func() { job(folder, launcher, "s3://jobs/nodes", t.TempDir()) })
		}
		hosts.Wait()
		if err := compareTree(filepath.Join(store, "jobs"), r.sums("jobs.txt")); err != nil {
			t.Error(err)
		}
		r.compareTags("jobs/s3/large", map[string]string{"size": "large"})
	})
}

// hasToken reports whether the state is that of a cluster that began with a token. The package comment says what else it has then.
func (r *release) hasToken() bool {
	_, err := os.Stat(filepath.Join(r.dir, "jobs.txt"))
	return err == nil
}

// unpackWithCertificates unpacks the state, starts the S3 server that stayed up, and returns the release with the certificate of root.
func (r *release) unpackWithCertificates() *release {
	r.t.Helper()
	r.unpack("state.tar.gz")
	r.prolongCertificates("master1", "token", "worker-token")
	s3test.StartOn(r.t, filepath.Join(r.home, "steady"), steadyAddress, s3Key, s3Secret)
	return r.as("root")
}

// startStore starts the S3 server that was down, and returns its folder.
func (r *release) startStore() string {
	r.t.Helper()
	store := filepath.Join(r.home, "store")
	r.t.Setenv("VGW_VERSIONING_DIR", filepath.Join(r.home, "versions"))
	s3test.StartOn(r.t, store, s3Address, s3Key, s3Secret)
	return store
}

// awaitNoUpload waits until that server has no unfinished upload.
func (r *release) awaitNoUpload() {
	r.t.Helper()
	wait.NoError(r.t, "no upload is left", func() error {
		if left, err := filepath.Glob(filepath.Join(r.home, "store/*/.sgwtmp/multipart/*/*")); err != nil || len(left) > 0 {
			return errors.Join(err, fmt.Errorf("the buckets have %q", left))
		}
		return nil
	})
}

// startHost starts a role with the folder and the certificate of a name. Its token's file is gone, so only the certificate can admit it.
func (r *release) startHost(role, name string, args ...string) {
	r.t.Helper()
	own := []string{role, "--dir", filepath.Join(r.home, name), "--token-file", filepath.Join(r.home, "gone"), "-Dgoosefs.security.tls.folder=" + r.tlsFolder(name)}
	r.background(name, r.as("").command(slices.Concat(own, args)...))
}

// startHosts starts some masters, with args, and the worker.
func (r *release) startHosts(masters []int, args ...string) {
	r.t.Helper()
	for _, n := range masters {
		r.startHost("master", fmt.Sprint("master", n), append([]string{"--hostname", masterHost(n)}, args...)...)
	}
	r.startHost("worker", "worker", "-Dgoosefs.worker.tieredstore.level0.dirs.path="+filepath.Join(r.home, "worker/cache"))
	r.awaitWorker()
}

// awaitFiles waits until files of cluster.txt read as they should. A new leader first has to hear from the worker.
func (r *release) awaitFiles(names ...string) {
	r.t.Helper()
	sums := r.sums("cluster.txt")
	for _, name := range names {
		wait.NoError(r.t, name+" is read", func() error {
			data, err := r.command("fs", "cat", "/bkt/"+name).Output()
			if err == nil && sumOf(data) != sums[name] {
				r.t.Errorf("%s reads wrong: sha256 %s, not %s", name, sumOf(data), sums[name])
			}
			return err
		})
	}
}

// compareOwners compares modes, links, inode numbers and owners with facts.txt and owners.txt. It leaves out the source that is a folder,
// whose path in the journal is fixed.
func (r *release) compareOwners(bkt, single string) {
	r.t.Helper()
	lstat := func(dir, name string) (st unix.Stat_t) {
		r.must(unix.Lstat(filepath.Join(dir, name), &st))
		return st
	}
	var facts, owners strings.Builder
	kinds := map[uint32]string{unix.S_IFREG: "regular file", unix.S_IFLNK: "symbolic link", unix.S_IFDIR: "directory"}
	for name := range strings.FieldsSeq("w/first w/second w/link w/empty-dir copies/original copies/linked copies/copied early/closed ../tagged/through ../tagged/early") {
		st := lstat(bkt, name)
		fmt.Fprintf(&facts, "%s %s %o %d %d %d:%d\n", name, kinds[st.Mode&unix.S_IFMT], st.Mode&0o7777, st.Nlink, st.Ino, st.Uid, st.Gid)
	}
	for _, name := range []string{"w/first", "../tagged/early"} {
		modified := lstat(bkt, name).Mtim
		fmt.Fprintf(&facts, "%d.%09d\n", modified.Sec, modified.Nsec)
	}
	target, err := os.Readlink(filepath.Join(bkt, "w/link"))
	r.must(err)
	fmt.Fprintf(&facts, "%s\nb'%s'\n", target, r.xattr(filepath.Join(bkt, "w/first"), "user.colour"))
	if want, _, _ := strings.Cut(r.read("facts.txt"), "'tree/"); facts.String() != want {
		r.t.Errorf("the facts are\n%s\nnot\n%s", &facts, want)
	}
	for _, name := range []string{"owned", "owned/created", "owned/stored", "small"} {
		st := lstat(single, name)
		fmt.Fprintf(&owners, "%s %o %d:%d\n", name, st.Mode&0o7777, st.Uid, st.Gid)
	}
	if want := r.read("owners.txt"); owners.String() != want {
		r.t.Errorf("the owners are\n%s\nnot\n%s", &owners, want)
	}
}

func (r *release) xattr(path, name string) string {
	r.t.Helper()
	value := make([]byte, 1024)
	n, err := unix.Getxattr(path, name, value)
	if err != nil {
		r.t.Fatalf("%s of %s: %v", name, path, err)
	}
	return string(value[:n])
}

// compareTags checks the tags of an object, which the S3 server keeps in an extended attribute.
func (r *release) compareTags(object string, want map[string]string) {
	r.t.Helper()
	var got map[string]string
	r.must(json.Unmarshal([]byte(r.xattr(filepath.Join(r.home, "store", object), "user.X-Amz-Tagging")), &got))
	if !maps.Equal(got, want) {
		r.t.Errorf("the tags of %s are %v, not %v", object, got, want)
	}
}

// checkHeldCopy checks a copy that the bucket had not answered. Nobody was told that it exists, so it may be missing. But the bucket and
// the namespace agree, and the names are free again.
func (r *release) checkHeldCopy(mounted string) {
	r.t.Helper()
	r.run("fs", "flush", "/held")
	bucket := filepath.Join(r.home, "steady/held")
	original, err := os.ReadFile(filepath.Join(bucket, "original"))
	r.must(err)
	want := map[string]string{"original": sumOf(original)}
	if _, err := os.Stat(filepath.Join(bucket, "linked")); err == nil {
		want["linked"] = sumOf(original)
	}
	if err := errors.Join(compareTree(bucket, want), compareTree(mounted, want)); err != nil {
		r.t.Error(err)
	}
	r.run("fs", "rm", "/held/original")
}
