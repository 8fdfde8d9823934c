package browser

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// patience is how long a test waits for what has to happen.
const patience = 2 * time.Minute

// variable names the program under test, as for the tests of the main module.
const variable = "GOOSEFS_TEST_BINARY"

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(withProgram(m))
}

func withProgram(m *testing.M) int {
	if testing.Short() || os.Getenv(variable) != "" {
		return m.Run()
	}
	dir, err := os.MkdirTemp("", "goosefs-browser-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	os.Setenv(variable, filepath.Join(dir, "goosefs"))
	os.Setenv("CGO_ENABLED", "0")
	if out, err := exec.Command("go", "build", "-C", "../..", "-trimpath", "-o", os.Getenv(variable), ".").CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "go build: %v\n%s", err, out)
		return 1
	}
	return m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually waits until try returns nil.
func eventually(t *testing.T, try func() error) {
	t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		if err := try(); err == nil {
			return
		} else if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// cluster is real processes, each on a loopback address of its own. A folder is mounted at /.
type cluster struct {
	t         *testing.T
	dir, root string
	hosts     map[string]string // addresses, by name
	running   map[string]*exec.Cmd
}

func newCluster(t *testing.T, masters int, properties ...string) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), hosts: map[string]string{}, running: map[string]*exec.Cmd{}}
	c.root = c.folder("root")
	subnet := fmt.Sprintf("127.%d.%d.", 240+rand.N(15), rand.N(256)) // not those of goosefs up
	var table, journals []string
	for i, name := range []string{"master-0", "master-1", "master-2", "worker-0", "worker-1"} {
		c.hosts[name] = fmt.Sprint(subnet, 11+i)
		if table = append(table, name+"="+c.hosts[name]); i < masters {
			journals = append(journals, name+":9202")
		}
	}
	c.write(filepath.Join(c.folder("conf"), "goosefs-site.properties"), strings.Join(append(properties,
		"goosefs.network.hosts="+strings.Join(table, ","), "goosefs.master.embedded.journal.addresses="+strings.Join(journals, ","),
		"goosefs.master.mount.table.root.ufs="+c.root, "goosefs.master.embedded.journal.election.timeout=2s", "goosefs.user.block.size.bytes.default=1MB",
		"goosefs.master.journal.space.reserved=1MB", "goosefs.user.short.circuit.enabled=false",
	), "\n"))
	for i := range masters {
		c.startMaster(fmt.Sprint("master-", i))
	}
	eventually(t, func() error {
		out, err := c.command("fsadmin", "doctor", "masters").CombinedOutput()
		for i := 0; i < masters && err == nil; i++ {
			out, err = c.command("console", fmt.Sprintf("master-%d:9200", i)).CombinedOutput()
		}
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	return c
}

func (c *cluster) folder(name string) string {
	must(c.t, os.MkdirAll(filepath.Join(c.dir, name), 0o755))
	return filepath.Join(c.dir, name)
}

func (c *cluster) write(path, text string) {
	c.t.Helper()
	must(c.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(c.t, os.WriteFile(path, []byte(text), 0o600))
}

func (c *cluster) command(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Getenv(variable), args...)
	cmd.Env = []string{"GOOSEFS_CONF_DIR=" + c.folder("conf"), "PATH=" + os.Getenv("PATH"), "TMPDIR=" + c.folder("tmp")}
	return cmd
}

// run runs a command that has to succeed.
func (c *cluster) run(args ...string) string {
	c.t.Helper()
	var stderr bytes.Buffer
	cmd := c.command(args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("goosefs %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func (c *cluster) start(name string, args ...string) {
	var log bytes.Buffer
	cmd := c.command(append(args, "-Dgoosefs.work.dir="+c.folder(name))...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay, cmd.SysProcAttr = &log, &log, time.Second, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(c.t, cmd.Start())
	c.running[name] = cmd
	c.t.Cleanup(func() {
		if c.running[name] == cmd {
			c.kill(name)
		}
		if c.t.Failed() {
			c.t.Logf("%s:\n%s", name, log.Bytes()[max(0, log.Len()-2000):])
		}
	})
}

func (c *cluster) startMaster(name string) {
	c.start(name, "master", "-Dgoosefs.master.hostname="+name)
}

// startWorker starts a worker with two tiers.
func (c *cluster) startWorker(name string) {
	const tiers = "-Dgoosefs.worker.tieredstore."
	c.start(name, "worker", "-Dgoosefs.worker.hostname="+name, "-Dgoosefs.worker.data.folder="+c.folder(name), tiers+"levels=2",
		tiers+"level0.alias=SSD", tiers+"level0.dirs.path="+c.folder(name+"/ssd"), tiers+"level0.dirs.quota=96MB",
		tiers+"level0.watermark.high.ratio=0.9", tiers+"level0.watermark.low.ratio=0.6",
		tiers+"level1.alias=HDD", tiers+"level1.dirs.path="+c.folder(name+"/hdd"), tiers+"level1.dirs.quota=256MB")
}

func (c *cluster) kill(name string) { c.end(name, syscall.SIGKILL) }

func (c *cluster) end(name string, by syscall.Signal) {
	if cmd := c.running[name]; cmd != nil {
		cmd.Process.Signal(by)
		cmd.Wait()
		delete(c.running, name)
	}
}

// mount starts a FUSE mount. It is false where there can be none.
func (c *cluster) mount() (point string, ok bool) {
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil || device.Close() != nil || os.Geteuid() != 0 {
		return "", false
	}
	point = c.folder("mnt")
	c.t.Cleanup(func() { syscall.Unmount(point, syscall.MNT_DETACH) })
	c.start("mount", "fuse", point)
	c.t.Cleanup(func() { c.end("mount", syscall.SIGTERM) })
	return point, true
}

func (c *cluster) leader() string {
	c.t.Helper()
	var said struct{ Leader string }
	must(c.t, json.Unmarshal([]byte(c.run("fs", "leader", "--json")), &said))
	name, _, err := net.SplitHostPort(said.Leader)
	must(c.t, err)
	return name
}

// console is the URL of a master's console, without the last slash.
func (c *cluster) console(master string) string { return "http://" + c.hosts[master] + ":9201" }
