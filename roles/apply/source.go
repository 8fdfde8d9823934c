package apply

import (
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/manifest"
)

// SourceOption is a mount option that identifies a source where the URI does not, such as the Kubernetes volume behind a folder.
// The masters only store it.
const SourceOption = "goosefs.mount.source"

// SelectsSource reports whether a mount option decides which data a URI refers to, as the address of an S3 store does.
func SelectsSource(option string) bool {
	hasSuffix := func(suffix string) bool { return strings.HasSuffix(option, suffix) }
	if slices.ContainsFunc([]string{".sts.endpoint", ".credentials.endpoint"}, hasSuffix) {
		return false
	}
	return option == SourceOption || option == "fs.defaultFS" || strings.HasPrefix(option, "dfs.namenode.rpc-address") ||
		slices.ContainsFunc([]string{".endpoint", ".endpoint_suffix", ".userinfo.appid", ".storage.root.url"}, hasSuffix)
}

// SourceChange describes how the source of a mount differs from the wanted one, and is empty if they are the same. Everything that is
// cached of a mount belongs to its source, so such a mount cannot be updated in place. ours are the records of earlier manifests.
func SourceChange(have client.MountPoint, want manifest.Mount, ours []Record) string {
	if !sameURI(have.UFS, want.MountPoint) {
		return "was " + WithoutPassword(have.UFS)
	}
	for _, name := range sortedKeys(want.Options) {
		value, had := have.Options[name]
		switch {
		case !SelectsSource(name), value == masked, name == SourceOption && !had: // a mount stored by an earlier release lacks it
		case !sameURI(value, want.Options[name]):
			return "option " + name + " changed"
		}
	}
	for _, name := range removedOptions(have, want, ours) {
		if SelectsSource(name) {
			return "option " + name + " went"
		}
	}
	return ""
}

// removedOptions are the options that an earlier manifest gave to a mount, and that it should no longer have.
func removedOptions(have client.MountPoint, want manifest.Mount, ours []Record) (names []string) {
	asked, _ := RecordOf(have, ours)
	for _, name := range sortedKeys(asked.Options) {
		_, had := have.Options[name]
		if _, wanted := want.Options[name]; had && !wanted {
			names = append(names, name)
		}
	}
	return names
}

// RecordOf finds the record of a mount. A mount that was made by hand has none.
func RecordOf(have client.MountPoint, ours []Record) (Record, bool) {
	i := slices.IndexFunc(ours, func(r Record) bool { return r.Path == have.Path && sameURI(r.UFS, have.UFS) })
	if i < 0 {
		return Record{}, false
	}
	return ours[i], true
}

// sameURI compares URIs without their passwords, which the masters do not show, and without slashes at the end.
func sameURI(a, b string) bool {
	return strings.TrimRight(WithoutPassword(a), "/") == strings.TrimRight(WithoutPassword(b), "/")
}

// IsBelow reports whether a clean path lies strictly below a directory.
func IsBelow(p, dir string) bool {
	return p != dir && strings.HasPrefix(p, strings.TrimSuffix(dir, "/")+"/")
}
