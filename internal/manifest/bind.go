package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/conf"
)

// Bind picks the one Dataset among the documents and the Runtime of its name and
// namespace. A Dataset alone gets DefaultRuntime, with a warning. Options that refer to
// Secrets get their values from those among the documents, or else from the folder
// secrets: it has a folder for each Secret and a file for each key, as Kubernetes mounts
// them. Without such a folder it is "", or left out.
func Bind(docs []Document, secrets ...string) (Dataset, Runtime, []Warning, error) {
	if len(secrets) > 1 {
		return Dataset{}, Runtime{}, nil, fmt.Errorf("%d folders of Secrets were given; give one, with a folder for each Secret", len(secrets))
	}
	var datasets, runtimes []Document
	for _, doc := range docs {
		switch {
		case doc.Dataset != nil:
			datasets = append(datasets, doc)
		case doc.Runtime != nil:
			runtimes = append(runtimes, doc)
		}
	}
	switch {
	case len(datasets) == 0 && len(runtimes) == 0:
		return Dataset{}, Runtime{}, nil, &Error{File: "manifest", Reason: "no Dataset in it; write one, with kind: Dataset and spec.mounts"}
	case len(datasets) == 0:
		rt := runtimes[0]
		return Dataset{}, Runtime{}, nil, rt.errorf("GooseFSRuntime %s has no Dataset; add one with metadata.name: %s", rt.Runtime.Name, rt.Runtime.Name)
	case len(datasets) > 1:
		a, b := datasets[0], datasets[1]
		return Dataset{}, Runtime{}, nil, b.errorf("Dataset %s is the second one, after %s in %s; a cluster has one, with several mounts if need be", b.Dataset.Name, a.Dataset.Name, place(a.File, a.Line, 0))
	}
	ds := datasets[0]
	rt, err := pair(ds, runtimes)
	if err == nil {
		err = ds.Dataset.reveal(docs, cmp.Or(secrets...))
	}
	if err != nil {
		return Dataset{}, Runtime{}, nil, err
	}
	if rt == nil {
		def := DefaultRuntime(ds.Dataset.Name)
		def.Namespace = ds.Dataset.Namespace
		w := Warning{ds.File, ds.Line, fmt.Sprintf("Dataset %s has no GooseFSRuntime; it gets 3 masters and 3 workers with 2 GiB each", ds.Dataset.Name)}
		return *ds.Dataset, def, []Warning{w}, nil
	}
	return *ds.Dataset, *rt, nil, nil
}

// pair finds the Runtime of a Dataset, nil when there are no Runtimes at all. One
// that belongs to nothing is refused: its name is likely a slip.
func pair(ds Document, runtimes []Document) (*Runtime, error) {
	var found *Document
	var errs []error
	for _, rt := range runtimes {
		same := rt.Runtime.Name == ds.Dataset.Name && rt.Runtime.Namespace == ds.Dataset.Namespace
		switch {
		case same && found == nil:
			found = &rt
		case same:
			errs = append(errs, rt.errorf("GooseFSRuntime %s is the second one of this name, after %s; keep one", rt.Runtime.Name, place(found.File, found.Line, 0)))
		default:
			errs = append(errs, rt.errorf("GooseFSRuntime %s/%s is not that of Dataset %s/%s in %s; give both the same name and namespace",
				rt.Runtime.Namespace, rt.Runtime.Name, ds.Dataset.Namespace, ds.Dataset.Name, place(ds.File, ds.Line, 0)))
		}
	}
	if found == nil {
		return nil, errors.Join(errs...)
	}
	return found.Runtime, errors.Join(errs...)
}

func (doc Document) errorf(format string, args ...any) error {
	return &Error{File: doc.File, Line: doc.Line, Reason: fmt.Sprintf(format, args...)}
}

// The functions below say what a Dataset and a GooseFSRuntime mean in GooseFS's properties, wherever the processes run.

