package up

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/host/memory"
	"goosefs/internal/manifest"
	"goosefs/internal/secrets"
	"goosefs/roles/apply"

	"golang.org/x/sys/unix"
)

// prepare does everything between the manifests and the first pod: it decides, and writes files. After an error nothing is left
// to be stopped.
func (u *session) prepare() error {
	var err error
	if u.previous, err = loadRecord(u.layout.record()); err != nil {
		return err
	}
	if u.previous != nil {
		if err := u.checkPrevious(); err != nil {
			return err
		}
		if _, err := sweep(u.layout, u.previous, podGrace, u.say); err != nil {
			return err
		}
	}
	if u.o.seams.probe == nil {
		if u.noMount = mountable(); u.noMount != nil && u.o.Mount != "" {
			return fmt.Errorf("%w; without --mount, goosefs up runs without a mount", u.noMount)
		}
	}
	if err := u.decide(); err != nil {
		return err
	}
	if cleared, err := clearMount(u.layout.Mount); err != nil {
		return err
	} else if cleared {
		u.say("unmounted what an earlier process left at %s", short(u.layout.Mount))
	}
	if u.o.seams.probe == nil && u.noMount == nil { // pods of tests only pretend to mount
		if err := checkMountPoint(u.layout.Mount); err != nil {
			return err
		}
	}
	if err := u.writeFiles(); err != nil {
		return err
	}
	if err := u.checkPods(); err != nil {
		return asUsage(err)
	}
	return u.open()
}

// checkPods refuses the properties with which a pod would not start. Only now can their references be resolved.
func (u *session) checkPods() error {
	for _, p := range u.plan.Pods {
		env := func(name string) string {
			if value, own := p.Env[name]; own || !isInherited(name) {
				return value
			}
			return os.Getenv(name)
		}
		if _, _, err := conf.Load(conf.Input{ConfDir: u.layout.podConf(p.Name), Role: conf.Role(p.Role), Env: env}); err != nil {
			return err
		}
	}
	return nil
}

// quickStart says whether the user gave no manifest.
func (u *session) quickStart() bool { return len(u.o.Files) == 0 }

// withProperties puts -Dkey=value pairs before all that the manifest says. foreign are those that have no effect.
func withProperties(r manifest.Runtime, pairs []string) (with manifest.Runtime, foreign []string, err error) {
	typed := make(map[string]string)
	for _, pair := range pairs {
		key, value, _ := strings.Cut(strings.TrimPrefix(pair, "-D"), "=")
		if _, err := conf.Check(key, value); err != nil {
			return r, nil, asUsage(fmt.Errorf("-D%s=%s: %w", key, value, err))
		}
		typed[key] = value
	}
	typed, foreign = conf.FullNames(typed)
	for _, of := range []*map[string]string{&r.Properties, &r.Master.Properties, &r.Worker.Properties, &r.Fuse.Properties, &r.Proxy.Properties} {
		merged := maps.Clone(*of)
		if merged == nil {
			merged = make(map[string]string)
		}
		maps.Copy(merged, typed)
		*of = merged
	}
	return r, foreign, nil
}

// readManifests reads the user's manifests, or the example manifests.
func (u *session) readManifests() error {
	var docs []manifest.Document
	var warnings []manifest.Warning
	var err error
	if u.quickStart() {
		docs, warnings, err = seedDocuments()
	} else {
		docs, warnings, err = manifest.ReadPaths(u.o.Files, u.o.Stdin)
	}
	if err != nil {
		return asUsage(err)
	}
	dataset, runtime, more, err := manifest.Bind(docs, u.o.Secrets)
	if err != nil {
		return asUsage(err)
	}
	if u.loads, err = apply.LoadsOf(docs, &dataset); err != nil {
		return asUsage(err)
	}
	runtime, foreign, err := withProperties(runtime, u.o.Properties)
	if err != nil {
		return err
	}
	if len(foreign) > 0 {
		u.warn("%s", conf.ForeignWarning(foreign))
	}
	runtime.Proxy.Enabled = runtime.Proxy.Enabled || u.o.Proxy
	u.dataset, u.runtime = dataset, runtime
	for _, w := range append(warnings, more...) {
		u.warn("%s", w)
	}
	return nil
}

