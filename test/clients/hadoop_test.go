package clients

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/test/costest"
	"goosefs/test/engines"
	"goosefs/test/program"
	"goosefs/test/s3test"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Hadoop's contract tests: by gfs:// over a folder, with reads from the worker's disk, and by cosn:// over a bucket, with streams.
func TestHadoopContract(t *testing.T) {
	t.Run("gfs", func(t *testing.T) {
		c := start(t, 1, 1)
		c.junit(t, "Contract", "-Dtest.uri=gfs://"+c.addresses(c.ports.master))
	})
	t.Run("cosn", func(t *testing.T) {
		c := start(t, 1, 1)
		bucket := costest.Start(t)
		c.createNamespace(bucket, "")
		c.junit(t, "Contract", "-Dtest.uri=cosn://"+bucket.Bucket, "-Dgoosefs.master.rpc.addresses="+c.addresses(c.ports.master),
			"-Dgoosefs.user.short.circuit.enabled=false")
	})
}

// What the contract does not ask for: java/hadoop/Streams.java, Names.java and Faults.java.
func TestHadoopFileSystem(t *testing.T) {
	c := start(t, 3, 3, "goosefs.master.worker.timeout=15s")
	bucket := costest.Start(t)
	bucket.Put("below/object", []byte("from the bucket"))
	bucket.Put("below/many/part/late", nil)
	for i := range 2500 {
		bucket.Put("below/many/part-"+strconv.Itoa(i), nil)
	}
	bucket.Fault = func(_ http.ResponseWriter, r *http.Request) bool {
		for r.Method == http.MethodPost && c.stalled.Load() && r.Context().Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		return false
	}
	c.createNamespace(bucket, "/below")
	gateway := s3test.Start(t, false)
	others := map[string]string{"s3a": c.mountAs(t, gateway, "s3a"), "oss": c.mountAs(t, gateway, "oss")}
	c.junit(t, "Behavior", "-Dtest.uri=gfs://"+c.addresses(c.ports.master), "-Dtest.bucket="+bucket.Bucket, "-Dtest.mount="+c.mountPoint(),
		"-Dtest.s3a="+others["s3a"], "-Dtest.oss="+others["oss"])
	if got, _ := bucket.Get("below/dir/renamed"); string(got) != "by cosn" {
		t.Errorf("the bucket has %q of what was written by cosn://", got)
	}
	for scheme, other := range others {
		if got, _ := gateway.Get(t.Context(), other, "below/dir/renamed"); string(got) != "by "+scheme {
			t.Errorf("the bucket has %q of what was written by %s://", got, scheme)
		}
	}
	if got, _ := bucket.Get("below/upload/f"); len(got) != 2<<20 || bucket.Uploads() != 0 {
		t.Errorf("the bucket has %d bytes of the file whose worker died, and %d unfinished uploads", len(got), bucket.Uploads())
	}
}

// Other programs that write to the stores, the trash, and users' mistakes: java/hadoop/Neighbors.java.
func TestHadoopNeighbors(t *testing.T) {
	c := start(t, 1, 0)
	level := "goosefs.worker.tieredstore.level0."
	c.run("worker", 0, "goosefs.work.dir="+t.TempDir(), "goosefs.worker.hostname="+workerHost(0),
		level+"alias=HDD", level+"dirs.path="+t.TempDir(), level+"dirs.quota=32MB")
	c.awaitReport("report summary", "Live Workers: 1", 1)
	bucket := costest.Start(t)
	bucket.Put("below/table/old", nil)
	var intrude sync.Once
	bucket.Fault = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Get("prefix") == "below/intrude" {
			intrude.Do(func() { bucket.Put("below/table/deep/foreign", nil) })
		}
		return false
	}
	c.createNamespace(bucket, "/below")
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	c.junit(t, "Neighbors", "-Dtest.uri=gfs://"+c.addresses(c.ports.master), "-Dtest.bucket="+bucket.Bucket,
		"-Dtest.others="+strings.Join([]string{web.Listener.Addr().String(), c.addresses(c.ports.journal), c.addresses(c.ports.worker)}, ","))
	var files []string
	for _, e := range bucket.Entries() {
		if !strings.HasSuffix(e.Key, "/") {
			files = append(files, e.Key)
		}
	}
	slices.Sort(files)
	if want := []string{"below/.Trash/carol/Current/below/by-cosn", "below/.Trash/carol/Current/cos/by-gfs"}; !slices.Equal(files, want) {
		t.Errorf("the bucket has %q, want %q", files, want)
	}
}

