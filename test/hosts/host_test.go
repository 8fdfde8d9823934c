package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/program"
	"goosefs/test/wait"
)

// addresses are those that testdata/boot writes to /etc/hosts.
var addresses = map[string]string{"m1": "10.213.8.11", "m2": "10.213.8.12", "m3": "10.213.8.13", "h1": "10.213.8.14", "m4": "10.213.8.15"}

// site is the hosts and the switch that connects them, in a network namespace of its own.
type site struct {
	t       testing.TB
	network string // namespace of the switch
	files   string // what every host finds at /in
	init    string // the first process of each host
	inits   map[string]int
	powers  map[string]*os.Process // that boot a host, and boot it again
}

// The first processes that a host can have.
const (
	withSystemd = "systemd"
	bare        = "sleep" // nothing runs there, so it boots at once; all hosts share /in
)

// newSite boots hosts. They end with the test.
func newSite(t testing.TB, files, init string, names ...string) *site {
	t.Helper()
	network := fmt.Sprintf("goosefs-%s-%d", filepath.Base(t.Name()), os.Getpid())
	s := &site{t: t, network: network, files: files, init: init, inits: map[string]int{}, powers: map[string]*os.Process{}}
	for _, args := range []string{"netns add " + s.network, "-n " + s.network + " link add switch type bridge", "-n " + s.network + " link set switch up"} {
		program.Need(t, command("ip", strings.Fields(args)...))
	}
	t.Cleanup(func() { command("ip", "netns", "del", s.network) })
	for _, name := range names {
		s.boot(name)
	}
	for _, name := range names {
		s.awaitRunning(name)
	}
	return s
}

func (s *site) awaitRunning(name string) {
	s.t.Helper()
	if s.init == bare {
		return
	}
	if state := s.try(name, "systemctl is-system-running --wait"); state != "running" {
		s.t.Fatalf("%s is %s\n%s", name, state, s.try(name, "systemctl --failed; journalctl -p 4 --no-pager"))
	}
}

// pullPlug ends a host with its disks. To the others it is silent: it closes no connection.
func (s *site) pullPlug(name string) {
	s.t.Helper()
	if err := command("ip", "-n", s.network, "link", "del", name); err != nil {
		s.t.Fatal(err)
	}
	s.powers[name].Kill()
}

// command runs a command to its end. Its error has what was printed.
func command(name string, args ...string) error {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out)
	}
	return nil
}

// controlGroup makes a control group, in which systemd makes those of its services.
func (s *site) controlGroup(name string) string {
	s.t.Helper()
	for _, top := range []string{"/sys/fs/cgroup/unified", "/sys/fs/cgroup"} {
		if _, err := os.Stat(filepath.Join(top, "cgroup.controllers")); err == nil {
			group, err := os.MkdirTemp(top, s.network+"-"+name+"-")
			program.Need(s.t, errors.Join(err, os.Chmod(group, 0o755)))
			s.t.Cleanup(func() {
				var below []string
				filepath.WalkDir(group, func(path string, d os.DirEntry, err error) error {
					if err == nil && d.IsDir() {
						below = append(below, path)
					}
					return nil
				})
				for i := len(below) - 1; i >= 0; i-- {
					wait.Until(s.t, "the control group of "+name+" is empty", func() bool { return os.Remove(below[i]) == nil })
				}
			})
			return group
		}
	}
	program.Need(s.t, errors.New("there are no control groups of version 2"))
	return ""
}

// boot starts the first process in new namespaces and connects the host.
func (s *site) boot(name string) {
	t := s.t
	t.Helper()
	group, err := os.Open(s.controlGroup(name))
	if err != nil {
		t.Fatal(err)
	}
	defer group.Close()
	script, err := filepath.Abs("testdata/boot")
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), name)
	if err := errors.Join(os.Mkdir(dir, 0o755), os.Symlink(s.files, dir+".files")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("unshare", "--mount", "--net", script, name, dir, s.init)
	var out program.Output
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, UseCgroupFD: true, CgroupFD: int(group.Fd())}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // with it the kernel ends all others of its namespace
		cmd.Process.Kill()
		cmd.Wait()
		if said := out.String(); t.Failed() && said != "" {
			t.Logf("the console of %s: %s", name, said[:min(len(said), 1000)])
		}
	})
	s.powers[name] = cmd.Process
	s.awaitInit(name)
	number, hardware := strconv.Itoa(s.inits[name]), "02:00:00:00:00:"+strings.TrimPrefix(addresses[name], "10.213.8.")
	for _, args := range []string{"link add " + name + " type veth peer name eth0 address " + hardware + " netns " + number, "link set " + name + " master switch up"} {
		if err := command("ip", append([]string{"-n", s.network}, strings.Fields(args)...)...); err != nil {
			t.Fatal(err)
		}
	}
	s.run(name, "ip addr add "+addresses[name]+"/24 dev eth0 && ip link set eth0 up")
}

// awaitInit returns when a host has a new first process, which answers if it is systemd.
func (s *site) awaitInit(name string) {
	s.t.Helper()
	child := func(pid int) int {
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
		pid, _ = strconv.Atoi(strings.TrimSpace(string(children)))
		return pid
	}
	old := s.inits[name]
	wait.Until(s.t, name+" boots", func() bool {
		s.inits[name] = child(child(s.powers[name].Pid))
		program, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", s.inits[name]))
		return s.inits[name] != old && string(program) == s.init+"\n" && (s.init == bare || s.try(name, "test -S /run/systemd/private && echo up") == "up")
	})
}

// on is a command line of a shell on a host.
func (s *site) on(host, line string) *exec.Cmd {
	return exec.Command("nsenter", "-t", strconv.Itoa(s.inits[host]), "-m", "-p", "-n", "-u", "-i", "-C", "-r", "-w",
		"env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LC_ALL=C", "AWS_EC2_METADATA_DISABLED=true", "DEBIAN_FRONTEND=noninteractive", "sh", "-ec", line)
}

// try is what a command line prints, whether it fails or not.
func (s *site) try(host, line string) string {
	out, _ := s.on(host, line).CombinedOutput()
	return strings.TrimSpace(string(out))
}

// run is what a command line prints, which must not fail.
func (s *site) run(host, line string) string {
	s.t.Helper()
	out, err := s.on(host, line).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %s: %v\n%s\n%s", host, line, err, out, s.try(host, "journalctl -u 'goosefs-*' --no-pager -n 40"))
	}
	return strings.TrimSpace(string(out))
}
