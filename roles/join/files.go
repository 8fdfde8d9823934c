package join

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/roles/systemd/units"
)

// installedProgram is where a program goes that is not in one of the system's folders.
const installedProgram = "/usr/local/bin/goosefs"

// programPath returns the path by which units start the program at own.
func programPath(own string) string {
	if filepath.Base(own) == "goosefs" && slices.Contains([]string{"/usr/bin", "/usr/sbin", "/usr/local/sbin", "/bin"}, filepath.Dir(own)) {
		return own
	}
	return installedProgram
}

// service is a unit that join starts.
type service struct {
	role    conf.Role
	name    string
	options units.Options
	text    string
	conf    *conf.Conf
}

func (v service) path() string { return filepath.Join(unitDir, v.name) }

const unitHeader = "# Written by goosefs join, which overwrites changes. Use systemctl edit for your own.\n"

const tokenArgument = "--token-file=" + tokenPath

// services returns the units of a setup, in the order in which they start.
func (s *setup) services(program string) (list []service, err error) {
	for _, role := range s.roles() {
		v := service{role: role, name: s.unit(role), options: units.Options{Program: program}}
		if v.conf, err = s.conf(role); err != nil {
			return nil, err
		}
		if !strings.EqualFold(v.conf.String(modeProperty), modeOff) {
			v.options.Arguments = []string{tokenArgument}
		}
		template := v.name
		if role == conf.RoleFuse {
			template = units.Fuse
			for _, o := range s.Options {
				v.options.Arguments = append(v.options.Arguments, "-o", o)
			}
		}
		folders, _ := units.Folders(v.conf, role) // conf has checked the tiers
		for _, f := range append(folders, units.Folder{Path: v.conf.String(workProperty)}) {
			if units.Protected(f.Path) {
				v.options.Writable = append(v.options.Writable, f.Path)
			}
		}
		text, err := units.Text(template, v.options)
		if err != nil {
			return nil, err
		}
		v.text = unitHeader + text
		list = append(list, v)
	}
	return list, nil
}

// concerns reports whether a property can matter to a role.
func concerns(name string, role conf.Role) bool {
	p, _ := conf.Find(name)
	switch {
	case strings.HasPrefix(name, "goosefs.fuse."):
		return role == conf.RoleFuse
	case p.Scope == conf.Worker:
		return role == conf.RoleWorker
	case p.Scope == conf.Master:
		return role == conf.RoleMaster
	}
	return true
}

// fingerprint changes with everything that a unit's process reads at its start. program is the hash of that.
func (v service) fingerprint(program [sha256.Size]byte, environment []byte) string {
	h := sha256.New()
	fmt.Fprintf(h, "%x %q %q", program, v.text, environment)
	for _, e := range v.conf.All() {
		if v.conf.Set(e.Name) && concerns(e.Name, v.role) {
			fmt.Fprintf(h, " %q %q", e.Name, e.Value)
		}
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

// put replaces a file durably, unless it has the contents already.
func put(path string, text []byte, mode fs.FileMode, o units.Owner) (changed bool, err error) {
	if target, err := filepath.EvalSymlinks(path); err == nil && target != os.DevNull { // which masks a unit
		path = target
	}
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, text) {
		if mode == 0o600 { // it holds a secret
			return false, os.Chmod(path, mode)
		}
		return false, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return false, err
	}
	return true, replace(path, bytes.NewReader(text), mode, o)
}

// replace gives a file other contents, at once and durably.
func replace(path string, contents io.Reader, mode fs.FileMode, o units.Owner) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".goosefs-join-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = io.Copy(f, contents)
	if err = errors.Join(err, f.Chown(o.UID, o.GID), f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return host.SyncDir(filepath.Dir(path))
}

// putSite writes the properties file. One that is there keeps its mode and owner, since it may hold secrets.
func putSite(text []byte) error {
	mode, owner := fs.FileMode(0o644), units.Owner{}
	if info, err := os.Stat(sitePath); err == nil {
		stat := info.Sys().(*syscall.Stat_t)
		mode, owner = info.Mode().Perm(), units.Owner{UID: int(stat.Uid), GID: int(stat.Gid)}
	}
	_, err := put(sitePath, text, mode, owner)
	return err
}

// permits reports whether a file's mode gives a user the rights, which are written as those of others.
func permits(info fs.FileInfo, o units.Owner, rights fs.FileMode) bool {
	switch stat := info.Sys().(*syscall.Stat_t); {
	case int(stat.Uid) == o.UID:
		rights <<= 6
	case int(stat.Gid) == o.GID:
		rights <<= 3
	}
	return info.Mode()&rights == rights
}

// remove removes a file that may be missing.
func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// run runs a program of the host, and returns what it prints.
func run(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return strings.TrimSpace(string(out)), nil
}

func systemctl(args ...string) error {
	_, err := run("systemctl", args...)
	return err
}

// unitState is what systemd says of a unit.
type unitState struct {
	active, sub string
	status      string // what its process last said of itself
	busy        bool   // a job for it is queued or running
	pid         int
	restarts    int
}

func show(unit string) (s unitState, err error) {
	out, err := run("systemctl", "show", "--property=ActiveState,SubState,StatusText,Job,MainPID,NRestarts", "--", unit)
	values := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		values[name] = value
	}
	s = unitState{active: values["ActiveState"], sub: values["SubState"], status: values["StatusText"], busy: values["Job"] != "" && values["Job"] != "0"}
	s.pid, _ = strconv.Atoi(values["MainPID"])
	s.restarts, _ = strconv.Atoi(values["NRestarts"])
	return s, err
}

func (s unitState) ready() bool { return s.active == "active" && !s.busy }

// loggedWarnings returns the warnings and errors that a unit's process has logged since a time.
func loggedWarnings(unit string, since time.Time) string {
	run("journalctl", "--sync") // the process may have ended before the journal has read its last line
	// With --since, --lines counts from the first line in some versions of systemd.
	out, _ := run("journalctl", "--quiet", "--no-pager", "--output=cat", "--priority=warning", fmt.Sprintf("--since=@%d", since.Unix()), "_SYSTEMD_UNIT="+unit)
	return out
}

// lastWarning returns the last line of [loggedWarnings].
func lastWarning(unit string, since time.Time) string {
	out := loggedWarnings(unit, since)
	return out[strings.LastIndexByte(out, '\n')+1:]
}
