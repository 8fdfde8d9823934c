package join

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire/enroll"
	"goosefs/roles/systemd/units"
)

// plan is all that join has decided before it changes anything.
type plan struct {
	*setup
	before   *record // nil: the host has not joined
	security *security
	restored restoration
	running  []predecessor
	program  string // the path that the units start
	services []service
}

func (h *localHost) join(ctx context.Context, r request, dry bool) error {
	if !dry {
		release, err := claim()
		if err != nil {
			return err
		}
		defer release()
		defer syscall.Umask(syscall.Umask(0o022)) // the units' user has to reach what root makes
	}
	p, err := h.plan(ctx, r, dry)
	if err != nil {
		return err
	}
	if dry {
		h.say("==> %s <==\n%s", sitePath, p.site.with(p.properties))
		for _, v := range p.services {
			h.say("==> %s <==\n%s", v.path(), v.text)
		}
		if path, text, err := p.guardUnit(); err == nil && p.Mount != "" {
			h.say("==> %s <==\n%s", path, text)
		}
		return nil
	}
	if err := h.retireRoles(ctx, p); err != nil {
		return err
	}
	fingerprints, err := h.install(ctx, p)
	if err != nil {
		return err
	}
	if err := h.start(ctx, p, fingerprints); err != nil {
		return err
	}
	if has, _ := enroll.Installed(p.security.folder); enroll.Suffices(has, p.security.role) {
		err = remove(tokenPath)
	}
	return err
}

func (h *localHost) plan(ctx context.Context, r request, dry bool) (p plan, err error) {
	file, err := readSite()
	if err != nil {
		return p, err
	}
	if p.before, err = readRecord(); err != nil {
		return p, err
	}
	if p.setup, err = h.newSetup(r, file, p.before); err != nil {
		return p, err
	}
	if err := p.check(p.before); err != nil {
		return p, err
	}
	if p.running, err = p.predecessors(); err != nil {
		return p, err
	}
	if err := h.checkStored(ctx, &p); err != nil {
		return p, err
	}
	if p.backup != "" {
		if p.restored, err = h.planRestore(ctx, p.setup, r.key); err != nil {
			return p, err
		}
	}
	if p.security, err = h.secure(ctx, p.setup, p.currentMode(p.before, p.running), p.restored, dry); err != nil {
		return p, err
	}
	if r.key != "" && !p.security.encrypts && p.typedMode == "" {
		return p, errors.New("no certificate authority comes from this backup, so the cluster would no longer encrypt files: give a token as --token-file, or -D" + modeProperty + "=OFF")
	}
	p.security.sealed = p.security.sealed || p.restored.key != nil
	p.configure(p.security)
	own, err := os.Executable()
	if err != nil {
		return p, err
	}
	p.program = programPath(own)
	p.services, err = p.setup.services(p.program)
	return p, err
}

// retireRoles removes the mount and the worker of an earlier join, if the new setup has no place for them.
func (h *localHost) retireRoles(ctx context.Context, p plan) error {
	if p.before == nil {
		return nil
	}
	if p.before.Mount != "" && p.before.Mount != p.Mount {
		if err := h.removeMount(p.before); err != nil {
			return err
		}
	}
	if !p.before.Worker || p.Worker {
		return nil
	}
	c, _, err := p.site.load(conf.RoleUser, asArguments(p.site.stored))
	if err == nil {
		err = h.handOver(ctx, c)
	}
	if err != nil {
		return err
	}
	return h.removeUnit(units.Worker)
}

