package released_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/s3test"
	"goosefs/test/wait"
)

const (
	hostsRelease = "testdata/25fc2cf"
	hostsStore   = "192.0.2.100:19319"
	// knownNames keeps a command from waiting for a bucket that is down.
	knownNames = "-Dgoosefs.user.file.metadata.sync.interval=-1"
)

// origin says what the masters of a cluster start from.
type origin string

const (
	fromState   origin = "state"
	fromJournal origin = "journal" // the leader has rebuilt its metastore from the whole journal
	fromBackup  origin = "backup"  // which lacks the workers' bytes
)

// smallPending are the pending files whose bytes are in the journal.
func smallPending() []string { return []string{"w/dated", "w/empty", "w/second", "w/名 前"} }

// hosts is one cluster of hosts.tar.gz or secure.tar.gz.
type hosts struct {
	*release
	name   string
	origin origin
}

// eachOrigin runs a test for each origin of a cluster, which it has unpacked.
func eachOrigin(t *testing.T, archive, name string, origins []origin, test func(t *testing.T, h hosts)) {
	need.Root(t)
	need.Mount(t)
	for _, o := range origins {
		inOwnNetwork(t, name+"-"+string(o), func(t *testing.T) {
			h := hosts{&release{t: t, program: program.Path(t, "a cluster"), dir: hostsRelease, home: t.TempDir()}, name, o}
			h.unpack(archive, name+"/", "store/", "tls/", "token")
			test(t, h)
		})
	}
}

func allOrigins() []origin { return []origin{fromState, fromJournal, fromBackup} }

// TestIdleClusters opens two clusters that never stored a change: the journal of "first" has its first format. Their cached files are read
// while the bucket is down. Then each takes its first change.
func TestIdleClusters(t *testing.T) {
	for _, name := range []string{"first", "idle"} {
		eachOrigin(t, "hosts.tar.gz", name, allOrigins(), func(t *testing.T, h hosts) {
			h.startMasters()
			h.startWorkers(1, 2, 3)
			data, files := filepath.Join(h.mountOn("m1", "-o", "rw"), "data"), h.sums("idle.txt")
			if h.origin != fromBackup {
				wait.Until(t, "all files are cached", func() bool {
					return strings.Count(h.run("fs", "ls", "-R", knownNames, "/data"), " 100% ") == len(files)
				})
				h.must(compareTree(data, files))
			}

			bucket := h.startStore("idle")
			wait.NoError(t, "the bucket is listed", func() error { return h.command("fs", "loadMetadata", "-R", "-F", "/data").Run() })
			h.awaitSums("/data", files, slices.Collect(maps.Keys(files))...)
			h.must(os.WriteFile(filepath.Join(data, "new"), []byte("new"), 0o644))
			h.run("fs", "flush", "/data")
			files["new"] = sumOf([]byte("new"))
			h.must(compareTree(bucket, files))
		})
	}
}

// TestPlainCluster opens a cluster without a token, which has changes pending for a bucket, and files outside all sources.
func TestPlainCluster(t *testing.T) {
	eachOrigin(t, "hosts.tar.gz", "plain", allOrigins(), func(t *testing.T, h hosts) {
		h.startMasters()
		h.startWorkers(1, 2, 3)
		mount, files := h.mountOn("m1"), h.sums("plain-data.txt")
		h.compareFacts(filepath.Join(mount, "outside"), "plain-outside.txt", "hers/file") // this host does not know its owner
		if listed := strings.Fields(h.run("fs", "ls", "/outside/hers/file")); len(listed) < 4 || listed[0] != "-rw-------" || listed[1] != "ann" || listed[3] != "700" {
			t.Errorf("the file of an ordinary user is listed as %q", listed)
		}
		if h.origin == fromBackup {
			h.awaitSums("/data", files, smallPending()...)
			h.startStore("plain")
			h.awaitSums("/data", files, "packed/1", "packed/2", "packed/3", "written")
			return
		}
		h.compareFacts(filepath.Join(mount, "data"), "plain-data.txt")
		wait.NoError(t, "the workers' files are read", func() error {
			return errors.Join(compareTree(filepath.Join(mount, "data"), files), compareTree(filepath.Join(mount, "outside"), h.sums("plain-outside.txt")))
		})
		h.awaitBucket(h.startStore("plain"), "plain-data.txt", "")
	})
}

// TestQueuedMount opens the folder of a goosefs mount. Its queue has acknowledged changes that its master had not applied, and the draft of an
// overwritten file is dropped.
func TestQueuedMount(t *testing.T) {
	eachOrigin(t, "hosts.tar.gz", "one", []origin{fromState, fromJournal}, func(t *testing.T, h hosts) {
		if h.origin == fromJournal {
			h.remove("one/*/metastore")
		}
		point := filepath.Join(h.home, "one-mount")
		var stop func()
		h.mount(point, func() {
			cmd := h.command("mount", "-f", "s3://one/", point, "-o", "rw", "--cache", filepath.Join(h.home, "one"), "--size", "64M",
				"-Dgoosefs.master.names.unused.timeout=0")
			cmd.Env = append(cmd.Env, storeEnv(hostsStore)...)
			stop = h.background("mount", cmd)
		})
		defer stop() // before the store: see mountSource
		h.compareQueued(point, "one.txt", "one-queue.txt")
		h.awaitBucket(h.startStore("one"), "one.txt", "one-queue.txt")
	})
}

