package speed

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"goosefs/internal/host"

	"golang.org/x/sys/unix"
)

// cluster is a master and workers whose processes say on which host they are. All listen on 127.0.0.1.
type cluster struct {
	program, home string
	shared        []string // properties of all
	master        string   // its address
	web           string   // the port of its pages
	workers       int
	pids          []string // of the master and the workers
}

func startCluster(t *testing.T, program, source string, properties ...string) *cluster {
	c := &cluster{program: program, home: publicDir(t)}
	master, journal, web := port(t), port(t), port(t)
	c.master, c.web = "127.0.0.1:"+master, web
	c.shared = []string{
		"-Dgoosefs.master.rpc.addresses=" + c.master, "-Dgoosefs.master.hostname=127.0.0.1", "-Dgoosefs.master.rpc.port=" + master,
		"-Dgoosefs.logs.dir=" + filepath.Join(c.home, "logs"),
	}
	c.shared = append(c.shared, properties...)
	pid := serve(t, func() bool { return c.runs("fs", "ls", "/") }, program, append([]string{"master",
		"-Dgoosefs.master.embedded.journal.addresses=127.0.0.1:" + journal, "-Dgoosefs.master.embedded.journal.port=" + journal,
		"-Dgoosefs.master.web.port=" + web, "-Dgoosefs.work.dir=" + filepath.Join(c.home, "master"),
		"-Dgoosefs.master.journal.folder=" + filepath.Join(c.home, "master", "journal"), "-Dgoosefs.master.metastore.dir=" + filepath.Join(c.home, "master", "metastore"),
		"-Dgoosefs.master.mount.table.root.ufs=" + source, "-Dgoosefs.master.mount.table.root.readonly=true"}, c.shared...)...)
	c.pids = append(c.pids, pid)
	return c
}

// port reserves a port until the test ends.
func port(t *testing.T) string {
	t.Helper()
	return strconv.Itoa(host.ReservePort(t))
}

func (c *cluster) runs(args ...string) bool {
	return try(c.program, append(args, c.shared...)...) == nil
}

// worker starts a worker with a cache of 12 GiB on a host.
func (c *cluster) worker(t *testing.T, name, host string) {
	at, dir := port(t), filepath.Join(c.home, name)
	c.workers++
	pid := serve(t, func() bool {
		return strings.Contains(string(command(t, c.program, append([]string{"fsadmin", "report"}, c.shared...)...)), fmt.Sprintf("Live Workers: %d\n", c.workers))
	}, c.program, append([]string{"worker",
		"-Dgoosefs.locality.node=" + host, "-Dgoosefs.worker.hostname=127.0.0.1", "-Dgoosefs.worker.rpc.port=" + at, "-Dgoosefs.worker.web.port=" + port(t),
		"-Dgoosefs.work.dir=" + dir, "-Dgoosefs.worker.data.folder=" + dir, "-Dgoosefs.worker.tieredstore.level0.alias=SSD",
		"-Dgoosefs.worker.tieredstore.level0.dirs.path=" + filepath.Join(dir, "tier"), "-Dgoosefs.worker.tieredstore.level0.dirs.quota=12GB"}, c.shared...)...)
	c.pids = append(c.pids, pid)
}

// mount mounts the namespace on a host.
func (c *cluster) mount(t *testing.T, host string, properties ...string) (dir string, pid string) {
	dir, err := os.MkdirTemp(c.home, "mnt")
	must(t, err)
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	args := append([]string{"fuse", "-Dgoosefs.locality.node=" + host, "-Dgoosefs.fuse.web.port=" + port(t), "-Dgoosefs.work.dir=" + dir + "-work"}, properties...)
	pid = serve(t, shows(dir), c.program, append(append(args, c.shared...), dir)...)
	return dir, pid
}

// readTwice reads the large file, so that the worker on the host has it, until it is read directly.
func readTwice(t *testing.T, dir string) {
	for range 2 {
		_, err := readAll(filepath.Join(dir, "bench", "large"))
		must(t, err)
	}
}
