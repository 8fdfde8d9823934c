package up

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/internal/manifest"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
)

// Role is what a pod does; it is also the verb on its command line.
type Role string

// The roles, in starting order. They stop in the opposite one.
const (
	RoleMaster Role = "master"
	RoleWorker Role = "worker"
	RoleFuse   Role = "fuse"
	RoleProxy  Role = "proxy"
)

// Pod is one process of the cluster, as planned.
type Pod struct {
	Name       string // hbase-master-0; also its host name
	Role       Role
	Address    string            // its own loopback address
	Port       int               // where it answers others; 0 for the mount
	Ports      []int             // every port it listens on
	Args       []string          // after the name of the binary
	Properties map[string]string // its goosefs-site.properties
	Env        map[string]string // besides the environment of `up`
	Folders    []string          // to be made before it starts
}

// Plan is everything that `up` is going to do, decided beforehand.
type Plan struct {
	Name, Namespace string
	Pods            []Pod             // masters, workers, the mount, the proxy
	Hosts           map[string]string // name to address
	Masters         []string          // name:port for clients
	Client          map[string]string // the properties of clients; holds no secrets
	Mount           string            // where the mount is
	Dataset         []manifest.Mount  // what the dataset consists of
	Mounts          []manifest.Mount  // of these, what is to be mounted in the namespace: not the root
	Levels          []LevelRecord     // the tiers of each worker
	tiers           []tier
	OwnerOnly       bool     // it serves only the user of `up`, and root
	Notes           []string // what was decided differently from what the manifest says
}

// of returns the pods of a role.
func (p Plan) of(r Role) []Pod {
	return slices.DeleteFunc(slices.Clone(p.Pods), func(pod Pod) bool { return pod.Role != r })
}

// settings are what a plan needs besides the manifests.
type settings struct {
	layout   layout
	subnet   netip.Prefix
	root     bool                    // `up` runs as root
	sample   bool                    // the dataset is the quick start's: all tiers lie under --dir
	noMount  bool                    // this host cannot mount
	writable func(path string) error // whether a tier may lie there; asked of each path once

	memory   int64                  // the limit that all pods share; 0: none
	inMemory func(path string) bool // whether a tier there takes memory
}

// makePlan decides every pod of the cluster. It changes nothing; the functions in settings are its only questions to the world.
func makePlan(d manifest.Dataset, r manifest.Runtime, s settings) (Plan, error) {
	if r.Master.Replicas > maxMasters || r.Replicas > maxWorkers {
		return Plan{}, usageError(fmt.Sprintf("%d masters and %d workers do not fit on one host; at most %d and %d have addresses in %s",
			r.Master.Replicas, r.Replicas, maxMasters, maxWorkers, s.subnet))
	}
	b := builder{dataset: d, runtime: r, settings: s}
	if err := b.choosePorts(); err != nil {
		return Plan{}, err
	}
	b.plan = Plan{
		Name: r.Name, Namespace: d.Namespace, Mount: s.layout.Mount,
		Hosts: map[string]string{}, Dataset: d.Mounts, Mounts: d.Mounts,
		OwnerOnly: !strings.EqualFold(strings.TrimSpace(r.Properties[auth.OwnerOnlyProperty]), "false"),
	}
	b.chooseNames()
	b.chooseRoot()
	b.chooseTiers()
	b.common = b.commonProperties()
	for i := range r.Master.Replicas {
		b.plan.Pods = append(b.plan.Pods, b.master(i))
	}
	for i := range r.Replicas {
		b.plan.Pods = append(b.plan.Pods, b.worker(i))
	}
	if !s.noMount {
		b.plan.Pods = append(b.plan.Pods, b.fuse())
	}
	if r.Proxy.Enabled {
		b.plan.Pods = append(b.plan.Pods, b.proxy())
	}
	b.divideMemory()
	b.plan.Client = b.clientProperties()
	return b.plan, nil
}

// builder holds what the steps of makePlan share.
type builder struct {
	dataset  manifest.Dataset
	runtime  manifest.Runtime
	settings settings
	ports    struct{ master, masterWeb, journal, worker, workerWeb, proxy int }
	journal  []string          // name:port of the masters among themselves
	root     map[string]string // properties of the root mount
	common   map[string]string // properties of every pod
	plan     Plan
}

