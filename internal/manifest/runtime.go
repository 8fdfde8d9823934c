package manifest

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/conf"

	"go.yaml.in/yaml/v3"
)

// runtime decodes the spec of a GooseFSRuntime.
func (d *decoder) runtime(spec *yaml.Node) *Runtime {
	rt := &Runtime{Master: Master{Replicas: 1}}
	var jvm, data map[string]string
	known := fields{
		"replicas":    d.replicas(&rt.Replicas),
		"master":      func(n *yaml.Node, at string) { d.master(n, at, &rt.Master) },
		"worker":      func(n *yaml.Node, at string) { d.worker(n, at, &rt.Worker) },
		"fuse":        func(n *yaml.Node, at string) { d.fuse(n, at, &rt.Fuse) },
		"apiGateway":  func(n *yaml.Node, at string) { d.proxy(n, at, &rt.Proxy) },
		"properties":  d.properties(&rt.Properties),
		"jvmOptions":  d.jvmOptions(&jvm),
		"tieredstore": func(n *yaml.Node, at string) { d.tieredStore(n, at, rt) },
		"data":        func(n *yaml.Node, at string) { data = d.data(n, at) },
	}
	for _, name := range []string{
		"goosefsVersion", "jobMaster", "jobWorker", "initUsers", "runAs", "disablePrometheus", "hadoopConfig", "cleanCachePolicy",
		// Fluid's other runtimes have these.
		"alluxioVersion", "affinity", "imagePullSecrets", "management", "nodeSelector", "podMetadata", "tolerations", "volumes",
		"serviceAccountName", // the operator's own
	} {
		known[name] = nil
	}
	before := len(d.problems)
	d.object(spec, "spec", known)
	rt.Properties = merge(rt.Properties, jvm, data)
	if len(d.problems) > before {
		return rt
	}
	if rt.Replicas == 0 {
		rt.Replicas = 1
		d.warn(spec, "spec.replicas is not given; there will be 1 worker")
	}
	if len(rt.Levels) == 0 {
		rt.Levels = []Level{defaultLevel()}
		d.warn(spec, "spec.tieredstore.levels is not given; each worker keeps up to 1 GiB in memory, in /dev/shm")
	}
	return rt
}

// replicas decodes a number of processes.
func (d *decoder) replicas(into *int) field {
	return func(n *yaml.Node, at string) {
		before := len(d.problems)
		d.number(into)(n, at)
		if len(d.problems) == before && *into < 1 {
			d.refuse(n, at, n.Value, "has to be at least 1")
		}
	}
}

func (d *decoder) master(n *yaml.Node, at string, m *Master) {
	var jvm map[string]string
	d.object(n, at, d.process(&m.Process, &jvm, fields{
		"replicas": func(n *yaml.Node, at string) {
			before := len(d.problems)
			d.number(&m.Replicas)(n, at)
			if len(d.problems) == before && (m.Replicas < 1 || m.Replicas%2 == 0) {
				d.refuse(n, at, n.Value, "must be a positive odd number; write 1, 3 or 5")
			}
		},
	}))
	m.Properties = merge(m.Properties, jvm)
}

func (d *decoder) worker(n *yaml.Node, at string, w *Worker) {
	var jvm map[string]string
	d.object(n, at, d.process(&w.Process, &jvm, fields{"replicas": nil}))
	w.Properties = merge(w.Properties, jvm)
}

func (d *decoder) proxy(n *yaml.Node, at string, p *Proxy) {
	var jvm map[string]string
	d.object(n, at, d.process(&p.Process, &jvm, fields{"enabled": d.flag(&p.Enabled), "replicas": nil}))
	p.Properties = merge(p.Properties, jvm)
}

func (d *decoder) fuse(n *yaml.Node, at string, f *Fuse) {
	var jvm map[string]string
	d.object(n, at, d.process(&f.Process, &jvm, fields{
		"args": d.texts(&f.Args), "image": nil, "imageTag": nil, "imagePullPolicy": nil, "cleanPolicy": nil, "global": nil,
	}))
	f.Properties = merge(f.Properties, jvm)
}

