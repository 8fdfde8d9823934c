package chaos

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/test/program"
	"goosefs/test/wait"
)

// master is one of the three: a host, a folder, and a process that comes and goes. A site runs its workers and its mount so, too.
type master struct {
	number  int
	host    *host
	disk    *disk // of journal and database
	args    []string
	program string
	logPath string

	mu struct {
		sync.Mutex
		process  *program.Process
		expected bool // that it has ended
	}
}

// start starts the master, unless it runs.
func (m *master) start() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.mu.process; p != nil && !p.Exited() {
		return nil
	}
	log, err := os.OpenFile(m.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	fmt.Fprintf(log, "--- started at %s\n", time.Now().Format("15:04:05.000"))
	cmd := exec.Command(m.program, m.args...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Dir, cmd.Env = m.disk.dir, append(os.Environ(), "TMPDIR="+m.disk.dir, "AWS_EC2_METADATA_DISABLED=true")
	return m.host.inside(func() error {
		p, err := program.Launch(m.host.name, cmd)
		if err == nil {
			m.mu.process, m.mu.expected = p, false
		}
		return err
	})
}

// running is the process, or nil if there is none.
func (m *master) running() *program.Process {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.mu.process; p != nil && !p.Exited() {
		return p
	}
	return nil
}

// expect says that the process may end from now on.
func (m *master) expect() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.expected = true
}

// endedAlone says whether the process ended though nobody had a hand in it.
func (m *master) endedAlone() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.process != nil && m.mu.process.Exited() && !m.mu.expected
}

// kill ends the process by SIGKILL and says whether that ended one.
func (m *master) kill() bool {
	p := m.running()
	if p == nil {
		return false
	}
	m.expect()
	p.Signal(syscall.SIGKILL) // not its whole group
	if !p.ExitsWithin(wait.Limit) {
		return false
	}
	state := p.Cmd.ProcessState.Sys().(syscall.WaitStatus)
	return state.Signaled() && state.Signal() == syscall.SIGKILL
}

// stop ends the process by SIGTERM. One that does not end in order is an error.
func (m *master) stop() error {
	p := m.running()
	if p == nil {
		return fmt.Errorf("%s does not run", m.host.name)
	}
	m.expect()
	p.Signal(syscall.SIGTERM)
	if !p.ExitsWithin(20 * time.Second) {
		p.Signal(syscall.SIGQUIT) // its goroutines go to its log
		p.ExitsWithin(2 * time.Second)
		m.kill()
		return fmt.Errorf("%s does not end by SIGTERM", m.host.name)
	}
	if code := p.Cmd.ProcessState.ExitCode(); code != 0 {
		return fmt.Errorf("%s, asked to stop, ended with code %d", m.host.name, code)
	}
	return nil
}

// pause stops the process until resume, and says whether there was one.
func (m *master) pause() bool {
	p := m.running()
	return p != nil && p.Signal(syscall.SIGSTOP) == nil
}

// freeze pauses the master and returns when no thread of it runs any more, or only inside the kernel.
func (m *master) freeze() error {
	p := m.running()
	if p == nil || !m.pause() {
		return fmt.Errorf("%s does not run", m.host.name)
	}
	for until := time.Now().Add(10 * time.Second); time.Now().Before(until); time.Sleep(time.Millisecond) {
		stats, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.Pid()))
		if err != nil {
			return err
		}
		still := true
		for _, name := range stats {
			text, _ := os.ReadFile(name) // gone: it ended
			if _, state, ok := strings.Cut(string(text), ") "); ok && !strings.ContainsRune("TtDZX", rune(state[0])) {
				still = false
			}
		}
		if still {
			return nil
		}
	}
	return fmt.Errorf("%s does not stop", m.host.name)
}

func (m *master) resume() {
	if p := m.running(); p != nil {
		p.Signal(syscall.SIGCONT)
	}
}

// logged counts the lines of the master's log that contain text.
func (m *master) logged(text string) int {
	log, _ := os.ReadFile(m.logPath)
	return strings.Count(string(log), text)
}