// asUsage makes a mistake in a manifest exit with 2; a file that cannot be read is a failure.
func asUsage(err error) error {
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return err
	}
	return usageError(err.Error())
}

// checkPrevious refuses what the state in the folder cannot become.
func (u *session) checkPrevious() error {
	dir := short(u.layout.Dir)
	if u.previous.Name != u.runtime.Name {
		return fmt.Errorf("%s holds the state of cluster %q, but the manifest describes %q; choose another --dir", dir, u.previous.Name, u.runtime.Name)
	}
	if was := u.previous.Runtime.Masters; was != u.runtime.Master.Replicas {
		return fmt.Errorf("spec.master.replicas: %d: the cluster in %s has %d masters, and a restart cannot change that; write %d, or choose another --dir",
			u.runtime.Master.Replicas, dir, was, was)
	}
	return nil
}

// checkMountPoint refuses early what a mount would refuse when everything else runs: a file, or a folder that holds
// something. One that is missing is made later.
func checkMountPoint(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.IsDir():
		return usageError(fmt.Sprintf("--mount: %s is not a directory; choose another path", path))
	}
	entries, err := os.ReadDir(path)
	if err == nil && len(entries) > 0 {
		return usageError(fmt.Sprintf("--mount: %s is not empty (%s …); choose an empty directory, or one that is not there yet", path, entries[0].Name()))
	}
	return err
}

// mountable says early, and with the remedy, that the mount cannot work here.
func mountable() error {
	f, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err == nil {
		f.Close()
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ENXIO):
		return fmt.Errorf("this machine has no FUSE (%w); run `modprobe fuse`, or start the container with --device /dev/fuse --cap-add SYS_ADMIN", err)
	case err != nil:
		return fmt.Errorf("the dataset cannot be mounted: %w; run as root, or let this user open /dev/fuse", err)
	}
	if os.Geteuid() == 0 {
		var held [2]unix.CapUserData
		if unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &held[0]) == nil && held[0].Effective&(1<<unix.CAP_SYS_ADMIN) == 0 {
			return errors.New("this process may not mount; start the container with --cap-add SYS_ADMIN")
		}
		return nil
	}
	if _, err := exec.LookPath("fusermount3"); err != nil {
		return fmt.Errorf("only root can mount without fusermount3; install it (apt install fuse3, dnf install fuse3), or run as root")
	}
	return nil
}

// decide chooses addresses and makes the plan.
func (u *session) decide() error {
	kept := ""
	if u.previous != nil {
		kept = u.previous.Network
	}
	if u.quickStart() {
		if made, err := makeSample(u.layout.sample()); err != nil {
			return fmt.Errorf("sample files: %w", err)
		} else if made {
			u.say("made sample files: %s in %s", formatSize(sampleSize), short(u.layout.sample()))
		}
	}
	writable := onceEach(tierWritable)
	limit, _ := memory.Limit() // or the host's memory
	plan := func(subnet netip.Prefix) (Plan, error) {
		d := u.dataset
		if u.quickStart() {
			d.Mounts = append([]manifest.Mount{}, d.Mounts...)
			d.Mounts[0].MountPoint = sampleURL(hostIn(subnet, hostSample))
		}
		return makePlan(d, u.runtime, settings{layout: u.layout, subnet: subnet, root: os.Geteuid() == 0, sample: u.quickStart(), noMount: u.noMount != nil, writable: writable,
			memory: limit, inMemory: memory.Backs})
	}
	subnet, err := chooseSubnet(u.layout.Dir, kept, func(subnet netip.Prefix) ([]string, error) {
		p, err := plan(subnet)
		addrs := endpoints(p)
		if u.quickStart() {
			addrs = append(addrs, net.JoinHostPort(hostIn(subnet, hostSample), strconv.Itoa(portSample)))
		}
		return addrs, err
	}, listenable)
	if err != nil {
		return err
	}
	u.network = subnet.String()
	u.plan, err = plan(subnet)
	for _, p := range u.plan.Pods {
		u.width = max(u.width, len(p.Name))
	}
	return err
}