// RootProperties are the properties of the masters that make a mount of the dataset the root, if one has the path /. rest are the
// mounts that remain to be made when the masters serve. Without a root, the properties are nil.
func RootProperties(mounts []Mount) (root map[string]string, rest []Mount) {
	i := slices.IndexFunc(mounts, func(m Mount) bool { return m.AlluxioPath() == "/" })
	if i < 0 {
		return nil, mounts
	}
	m := mounts[i]
	root = map[string]string{
		"goosefs.master.mount.table.root.ufs":      m.MountPoint,
		"goosefs.master.mount.table.root.readonly": strconv.FormatBool(m.ReadOnly),
		"goosefs.master.mount.table.root.shared":   strconv.FormatBool(m.Shared),
	}
	for name, value := range m.Options {
		root[RootOption+name] = value
	}
	return root, slices.Delete(slices.Clone(mounts), i, i+1)
}

// RootOption begins the names of the properties that are options of the root mount.
const RootOption = "goosefs.master.mount.table.root.option."

// TierProperties describes the tiers of a worker. Their paths are its own folders.
func TierProperties(levels []Level) map[string]string {
	properties := map[string]string{"goosefs.worker.tieredstore.levels": strconv.Itoa(len(levels))}
	for i, l := range levels {
		level := fmt.Sprintf("goosefs.worker.tieredstore.level%d.", i)
		var quotas, media []string
		for _, quota := range l.Quotas {
			quotas = append(quotas, conf.FormatSize(quota))
			media = append(media, l.MediumType)
		}
		properties[level+"alias"] = l.MediumType
		properties[level+"dirs.path"] = strings.Join(l.Paths, ",")
		properties[level+"dirs.quota"] = strings.Join(quotas, ",")
		properties[level+"dirs.mediumtype"] = strings.Join(media, ",")
		if l.High > 0 {
			properties[level+"watermark.high.ratio"] = strconv.FormatFloat(l.High, 'g', -1, 64)
		}
		if l.Low > 0 {
			properties[level+"watermark.low.ratio"] = strconv.FormatFloat(l.Low, 'g', -1, 64)
		}
	}
	return properties
}

// FuseOptions are the mount options of the runtime, or else what the dataset's access modes mean; with them the owner,
// and other users' access, which only root may grant without asking /etc/fuse.conf.
func FuseOptions(d Dataset, r Runtime, root bool) []string {
	options := r.Fuse.MountOptions()
	if len(options) == 0 {
		options = []string{"rw"}
		if d.ReadOnly() {
			options = []string{"ro"}
		}
	}
	if o := d.Owner; o != nil {
		options = append(options, fmt.Sprintf("uid=%d", o.UID), fmt.Sprintf("gid=%d", o.GID))
	}
	allowed := slices.ContainsFunc(options, func(o string) bool { return strings.HasPrefix(o, "allow_") })
	if root && !allowed {
		options = append(options, "allow_other")
	}
	return options
}

// PortProperty is the port that the runtime sets by a property, for all or for the processes of one role, or else the standard one.
func PortProperty(r Runtime, role Process, property string, standard int) (int, error) {
	text, ok := role.Properties[property]
	if !ok {
		text, ok = r.Properties[property]
	}
	if !ok {
		return standard, nil
	}
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || n < 1 || n > 65535 {
		return 0, fmt.Errorf("%s: %s: write a port from 1 to 65535, e.g. %d", property, text, standard)
	}
	return n, nil
}

// ExpectedProperties is the property with which masters make callers wait until all mounts of a dataset are there.
func ExpectedProperties(mounts []Mount) map[string]string {
	var paths []string
	for _, m := range mounts {
		paths = append(paths, strings.NewReplacer(",", "%2C", "$", "%24").Replace((&url.URL{Path: m.AlluxioPath()}).EscapedPath()))
	}
	return map[string]string{"goosefs.master.mount.table.expected": strings.Join(paths, ",")}
}
