package join

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/conf"
	"goosefs/internal/proc"
	"goosefs/roles/daemon"
	"goosefs/roles/systemd/units"
)

// predecessor is a process that does the job of one of the setup's units.
type predecessor struct {
	daemon.Record
	managed bool // it is that unit's
}

// predecessors returns the running processes of the setup's roles: the units', and those of its cluster that root has started by hand.
func (s *setup) predecessors() (list []predecessor, err error) {
	owner, _ := units.LookupOwner(units.User) // root, if there is none yet
	records, _ := daemon.HostRegistry.List(func(uid int) bool { return uid == 0 || uid == owner.UID })
	for _, role := range slices.Backward(s.roles()) {
		c, err := s.conf(role)
		if err != nil {
			return nil, err
		}
		unit, _ := show(s.unit(role)) // a dry run needs no systemd
		for _, r := range records {
			ofCluster := slices.ContainsFunc(r.Masters, func(addr string) bool { return slices.Contains(c.MasterAddresses(), addr) })
			managed := r.PID == unit.pid
			if r.Role != string(role) || r.PID == 0 || !managed && (!ofCluster || role == conf.RoleFuse && !mountsAt(r.PID, s.Mount)) {
				continue
			}
			if is := stateFolder(c, role); r.Folder != "" && r.Folder != is {
				return nil, fmt.Errorf("the running %s (process %d) has its state in %s, and would start anew in %s: give join the same --dir", role, r.PID, r.Folder, is)
			}
			list = append(list, predecessor{r, managed})
		}
	}
	return list, nil
}

// commandLine returns the arguments of a process.
func commandLine(pid int) []string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")
}

// mountsAt reports whether a process of goosefs fuse has a mount point among its arguments.
func mountsAt(pid int, point string) bool {
	cwd, _ := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	return slices.ContainsFunc(commandLine(pid), func(arg string) bool {
		if !filepath.IsAbs(arg) {
			arg = filepath.Join(cwd, arg)
		}
		return proc.ResolvePoint(arg) == point
	})
}

// currentMode returns the mode of TLS that the host has, or "" if it has not joined, runs nothing and sets none.
func (s *setup) currentMode(before *record, running []predecessor) string {
	mode := cmp.Or(s.site.stored[modeProperty], byName(s.site.pairs)[modeProperty])
	for _, p := range running {
		mode = cmp.Or(mode, p.Properties[modeProperty])
	}
	if before != nil || len(running) > 0 {
		mode = cmp.Or(mode, modeOff)
	}
	return strings.ToUpper(mode)
}

// stopForeground ends the processes that were started by hand, as Ctrl-C does.
func (h *localHost) stopForeground(ctx context.Context, running []predecessor) error {
	for _, p := range running {
		started, _, err := proc.ProcessStat(p.PID)
		if p.managed || err != nil {
			continue
		}
		h.say("Stopping goosefs %s (process %d), which runs in the foreground.", p.Role, p.PID)
		if err := syscall.Kill(p.PID, syscall.SIGTERM); err != nil && err != syscall.ESRCH {
			return err
		}
		for {
			if now, state, err := proc.ProcessStat(p.PID); err != nil || now != started || state == 'Z' {
				break
			}
			if err := pause(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