// writeFiles makes the folders and the properties of every pod and of clients.
func (u *session) writeFiles() error {
	if err := u.layout.folder().Restrict(u.plan.OwnerOnly); err != nil {
		return err
	}
	if err := os.MkdirAll(u.layout.logs(), 0o755); err != nil {
		return err
	}
	for _, p := range u.plan.Pods {
		for _, dir := range p.Folders {
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return fmt.Errorf("%s: %w", p.Name, err)
			}
		}
		if key := u.layout.key(); p.Properties[keyProperty] == key {
			if err := secrets.CreateKeyFile(key); err != nil {
				return fmt.Errorf("the key for secrets: %w", err)
			}
		}
		path := filepath.Join(u.layout.podConf(p.Name), "goosefs-site.properties")
		// They may hold secrets of the under file system.
		if err := writeFile(path, conf.FormatProperties(p.Properties, "Written by `goosefs up` for "+p.Name+"; changes are lost."), 0o600); err != nil {
			return err
		}
	}
	if host.InMemory(u.layout.Dir) {
		u.warn("%s is in memory: a restart of this machine deletes the namespace and the cache; choose another folder with --dir", short(u.layout.Dir))
	}
	if u.previous != nil {
		return nil // the clients' file has the cluster's id, and stays until the masters answer
	}
	return u.writeClientFile()
}

// writeClientFile writes the properties for clients.
func (u *session) writeClientFile() error {
	path := filepath.Join(u.layout.conf(), conf.SiteFile)
	return writeFile(path, conf.FormatProperties(u.plan.Client, "Written by `goosefs up` for clients; changes are lost."), 0o644)
}

// open starts what is not a pod: the record, the sample's web server, the client, the supervisor.
func (u *session) open() error {
	me, err := identify(os.Getpid())
	if err != nil {
		return err
	}
	u.ledger = newLedger(u.layout.record(), u.newRecord(me, time.Now()))
	if err := u.ledger.update(func(*Record) {}); err != nil {
		return err
	}
	if u.masters, err = u.dial(); err != nil {
		return err
	}
	if u.quickStart() {
		address := hostIn(netip.MustParsePrefix(u.network), hostSample)
		if u.sample, err = serveSample(u.layout.sample(), address, u.plan.OwnerOnly); err != nil {
			return errors.Join(err, u.masters.Close())
		}
	}
	env, dropped := podEnvironment(os.Environ())
	if len(dropped) > 0 {
		u.warn("not passed to the pods: %s; put properties into the runtime's spec.properties", strings.Join(dropped, ", "))
	}
	o := supervisorOptions{
		layout: u.layout, ledger: u.ledger, binary: u.o.seams.binary, env: env, backoff: standardBackoff(),
		grace: podGrace, poll: 50 * time.Millisecond, probe: u.o.seams.probe, report: u.report,
	}
	if o.binary == "" {
		o.binary = self()
	}
	if o.probe == nil {
		o.probe = answers(u.masters, u.layout)
	}
	if u.o.seams.tune != nil {
		u.o.seams.tune(&o)
	}
	u.pods = newSupervisor(o)
	return nil
}

// newRecord is the record as this `up` begins.
func (u *session) newRecord(me ProcessID, now time.Time) Record {
	r := Record{
		Name: u.plan.Name, Namespace: u.plan.Namespace, Network: u.network, Created: now, Started: now, Up: &me,
		Sample: u.quickStart(), Mount: u.plan.Mount, NoMount: u.noMount != nil, Hosts: u.plan.Hosts, Masters: u.plan.Masters,
		Runtime: RuntimeRecord{Masters: u.runtime.Master.Replicas, Workers: u.runtime.Replicas, Levels: u.plan.Levels},
	}
	if u.previous != nil {
		r.Created = u.previous.Created
		r.Dataset = u.previous.Dataset // until the mounts are as the manifest has them
	}
	for _, p := range u.plan.Pods {
		r.Pods = append(r.Pods, PodRecord{Name: p.Name, Role: p.Role, Address: p.Address, Port: p.Port, Status: StatusPending})
	}
	return r
}

// tierWritable says why cached bytes may not be kept below path, which need not exist.
func tierWritable(path string) error {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(path, ".goosefs-*")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// onceEach remembers the answers, so that the plan may be made several times.
func onceEach(ask func(string) error) func(string) error {
	answers := map[string]error{}
	return func(path string) error {
		err, known := answers[path]
		if !known {
			err = ask(path)
			answers[path] = err
		}
		return err
	}
}
