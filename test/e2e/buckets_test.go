package e2e_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"goosefs/test/costest"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/s3test"

	"golang.org/x/sync/errgroup"
)

// bucket is a prefix of a bucket in a store, behind a proxy that counts requests.
type bucket struct {
	mountPoint string
	options    string // of the mount, as lines of YAML
	id, secret string // names of the options that hold the keys
	keys       [2]string
	asked      *atomic.Int64
	put        func(key string, data []byte) error
	get        func(key string) ([]byte, error)
	renew      func(secret string) // only of COS: another secret, at once
}

// counted is the port of a proxy before a store, which counts what passes.
func counted(t testing.TB, target string) (port string, asked *atomic.Int64) {
	asked = new(atomic.Int64)
	server := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		asked.Add(1)
		r.SetURL(&url.URL{Scheme: "http", Host: target})
		r.Out.Host = r.In.Host // it is signed
	}})
	t.Cleanup(server.Close)
	_, port, err := net.SplitHostPort(server.Listener.Addr().String())
	must(t, err)
	return port, asked
}

func newS3(t testing.TB) *bucket {
	g := s3test.Start(t, false)
	name := g.Bucket(t)
	port, asked := counted(t, g.Endpoint)
	return &bucket{
		mountPoint: "s3://" + name + "/a prefix", options: "fs.s3a.endpoint: http://127.0.0.1:" + port,
		id: "aws.accessKeyId", secret: "aws.secretKey", keys: [2]string{g.Key, g.Secret}, asked: asked,
		put: func(key string, data []byte) error { return g.Put(context.Background(), name, "a prefix/"+key, data) },
		get: func(key string) ([]byte, error) { return g.Get(context.Background(), name, "a prefix/"+key) },
	}
}

func newCOS(t testing.TB) *bucket {
	s := costest.Start(t)
	_, target, _ := strings.Cut(s.Suffix, ":")
	port, asked := counted(t, "127.0.0.1:"+target)
	return &bucket{
		mountPoint: "cosn://" + s.Bucket + "/",
		options:    "fs.cosn.bucket.endpoint_suffix: cos.localhost:" + port + "\n        fs.cosn.useHttps: \"false\"\n        fs.cosn.impl: org.apache.hadoop.fs.CosFileSystem",
		id:         "fs.cosn.userinfo.secretId", secret: "fs.cosn.userinfo.secretKey", keys: [2]string{s.ID, s.Secret}, asked: asked,
		put:   func(key string, data []byte) error { s.Put(key, data); return nil },
		renew: s.Renew,
		get: func(key string) ([]byte, error) {
			data, ok := s.Get(key)
			if !ok {
				return nil, &os.PathError{Op: "get", Path: key, Err: os.ErrNotExist}
			}
			return data, nil
		},
	}
}

// upload puts a tree into the bucket.
func (b *bucket) upload(t testing.TB, tr *tree) {
	t.Helper()
	var all errgroup.Group
	all.SetLimit(16)
	for name := range tr.files {
		all.Go(func() error {
			data, err := os.ReadFile(filepath.Join(tr.root, name))
			if err != nil {
				return err
			}
			return b.put(name, data)
		})
	}
	must(t, all.Wait())
}

// expect wants an object with just these bytes.
func (b *bucket) expect(t testing.TB, key string, data []byte) {
	t.Helper()
	got, err := b.get(key)
	must(t, err)
	if sha256.Sum256(got) != sha256.Sum256(data) {
		t.Errorf("%s: %d bytes with another sha256 than the %d that were written", key, len(got), len(data))
	}
}

// bucketDataset mounts a bucket for reading and writing. What is in %s: its mount point, its options, the options with keys.
const bucketDataset = `apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata:
  name: hbase
spec:
  accessModes: [ReadWriteMany]
  mounts:
    - mountPoint: %s
      name: hbase
      options:
        %s
%s`

// mount writes the manifest of a dataset, whose keys are in a Secret: in a document beside it, or in a folder. It returns what
// up wants to know besides.
func (b *bucket) mount(t testing.TB, c *cluster, secretIn string) (args []string) {
	t.Helper()
	references := "      encryptOptions:\n"
	document := "apiVersion: v1\nkind: Secret\nmetadata:\n  name: keys\nstringData:\n"
	folder := filepath.Join(c.home, "secrets", "keys")
	must(t, os.MkdirAll(folder, 0o700))
	for i, name := range []string{b.id, b.secret} {
		references += fmt.Sprintf("        - name: %s\n          valueFrom:\n            secretKeyRef:\n              name: keys\n              key: key%d\n", name, i)
		document += fmt.Sprintf("  key%d: %s\n", i, b.keys[i])
		if secretIn == "folder" {
			must(t, os.WriteFile(filepath.Join(folder, fmt.Sprint("key", i)), []byte(b.keys[i]+"\n"), 0o600))
		}
	}
	must(t, os.WriteFile(c.manifests[0], fmt.Appendf(nil, bucketDataset, b.mountPoint, b.options, references), 0o644))
	if secretIn == "folder" {
		return []string{"--secrets", filepath.Dir(folder)}
	}
	path := filepath.Join(c.home, "secret.yaml")
	must(t, os.WriteFile(path, []byte(document), 0o600))
	c.manifests = append(c.manifests, path)
	return nil
}

