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

	"goosefs/client"
	goosefs "goosefs/test/program"
	"goosefs/wire"
	"goosefs/wire/auth"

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
	running   map[string]*process // by role and host
	writable  bool                // the mount is
}

// process is a program that runs in the background.
type process struct {
	cmd  *exec.Cmd
	out  *goosefs.Output
	done chan struct{} // closed when it has ended
}

// newCluster configures the cluster and starts nothing.
func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), hosts: []string{"h1", "h2", "h3"}, addresses: map[string]string{}, running: map[string]*process{}}
	c.mount = c.mountOf("h1")
	var masters, journals []string
	for i, h := range c.hosts {
		c.addresses[h] = fmt.Sprintf("127.213.%d.%d", os.Getpid()%250+1, i+11)
		masters, journals = append(masters, h+":9200"), append(journals, h+":9202")
	}
	for _, d := range []string{"conf", "ufs"} {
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
func (c *cluster) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GOOSEFS_") }), "GOOSEFS_CONF_DIR="+filepath.Join(c.dir, "conf"),
		"AWS_EC2_METADATA_DISABLED=true")
	cmd.Dir, cmd.WaitDelay = c.dir, time.Second
	return cmd
}

// run runs a user's command and returns what it prints.
func (c *cluster) run(program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var out, failure bytes.Buffer
	cmd := c.command(ctx, program, args...)
	cmd.Stdout, cmd.Stderr = &out, &failure
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("goosefs %s: %w: %s", strings.Join(args, " "), err, &failure)
	}
	return out.String(), nil
}

// start starts a role on a host, and returns when it says that it is up.
func (c *cluster) start(program, role, host string) {
	c.t.Helper()
	p := c.launch(program, role, host)
	c.eventually("the "+role+" of "+host+" is up", func() bool {
		if p.ends(0) {
			c.t.Fatalf("the %s of %s ended:\n%s", role, host, p.out)
		}
		return strings.Contains(p.out.String(), " is up")
	})
}

func (c *cluster) launch(program, role, host string) *process {
	c.t.Helper()
	state := filepath.Join(c.dir, host, role)
	args := []string{role, "-Dgoosefs.work.dir=" + state}
	if role == "fuse" {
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
	p := &process{cmd: c.command(context.Background(), program, args...), out: &goosefs.Output{}, done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = p.out, p.out
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(c.t, p.cmd.Start())
	go func() {
		p.cmd.Wait()
		close(p.done)
	}()
	c.running[role+" "+host] = p
	return p
}

// launchAll starts all masters and workers.
func (c *cluster) launchAll(program string) {
	c.t.Helper()
	for _, h := range c.hosts {
		c.launch(program, "master", h)
		c.launch(program, "worker", h)
	}
	c.healthy()
}

// stop ends a role on a host as systemd does.
func (c *cluster) stop(role, host string) {
	c.t.Helper()
	p := c.running[role+" "+host]
	must(c.t, p.cmd.Process.Signal(syscall.SIGTERM))
	if !p.ends(time.Minute) || p.cmd.ProcessState.ExitCode() != 0 {
		c.t.Errorf("the %s of %s, asked to stop, ended with %v:\n%s", role, host, p.cmd.ProcessState, p.out.Tail(30))
	}
}

// replace has a host run another program: first its worker, then its master.
func (c *cluster) replace(program, host string) {
	c.t.Helper()
	for _, role := range []string{"worker", "master"} {
		c.stop(role, host)
		c.start(program, role, host)
		c.healthy()
	}
}

// healthy returns when all masters follow one leader and all workers are known.
func (c *cluster) healthy() {
	c.t.Helper()
	c.eventually("all masters and workers are there", func() bool {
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

func (c *cluster) eventually(what string, condition func() bool) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("not within a minute: %s", what)
		}
	}
}

// end stops what still runs, the mount first.
func (c *cluster) end() {
	c.fs.Close()
	for _, role := range []string{"fuse", "worker", "master"} {
		for name, p := range c.running {
			if strings.HasPrefix(name, role) && !p.ends(0) {
				p.cmd.Process.Signal(syscall.SIGTERM)
				if !p.ends(20 * time.Second) {
					c.t.Errorf("%s does not end", name)
					p.cmd.Process.Kill()
					p.ends(time.Minute)
				}
			}
			if c.t.Failed() && strings.HasPrefix(name, role) {
				c.t.Logf("%s said\n%s", name, p.out.Tail(60))
			}
		}
	}
	for _, h := range c.hosts {
		unix.Unmount(c.mountOf(h), unix.MNT_DETACH) // one that was killed leaves it
	}
}

// ends says whether the process ends within the limit.
func (p *process) ends(limit time.Duration) bool {
	select {
	case <-p.done:
		return true
	default:
	}
	select {
	case <-p.done:
		return true
	case <-time.After(limit):
		return false
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
