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
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/proc"
	"goosefs/roles/daemon"
	"goosefs/roles/systemd"
	"goosefs/roles/systemd/units"
)

// checkMountPoint refuses a new mount point that holds files: it is probably a mistake. One that the host has already is mounted in any case.
func (s *setup) checkMountPoint(before *record) error {
	if s.Mount == "" || before != nil && before.Mount == s.Mount {
		return nil
	}
	if o, _, err := (fuse.Options{Raw: s.Options}).WithDefaults(); err != nil || o.NonEmpty || !systemd.HidesFiles(s.Mount) {
		return err
	}
	return fmt.Errorf("the mount point %s is not empty: choose an empty folder, or add -o nonempty to hide what it holds", s.Mount)
}

// guardUnit returns the path and the text of the unit that guards the mount point at boot.
func (p plan) guardUnit() (path, text string, err error) {
	text, err = units.Text(units.Guard, units.Options{Program: p.program})
	return filepath.Join(unitDir, units.GuardOf(p.Mount)), unitHeader + text, err
}

// guardMountPoint keeps writes out of the mount point from now on, also if its mount is running.
func (h *localHost) guardMountPoint(p plan) error {
	if p.Mount == "" {
		return nil
	}
	path, text, err := p.guardUnit()
	if err != nil {
		return err
	}
	if _, err := put(path, []byte(text), 0o644, units.Owner{}); err != nil {
		return err
	}
	notice, err := systemd.ThisHost().Set(p.Mount)
	if notice != "" {
		h.say("warning: %s", notice)
	}
	return err
}

// removeMount ends the mount of a record for good, and gives its folder back.
func (h *localHost) removeMount(r *record) error {
	if err := remove(filepath.Join(unitDir, units.GuardOf(r.Mount))); err != nil {
		return err
	}
	if err := h.removeUnit(r.unit(conf.RoleFuse)); err != nil {
		return err
	}
	return systemd.ThisHost().Release(r.Mount)
}

// checkMountMayEnd refuses to end a writable mount that programs use while no master could take what they have written.
func checkMountMayEnd(ctx context.Context, f *client.FS, point string) error {
	at, mounted, _ := proc.MountAt(point)
	if !mounted || at.Type != fuse.Type || at.ReadOnly {
		return nil
	}
	users := proc.MountUsers(point)
	if len(users) == 0 {
		return nil
	}
	if _, err := f.Leader(ctx); err != nil {
		return fmt.Errorf("the mount may hold writes of %s, and no master can take them (%w): bring the masters back, or end that program", users[0], err)
	}
	return nil
}

// stopMount stops a mount's unit, which publishes what programs have written to open files. resume starts it again, if it was running.
func (h *localHost) stopMount(r *record) (resume func() error, err error) {
	name, began := r.unit(conf.RoleFuse), time.Now()
	resume = func() error { return nil }
	if r.Mount == "" {
		return resume, nil
	}
	was, err := show(name)
	if err != nil || was.pid == 0 && !was.busy && was.active != "activating" {
		return resume, err
	}
	resume = func() error {
		if err := systemctl("start", "--no-block", "--", name); err != nil {
			return err
		}
		for end := time.Now().Add(resumeWithin); was.ready(); time.Sleep(pollInterval) {
			if now, err := show(name); err != nil || now.ready() {
				return err
			}
			if time.Now().After(end) {
				return fmt.Errorf("%s is not back yet, and keeps trying: see journalctl -u '%[1]s'", name)
			}
		}
		return nil
	}
	h.say("Unmounting %s.", r.Mount)
	if users := proc.MountUsers(r.Mount); len(users) > 0 {
		h.say("It waits for open files, such as that of %s", users[0])
	}
	err = systemctl("stop", "--", name)
	for line := range strings.Lines(loggedWarnings(name, began)) { // such as writes that it could not publish
		h.say("warning: %s: %s", name, strings.TrimSpace(line))
	}
	return resume, err
}

// resumeWithin is how long a refusal waits for the mount that it has started again.
const resumeWithin = 30 * time.Second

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
			ofCluster := r.HasAnyMaster(c.MasterAddresses())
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
