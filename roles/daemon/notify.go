package daemon

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// FORMERLY Package notify tells systemd how a service of Type=notify is doing: sd_notify(3) in Go.

// Manager is the service manager that started this process. The zero value is none, and is told nothing.
type Manager struct {
	socket   string
	watchdog time.Duration // it kills a process that is silent for so long; 0: it does not
}

// ManagerFromEnv finds the manager in the environment of the process with the id pid. The variables are inherited by children,
// which the manager does not watch.
func ManagerFromEnv(getenv func(string) string, pid int) Manager {
	m := Manager{socket: getenv("NOTIFY_SOCKET")}
	if owner := getenv("WATCHDOG_PID"); owner != "" && owner != strconv.Itoa(pid) {
		return m
	}
	if usec, err := strconv.ParseInt(getenv("WATCHDOG_USEC"), 10, 64); err == nil && usec > 0 {
		m.watchdog = time.Duration(usec) * time.Microsecond
	}
	return m
}

// Ready says that the service can do its job.
func (m Manager) Ready() error { return m.send("READY=1", "STATUS=serving") }

// Waiting says what the service waits for before it is ready.
func (m Manager) Waiting(forWhat string) error { return m.send("STATUS=waiting for " + forWhat) }

// Reloading says that the service reads its configuration again. Ready ends it.
func (m Manager) Reloading() error {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		return err
	}
	return m.send("RELOADING=1", fmt.Sprintf("MONOTONIC_USEC=%d", now.Nano()/1000))
}

// Stopping says that the service ends.
func (m Manager) Stopping() error { return m.send("STOPPING=1", "STATUS=stopping") }

// StillStopping says what the end of the service waits for, and asks for another minute.
func (m Manager) StillStopping(waitsFor string) error {
	return m.send("STATUS=stopping: "+strings.ReplaceAll(waitsFor, "\n", " "), fmt.Sprint("EXTEND_TIMEOUT_USEC=", time.Minute.Microseconds()))
}

func (m Manager) send(lines ...string) error {
	if m.socket == "" {
		return nil
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: m.socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte(strings.Join(lines, "\n")))
	return err
}
