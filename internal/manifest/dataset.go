package manifest

import (
	"bytes"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/conf"

	"go.yaml.in/yaml/v3"
)

// dataset decodes the spec of a Dataset.
func (d *decoder) dataset(spec *yaml.Node) *Dataset {
	ds := &Dataset{}
	var shared map[string]string
	var sharedRefs []secretRef
	owners := map[string]string{} // path → field that mounts there
	names := map[string]string{}
	d.object(spec, "spec", fields{
		"mounts": func(n *yaml.Node, at string) {
			d.list(n, at, func(n *yaml.Node, at string) {
				m, ok := d.mount(n, at)
				if ok {
					d.unique(n, at, "path", m.AlluxioPath(), owners)
				}
				if ok && m.Name != "" {
					d.unique(n, at, "name", m.Name, names)
				}
				ds.Mounts = append(ds.Mounts, m)
			})
		},
		"accessModes":          d.accessModes(&ds.AccessModes),
		"owner":                func(n *yaml.Node, at string) { ds.Owner = d.owner(n, at) },
		"sharedOptions":        d.textMap(&shared, d.checkOption),
		"sharedEncryptOptions": d.encryptOptions(&sharedRefs),
		"placement":            nil,
		"nodeAffinity":         nil,
		"tolerations":          nil,
		"dataRestoreLocation":  nil,
		"runtimes":             nil,
	})
	if mounts := child(spec, "mounts"); mounts == nil || isNull(mounts) || mounts.Kind == yaml.SequenceNode && len(mounts.Content) == 0 {
		d.refuse(orNode(mounts, spec), "spec.mounts", "", "missing; write at least one mount with mountPoint and name")
	}
	if len(ds.AccessModes) == 0 {
		ds.AccessModes = []string{readOnlyMany}
	}
	for i := range ds.Mounts {
		m := &ds.Mounts[i]
		own := slices.DeleteFunc(slices.Clone(sharedRefs), func(r secretRef) bool { _, set := m.Options[r.option]; return set })
		m.refs = append(own, m.refs...)
		m.Options = merge(shared, m.Options)
	}
	return ds
}

// unique refuses a second mount of one name or path.
func (d *decoder) unique(n *yaml.Node, at, what, value string, owners map[string]string) {
	if other, ok := owners[value]; ok {
		d.refuse(n, at, "", fmt.Sprintf("has the %s %s of %s; choose another", what, value, other))
		return
	}
	owners[value] = at
}

// mount decodes one mount; ok is false when something in it was refused.
func (d *decoder) mount(n *yaml.Node, at string) (m Mount, ok bool) {
	before := len(d.problems)
	d.object(n, at, fields{
		"mountPoint": func(n *yaml.Node, at string) {
			d.text(&m.MountPoint)(n, at)
			d.checkMountPoint(n, at, m.MountPoint)
		},
		"name": func(n *yaml.Node, at string) {
			d.text(&m.Name)(n, at)
			if strings.Contains(m.Name, "/") || m.Name == "." || m.Name == ".." || len(m.Name) > 255 {
				d.refuse(n, at, short(m.Name), "not the name of a folder; write one name, or give the mount a path")
			}
		},
		"path": func(n *yaml.Node, at string) {
			d.text(&m.Path)(n, at)
			if m.Path != "" && (!path.IsAbs(m.Path) || hasDots(m.Path)) {
				d.refuse(n, at, short(m.Path), "not an absolute path without . and ..; write e.g. /data/hbase")
			}
		},
		"readOnly":       d.flag(&m.ReadOnly),
		"shared":         d.flag(&m.Shared),
		"options":        d.textMap(&m.Options, d.checkOption),
		"encryptOptions": d.encryptOptions(&m.refs),
	})
	if mp := child(n, "mountPoint"); len(d.problems) == before && (mp == nil || isNull(mp)) {
		d.refuse(n, at+".mountPoint", "", "missing; write the URI of the data, e.g. https://host/folder/")
	}
	return m, len(d.problems) == before
}

func hasDots(p string) bool {
	for _, part := range strings.Split(p, "/") {
		if part == "." || part == ".." {
			return true
		}
	}
	return false
}

// checkMountPoint checks the form of a URI. Whether its scheme is known, and
// whether anything is there, is for those who open it.
func (d *decoder) checkMountPoint(n *yaml.Node, at, uri string) {
	if uri == "" && n.ShortTag() != "!!str" {
		return // refused already
	}
	scheme, rest, ok := strings.Cut(uri, "://")
	parsed, err := url.Parse(uri)
	switch {
	case !ok || scheme == "" || rest == "":
		d.refuse(n, at, short(uri), "not a URI; write e.g. https://host/folder/, file:///folder or cosn://bucket/folder")
	case err != nil:
		d.refuse(n, at, "", "not a URI; write % as %25, and characters that a URI cannot have as %XX")
	default:
		if _, has := parsed.User.Password(); has {
			d.warn(n, "%s: a password in a URI is shown by many commands; put it in options", at)
		}
	}
}

