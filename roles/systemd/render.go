package systemd

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/roles/systemd/units"
)

// cluster is what is to run, and where.
type cluster struct {
	dataset manifest.Dataset
	runtime manifest.Runtime

	masters, workers, mounts []string // hosts
	mountPoint               string
	program                  string // the path of goosefs on the hosts
	tls                      string // the mode, in capitals; empty: OFF
}

// A file is for one host.
type file struct {
	host, name string
	text       []byte
	mode       uint32
}

// Places on each host.
const (
	workDir = "/var/lib/goosefs"
	confDir = "/etc/goosefs"
)

// render makes the files of all hosts.
func (c cluster) render() ([]file, error) {
	if err := c.check(); err != nil {
		return nil, err
	}
	site, secret, err := c.properties()
	if err != nil {
		return nil, err
	}
	dataset, err := c.dataset.Encode()
	if err != nil {
		return nil, err
	}
	text := conf.FormatProperties(site, "Written by `goosefs systemd render`, the same for all hosts.")
	var files []file
	for _, host := range c.hosts() {
		h := hostFiles{host: host, program: c.program}
		h.add(conf.SiteFile, 0o644, text)
		if slices.Contains(c.masters, host) {
			h.unit(units.Master, units.Master, "-Dgoosefs.master.hostname="+host)
			h.environment("master", c.runtime.Master.Process, secret, rootSecrets(c.dataset), c.keyProperties())
		}
		if host == c.masters[0] {
			h.unit(units.Dataset, units.Dataset)
			h.add("dataset.yaml", 0o600, dataset)
		}
		if slices.Contains(c.workers, host) {
			h.unit(units.Worker, units.Worker, "-Dgoosefs.worker.hostname="+host)
			h.environment("worker", c.runtime.Worker.Process, secret)
			if c.runtime.Proxy.Enabled {
				h.unit(units.Proxy, units.Proxy)
				h.environment("proxy", c.runtime.Proxy.Process)
			}
		}
		if slices.Contains(c.mounts, host) {
			h.unit(units.Fuse, units.Mount(c.mountPoint))
			h.unitFile(units.Guard)
			h.environment("fuse", c.runtime.Fuse.Process, secret)
		}
		h.add("install", 0o755, []byte(installScript(host, c.program, c.tlsScript(), h.started)))
		if h.err != nil {
			return nil, h.err
		}
		files = append(files, h.files...)
	}
	return files, nil
}

// hostName is a name or an address that needs no quoting anywhere.
var hostName = regexp.MustCompile(`^[A-Za-z0-9]([-A-Za-z0-9.:]*[A-Za-z0-9])?$`)

func (c cluster) check() error {
	var errs []error
	for _, role := range []struct {
		flag  string
		hosts []string
	}{{"--masters", c.masters}, {"--workers", c.workers}, {"--mounts", c.mounts}} {
		for i, host := range role.hosts {
			if !hostName.MatchString(host) {
				errs = append(errs, fmt.Errorf("%s: %q is not the name of a host", role.flag, host))
			} else if slices.Contains(role.hosts[:i], host) {
				errs = append(errs, fmt.Errorf("%s: %s is there twice", role.flag, host))
			}
		}
	}
	if len(c.masters)%2 == 0 {
		errs = append(errs, fmt.Errorf("--masters: %d hosts; write an odd number of them, e.g. m1,m2,m3: an even number survives no more losses", len(c.masters)))
	}
	if len(c.workers) == 0 {
		errs = append(errs, errors.New("--workers: name at least one host"))
	}
	if !path.IsAbs(c.mountPoint) || path.Clean(c.mountPoint) == "/" {
		errs = append(errs, fmt.Errorf("--mount: %q is not the absolute path of a folder; write e.g. /mnt/goosefs", c.mountPoint))
	}
	if !path.IsAbs(c.program) || strings.ContainsAny(c.program, " \t%$\"'\\") {
		errs = append(errs, fmt.Errorf("--program: %q is not an absolute path without blanks; write e.g. /usr/bin/goosefs", c.program))
	}
	if !slices.Contains([]string{"", "OFF", "OPTIONAL", "REQUIRED"}, c.tls) {
		errs = append(errs, fmt.Errorf("--tls: %q is no mode; write off, optional or required", c.tls))
	}
	if further := c.uncertified(); len(further) > 0 {
		errs = append(errs, fmt.Errorf("without TLS the cluster admits only the hosts of its masters, and would refuse %s: render with --tls required. "+
			"A running cluster of 0.7 needs --tls optional first", strings.Join(further, ", ")))
	}
	return errors.Join(errs...)
}