// process adds the fields that all kinds of process have to the special ones.
func (d *decoder) process(p *Process, jvm *map[string]string, special fields) fields {
	special["properties"] = d.properties(&p.Properties)
	special["jvmOptions"] = d.jvmOptions(jvm)
	special["env"] = d.textMap(&p.Env, func(n *yaml.Node, at, key, _ string) {
		if strings.Contains(key, "=") {
			d.refuse(n, at, "", "not the name of an environment variable; write it without =")
		}
	})
	for _, name := range podFields() {
		if _, ours := special[name]; !ours {
			special[name] = nil
		}
	}
	return special
}

// podFields are those that Fluid's runtimes, or Tencent's versions of them, hand on to Kubernetes for a process.
func podFields() []string {
	return []string{
		"affinity", "annotations", "dnsPolicy", "enabled", "hostNetwork", "hostPID", "image", "imagePullPolicy", "imagePullSecrets", "imageTag",
		"journal", "labels", "lifecycle", "livenessProbe", "metrics", "networkMode", "nodeSelector", "podMetadata", "ports", "priorityClassName",
		"readinessProbe", "resources", "schedulerName", "securityContext", "serviceAccountName", "startupProbe", "storageClass",
		"terminationGracePeriodSeconds", "tolerations", "volumeClaimTemplates", "volumeMounts", "volumes",
	}
}

// properties decodes a map of properties, under the names that they have here.
func (d *decoder) properties(into *map[string]string) field {
	return func(n *yaml.Node, at string) {
		d.textMap(into, d.checkProperty)(n, at)
		*into, _ = conf.FullNames(*into) // checkProperty names those that are left out
	}
}

// jvmOptions takes the -D pairs; the rest is for a JVM, and there is none.
func (d *decoder) jvmOptions(into *map[string]string) field {
	return func(n *yaml.Node, at string) {
		d.list(n, at, func(n *yaml.Node, at string) {
			var option string
			d.text(&option)(n, at)
			for _, p := range conf.SplitJavaOpts(option) {
				d.checkProperty(n, at+"["+p.Key+"]", p.Key, p.Value)
				named, _ := conf.FullNames(map[string]string{p.Key: p.Value})
				*into = merge(*into, named)
			}
		})
	}
}

// checkProperty refuses the values that the processes would refuse at start.
func (d *decoder) checkProperty(n *yaml.Node, at, key, value string) {
	hint, err := conf.Check(key, value)
	if err != nil {
		shown := short(value)
		if conf.IsSecret(key) {
			shown = ""
		}
		d.refuse(n, at, shown, err.Error())
	}
	if hint != "" {
		d.warn(n, "%s: %s", at, hint)
	} else if conf.IsForeign(key) {
		d.idle = append(d.idle, idleField{name: at, file: d.file, line: n.Line, foreign: true})
	}
}

// data decodes how many copies of a block there may be, as a property.
func (d *decoder) data(n *yaml.Node, at string) map[string]string {
	copies := 1
	d.object(n, at, fields{"replicas": d.replicas(&copies), "pin": nil})
	return map[string]string{"goosefs.user.file.replication.max": strconv.Itoa(copies)}
}

// media are the kinds of storage, the fastest first.
func media() []string { return []string{"MEM", "SSD", "HDD"} }

// tieredStore decodes the levels and puts the fastest first.
func (d *decoder) tieredStore(n *yaml.Node, at string, rt *Runtime) {
	seen := map[string]string{}   // medium → field
	owners := map[string]string{} // folder → field
	d.object(n, at, fields{"levels": func(n *yaml.Node, at string) {
		d.list(n, at, func(n *yaml.Node, at string) {
			l, ok := d.level(n, at)
			if !ok {
				return
			}
			if other, twice := seen[l.MediumType]; twice {
				d.refuse(n, at, "", fmt.Sprintf("has the mediumtype %s of %s; put the folders of both in one path list", l.MediumType, other))
			}
			seen[l.MediumType] = at
			for _, p := range l.Paths {
				if other, twice := owners[p]; twice {
					d.refuse(n, at+".path", short(p), "already used by "+other+"; use each folder once")
				}
				owners[p] = at
			}
			rt.Levels = append(rt.Levels, l)
		})
	}})
	slices.SortStableFunc(rt.Levels, func(a, b Level) int {
		return slices.Index(media(), a.MediumType) - slices.Index(media(), b.MediumType)
	})
}

// writtenLevel is a level as the file has it.
type writtenLevel struct {
	medium, path, quota, quotaList, high, low string
}