// checkOption warns of a secret in plain text: the file had better be private.
func (d *decoder) checkOption(n *yaml.Node, at, key, _ string) {
	if conf.IsSecret(key) {
		d.warn(n, "%s: a secret in plain text; keep this file readable by its owner alone", at)
	}
}

func (d *decoder) accessModes(into *[]string) field {
	return func(n *yaml.Node, at string) {
		d.list(n, at, func(n *yaml.Node, at string) {
			var mode string
			before := len(d.problems)
			d.text(&mode)(n, at)
			switch mode {
			case readOnlyMany, "ReadWriteOnce", "ReadWriteMany", "ReadWriteOncePod":
				*into = append(*into, mode)
			default:
				if len(d.problems) == before {
					d.refuse(n, at, short(mode), "write ReadOnlyMany, ReadWriteOnce, ReadWriteMany or ReadWriteOncePod")
				}
			}
		})
	}
}

func (d *decoder) owner(n *yaml.Node, at string) *Owner {
	o := Owner{UID: -1, GID: -1}
	before := len(d.problems)
	d.object(n, at, fields{"uid": d.number(&o.UID), "gid": d.number(&o.GID), "user": d.text(&o.User), "group": d.text(&o.Group)})
	if len(d.problems) == before && (o.UID < 0 || o.GID < 0 || o.User == "" || o.Group == "") {
		d.refuse(n, at, "", "write all of uid and gid (0 or above), user and group")
	}
	return &o
}

// merge lays maps over each other, later ones on top.
func merge(maps ...map[string]string) map[string]string {
	var all map[string]string
	for _, m := range maps {
		for k, v := range m {
			if all == nil {
				all = map[string]string{}
			}
			all[k] = v
		}
	}
	return all
}

// Encode writes the mounts of a Dataset as manifests that Bind reads as the same ones: the Dataset, and behind it a Secret with
// the values of its secret options.
func (ds Dataset) Encode() ([]byte, error) {
	type ref struct {
		Name      string `yaml:"name"`
		ValueFrom struct {
			SecretKeyRef struct {
				Name string `yaml:"name"`
				Key  string `yaml:"key"`
			} `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
	type mount struct {
		MountPoint     string            `yaml:"mountPoint"`
		Name           string            `yaml:"name,omitempty"`
		Path           string            `yaml:"path,omitempty"`
		ReadOnly       bool              `yaml:"readOnly,omitempty"`
		Shared         bool              `yaml:"shared,omitempty"`
		Options        map[string]string `yaml:"options,omitempty"`
		EncryptOptions []ref             `yaml:"encryptOptions,omitempty"`
	}
	type object struct {
		APIVersion string             `yaml:"apiVersion"`
		Kind       string             `yaml:"kind"`
		Metadata   map[string]string  `yaml:"metadata"`
		Spec       map[string][]mount `yaml:"spec,omitempty"`
		StringData map[string]string  `yaml:"stringData,omitempty"`
	}
	secret := object{APIVersion: "v1", Kind: kindSecret, Metadata: map[string]string{"name": ds.Name, "namespace": ds.Namespace}, StringData: map[string]string{}}
	var mounts []mount
	for i, m := range ds.Mounts {
		out := mount{MountPoint: m.MountPoint, Name: m.Name, Path: m.Path, ReadOnly: m.ReadOnly, Shared: m.Shared, Options: map[string]string{}}
		for _, name := range slices.Sorted(maps.Keys(m.Options)) {
			if !slices.Contains(m.Secrets, name) && !conf.IsSecret(name) {
				out.Options[name] = m.Options[name]
				continue
			}
			r := ref{Name: name}
			r.ValueFrom.SecretKeyRef.Name = ds.Name
			r.ValueFrom.SecretKeyRef.Key = fmt.Sprintf("mount%d-option%d", i, len(out.EncryptOptions))
			secret.StringData[r.ValueFrom.SecretKeyRef.Key] = m.Options[name]
			out.EncryptOptions = append(out.EncryptOptions, r)
		}
		mounts = append(mounts, out)
	}
	var text bytes.Buffer
	y := yaml.NewEncoder(&text)
	y.SetIndent(2)
	dataset := object{APIVersion: APIVersion, Kind: kindDataset, Metadata: secret.Metadata, Spec: map[string][]mount{"mounts": mounts}}
	err := y.Encode(dataset)
	if err == nil && len(secret.StringData) > 0 {
		err = y.Encode(secret)
	}
	if err == nil {
		err = y.Close()
	}
	return text.Bytes(), err
}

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