// tier is a level with the folders that were decided for it.
type tier struct {
	alias  string
	paths  []string // the worker's own folder comes below
	quotas []int64
	high   float64
	low    float64
}

// choosePorts takes the ports of the example manifests, unless a property sets others.
func (b *builder) choosePorts() error {
	for _, p := range []struct {
		port     *int
		property string
		standard int
		role     manifest.Process
	}{
		{&b.ports.master, "goosefs.master.rpc.port", portMaster, b.runtime.Master.Process},
		{&b.ports.masterWeb, "goosefs.master.web.port", portMasterWeb, b.runtime.Master.Process},
		{&b.ports.journal, "goosefs.master.embedded.journal.port", portJournal, b.runtime.Master.Process},
		{&b.ports.worker, "goosefs.worker.rpc.port", portWorker, b.runtime.Worker.Process},
		{&b.ports.workerWeb, "goosefs.worker.web.port", portWorkerWeb, b.runtime.Worker.Process},
		{&b.ports.proxy, "goosefs.proxy.web.port", portProxy, b.runtime.Proxy.Process},
	} {
		var err error
		if *p.port, err = manifest.PortProperty(b.runtime, p.role, p.property, p.standard); err != nil {
			return usageError(err.Error())
		}
	}
	return nil
}

// chooseNames gives every pod a name and an address.
func (b *builder) chooseNames() {
	for i := range b.runtime.Master.Replicas {
		name := b.masterName(i)
		b.plan.Hosts[name] = hostIn(b.settings.subnet, hostFirstMaster+i)
		b.plan.Masters = append(b.plan.Masters, net.JoinHostPort(name, strconv.Itoa(b.ports.master)))
		b.journal = append(b.journal, net.JoinHostPort(name, strconv.Itoa(b.ports.journal)))
	}
	for i := range b.runtime.Replicas {
		b.plan.Hosts[b.workerName(i)] = hostIn(b.settings.subnet, hostFirstWorker+i)
	}
	b.plan.Hosts[b.fuseName()] = hostIn(b.settings.subnet, hostFuse)
}

func (b *builder) masterName(i int) string { return fmt.Sprintf("%s-master-%d", b.runtime.Name, i) }
func (b *builder) workerName(i int) string { return fmt.Sprintf("%s-worker-%d", b.runtime.Name, i) }
func (b *builder) fuseName() string        { return b.runtime.Name + "-fuse-0" }

// chooseRoot decides what / is: the mount of the dataset whose path is /, or else a folder of the cluster's own.
func (b *builder) chooseRoot() {
	b.root, b.plan.Mounts = manifest.RootProperties(b.dataset.Mounts)
	if b.root == nil {
		b.root = map[string]string{"goosefs.master.mount.table.root.ufs": b.settings.layout.state("underFSStorage")}
	}
}

// chooseTiers takes the folders of the manifest where they can be written, and folders under --dir where not.
func (b *builder) chooseTiers() {
	for i, level := range b.runtime.Levels {
		t := tier{alias: level.MediumType, quotas: level.Quotas, high: level.High, low: level.Low}
		for j, path := range level.Paths {
			own := filepath.Join(path, b.dataset.Namespace, b.runtime.Name)
			if err := b.tierFits(path); err != nil {
				own = filepath.Join(b.settings.layout.tiers(), fmt.Sprintf("%s%d-%d", strings.ToLower(t.alias), i, j))
				b.plan.Notes = append(b.plan.Notes, fmt.Sprintf("tier %s lies in %s instead of %s: %v", t.alias, own, path, err))
			}
			t.paths = append(t.paths, own)
		}
		b.plan.tiers = append(b.plan.tiers, t)
		l := LevelRecord{MediumType: t.alias, Paths: t.paths, High: t.high, Low: t.low}
		for _, quota := range t.quotas {
			l.Quotas = append(l.Quotas, conf.FormatSize(quota))
		}
		b.plan.Levels = append(b.plan.Levels, l)
	}
}

// tierFits says why a tier may not lie where the manifest puts it.
func (b *builder) tierFits(path string) error {
	if b.settings.sample {
		return fmt.Errorf("the quick start keeps to its own folder")
	}
	return b.settings.writable(path)
}

const memoryProperty = "goosefs.memory.limit"