// Hadoop copies a snapshot of what came through the S3 proxy, whole and in parts (java/hadoop/Copy.java). The proxy and a mount read the copies.
func TestHadoopAndS3(t *testing.T) {
	c := start(t, 1, 2)
	key := c.accessKey()
	_, id, _ := strings.Cut(key[0], "=")
	_, secret, _ := strings.Cut(key[1], "=")
	s3, err := minio.New(c.startProxy(0), &minio.Options{Creds: credentials.NewStaticV4(id, secret, ""), Region: "us-east-1", Transport: &http.Transport{}})
	must(t, err)
	must(t, s3.MakeBucket(t.Context(), "data", minio.MakeBucketOptions{}))
	objects := map[string][]byte{"empty": {}, "small": make([]byte, 100), "blocks": make([]byte, blockSize+1), "parts": make([]byte, 11<<20)}
	random := rand.NewChaCha8([32]byte{})
	for _, name := range slices.Sorted(maps.Keys(objects)) {
		data := objects[name]
		random.Read(data)
		_, err := s3.PutObject(t.Context(), "data", "in/"+name, bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{PartSize: 5 << 20})
		must(t, err)
	}

	if said := c.goosefs("snapshot", "create", "--pin", "/data/in", "v1"); !strings.Contains(said, "cached and pinned") {
		t.Fatal(said)
	}
	must(t, s3.RemoveObject(t.Context(), "data", "in/parts", minio.RemoveObjectOptions{}))
	root := "gfs://" + c.addresses(c.ports.master)
	c.java(t, engines.Hadoop, "Copy", "Copy", root+"/.snapshots/v1", root+"/data/out")

	for name, want := range objects {
		object, err := s3.GetObject(t.Context(), "data", "out/"+name, minio.GetObjectOptions{})
		must(t, err)
		got, err := io.ReadAll(object)
		if err := errors.Join(err, object.Close()); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the proxy gives %d other bytes of %s: %v", len(got), name, err)
		}
	}
	if !maps.EqualFunc(treeOf(t, filepath.Join(c.mountPoint(), "data", "out")), objects, bytes.Equal) {
		t.Error("the mount shows other copies")
	}
}

// Files outside all sources: java/hadoop/Sourceless.java.
func TestHadoopSourceless(t *testing.T) {
	c := (&cluster{t: t, home: t.TempDir()}).boot(1, 1)
	c.junit(t, "Sourceless", "-Dtest.uri=gfs://"+c.addresses(c.ports.master))
}

// Certificates and permissions: java/hadoop/Secured.java.
func TestHadoopSecured(t *testing.T) {
	keys := t.TempDir()
	tls := func(own string, args ...string) {
		args = append(append([]string{"tls"}, args...), "-Dgoosefs.security.tls.folder="+filepath.Join(keys, own))
		if out, err := exec.Command(executable(t), args...).CombinedOutput(); err != nil {
			t.Fatalf("goosefs %v: %v\n%s", args, err, out)
		}
	}
	tls("master", "init")
	tls("stranger", "init")
	for _, user := range []string{"alice", "bob", "eve"} {
		tls("master", "issue", "--out", filepath.Join(keys, user), user)
	}
	tls("master", "issue", "--role", "worker", "--out", filepath.Join(keys, "worker"), "w")
	c := start(t, 1, 0, "goosefs.security.tls.mode=REQUIRED", "goosefs.security.tls.folder="+filepath.Join(keys, "master"),
		"goosefs.security.authorization.permission.enabled=true", "goosefs.security.authentication.kernel.enabled=false",
		"goosefs.master.limits.user.calls.per.second=50")
	c.workers = make([]*program.Process, 1)
	c.startWorker(0, "goosefs.security.tls.folder="+filepath.Join(keys, "worker"))
	c.awaitReport("report summary", "Live Workers: 1", 1)
	c.goosefs("fs", "chmod", "777", "/")
	plain := start(t, 1, 0)
	c.junit(t, "Secured", "-Dtest.uri=gfs://"+c.addresses(c.ports.master), "-Dtest.keys="+keys,
		"-Dtest.plain=gfs://"+plain.addresses(plain.ports.master), fmt.Sprint("-Dtest.worker=", workerHost(0), ":", c.ports.worker))
}

// Spark writes, overwrites and queries tables while leaders and workers are killed (java/spark/Tables.java): in a folder by CACHE_THROUGH,
// and in a bucket by ASYNC_THROUGH. Afterwards each store has just what the namespace has.
func TestHadoopSpark(t *testing.T) {
	c := start(t, 3, 3)
	bucket := costest.Start(t)
	c.createNamespace(bucket, "", "--wPolicy", "5")
	one := fmt.Sprintf("gfs://%s:%d", masterHost(c.leader()), c.ports.master) // it is the first to die
	c.java(t, engines.Spark, "Tables", "-Dgoosefs.user.file.replication.durable=2",
		"Tables", one+"/folder/table", one+"/cos/table", "cosn://"+bucket.Bucket+"/table", c.addresses(c.ports.master))
	c.checkStores(t, bucket)
}