// hosts are all of them, each once.
func (c cluster) hosts() []string {
	all := slices.Concat(c.masters, c.workers, c.mounts)
	slices.Sort(all)
	return slices.Compact(all)
}

// properties are those that all hosts have: site may be read by everybody, secret may not.
func (c cluster) properties() (site, secret map[string]string, err error) {
	standard := conf.Defaults()
	masterPort, err := manifest.PortProperty(c.runtime, c.runtime.Master.Process, "goosefs.master.rpc.port", standard.Int("goosefs.master.rpc.port"))
	if err != nil {
		return nil, nil, err
	}
	journalPort, err := manifest.PortProperty(c.runtime, c.runtime.Master.Process, "goosefs.master.embedded.journal.port", standard.Int("goosefs.master.embedded.journal.port"))
	if err != nil {
		return nil, nil, err
	}
	site = map[string]string{"goosefs.work.dir": workDir}
	maps.Copy(site, c.runtime.Properties)
	delete(site, modeProperty)
	if c.secured() {
		site[modeProperty] = c.tls
	}
	levels := slices.Clone(c.runtime.Levels)
	for i, l := range levels {
		levels[i].Paths = nil
		for _, p := range l.Paths {
			levels[i].Paths = append(levels[i].Paths, filepath.Join(p, c.dataset.Namespace, c.runtime.Name))
		}
	}
	maps.Copy(site, manifest.TierProperties(levels))
	root, _ := manifest.RootProperties(c.dataset.Mounts)
	maps.Copy(site, root)
	maps.Copy(site, map[string]string{
		"goosefs.master.rpc.addresses":              addresses(c.masters, masterPort),
		"goosefs.master.rpc.port":                   strconv.Itoa(masterPort),
		"goosefs.master.embedded.journal.addresses": addresses(c.masters, journalPort),
		"goosefs.master.embedded.journal.port":      strconv.Itoa(journalPort),
		"goosefs.fuse.mount.options":                strings.Join(manifest.FuseOptions(c.dataset, c.runtime, true), ","),
	})
	secret = map[string]string{}
	for _, name := range slices.Collect(maps.Keys(site)) {
		if !conf.IsSecret(name) && !slices.Contains(slices.Collect(maps.Keys(rootSecrets(c.dataset))), name) {
			continue
		}
		if !strings.HasPrefix(name, manifest.RootOption) {
			secret[name] = site[name]
		}
		delete(site, name)
	}
	return site, secret, nil
}

// rootSecrets are the secret options of the mount at /. Only masters need them.
func rootSecrets(d manifest.Dataset) map[string]string {
	secrets := map[string]string{}
	for _, m := range d.Mounts {
		for name, value := range m.Options {
			if m.AlluxioPath() == "/" && (slices.Contains(m.Secrets, name) || conf.IsSecret(name)) {
				secrets[manifest.RootOption+name] = value
			}
		}
	}
	return secrets
}

func addresses(hosts []string, port int) string {
	var all []string
	for _, h := range hosts {
		all = append(all, net.JoinHostPort(h, strconv.Itoa(port)))
	}
	return strings.Join(all, ",")
}

// hostFiles gathers the files of one host.
type hostFiles struct {
	host, program string
	files         []file
	started       []string // units
	err           error
}

func (h *hostFiles) add(name string, mode uint32, text []byte) {
	h.files = append(h.files, file{h.host, name, text, mode})
}

// unit adds a unit, which is started under the name instance.
func (h *hostFiles) unit(name, instance string, arguments ...string) {
	h.unitFile(name, arguments...)
	h.started = append(h.started, instance)
}

// unitFile adds a unit without starting it.
func (h *hostFiles) unitFile(name string, arguments ...string) {
	text, err := units.Text(name, units.Options{Program: h.program, Arguments: arguments})
	h.err = errors.Join(h.err, err)
	h.add(name, 0o644, []byte(text))
}