// divideMemory gives each pod its share of the memory as its limit, unless the manifest sets one.
func (b *builder) divideMemory() {
	if b.settings.memory == 0 {
		return
	}
	var tiers int64 // of one worker
	for _, t := range b.plan.tiers {
		for i, path := range t.paths {
			if t.alias == "MEM" && b.settings.inMemory(path) {
				tiers += t.quotas[i]
			}
		}
	}
	count := map[Role]int{}
	for _, pod := range b.plan.Pods {
		count[pod.Role]++
	}
	g := memory.Group{
		Masters: count[RoleMaster], Workers: count[RoleWorker], Mounts: count[RoleFuse], Proxies: count[RoleProxy], Tiers: tiers * int64(count[RoleWorker]),
	}
	s := memory.Divide(b.settings.memory, g)
	if s.Overcommitted {
		b.plan.Notes = append(b.plan.Notes, fmt.Sprintf("the MEM tiers of %s do not fit into %s of memory: lower their quotas",
			conf.FormatSize(g.Tiers), conf.FormatSize(b.settings.memory)))
	}
	limits := map[Role]memory.Share{RoleMaster: s.Master, RoleWorker: s.Worker + memory.Share(tiers), RoleFuse: s.Mount, RoleProxy: s.Proxy}
	for _, pod := range b.plan.Pods {
		if pod.Properties[memoryProperty] == "" {
			pod.Properties[memoryProperty] = strconv.FormatInt(int64(limits[pod.Role]), 10)
		}
	}
}

// commonProperties are those that every process of the cluster has, from the manifest and then from us.
func (b *builder) commonProperties() map[string]string {
	p := map[string]string{"goosefs.user.file.replication.durable": "1"} // all workers are on this host
	maps.Copy(p, b.runtime.Properties)
	maps.Copy(p, map[string]string{
		"goosefs.master.rpc.addresses": strings.Join(b.plan.Masters, ","),
		"goosefs.master.rpc.port":      strconv.Itoa(b.ports.master),
		"goosefs.master.web.port":      strconv.Itoa(b.ports.masterWeb),
		"goosefs.network.hosts":        wire.FormatHosts(b.plan.Hosts),
		auth.OwnerOnlyProperty:         strconv.FormatBool(b.plan.OwnerOnly),
		"goosefs.logs.dir":             b.settings.layout.logs(),
	})
	return p
}

// properties are those of one pod; in each of the layers the last counts.
func (b *builder) properties(pod string, layers ...map[string]string) map[string]string {
	p := maps.Clone(b.common)
	p["goosefs.work.dir"] = b.settings.layout.state(pod)
	for _, l := range layers {
		maps.Copy(p, l)
	}
	p[auth.OwnerOnlyProperty] = b.common[auth.OwnerOnlyProperty] // no pod differs from the others
	return p
}

func (b *builder) master(i int) Pod {
	name := b.masterName(i)
	state := b.settings.layout.state(name)
	return Pod{
		Name: name, Role: RoleMaster, Address: b.plan.Hosts[name], Port: b.ports.master,
		Ports: []int{b.ports.master, b.ports.masterWeb, b.ports.journal},
		Args:  []string{"master"},
		Properties: b.properties(name, b.masterFiles(name), b.runtime.Master.Properties, b.root, map[string]string{
			"goosefs.master.hostname":                   name,
			"goosefs.master.bind.host":                  b.plan.Hosts[name],
			"goosefs.master.rpc.port":                   strconv.Itoa(b.ports.master),
			"goosefs.master.web.port":                   strconv.Itoa(b.ports.masterWeb),
			"goosefs.master.embedded.journal.addresses": strings.Join(b.journal, ","),
			"goosefs.master.embedded.journal.port":      strconv.Itoa(b.ports.journal),
			"goosefs.master.journal.type":               "EMBEDDED",
			"goosefs.master.journal.folder":             filepath.Join(state, "journal"),
			"goosefs.master.metastore.dir":              filepath.Join(state, "metastore"),
		}),
		Env:     b.runtime.Master.Env,
		Folders: []string{state, b.settings.layout.state("underFSStorage")},
	}
}

const keyProperty = "goosefs.master.secrets.key.file"

// masterFiles are the key for secrets, which all masters share, and a master's own audit log, unless the manifest names others.
func (b *builder) masterFiles(name string) map[string]string {
	const audit = "goosefs.master.audit.logging.file"
	return map[string]string{
		keyProperty: cmp.Or(b.common[keyProperty], b.settings.layout.key()),
		audit:       cmp.Or(b.common[audit], b.settings.layout.log(name+"_audit")),
	}
}