// install writes everything that the units need, and returns their fingerprints.
func (h *localHost) install(ctx context.Context, p plan) (map[string]string, error) {
	owner, err := h.ensureUser()
	if err != nil {
		return nil, err
	}
	program, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		return nil, err
	}
	if changed, err := put(p.program, program, 0o755, units.Owner{}); err != nil {
		return nil, err
	} else if changed {
		h.say("Installed this program as %s.", p.program)
	}
	if err := h.stopForeground(ctx, p.running); err != nil {
		return nil, err
	}
	if err := p.prepareFolders(owner); err != nil {
		return nil, err
	}
	if err := h.mend(p); err != nil {
		return nil, err
	}
	if err := h.restore(p, owner); err != nil { // before the authority, with which the master could create an empty cluster
		return nil, err
	}
	if err := p.restored.installKey(p.security.folder); err != nil {
		return nil, err
	}
	newToken, err := p.security.install(owner)
	if err != nil {
		return nil, err
	}
	p.Started = map[string]string{}
	if p.before != nil && !newToken && p.security.remedy != enrollAgain {
		maps.Copy(p.Started, p.before.Started)
	}
	if err := errors.Join(putSite(p.site.with(p.properties)), p.record.write()); err != nil {
		return nil, err
	}
	if err := h.guardMountPoint(p); err != nil {
		return nil, err
	}
	fingerprints, sum, enable := map[string]string{}, sha256.Sum256(program), []string{"enable", "--quiet", "--"}
	for _, v := range p.services {
		if _, err := put(v.path(), []byte(v.text), 0o644, units.Owner{}); err != nil {
			return nil, err
		}
		environment, _ := os.ReadFile(filepath.Join(confDir, string(v.role)+".env")) // it is optional
		fingerprints[v.name], enable = v.fingerprint(sum, environment), append(enable, v.name)
	}
	return fingerprints, systemctl(enable...) // which also reloads the units
}

func (h *localHost) ensureUser() (units.Owner, error) {
	if owner, err := units.LookupOwner(units.User); err == nil {
		return owner, nil
	}
	if _, err := run("useradd", "--system", "--user-group", "--home-dir", stateDir, "--no-create-home", "--shell", "/usr/sbin/nologin", units.User); err != nil {
		return units.Owner{}, err
	}
	h.say("Created the user %s.", units.User)
	return units.LookupOwner(units.User)
}

// prepareFolders gives the units' user the work folder, and all that a process which is not that user's has left.
func (p plan) prepareFolders(owner units.Owner) error {
	work := p.services[0].conf.String(workProperty)
	if err := os.MkdirAll(work, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(work)
	if err != nil {
		return err
	}
	if work == stateDir || !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !isState(e.Name()) }) {
		if err := os.Chown(work, owner.UID, owner.GID); err != nil {
			return err
		}
	}
	if p.Worker {
		if err := openFormerWorkFolder(p.services[0].conf, owner); err != nil {
			return err
		}
	}
	for _, v := range p.services {
		running := slices.ContainsFunc(p.running, func(r predecessor) bool { return r.managed && r.Role == string(v.role) })
		folders, err := units.Folders(v.conf, v.role)
		for _, f := range folders {
			err = errors.Join(err, f.Prepare(owner, !running))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isState reports whether a name in a work folder is one that goosefs makes there, or that an empty disk has.
func isState(name string) bool {
	kind, _, _ := strings.Cut(strings.ReplaceAll(name, "-", "."), ".")
	return slices.Contains([]string{"journal", "metastore", "worker", "tls", "logs", "backups", "masters", "lost+found"}, kind)
}

// install stores the host's certificate, or else the token with which its processes get one. It reports whether that token is new to them.
func (sec *security) install(owner units.Owner) (newToken bool, err error) {
	if sec.certified { // a stored token may be a wrong one, with which no process would start
		err = remove(tokenPath)
	}
	for _, files := range []pki.Files{sec.mended, sec.adopted} {
		if err == nil && len(files) > 0 {
			err = files.Write(sec.folder)
		}
	}
	switch {
	case err != nil:
		return false, err
	case sec.granted != nil:
		return false, enroll.Install(sec.folder, sec.granted, func(*pki.Credentials) bool { return false })
	case sec.certified || sec.token == nil:
		return false, nil
	}
	if err := (pki.Files{}).Write(sec.folder); err != nil {
		return false, err
	}
	return put(tokenPath, sec.token, 0o600, owner)
}

// removeUnit stops a unit, and removes it.
func (h *localHost) removeUnit(name string) error {
	path := filepath.Join(unitDir, name)
	if _, err := os.Stat(path); err != nil { // an interrupted run has removed it
		return nil
	}
	h.say("Stopping %s.", name)
	if err := systemctl("disable", "--quiet", "--now", "--", name); err != nil {
		return err
	}
	systemctl("reset-failed", "--", name) // it fails for a unit that has not failed, and is no longer loaded
	if err := remove(path); err != nil {
		return fmt.Errorf("remove the unit: %w", err)
	}
	return systemctl("daemon-reload")
}
