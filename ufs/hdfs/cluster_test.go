package hdfs

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/ufstest"
)

// cluster is Hadoop's own, in a process of its own, and its owner's hands.
type cluster struct {
	etc string // Hadoop's configuration for clients

	mu  sync.Mutex
	in  io.WriteCloser
	out *bufio.Reader
	cmd *exec.Cmd
}

// clusters are those of this test binary, by their properties: a start takes seconds.
type clusters struct {
	mu      sync.Mutex
	dir     string
	running map[string]*cluster
}

var all = clusters{running: map[string]*cluster{}}

func TestMain(m *testing.M) {
	code := m.Run()
	for _, c := range all.running {
		c.in.Close()
		c.cmd.Wait()
	}
	os.RemoveAll(all.dir)
	os.Exit(code)
}

// start gives a cluster with a pair of name nodes and one data node, and further properties.
func start(t testing.TB, properties ...string) *cluster {
	t.Helper()
	need.Long(t, "needs an installed server")
	all.mu.Lock()
	defer all.mu.Unlock()
	key := strings.Join(properties, " ")
	if c := all.running[key]; c != nil {
		return c
	}
	jars, err := filepath.Abs("../../bin/hadoop")
	must(t, err)
	if found, _ := filepath.Glob(jars + "/*.jar"); len(found) == 0 {
		skip(t, "no Hadoop in "+jars+": run test/tools/hadoop")
	}
	java, err := exec.LookPath("java")
	if err != nil {
		skip(t, "java is not installed")
	}
	if all.dir == "" {
		all.dir, err = os.MkdirTemp("", "goosefs-hdfs-")
		must(t, err)
	}
	dir, err := os.MkdirTemp(all.dir, "")
	must(t, err)
	for _, page := range []string{"hdfs", "datanode"} { // empty ones, which need no unpacking
		must(t, os.MkdirAll(dir+"/web/webapps/"+page, 0o755))
	}
	// A quick start matters more than quick code.
	argv := []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-cp", dir + "/web:" + jars + "/*", "testdata/Cluster.java", dir}
	c := &cluster{etc: dir + "/etc", cmd: exec.Command(java, append(argv, properties...)...)}
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	var trouble bytes.Buffer
	c.cmd.Stderr = &trouble
	c.in, err = c.cmd.StdinPipe()
	must(t, err)
	out, err := c.cmd.StdoutPipe()
	must(t, err)
	c.out = bufio.NewReader(out)
	must(t, c.cmd.Start())
	if said, err := c.out.ReadString('\n'); err != nil {
		c.cmd.Wait()
		t.Fatalf("Hadoop does not start: %v %s\n%s", err, said, trouble.Bytes())
	}
	all.running[key] = c
	return c
}

// do gives the cluster a command, and fails the test if it fails.
func (c *cluster) do(t testing.TB, words ...string) string {
	t.Helper()
	return c.send(t, nil, words...)
}

func (c *cluster) send(t testing.TB, data []byte, words ...string) string {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range words {
		words[i] = url.QueryEscape(words[i])
	}
	_, err := fmt.Fprintf(c.in, "%s\n%s", strings.Join(words, " "), data)
	must(t, err)
	answer, err := c.out.ReadString('\n')
	must(t, err)
	text, ok := strings.CutPrefix(strings.TrimSpace(answer), "ok")
	if !ok {
		t.Fatalf("%v: %s", words, answer)
	}
	return strings.TrimSpace(text)
}

// put makes a file as its owner does.
func (c *cluster) put(t testing.TB, path string, data []byte) {
	t.Helper()
	c.send(t, data, "put", path, fmt.Sprint(len(data)))
}

// folder is a fresh folder of the cluster, and the options to mount it.
func (c *cluster) folder(t testing.TB) (path string, given map[string]string) {
	t.Helper()
	path = "/" + strings.ReplaceAll(t.Name(), "/", "-") + filepath.Base(t.TempDir())
	c.do(t, "mkdir", path)
	return path, map[string]string{optionFiles: c.etc, optionUser: "root"}
}

// mount mounts a URI until the test ends.
func mount(t testing.TB, uri string, given map[string]string) *UFS {
	t.Helper()
	u, err := New(uri, given, slog.New(slog.NewTextHandler(t.Output(), nil)))
	must(t, err)
	t.Cleanup(func() { u.Close() })
	return u
}

// fixture is a fresh folder with both sides of it.
func (c *cluster) fixture(t testing.TB) ufstest.Fixture {
	path, given := c.folder(t)
	at := func(name string) string { return path + "/" + name }
	return ufstest.Fixture{
		UFS:    mount(t, "hdfs://pair"+path, given),
		Put:    func(t testing.TB, name string, data []byte) { t.Helper(); c.put(t, at(name), data) },
		Mkdir:  func(t testing.TB, name string) { t.Helper(); c.do(t, "mkdir", at(name)) },
		Remove: func(t testing.TB, name string) { t.Helper(); c.do(t, "remove", at(name)) },
		Hidden: func(name string) bool { return strings.Contains(name, ":") }, // HDFS has no such names
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// skip ends a test that this machine cannot run; GOOSEFS_TEST_ALL=1 says that it must.
func skip(t testing.TB, why string) {
	t.Helper()
	if os.Getenv("GOOSEFS_TEST_ALL") == "1" {
		t.Fatal(why)
	}
	t.Skip(why)
}
