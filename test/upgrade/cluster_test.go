package upgrade

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/test/program"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// cluster is three hosts with a master and a worker each, and a mount. Every host has a loopback address.
type cluster struct {
	t         *testing.T
	dir       string
	mount     string // of h1
	hosts     []string
	addresses map[string]string
	fs        *client.FS
	running   map[string]*program.Process // by role and host
	writable  bool                        // the mount is
}

const mountWebPort = "9210"

// newCluster configures the cluster and starts nothing.
func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), hosts: []string{"h1", "h2", "h3"}, addresses: map[string]string{}, running: map[string]*program.Process{}}
	c.mount = c.mountOf("h1")
	var masters, journals []string
	for i, h := range c.hosts {
		c.addresses[h] = fmt.Sprintf("127.213.%d.%d", os.Getpid()%250+1, i+11)
		masters, journals = append(masters, h+":9200"), append(journals, h+":9202")
	}
	for _, d := range []string{"conf", "local", "ufs"} {
		must(t, os.Mkdir(filepath.Join(c.dir, d), 0o755))
	}
	must(t, os.WriteFile(filepath.Join(c.dir, "conf", "goosefs-site.properties"), []byte(strings.Join([]string{
		"goosefs.network.hosts=" + wire.FormatHosts(c.addresses),
		"goosefs.master.rpc.addresses=" + strings.Join(masters, ","),
		"goosefs.master.embedded.journal.addresses=" + strings.Join(journals, ","),
		"goosefs.master.mount.table.root.ufs=" + filepath.Join(c.dir, "ufs"),
		"goosefs.worker.tieredstore.level0.dirs.quota=512MB",
		"",
	}, "\n")), 0o644))
	var err error
	c.fs, err = client.New(client.Config{Masters: masters, Network: wire.TCP{Hosts: c.addresses}, Login: auth.Self()})
	must(t, err)
	t.Cleanup(c.end)
	return c
}

func (c *cluster) mountOf(host string) string { return filepath.Join(c.dir, "mnt-"+host) }

// command is a program with the configuration of the cluster.
func (c *cluster) command(ctx context.Context, binary string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GOOSEFS_") }), "GOOSEFS_CONF_DIR="+filepath.Join(c.dir, "conf"),
		"AWS_EC2_METADATA_DISABLED=true")
	cmd.Dir, cmd.WaitDelay = c.dir, time.Second
	return cmd
}

// run runs a user's command and returns what it prints.
func (c *cluster) run(binary string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var out, failure bytes.Buffer
	cmd := c.command(ctx, binary, args...)
	cmd.Stdout, cmd.Stderr = &out, &failure
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s: %w: goosefs %s", bytes.TrimSpace(failure.Bytes()), err, strings.Join(args, " "))
	}
	return out.String(), nil
}

// start starts a role on a host, and returns when it says that it is up.
func (c *cluster) start(binary, role, host string) {
	c.t.Helper()
	c.launch(binary, role, host).Await(c.t, " is up")
}

func (c *cluster) launch(binary, role, host string) *program.Process {
	c.t.Helper()
	state := filepath.Join(c.dir, host, role)
	args := []string{role, "-Dgoosefs.work.dir=" + state}
	if role == "fuse" {
		args = append(args, "-Dgoosefs.fuse.web.bind.host="+c.addresses[host], "-Dgoosefs.fuse.web.port="+mountWebPort)
		if c.writable {
			args = append(args, "-o", "rw")
		}
		must(c.t, os.MkdirAll(c.mountOf(host), 0o755))
		args = append(args, c.mountOf(host), "/")
	} else {
		args = append(args, "-Dgoosefs."+role+".hostname="+host, "-Dgoosefs."+role+".bind.host="+c.addresses[host],
			"-Dgoosefs.worker.tieredstore.level0.dirs.path="+filepath.Join(state, "cache"))
	}
	must(c.t, os.MkdirAll(state, 0o755))
	p, err := program.Launch("the "+role+" of "+host, c.command(context.Background(), binary, args...))
	must(c.t, err)
	c.running[role+" "+host] = p
	return p
}

// launchAll starts all masters and workers.
func (c *cluster) launchAll(binary string) {
	c.t.Helper()
	for _, h := range c.hosts {
		c.launch(binary, "master", h)
		c.launch(binary, "worker", h)
	}
	c.healthy()
}

// stop ends a role on a host as systemd does.
func (c *cluster) stop(role, host string) {
	c.t.Helper()
	p := c.running[role+" "+host]
	must(c.t, p.Signal(syscall.SIGTERM))
	if !p.ExitsWithin(time.Minute) || p.Cmd.ProcessState.ExitCode() != 0 {
		c.t.Errorf("the %s of %s, asked to stop, ended with %v:\n%s", role, host, p.Cmd.ProcessState, p.Out.Tail(30))
	}
}

// replace has a host run another program: first its worker, then its master.
func (c *cluster) replace(binary, host string) {
	c.t.Helper()
	for _, role := range []string{"worker", "master"} {
		c.stop(role, host)
		c.start(binary, role, host)
		c.healthy()
	}
}

// healthy returns when all masters follow one leader and all workers are known.
func (c *cluster) healthy() {
	c.t.Helper()
	wait.Until(c.t, "all masters and workers are there", func() bool {
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		defer cancel()
		leader := ""
		for _, h := range c.hosts {
			s, err := c.fs.ClusterOf(ctx, h+":9200")
			if err != nil || s.Leader == "" || leader != "" && s.Leader != leader {
				return false
			}
			leader = s.Leader
		}
		workers, err := c.fs.Workers(ctx)
		live := slices.DeleteFunc(workers, func(w client.Worker) bool { return !w.Live })
		return err == nil && len(live) == len(c.hosts)
	})
}

// end stops what still runs, the mount first.
func (c *cluster) end() {
	c.fs.Close()
	for _, role := range []string{"fuse", "worker", "master"} {
		for name, p := range c.running {
			if strings.HasPrefix(name, role) && !p.Exited() {
				p.Stop(c.t)
			}
			if c.t.Failed() && strings.HasPrefix(name, role) {
				c.t.Logf("%s said\n%s", name, p.Out.Tail(60))
			}
		}
	}
	for _, h := range c.hosts {
		unix.Unmount(c.mountOf(h), unix.MNT_DETACH) // one that was killed leaves it
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
