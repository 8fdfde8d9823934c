package e2e_test

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"

	"golang.org/x/sys/unix"
)

// lan is a few hosts on a switch of their own: network namespaces on a bridge, which is in a namespace too, so that
// nothing of it touches this machine's network.
type lan struct {
	t         testing.TB
	prefix    string            // of the namespaces' names
	addresses map[string]string // by host
}

func newLAN(t testing.TB, hosts ...string) *lan {
	t.Helper()
	need.Root(t)
	for _, tool := range []string{"ip", "nsenter"} {
		_, err := exec.LookPath(tool)
		program.Need(t, err)
	}
	l := &lan{t: t, prefix: "goosefs-e2e-" + rand.Text()[:8] + "-", addresses: map[string]string{}}
	l.add("switch")
	for _, command := range []string{"link add switch type bridge", "link set switch up"} {
		program.Need(t, l.ip("switch", command))
	}
	for i, host := range hosts {
		l.add(host)
		l.addresses[host] = fmt.Sprintf("10.213.7.%d", i+11)
		program.Need(t, l.ip("switch", fmt.Sprintf("link add %s type veth peer name eth0 netns %s", host, l.prefix+host)))
		for _, command := range []string{"link set " + host + " master switch", "link set " + host + " up"} {
			must(t, l.ip("switch", command))
		}
		for _, command := range []string{"addr add " + l.addresses[host] + "/24 dev eth0", "link set eth0 up", "link set lo up"} {
			must(t, l.ip(host, command))
		}
	}
	return l
}

// add makes a namespace, which ends with the test.
func (l *lan) add(host string) {
	l.t.Helper()
	out, err := exec.Command("ip", "netns", "add", l.prefix+host).CombinedOutput()
	if err != nil {
		program.Need(l.t, fmt.Errorf("ip netns add: %w: %s", err, out))
	}
	l.t.Cleanup(func() { exec.Command("ip", "netns", "del", l.prefix+host).Run() })
}

// ip runs ip within a namespace.
func (l *lan) ip(host, command string) error {
	out, err := exec.Command("ip", append([]string{"-n", l.prefix + host}, strings.Fields(command)...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ip -n %s %s: %w: %s", host, command, err, out)
	}
	return nil
}

// cut pulls the host's cable. Nobody is told: packets are lost, both ways.
func (l *lan) cut(host string) {
	l.t.Helper()
	l.t.Logf("%s is cut off", host)
	must(l.t, l.ip("switch", "link set "+host+" nomaster"))
}

// mend plugs it in again.
func (l *lan) mend(host string) {
	l.t.Helper()
	l.t.Logf("%s is back", host)
	must(l.t, l.ip("switch", "link set "+host+" master switch"))
}

// on is a command that runs on a host. It shares all but the network with the test, so that its mounts are seen here.
func (l *lan) on(host, name string, args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--net=" + filepath.Join("/run/netns", l.prefix+host), name}, args...)...)
}

// dropMounts is the first line of every script in a new mount namespace. Its copies of other tests' mounts would keep those from ending.
const dropMounts = `findmnt -rno TARGET,SOURCE,FSTYPE |
	awk '$1 != "/" && ($3 ~ /^(fuse(\.|$)|erofs)/ || $2 ~ /^\/dev\/loop/) {print $1}' | xargs -r umount -nlic || :
`

// table is the value of goosefs.network.hosts.
func (l *lan) table() string {
	var entries []string
	for _, host := range sorted(l.addresses) {
		entries = append(entries, host+"="+l.addresses[host])
	}
	return strings.Join(entries, ",")
}

// listen listens on a free port of a host.
func (l *lan) listen(host string) (listener net.Listener) {
	l.t.Helper()
	namespace, err := os.Open(filepath.Join("/run/netns", l.prefix+host))
	must(l.t, err)
	defer namespace.Close()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // for good: the thread must not serve others from this namespace
		err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			listener, err = net.Listen("tcp", l.addresses[host]+":0")
		}
		done <- err
	}()
	must(l.t, <-done)
	return listener
}
