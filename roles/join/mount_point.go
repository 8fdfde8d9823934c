package join

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/proc"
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
	run("journalctl", "--sync")
	logged, _ := run("journalctl", "--quiet", "--no-pager", "--output=cat", "--priority=warning", fmt.Sprintf("--since=@%d", began.Unix()), "_SYSTEMD_UNIT="+name)
	for line := range strings.Lines(logged) { // such as writes that it could not publish
		h.say("warning: %s: %s", name, strings.TrimSpace(line))
	}
	return resume, err
}

// resumeWithin is how long a refusal waits for the mount that it has started again.
const resumeWithin = 30 * time.Second