// environment adds the file with what only one role has: its variables, its properties, and secrets.
func (h *hostFiles) environment(role string, p manifest.Process, secrets ...map[string]string) {
	own := map[string]string{}
	for _, s := range append(secrets, p.Properties) {
		maps.Copy(own, s)
	}
	variables := maps.Clone(p.Env)
	if len(own) > 0 {
		if variables == nil {
			variables = map[string]string{}
		}
		name := "GOOSEFS_" + strings.ToUpper(role) + "_JAVA_OPTS"
		variables[name] = strings.TrimSpace(variables[name] + " " + conf.FormatJavaOpts(own))
	}
	var text strings.Builder
	text.WriteString("# Written by `goosefs systemd render`. It may hold secrets.\n")
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		fmt.Fprintf(&text, "%s=\"%s\"\n", name, strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", "$", `\$`).Replace(variables[name]))
	}
	h.add(role+".env", 0o600, []byte(text.String()))
}

// installScript installs the files beside it on a host, and starts the units. It changes and restarts only what differs.
func installScript(host, program, tls string, units []string) string {
	return fmt.Sprintf(`#!/bin/sh
# Installs goosefs on %s. It may be run again: what has not changed goes on undisturbed.
# With DESTDIR it only writes files below that folder, for example those of an image.
set -eu
cd "$(dirname "$0")"
program=%s
units="%s"
root=${DESTDIR:-}
if [ -z "$root" ] && [ "$(id -u)" != 0 ]; then
	echo "run it as root: sudo $0" >&2
	exit 1
fi

# put MODE OWNER FILE FOLDER installs a file, and notes if that changed anything.
changed=
put() {
	if ! cmp -s "$3" "$root$4/$3"; then
		mkdir -p "$root$4"
		rm -f "$root$4/$3.new"
		(umask 077 && cat "$3" >"$root$4/$3.new")
		[ -n "$root" ] || chown "$2" "$root$4/$3.new"
		chmod "$1" "$root$4/$3.new"
		mv -f "$root$4/$3.new" "$root$4/$3"
		changed="$changed $3"
	fi
}

if [ -z "$root" ] && ! getent passwd goosefs >/dev/null; then
	useradd --system --user-group --home-dir /var/lib/goosefs --no-create-home --shell /usr/sbin/nologin goosefs
fi
%sif [ -f goosefs ]; then
	put 755 root:root goosefs "$(dirname "$program")"
elif [ ! -x "$root$program" ]; then
	echo "there is no $program: install the package of goosefs, or copy the program beside this script" >&2
	exit 1
fi
put 644 root:root goosefs-site.properties /etc/goosefs
for file in *.env; do
	[ ! -f "$file" ] || put 600 root:root "$file" /etc/goosefs
done
[ ! -f dataset.yaml ] || put 600 goosefs:goosefs dataset.yaml /etc/goosefs
if [ -f secrets.key ]; then
	# The keys that this host has stay, behind the new one: its journal and its backups may need them.
	keys=$root/etc/goosefs/secrets.key
	rm -f "$keys.new"
	(umask 077 && cat secrets.key >"$keys.new")
	[ ! -f "$keys" ] || grep -vxF -f secrets.key "$keys" >>"$keys.new" || [ $? = 1 ]
	[ -n "$root" ] || chown goosefs:goosefs "$keys.new"
	sync "$keys.new"
	mv -f "$keys.new" "$keys"
fi
for file in *.service; do
	put 644 root:root "$file" /etc/systemd/system
done
[ -z "$root" ] || exit 0

# concerns UNIT says whether anything that changed is read by the unit.
concerns() {
	role=${1#goosefs-}
	role=${role%%%%[.@]*}
	case "$changed " in
	*" goosefs "* | *" goosefs-site.properties "* | *" goosefs-$role.service "* | *" goosefs-$role@.service "* | *" $role.env "* | *" $role.yaml "*) return 0 ;;
	esac
	return 1
}
systemctl daemon-reload
for unit in $units; do
	systemctl enable --quiet "$unit"
	# Nothing is waited for: a master serves when most masters are installed.
	if concerns "$unit"; then
		systemctl restart --no-block "$unit"
	else
		systemctl start --no-block "$unit"
	fi
done
echo "installed on %s: $units; see: systemctl status 'goosefs-*'"
`, host, program, strings.Join(units, " "), tls, host)
}