// level decodes one level; ok is false when something in it was refused.
func (d *decoder) level(n *yaml.Node, at string) (l Level, ok bool) {
	before := len(d.problems)
	var w writtenLevel
	d.object(n, at, fields{
		"mediumtype": d.text(&w.medium), "path": d.text(&w.path),
		"quota": d.loose(&w.quota, "2G"), "quotaList": d.loose(&w.quotaList, "2G,1G"),
		"high": d.loose(&w.high, `"0.8"`), "low": d.loose(&w.low, `"0.7"`),
		"alias": nil, "volumeType": nil, "volumeSource": nil,
	})
	if len(d.problems) > before {
		return l, false
	}
	l = Level{MediumType: w.medium, Line: n.Line}
	// where finds the node of a field, for messages.
	where := func(name string) (*yaml.Node, string) { return orNode(child(n, name), n), at + "." + name }
	if !slices.Contains(media(), w.medium) {
		node, field := where("mediumtype")
		d.refuse(node, field, short(w.medium), "write MEM, SSD or HDD")
	}
	l.Paths = d.paths(where, w.path)
	if len(d.problems) == before {
		l.Quotas = d.quotas(where, w, len(l.Paths))
	}
	l.High, l.Low = d.ratio(where, "high", w.high, defaultHigh), d.ratio(where, "low", w.low, defaultLow)
	if len(d.problems) == before && l.Low > l.High {
		name, value, rule := "low", l.Low, fmt.Sprintf("has to be below high (%v)", l.High)
		if w.low == "" {
			name, value, rule = "high", l.High, fmt.Sprintf("has to be above low (%v, as none is given)", l.Low)
		}
		node, field := where(name)
		d.refuse(node, field, fmt.Sprint(value), rule)
	}
	return l, len(d.problems) == before
}

// finder finds the node and the full name of a level's field.
type finder = func(name string) (*yaml.Node, string)

// paths splits a list of folders.
func (d *decoder) paths(where finder, text string) []string {
	node, field := where("path")
	var list []string
	for _, p := range conf.SplitPaths(text) {
		if !path.IsAbs(p) || hasDots(p) {
			d.refuse(node, field, short(p), "not an absolute path without . and ..; write e.g. /mnt/disk1")
			continue
		}
		list = append(list, path.Clean(p))
	}
	if len(conf.SplitPaths(text)) == 0 {
		d.refuse(node, field, "", "missing; write a folder, or several with commas between, e.g. /mnt/disk1,/mnt/disk2")
	}
	return list
}

// quotas gives each folder its bytes: those of quotaList, or an even share of
// quota.
func (d *decoder) quotas(where finder, w writtenLevel, folders int) []int64 {
	size := func(name, text string) int64 {
		node, field := where(name)
		n, err := conf.ParseSize(text)
		switch {
		case err != nil:
			d.refuse(node, field, "", err.Error())
		case n == 0:
			d.refuse(node, field, short(text), "a quota of 0 keeps nothing; write e.g. 2G")
		}
		return n
	}
	var quotas []int64
	switch list := conf.SplitSizes(w.quotaList); {
	case w.quotaList != "" && len(list) != folders:
		node, field := where("quotaList")
		d.refuse(node, field, short(w.quotaList), fmt.Sprintf("%d quotas for %d folders in path; write one for each", len(list), folders))
	case w.quotaList != "":
		if w.quota != "" {
			node, field := where("quota")
			d.warn(node, "%s: has no effect beside quotaList", field)
		}
		for _, text := range list {
			quotas = append(quotas, size("quotaList", text))
		}
	case w.quota != "":
		total := size("quota", w.quota)
		share := total / int64(folders)
		if total > 0 && share == 0 {
			node, field := where("quota")
			d.refuse(node, field, short(w.quota), fmt.Sprintf("less than a byte for each of the %d folders in path; write e.g. 2G", folders))
		}
		for range folders {
			quotas = append(quotas, share)
		}
	default:
		node, field := where("quota")
		d.refuse(node, field, "", "missing; write how much the level may keep, e.g. 2G")
	}
	return quotas
}

// ratio decodes a watermark.
func (d *decoder) ratio(where finder, name, text string, missing float64) float64 {
	if text == "" {
		return missing
	}
	r, err := conf.ParseRatio(text)
	if err != nil {
		node, field := where(name)
		d.refuse(node, field, "", err.Error())
	}
	return r
}
