package e2e_test

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// serviceManager listens to what a process tells systemd.
type serviceManager struct {
	t    testing.TB
	path string
	conn *net.UnixConn
}

func newServiceManager(t testing.TB) serviceManager {
	m := serviceManager{t: t, path: filepath.Join(t.TempDir(), "notify")}
	var err error
	m.conn, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: m.path, Net: "unixgram"})
	must(t, err)
	context.AfterFunc(t.Context(), func() { m.conn.Close() }) // before the processes are stopped: they wait while its queue of ten is full
	return m
}

// variables make a process report here, and say every so often that it lives.
func (m serviceManager) variables() []string {
	return []string{"NOTIFY_SOCKET=" + m.path, "WATCHDOG_USEC=300000"}
}

// await reads what was told up to the message that begins with last, and returns all of it.
func (m serviceManager) await(last string) (told string) {
	m.t.Helper()
	m.conn.SetReadDeadline(time.Now().Add(wait.Limit))
	for buf := make([]byte, 4096); ; {
		n, err := m.conn.Read(buf)
		if err != nil {
			m.t.Fatalf("told %q, and never %s: %v", told, last, err)
		}
		told += string(buf[:n]) + "\n"
		if strings.HasPrefix(string(buf[:n]), last) {
			return told
		}
	}
}

// soFar is what was told until now.
func (m serviceManager) soFar() string {
	m.t.Helper()
	conn, err := net.Dial("unixgram", m.path)
	must(m.t, err)
	defer conn.Close()
	_, err = conn.Write([]byte("MARK"))
	must(m.t, err)
	return m.await("MARK")
}

// A master is ready once there is a leader, for which two of three are needed, and a worker once a master knows it. They say
// that they live, that they read their configuration again, and that they stop.
func TestProcessesTellSystemd(t *testing.T) {
	executable(t)
	home := publicDir(t)
	client, journal := freePort(t), freePort(t)
	host := func(i int) string { return fmt.Sprintf("127.77.0.%d", i) }
	addresses := func(port int) string {
		return fmt.Sprintf("%s:%d,%s:%d,%s:%d", host(1), port, host(2), port, host(3), port)
	}
	run := func(name string, m serviceManager, properties ...string) *program.Process {
		properties = append(properties, "goosefs.work.dir="+filepath.Join(home, name), "goosefs.master.rpc.addresses="+addresses(client),
			fmt.Sprintf("goosefs.master.rpc.port=%d", client))
		cmd := exec.Command(executable(t), append([]string{strings.TrimRight(name, "123")}, defines(properties)...)...)
		cmd.Env = environment(append(m.variables(), "GOOSEFS_CONF_DIR="+home)...)
		return program.Start(t, name, cmd)
	}
	master := func(i int, m serviceManager) *program.Process {
		return run(fmt.Sprint("master", i), m, "goosefs.master.hostname="+host(i), "goosefs.master.embedded.journal.addresses="+addresses(journal),
			fmt.Sprintf("goosefs.master.embedded.journal.port=%d", journal))
	}
	first, second, third := newServiceManager(t), newServiceManager(t), newServiceManager(t)
	m1 := master(1, first)
	w := run("worker3", third, "goosefs.worker.hostname=127.77.0.4", fmt.Sprintf("goosefs.worker.rpc.port=%d", client),
		"goosefs.worker.tieredstore.level0.dirs.path="+filepath.Join(home, "tier"), "goosefs.worker.tieredstore.level0.dirs.quota=10MB")
	first.await("STATUS=waiting for a leading master")
	third.await("STATUS=waiting for a master")
	w.Await(t, "worker is up")
	if told := first.soFar() + third.soFar(); strings.Contains(told, "READY") {
		t.Errorf("without a majority of masters: %q", told)
	}
	master(2, second)
	for _, m := range []serviceManager{first, second, third} {
		m.await("READY=1")
		m.await("WATCHDOG=1")
	}
	m1.Signal(syscall.SIGHUP)
	first.await("RELOADING=1")
	first.await("READY=1")
	w.Signal(syscall.SIGTERM)
	third.await("STOPPING=1")
	if code := w.Wait(t); code != 0 {
		t.Errorf("the worker ends with code %d", code)
	}
}

// A mount that waits for masters is told to read its configuration again, and waits on.
func TestReloadWhileAMountWaits(t *testing.T) {
	need.Mount(t)
	home := publicDir(t)
	cmd := exec.Command(executable(t), append([]string{"fuse"}, append(defines([]string{
		"goosefs.work.dir=" + home, fmt.Sprintf("goosefs.master.rpc.addresses=127.0.0.1:%d", freePort(t)),
	}), filepath.Join(home, "mnt"))...)...)
	cmd.Env = environment("GOOSEFS_CONF_DIR=" + home)
	p := program.Start(t, "fuse", cmd)
	p.Await(t, "waiting for a master")
	p.Signal(syscall.SIGHUP)
	p.Signal(syscall.SIGTERM)
	if code := p.Wait(t); code != 1 || !strings.Contains(p.Out.String(), "stopped before a master") {
		t.Errorf("it ends with code %d:\n%s", code, p.Out)
	}
}
