package up

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
)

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
