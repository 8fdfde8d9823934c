package join

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/host"
	"goosefs/internal/wire"
)

// Port is an address that a process listens on.
type Port struct {
	Property string // that sets its number
	Address  string // without a host if the process chooses that
	Optional bool   // the process runs without it
}

// checkPorts refuses ports that the units could not open. Those of the processes that they replace count as free.
func (h *localHost) checkPorts(s *setup, running []predecessor) error {
	taken := map[int]Port{}
	for _, role := range s.roles() {
		c, err := s.conf(role)
		if err != nil {
			return err
		}
		ports, err := h.Ports(c, role)
		if err != nil {
			return err
		}
		for _, p := range ports {
			_, text, _ := net.SplitHostPort(p.Address)
			number, _ := strconv.Atoi(text)
			if other, twice := taken[number]; twice && number != 0 && !(p.Optional && other.Optional) {
				return fmt.Errorf("%s and %s are both %d: choose another port for one", other.Property, p.Property, number)
			}
			if taken[number] = p; p.Optional || number == 0 {
				continue
			}
			holders := listeners(number)
			unit, _ := show(s.unit(role)) // a dry run needs no systemd
			ours := slices.ContainsFunc(holders, func(pid int) bool {
				return pid == unit.pid || slices.ContainsFunc(running, func(r predecessor) bool { return r.PID == pid && r.Role == string(role) })
			})
			l, err := wire.TCP{Hosts: c.HostTable()}.Listen(p.Address)
			switch {
			case err == nil:
				l.Close()
			case errors.As(err, new(*net.DNSError)):
				return fmt.Errorf("the %s listens on %s, which does not resolve: correct that name, DNS or /etc/hosts, and run the command again", role, hostOf(p.Address))
			case !errors.Is(err, syscall.EADDRINUSE):
				return fmt.Errorf("the %s would not start: %w", role, h.ExplainStart(err, role, c))
			case !ours && len(holders) > 0: // without a holder, a unit has been restarting
				return fmt.Errorf("port %d is in use by process %d (%s): stop that, or choose another %s", number, holders[0], filepath.Base(commandLine(holders[0])[0]), p.Property)
			}
			if !ours && isPrivileged(number) && !mayBindPrivileged(s.unit(role)) {
				return fmt.Errorf("only root can listen on port %d, and the %s does not run as root: choose another %s", number, role, p.Property)
			}
		}
	}
	return nil
}

func isPrivileged(port int) bool {
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start")
	first, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return port < first
}

func mayBindPrivileged(unit string) bool {
	out, _ := run("systemctl", "show", "--property=AmbientCapabilities", "--", unit)
	return strings.Contains(out, "cap_net_bind_service")
}

// listeners returns the processes that listen on a TCP port.
func listeners(port int) (pids []int) {
	const listening = "0A"
	var sockets []string
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, _ := os.ReadFile(table)
		for line := range strings.Lines(string(text)) {
			if f := strings.Fields(line); len(f) > 9 && f[3] == listening && strings.HasSuffix(f[1], fmt.Sprintf(":%04X", port)) {
				sockets = append(sockets, "socket:["+f[9]+"]")
			}
		}
	}
	if len(sockets) == 0 {
		return nil
	}
	processes, _ := host.FindIn("/proc", "[0-9]*")
	for _, path := range processes {
		pid, _ := strconv.Atoi(filepath.Base(path))
		if slices.ContainsFunc(openFiles(pid), func(file string) bool { return slices.Contains(sockets, file) }) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// openFiles returns what the descriptors of a process lead to.
func openFiles(pid int) (files []string) {
	links, _ := host.FindIn(fmt.Sprintf("/proc/%d/fd", pid), "*")
	for _, link := range links {
		if file, err := os.Readlink(link); err == nil {
			files = append(files, file)
		}
	}
	return files
}

// lockedFolders returns the folders in which a process has the lock file of a cache open.
func lockedFolders(pid int) (folders []string) {
	for _, file := range openFiles(pid) {
		if filepath.Base(file) == "lock" {
			folders = append(folders, filepath.Dir(file))
		}
	}
	return folders
}
