package manifest

import (
	"path"
	"strconv"

	"go.yaml.in/yaml/v3"
)

// A DataLoad says what of a Dataset is to be cached before anybody reads it.
type DataLoad struct {
	Name      string
	Namespace string // "default" when the file names none

	Dataset          string // its name
	DatasetNamespace string // that of the DataLoad when the file names none

	// LoadMetadata compares what is known with the source first.
	LoadMetadata bool
	Targets      []LoadTarget // at least one: / when the file names none

	Atomic    bool  // all or nothing
	ExpiresMs int64 // the longest time that it may take; 0: any
}

// A LoadTarget is a path of the namespace, and how many workers are to hold each file below it.
type LoadTarget struct {
	Path     string
	Replicas int
}

// dataLoad decodes the spec of a DataLoad.
func (d *decoder) dataLoad(spec *yaml.Node) *DataLoad {
	l := &DataLoad{}
	var options map[string]string
	d.object(spec, "spec", fields{
		"dataset": func(n *yaml.Node, at string) {
			d.object(n, at, fields{"name": d.text(&l.Dataset), "namespace": d.text(&l.DatasetNamespace)})
		},
		"loadMetadata": d.flag(&l.LoadMetadata),
		"target": func(n *yaml.Node, at string) {
			d.list(n, at, func(n *yaml.Node, at string) { l.Targets = append(l.Targets, d.loadTarget(n, at)) })
		},
		"options": d.textMap(&options, func(n *yaml.Node, at, key, value string) { d.loadOption(l, n, at, key, value) }),
		"policy": func(n *yaml.Node, at string) {
			var policy string
			if d.text(&policy)(n, at); policy != "Once" {
				d.refuse(n, at, short(policy), "only Once is supported; run goosefs create by cron or a systemd timer")
			}
		},
		"podMetadata": nil, "affinity": nil, "tolerations": nil, "nodeSelector": nil, "schedulerName": nil, "schedule": nil, "runAfter": nil,
		"ttlSecondsAfterFinished": nil, "resources": nil,
	})
	if l.Dataset == "" {
		d.refuse(orNode(child(spec, "dataset"), spec), "spec.dataset.name", "", "missing; write the name of the Dataset, e.g. hbase")
	}
	if len(l.Targets) == 0 {
		l.Targets = []LoadTarget{{Path: "/", Replicas: 1}}
	}
	return l
}

func (d *decoder) loadTarget(n *yaml.Node, at string) LoadTarget {
	t := LoadTarget{Path: "/", Replicas: 1}
	before := len(d.problems)
	d.object(n, at, fields{"path": d.text(&t.Path), "replicas": d.number(&t.Replicas)})
	if len(d.problems) == before && (!path.IsAbs(t.Path) || hasDots(t.Path)) {
		d.refuse(n, at+".path", short(t.Path), "not an absolute path without . and ..; write e.g. /hbase")
	}
	if t.Replicas < 1 {
		d.refuse(n, at+".replicas", strconv.Itoa(t.Replicas), "write 1 or more")
	}
	return t
}

// loadOption reads the two options that GooseFS knows.
func (d *decoder) loadOption(l *DataLoad, n *yaml.Node, at, key, value string) {
	var err error
	switch key {
	case "atomicCache":
		l.Atomic, err = strconv.ParseBool(value)
	case "expireTime":
		l.ExpiresMs, err = strconv.ParseInt(value, 10, 64)
	default:
		d.warn(n, "%s: no such option; there are atomicCache and expireTime", at)
	}
	if err != nil || l.ExpiresMs < 0 {
		d.refuse(n, at, short(value), `write "true" or "false" for atomicCache, and a number of ms for expireTime`)
	}
}