// pythonWrites is a program for the official client: where the masters are, a path, and a file whose bytes go there.
const pythonWrites = `
import sys, goosefs
masters, path, source = sys.argv[1:]
fs = goosefs.Goosefs(goosefs.Config(masters, properties={"goosefs.security.authentication.type": "SIMPLE"}))
fs.write_file(path, open(source, "rb").read(), write_type=goosefs.WriteType.CacheThrough)
fs.close()
`

// python runs a program with the official client, which finds the pods' names in a hosts file of its own.
func (c *cluster) python(script string, args ...string) {
	c.t.Helper()
	need.Root(c.t)
	interpreter, err := filepath.Abs(filepath.Join("..", "..", "bin", "clients", "python", "bin", "python"))
	must(c.t, err)
	_, err = os.Stat(interpreter)
	program.Need(c.t, err)
	var record struct {
		Hosts   map[string]string
		Masters []string
	}
	text, err := os.ReadFile(filepath.Join(c.dir, "run", "cluster.json"))
	must(c.t, err)
	must(c.t, json.Unmarshal(text, &record))
	hosts := "127.0.0.1 localhost\n"
	for _, name := range sorted(record.Hosts) {
		hosts += record.Hosts[name] + " " + name + "\n"
	}
	own := filepath.Join(c.home, "hosts")
	must(c.t, os.WriteFile(own, []byte(hosts), 0o644))
	const within = dropMounts + `mount --bind "$0" /etc/hosts && exec "$@"`
	cmd := exec.Command("unshare", append([]string{"--mount", "sh", "-c", within, own, interpreter, "-c", script, strings.Join(record.Masters, ",")}, args...)...)
	if r := run(c.t, cmd); r.code != 0 {
		c.t.Errorf("the Python client: exit code %d\n%s%s", r.code, r.stdout, r.stderr)
	}
}

// logged counts the lines with a text in the logs of all pods.
func (c *cluster) logged(text string) (lines int) {
	c.t.Helper()
	files, err := filepath.Glob(filepath.Join(c.dir, "logs", "*.log"))
	must(c.t, err)
	for _, path := range files {
		log, err := os.ReadFile(path)
		must(c.t, err)
		lines += strings.Count(string(log), text)
	}
	return lines
}

// hides wants a text nowhere that people look at: not in what up printed and logged, nor in what commands print.
func (c *cluster) hides(secret string) {
	c.t.Helper()
	places := map[string]string{"up": c.up.Out.String()}
	for _, command := range []string{"fs mount", "getConf", "ns ls", "ns stat hbase", "fsadmin report ufs", "get dataset --dir " + c.dir + " -o yaml"} {
		r := c.try(strings.Fields(command)...)
		if r.code != 0 {
			c.t.Errorf("%s: exit code %d\n%s", command, r.code, r.stderr)
		}
		places[command] = r.stdout + r.stderr
	}
	files, err := filepath.Glob(filepath.Join(c.dir, "logs", "*"))
	must(c.t, err)
	for _, path := range append(files, filepath.Join(c.dir, "run", "cluster.json"), filepath.Join(c.dir, "conf", "goosefs-site.properties")) {
		text, err := os.ReadFile(path)
		must(c.t, err)
		places[path] = string(text)
	}
	for _, place := range sorted(places) {
		if strings.Contains(places[place], secret) {
			c.t.Errorf("%s shows %s", place, secret)
		}
	}
}

// TestBuckets has a user mount buckets by a manifest, read them twice, and write to them by the command line and by the
// official Python client.
func TestBuckets(t *testing.T) {
	need.Long(t, "runs whole clusters")
	executable(t)
	need.Mount(t)
	root := publicDir(t)
	tr := growTree(t, root, int(sized(60, 10_000)), int(sized(12, 100)), sized(24<<20, 2<<30))
	for _, test := range []struct {
		name     string
		open     func(testing.TB) *bucket
		secretIn string
		idle     int // lines of the logs about options without effect
	}{{"s3", newS3, "document", 0}, {"cosn", newCOS, "folder", 1}} {
		t.Run(test.name, func(t *testing.T) {
			b := test.open(t)
			b.upload(t, tr)
			c := newCluster(t, b.mountPoint, ownTiers(publicDir(t))...)
			c.start(append(b.mount(t, c, test.secretIn), "--read", "0")...)

			tr.verify(t, c.path())
			run(t, exec.Command("ls", "-R", c.path())) // or prefetch may be the first to list a directory, a moment from now
			before := b.asked.Load()
			tr.verify(t, c.path())
			if more := b.asked.Load() - before; more != 0 {
				t.Errorf("reading everything again made %d requests to the store", more)
			}

			source := filepath.Join(c.home, "written")
			data := make([]byte, 20<<20+1)
			rand.NewChaCha8([32]byte{}).Read(data)
			must(t, os.WriteFile(source, data, 0o644))
			c.goosefs("fs", "copyFromLocal", source, "/hbase/by-copy")
			c.goosefs("fs", "cp", "/hbase/by-copy", "/hbase/by cp")
			b.expect(t, "by-copy", data)
			b.expect(t, "by cp", data)
			c.python(pythonWrites, "/hbase/by-python", source)
			b.expect(t, "by-python", data)
			c.hides(b.keys[1])
			if n := c.logged("mount options without effect"); n != test.idle {
				t.Errorf("options without effect are named in %d lines of the logs, not %d", n, test.idle)
			}
			c.stop()
		})
	}
}