func (b *builder) worker(i int) Pod {
	name := b.workerName(i)
	state := b.settings.layout.state(name)
	tiers, folders := b.tierProperties(i)
	return Pod{
		Name: name, Role: RoleWorker, Address: b.plan.Hosts[name], Port: b.ports.worker,
		Ports: []int{b.ports.worker, b.ports.workerWeb},
		Args:  []string{"worker"},
		Properties: b.properties(name, b.runtime.Worker.Properties, map[string]string{
			"goosefs.worker.hostname":     name,
			"goosefs.worker.bind.host":    b.plan.Hosts[name],
			"goosefs.worker.rpc.port":     strconv.Itoa(b.ports.worker),
			"goosefs.worker.web.port":     strconv.Itoa(b.ports.workerWeb),
			"goosefs.worker.data.folder":  filepath.Join(state, "worker"),
			"goosefs.worker.stop.timeout": "0", // all workers stop together, after the wait for pending changes
		}, tiers),
		Env:     b.runtime.Worker.Env,
		Folders: append([]string{state}, folders...),
	}
}

// tierProperties describes the tiers of one worker, each in a folder of its own.
func (b *builder) tierProperties(worker int) (tiers map[string]string, folders []string) {
	var levels []manifest.Level
	for _, t := range b.plan.tiers {
		l := manifest.Level{MediumType: t.alias, Quotas: t.quotas, High: t.high, Low: t.low}
		for _, path := range t.paths {
			l.Paths = append(l.Paths, filepath.Join(path, fmt.Sprintf("worker-%d", worker)))
		}
		folders = append(folders, l.Paths...)
		levels = append(levels, l)
	}
	return manifest.TierProperties(levels), folders
}

const (
	unmountTimeout = "goosefs.fuse.umount.timeout"
	mountOptions   = "goosefs.fuse.mount.options"
	fuseWebPort    = "goosefs.fuse.web.port"
)

func (b *builder) fuse() Pod {
	name := b.fuseName()
	options := map[string]string{
		mountOptions:                 strings.Join(manifest.FuseOptions(b.dataset, b.runtime, b.settings.root && !b.plan.OwnerOnly), ","),
		"goosefs.fuse.web.bind.host": b.plan.Hosts[name],
	}
	if b.common[unmountTimeout] == "" {
		options[unmountTimeout] = "5s" // `goosefs down` waits for it
	}
	if b.common[fuseWebPort] == "" { // its address is its own, so the port is free
		options[fuseWebPort] = strconv.Itoa(portFuseWeb)
	}
	all := b.properties(name, options, b.runtime.Fuse.Properties)
	if b.plan.OwnerOnly && slices.Contains(conf.SplitList(all[mountOptions]), "allow_other") { // which manifests have for the sake of Kubernetes
		all[mountOptions] += ",no_allow_other"
		b.plan.Notes = append(b.plan.Notes, "the mount is only yours, in spite of allow_other; to share the cluster, give -D"+auth.OwnerOnlyProperty+"=false")
	}
	return Pod{
		Name: name, Role: RoleFuse, Address: b.plan.Hosts[name],
		Args:       []string{"fuse", b.settings.layout.Mount, "/"},
		Properties: all,
		Env:        b.runtime.Fuse.Env,
		Folders:    []string{b.settings.layout.Mount},
	}
}

func (b *builder) proxy() Pod {
	name, address := b.runtime.Name+"-proxy-0", hostIn(b.settings.subnet, hostProxy)
	return Pod{
		Name: name, Role: RoleProxy, Address: address, Port: b.ports.proxy, Ports: []int{b.ports.proxy},
		Args: []string{"proxy"},
		Properties: b.properties(name, b.runtime.Proxy.Properties, map[string]string{
			"goosefs.proxy.web.bind.host": address,
			"goosefs.proxy.web.port":      strconv.Itoa(b.ports.proxy),
		}),
		Env: b.runtime.Proxy.Env,
	}
}

// clientProperties are for whoever uses the cluster from a shell. Anybody may read that file of a shared cluster, so secrets stay out.
func (b *builder) clientProperties() map[string]string {
	p := maps.Clone(b.common)
	maps.DeleteFunc(p, func(name, _ string) bool {
		return conf.IsSecret(name)
	})
	return p
}