// TestSecureCluster opens a cluster that began with a token. The mount of c1 has a queue, and two uploads are unfinished. The token's file is
// gone, so only the certificates admit the hosts. The test of roles/master/offline opens the authority in this cluster's backup.
func TestSecureCluster(t *testing.T) {
	eachOrigin(t, "secure.tar.gz", "secure", allOrigins(), func(t *testing.T, h hosts) {
		for _, host := range []string{"m1", "m2", "m3", "c1"} {
			h.must(os.Rename(filepath.Join(h.folder(host), "lib/goosefs/tls"), h.tlsFolder(host)))
		}
		h.prolongCertificates("m1", "token")
		h.release = h.as("m1")
		h.startMasters()
		h.startWorkers(2, 3)
		h.as("c2").run("fs", "ls", "/hers")
		if out, err := h.as("c2").command("fsadmin", "backup", "--output", filepath.Join(h.home, "forbidden.gz")).CombinedOutput(); err == nil {
			t.Errorf("the certificate of a mount administers:\n%s", out)
		}
		wait.Until(t, "c3 is refused", func() bool {
			out, err := h.as("c3").command("fs", "ls", "-Dgoosefs.user.rpc.retry.max.duration=1s", "/").CombinedOutput()
			return err != nil && strings.Contains(string(out), "revoked")
		})
		files := h.sums("secure.txt")
		if h.origin == fromBackup {
			h.awaitSums("/bkt", files, append(smallPending(), "lists/sent/kept", "lists/late/dir/file")...)
			h.startStore("bkt")
			h.awaitSums("/bkt", files, "packed/1")
			return
		}

		h.awaitSums("/bkt", files, "w/large", "early/closed")
		h.compareQueued(filepath.Join(h.mountOn("c1", "-o", "rw,lazy_sync"), "bkt"), "secure.txt", "secure-queue.txt")
		h.awaitBucket(h.startStore("bkt"), "secure.txt", "secure-queue.txt")
		h.run("fs", "flush", "/bkt")
		h.awaitNoUpload()
		h.run("fs", "rm", "-R", "/bkt/q") // which the killed mount held
	})
}

func (h hosts) folder(host string) string { return filepath.Join(h.home, h.name, host) }

// remove removes what a pattern matches below home.
func (h hosts) remove(pattern string) {
	h.t.Helper()
	found, err := filepath.Glob(filepath.Join(h.home, pattern))
	if err != nil || len(found) == 0 {
		h.t.Fatalf("the state has no %s: %v", pattern, err)
	}
	for _, name := range found {
		h.must(os.RemoveAll(name))
	}
}

// startOn starts a role with the folders of a host.
func (h hosts) startOn(host, role string, args ...string) {
	h.t.Helper()
	own := []string{role, "--dir", filepath.Join(h.folder(host), "lib/goosefs")}
	if h.name == "secure" {
		own = append(own, "--token-file", filepath.Join(h.home, "gone"), "-Dgoosefs.security.tls.folder="+h.tlsFolder(host),
			"-Dgoosefs.user.block.size.bytes.default=1MB")
	}
	temporary := filepath.Join(h.folder(host), "mnt/tmp") // it has a mount's queue and drafts
	h.must(os.MkdirAll(temporary, 0o755))
	cmd := h.as("").command(slices.Concat(own, args)...)
	cmd.Env = append(cmd.Env, "TMPDIR="+temporary)
	h.background(role+" of "+host, cmd)
}

func (h hosts) startMasters() {
	h.t.Helper()
	var shared []string
	switch h.origin {
	case fromJournal:
		h.remove(h.name + "/m1/lib/goosefs/metastore") // only the first master has the journal from its first entry
	case fromBackup:
		h.remove(h.name + "/m?")
		backup, err := filepath.Abs(filepath.Join(h.dir, "backup-"+h.name+".gz"))
		h.must(err)
		shared = []string{"--restore", backup}
	}
	for n := 1; n <= 3; n++ {
		host := fmt.Sprint("m", n)
		args := append([]string{"--hostname", host, fmt.Sprint("-Dgoosefs.master.bind.host=192.0.2.", n)}, shared...)
		if h.name == "secure" {
			args = append(args, "-Dgoosefs.master.secrets.key.file="+filepath.Join(h.tlsFolder(host), "secrets.key"))
		}
		h.startOn(host, "master", args...)
	}
	if h.origin == fromJournal {
		wait.NoError(h.t, "the first master leads", func() error {
			return h.command("fsadmin", "journal", "quorum", "elect", "-address", "m1:9202").Run()
		})
	}
}

