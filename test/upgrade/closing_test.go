package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// network is hosts 1 to 4 on a switch, each a network namespace. The first three are masters.
type network struct {
	t         *testing.T
	name, dir string
	running   map[string]*program.Process
}

const masters = "10.213.9.1,10.213.9.2,10.213.9.3"

func newNetwork(t *testing.T) *network {
	n := &network{t: t, name: fmt.Sprint("goosefs-upgrade-", os.Getpid()), dir: t.TempDir(), running: map[string]*program.Process{}}
	script := "ip netns add $N; ip -n $N link add switch type bridge; ip -n $N link set switch up; for i in 1 2 3 4; do ip netns add $N-$i;" +
		"ip -n $N link add port$i type veth peer name eth0 netns $N-$i; ip -n $N link set port$i master switch up;" +
		"ip -n $N-$i addr add 10.213.9.$i/24 dev eth0; ip -n $N-$i link set eth0 up; ip -n $N-$i link set lo up; done"
	shell := func(script string) error { return exec.Command("sh", "-ec", "N="+n.name+";"+script).Run() }
	t.Cleanup(func() { shell("for i in '' -1 -2 -3 -4; do ip netns del $N$i; done") })
	program.Need(t, shell(script))
	return n
}

func (n *network) command(host int, binary string, args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{fmt.Sprintf("--net=/run/netns/%s-%d", n.name, host), binary, "-Dgoosefs.work.dir=" + n.folder(host, "")}, args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + n.dir, "GOOSEFS_MASTERS=" + masters}
	return cmd
}

func (n *network) folder(host int, name string) string {
	return filepath.Join(n.dir, fmt.Sprint(host), name)
}

// try returns what a command prints, or its error with that.
func (n *network) try(host int, binary string, args ...string) (string, error) {
	out, err := n.command(host, binary, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%v on host %d: %w: %s", args, host, err, out)
	}
	return string(out), err
}

// start starts a role with the README's flags, in place of the one that runs.
func (n *network) start(host int, binary, role string, args ...string) {
	name := fmt.Sprint("the ", role, " of host ", host)
	if p := n.running[name]; p != nil {
		p.Stop(n.t)
	}
	if role == "worker" {
		args = append(args, "--tier", "HDD:"+n.folder(host, "cache")+":256M")
	}
	must(n.t, os.MkdirAll(n.folder(host, role), 0o755))
	n.running[name] = program.Start(n.t, name, n.command(host, binary, append([]string{role}, args...)...))
	n.running[name].Await(n.t, " is up")
}

// A cluster of the README's lines is open until its last master is upgraded, and then admits only its own hosts. Their mounts and commands
// of the release go on, although they have no certificate.
func TestClusterClosesWhenItsUpgradeIsComplete(t *testing.T) {
	old, now := programs(t)
	need.Root(t)
	n, source := newNetwork(t), t.TempDir()
	for host := 1; host <= 3; host++ {
		n.start(host, old, "master")
	}
	healthy := func() {
		wait.Until(t, "all masters vote", func() bool {
			out, _ := n.try(1, old, "fsadmin", "journal", "quorum", "info", "-domain", "MASTER")
			return strings.Count(out, "\nAVAILABLE") == 3
		})
	}
	healthy()
	_, err := n.try(1, old, "fs", "mount", "/data", source)
	must(t, err)
	for host := 1; host <= 3; host++ {
		n.start(host, old, "worker")
	}
	n.start(2, old, "fuse", "-o", "rw", n.folder(2, "fuse"))

	var job sync.WaitGroup
	ended := make(chan struct{})
	round := func(i int) error {
		name, text := fmt.Sprint("/data/f", i), strings.Repeat(fmt.Sprint(i), 100_000)
		if err := os.WriteFile(n.folder(2, "fuse")+name, []byte(text), 0o644); err != nil {
			return err
		}
		got, err := n.try(i%3+1, old, "fs", "cat", name)
		return same(name, []byte(got), []byte(text), err)
	}
	job.Go(func() {
		for i := 3; ; i++ {
			select {
			case <-ended:
				return
			default:
			}
			if err := round(i); err != nil {
				t.Error("the job fails:", err)
			}
		}
	})
	endJob := sync.OnceFunc(func() { close(ended); job.Wait() })
	defer endJob()

	for _, host := range []int{3, 1, 2} {
		if _, err := n.try(4, old, "fs", "mkdir", fmt.Sprint("/data/before", host)); err != nil {
			t.Error("the cluster has closed early:", err)
		}
		if host != 3 { // that worker stays behind
			n.start(host, now, "worker")
		}
		n.start(host, now, "master")
		healthy()
	}
	for _, master := range strings.Split(masters, ",") {
		wait.Until(t, master+" refuses another host", func() bool {
			out, _ := n.try(4, old, "fs", "ls", "--masters", master, "/")
			return strings.Contains(out, "goosefs token --valid 1h")
		})
	}
	endJob()
	for i := range 3 {
		must(t, round(i))
		_, err := n.try(i+1, now, "fs", "load", "/data")
		must(t, err)
	}

	token, err := n.try(3, now, "token", "--valid", "1h")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(n.dir, "token"), []byte(token), 0o600))
	n.start(3, now, "worker")
	n.start(4, now, "worker", "--token-file", filepath.Join(n.dir, "token"))
	wait.Until(t, "the further host is admitted", func() bool {
		out, _ := n.try(4, old, "fs", "cat", "/data/f1")
		return out == strings.Repeat("1", 100_000)
	})
}