var kills = flag.Int("kills", 3, "how many leaders TestHadoopCommits kills")

// Jobs commit as Hadoop's committers do, much faster than Spark, while leaders and workers are killed: java/hadoop/Commits.java.
func TestHadoopCommits(t *testing.T) {
	c := start(t, 3, 3)
	bucket := costest.Start(t)
	bucket.Fault = func(http.ResponseWriter, *http.Request) bool {
		time.Sleep(20 * time.Millisecond) // so that leaders die amid their requests
		return false
	}
	c.createNamespace(bucket, "")
	c.junit(t, "Commits", "-Dtest.uri=gfs://"+c.addresses(c.ports.master), fmt.Sprint("-Dtest.kills=", *kills))
	c.checkStores(t, bucket)
}

// checkStores wants write-back to drain, and then the folder and the bucket to have the committed tables of the namespace, and no more.
func (c *cluster) checkStores(t *testing.T, bucket *costest.Server) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	files, err := client.New(client.Config{Masters: strings.Split(c.addresses(c.ports.master), ","), Network: wire.TCP{}, Login: auth.Self()})
	must(t, err)
	defer files.Close()
	flushed := files.Flush(ctx, "/", func(client.Backlog) {})
	if backlog, err := files.Backlog(t.Context(), "/", 20); flushed != nil || err != nil || len(backlog.Changes) > 0 {
		t.Fatalf("write-back does not drain: %v, %v\n%+v", flushed, err, backlog)
	}

	mount := c.mountPoint()
	sameTree(t, "the folder", treeOf(t, filepath.Join(c.ufs, "folder")), treeOf(t, filepath.Join(mount, "folder")))
	objects := make(map[string][]byte)
	for _, e := range bucket.Entries() {
		if !strings.HasPrefix(path.Base(e.Key), ".goosefs-attrs-") { // a mark, which no listing shows
			objects[e.Key], _ = bucket.Get(e.Key)
		}
		for dir := path.Dir(strings.TrimSuffix(e.Key, "/")); dir != "."; dir = path.Dir(dir) {
			objects[dir+"/"] = nil
		}
	}
	sameTree(t, "the bucket", objects, treeOf(t, filepath.Join(mount, "cos")))
}

// treeOf has the bytes of the files below a folder, and the directories with a slash at the end.
func treeOf(t *testing.T, root string) map[string][]byte {
	t.Helper()
	tree := make(map[string][]byte)
	must(t, fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
		case d.IsDir():
			tree[name+"/"] = nil
		default:
			tree[name], err = os.ReadFile(filepath.Join(root, name))
		}
		return err
	}))
	return tree
}

func sameTree(t *testing.T, store string, stored, shown map[string][]byte) {
	t.Helper()
	names := slices.Sorted(maps.Keys(stored))
	for _, name := range names {
		if data, ok := shown[name]; !ok || !bytes.Equal(data, stored[name]) {
			t.Errorf("%s has %s with %d bytes; in the namespace: %t, %d bytes", store, name, len(stored[name]), ok, len(data))
		}
	}
	for name := range shown {
		if _, ok := stored[name]; !ok {
			t.Errorf("%s lacks %s", store, name)
		}
	}
	if all := strings.Join(names, " "); !strings.Contains(all, "/_SUCCESS") || strings.Contains(all, "_temporary") {
		t.Errorf("%s has no committed table: %v", store, names)
	}
}

// createNamespace mounts a folder of a bucket at /cos.
func (c *cluster) createNamespace(s *costest.Server, folder string, options ...string) {
	c.t.Helper()
	out := c.goosefs(append([]string{"ns", "create", "cos", "cosn://" + s.Bucket + folder + "/",
		"--secret", "fs.cosn.userinfo.secretId=" + s.ID, "--secret", "fs.cosn.userinfo.secretKey=" + s.Secret,
		"--attribute", "fs.cosn.bucket.endpoint_suffix=" + s.Suffix, "--attribute", "fs.cosn.useHttps=false"}, options...)...)
	if !strings.Contains(c.goosefs("ns", "ls"), s.Bucket) {
		c.t.Fatalf("no namespace: %s", out)
	}
}