// startWorkers starts the workers of some masters' hosts, and returns when the leader knows them.
func (h hosts) startWorkers(numbers ...int) {
	h.t.Helper()
	for _, n := range numbers {
		host, address := fmt.Sprint("m", n), fmt.Sprint("192.0.2.", n)
		h.startOn(host, "worker", "--hostname", address, "-Dgoosefs.worker.bind.host="+address,
			"-Dgoosefs.worker.tieredstore.level0.dirs.path="+filepath.Join(h.folder(host), "mnt/disk1"))
	}
	wait.NoError(h.t, "the leader knows the workers", func() error {
		out, err := h.command("fs", "getCapacityBytes").CombinedOutput()
		if !strings.Contains(string(out), fmt.Sprint(int64(len(numbers))<<31)) {
			return errors.Join(err, fmt.Errorf("%s", out))
		}
		return nil
	})
}

// mountOn starts the mount of a host, and returns its mount point.
func (h hosts) mountOn(host string, args ...string) (point string) {
	h.t.Helper()
	point = filepath.Join(h.home, host+"-mount")
	h.mount(point, func() { h.startOn(host, "fuse", append(args, point)...) })
	return point
}

// startStore starts the S3 server that was down, and returns the folder of a bucket.
func (h hosts) startStore(bucket string) string {
	h.t.Helper()
	s3test.StartOn(h.t, filepath.Join(h.home, "store"), hostsStore, s3Key, s3Secret)
	return filepath.Join(h.home, "store", bucket)
}

// awaitSums waits until commands can read some files below a directory, and compares them.
func (h hosts) awaitSums(dir string, sums map[string]string, names ...string) {
	h.t.Helper()
	for _, name := range names {
		wait.NoError(h.t, name+" is read", func() error {
			data, err := h.command("fs", "cat", knownNames, dir+"/"+name).Output()
			if err == nil && sumOf(data) != sums[name] {
				h.t.Errorf("%s reads wrong: sha256 %s, not %s", name, sumOf(data), sums[name])
			}
			return err
		})
	}
}

// sumsWithQueue returns the checksums of a list, and below q those of the list of a queue, if that is named.
func (h hosts) sumsWithQueue(list, queue string) map[string]string {
	h.t.Helper()
	sums := h.sums(list)
	if queue != "" {
		for name, sum := range h.sums(queue) {
			sums["q/"+name] = sum
		}
	}
	return sums
}

// compareQueued compares a mounted tree whose directory q was changed through a queue.
func (h hosts) compareQueued(root, list, queue string) {
	h.t.Helper()
	h.compareFacts(filepath.Join(root, "q"), queue)
	h.compareFacts(root, list)
	h.must(compareTree(root, h.sumsWithQueue(list, queue)))
}

// awaitBucket waits until a bucket has exactly the files of the lists. There a link is a file that has its target.
func (h hosts) awaitBucket(bucket, list, queue string) {
	h.t.Helper()
	sums := h.sumsWithQueue(list, queue)
	for dir, name := range map[string]string{"": list, "q/": queue} {
		if name == "" {
			continue
		}
		for _, fact := range h.facts(name) {
			if link, target, is := strings.Cut(strings.TrimPrefix(fact, "./"), " -> "); is {
				sums[dir+link] = sumOf([]byte(target))
			}
		}
	}
	wait.NoError(h.t, "the bucket has all changes", func() error { return compareTree(bucket, sums) })
}

// facts returns the lines of a list that are no checksums, sorted.
func (h hosts) facts(list string) []string {
	h.t.Helper()
	lines := slices.DeleteFunc(strings.Split(h.read(list), "\n"), func(line string) bool { return !strings.HasPrefix(line, "./") })
	slices.Sort(lines)
	return lines
}

// compareFacts compares names, modes, owners, links and lengths below root, and the times of the files called dated. It leaves out the
// directory q, and the files that are named.
func (h hosts) compareFacts(root, list string, except ...string) {
	h.t.Helper()
	var got []string
	h.must(fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if name == "q" {
			return fs.SkipDir
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		st := info.Sys().(*syscall.Stat_t)
		rights := fmt.Sprintf("%o %d:%d", st.Mode&0o7777, st.Uid, st.Gid)
		fact := fmt.Sprintf(" %s %d %d", rights, st.Nlink, st.Size)
		switch {
		case d.IsDir():
			fact = "/ " + rights
		case d.Type() == fs.ModeSymlink:
			fact, err = os.Readlink(filepath.Join(root, name))
			fact = " -> " + fact
		case d.Name() == "dated":
			fact += fmt.Sprintf(" %d.%09d0", st.Mtim.Sec, st.Mtim.Nsec)
		}
		got = append(got, "./"+name+fact)
		return err
	}))
	slices.Sort(got)
	excepted := func(fact string) bool {
		return slices.ContainsFunc(except, func(name string) bool { return strings.HasPrefix(fact, "./"+name+" ") })
	}
	got, want := slices.DeleteFunc(got, excepted), slices.DeleteFunc(h.facts(list), excepted)
	if !slices.Equal(got, want) {
		h.t.Errorf("%s has\n%s\nnot\n%s", root, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
