package manifest

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"goosefs/ufs"
)

// FORMERLY Package bucketvolume reads a PersistentVolume that names a bucket, as users of Mountpoint and gcsfuse write it.
//
// The operator makes a Dataset and a runtime for such a volume in its own namespace, and the driver shows that dataset to the pods that a
// [Grant] names.

// A BucketVolume is what a PersistentVolume asks for.
type BucketVolume struct {
	// Dataset is the name of the Dataset and its runtime. It changes with everything that selects other data. See also [BucketVolume.Names].
	Dataset string
	Source  string // a URI

	Options    map[string]string // of the source
	Properties map[string]string // of all processes
	Fuse       []string          // options of the mounts, without ro and rw
	ReadOnly   bool

	CacheFolder      string // on the nodes; empty: the default
	CacheSize        int64  // of each worker, in bytes; 0: the default
	Masters, Workers int    // 0: the default
	Account          string // the service account of masters and workers

	Ignored []string // options and attributes without an effect

	prefix, endpoint string
	modes            uint64 // the bits of file-mode and dir-mode
}

// VolumeBucket returns the bucket that the attributes of a volume name, or "".
func VolumeBucket(attributes map[string]string) string {
	return strings.TrimSpace(cmp.Or(attributes["bucketName"], attributes["bucket"]))
}

// ParseBucketVolume reads the handle, the attributes and the mount options of a volume.
func ParseBucketVolume(handle string, attributes map[string]string, options []string) (BucketVolume, error) {
	v := BucketVolume{Source: VolumeBucket(attributes), Options: map[string]string{}, Properties: map[string]string{}}
	if !strings.Contains(v.Source, "://") {
		v.Source = "s3://" + v.Source
	}
	uri, err := url.Parse(v.Source)
	switch {
	case err != nil || uri.Host == "":
		return v, fmt.Errorf("bucketName is not the name or the URI of a bucket: write e.g. lake, or s3://lake/prefix")
	case slices.Contains([]string{"file", "local", "pvc", "dataset"}, uri.Scheme):
		return v, fmt.Errorf("bucketName: %s:// is no bucket: write a Dataset for it", uri.Scheme)
	}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		switch {
		case name == "bucketName", name == "bucket", strings.Contains(name, ".k8s.io/"), strings.Contains(name, ".kubernetes.io/"):
		case name == "mountOptions":
			options = append(slices.Clip(options), attributes[name])
		case name == "serviceAccountName":
			v.Account = attributes[name]
		case slices.Contains([]string{"dataset", "namespace", "path", "snapshot", "reference"}, name):
			return v, fmt.Errorf("a volume with a bucket cannot have the attribute %s: name a folder in the URI, as in s3://lake/prefix", name)
		default:
			v.Ignored = append(v.Ignored, name)
		}
	}
	for _, o := range splitOptions(options) {
		if err := v.set(o.name, o.value); err != nil {
			return v, fmt.Errorf("mount option %s: %w", o.name, err)
		}
	}
	if v.modes != 0 {
		v.Fuse = append(v.Fuse, fmt.Sprintf("umask=%03o", 0o777&^v.modes))
	}
	_, v.Source, _ = strings.Cut(v.Source, "://")
	v.Source = uri.Scheme + "://" + strings.TrimRight(v.Source, "/") + "/"
	if prefix := strings.Trim(v.prefix, "/"); prefix != "" {
		v.Source += (&url.URL{Path: prefix}).EscapedPath() + "/"
	}
	v.Dataset = datasetName(handle, v.Source, v.endpoint)
	return v, nil
}

// mostRuntimes is how many sets of mount options can be in use at once for the same data.
const mostRuntimes = 8

// Names returns the names that the runtimes for this data can have. The first is Dataset. The others are for options that the mounts of a
// running one cannot take.
func (v *BucketVolume) Names() []string {
	names := []string{v.Dataset}
	for n := 1; n < mostRuntimes; n++ {
		names = append(names, fmt.Sprintf("%s-%d", v.Dataset, n))
	}
	return names
}

// MountSum returns a hash of the options that a mount keeps from its start.
func (v *BucketVolume) MountSum() string {
	properties := maps.Clone(v.Properties)
	maps.DeleteFunc(properties, func(name, _ string) bool {
		return strings.HasPrefix(name, "goosefs.master.") || strings.HasPrefix(name, "goosefs.worker.")
	})
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %t", v.Fuse, properties, v.ReadOnly))
	return fmt.Sprintf("%x", sum[:8])
}

// datasetName begins with a letter and has at most 42 characters. The name of a runtime may have 45.
func datasetName(handle, source, endpoint string) string {
	const longest = 24
	readable := regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(handle), "-")
	readable = strings.Trim("bucket-"+strings.Trim(readable[:min(len(readable), longest)], "-"), "-")
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", handle, source, endpoint))
	return fmt.Sprintf("%s-%x", readable, sum[:5])
}

func (v *BucketVolume) scheme() string { return ufs.SchemeOf(v.Source) }
