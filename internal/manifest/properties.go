package manifest

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/conf"
)

// FORMERLY Package properties says what a Dataset and a GooseFSRuntime mean in GooseFS's properties, wherever the processes run.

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