// mountAs makes a bucket with the object below/object, and mounts its folder below at /s3a or /oss, as a bucket of that kind.
func (c *cluster) mountAs(t *testing.T, g *s3test.Gateway, scheme string) (bucket string) {
	t.Helper()
	bucket = g.Bucket(t)
	must(t, g.Put(t.Context(), bucket, "below/object", []byte("from "+scheme)))
	_, port, _ := strings.Cut(g.Endpoint, ":")
	uri, options := "oss://", []string{"fs.oss.endpoint=http://s3.localhost:" + port, "fs.oss.region=us-east-1", "fs.oss.accessKeyId=" + g.Key, "fs.oss.accessKeySecret=" + g.Secret}
	if scheme == "s3a" {
		uri, options = "s3://", []string{"fs.s3a.endpoint=http://" + g.Endpoint, "aws.accessKeyId=" + g.Key, "aws.secretKey=" + g.Secret}
	}
	args := []string{"fs", "mount"}
	for _, o := range options {
		args = append(args, "--option", o)
	}
	if out := c.goosefs(append(args, "/"+scheme, uri+bucket+"/below")...); !strings.Contains(out, "Mounted") {
		t.Fatalf("no mount: %s", out)
	}
	return bucket
}

// mountPoint mounts the cluster, once, until the test ends.
func (c *cluster) mountPoint() string {
	c.t.Helper()
	dir := filepath.Join(c.home, "mount")
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	must(c.t, os.Mkdir(dir, 0o755))
	_, err := os.Stat("/dev/fuse")
	program.Need(c.t, err)
	args := []string{"fuse", "-o", "rw"}
	for _, p := range c.properties("goosefs.work.dir=" + dir + "-work") {
		args = append(args, "-D"+p)
	}
	cmd := exec.Command(executable(c.t), append(args, dir)...)
	cmd.Env = environment()
	p := program.Start(c.t, "mount", cmd)
	for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if mounts, _ := os.ReadFile("/proc/self/mounts"); bytes.Contains(mounts, []byte(dir+" ")) {
			return dir
		}
		if time.Now().After(end) {
			c.t.Fatalf("no mount:\n%s", p.Out)
		}
	}
}

// junit runs a class of java/hadoop.
func (c *cluster) junit(t *testing.T, class string, options ...string) {
	t.Helper()
	t.Log(c.java(t, engines.Hadoop, class, append(options, "-Dtest.folder="+c.ufs, "Harness", class)...))
}

// java runs a program, does what it asks for (java/Cluster.java), and returns what else it prints.
func (c *cluster) java(t *testing.T, engine engines.Engine, class string, args ...string) string {
	t.Helper()
	cmd := engine.Command(t, class, append([]string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx1g"}, args...)...)
	var log program.Output
	cmd.Stderr, cmd.SysProcAttr = &log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	answers, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	defer cmd.Process.Kill()
	defer time.AfterFunc(8*time.Minute, func() { cmd.Process.Kill() }).Stop()
	var printed strings.Builder
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if request, ok := strings.CutPrefix(lines.Text(), "ASK "); ok {
			_, err := io.WriteString(answers, strings.ReplaceAll(c.obey(strings.Fields(request)), "\n", " ")+"\n")
			must(t, err)
		} else {
			fmt.Fprintln(&printed, lines.Text())
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%s: %v\n%s\n%s", class, err, &printed, log.Tail(150))
	}
	return printed.String()
}

// obey carries out a request of a Java program.
func (c *cluster) obey(request []string) (answer string) {
	c.t.Helper()
	switch verb, args := request[0], request[1:]; verb {
	case "goosefs":
		return c.goosefs(args...)
	case "leader":
		return fmt.Sprint(masterHost(c.leader()), ":", c.ports.master)
	case "kill":
		c.kill(c.named(args[0]), nil)
	case "pause":
		must(c.t, c.named(args[0]).Signal(syscall.SIGSTOP))
	case "stall", "resume":
		c.stalled.Store(verb == "stall")
	case "format":
		c.format()
	case "heal":
		c.heal()
	default:
		c.t.Fatalf("unknown request %q", request)
	}
	return ""
}

// named is the leader, or the worker of a host.
func (c *cluster) named(name string) *program.Process {
	for i, p := range c.workers {
		if name == workerHost(i) {
			return p
		}
	}
	return c.masters[c.leader()]
}

// heal starts what was killed and continues what was paused. It returns when all serve.
func (c *cluster) heal() {
	c.t.Helper()
	revive := func(all []*program.Process, start func(int)) {
		for i, p := range all {
			if p.Signal(syscall.SIGCONT) != nil {
				start(i)
			}
		}
	}
	revive(c.masters, c.startMaster)
	revive(c.workers, func(i int) { c.startWorker(i) })
	c.awaitReport("journal quorum info -domain MASTER", "AVAILABLE", len(c.masters))
	c.awaitReport("report summary", fmt.Sprint("Live Workers: ", len(c.workers)), 1)
}
