package operator

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/bucketvolume"
	"goosefs/kubernetes/internal/demand"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// The cache of a volume that names none.
const (
	bucketCacheFolder = "/var/lib/goosefs-cache" // which plan allows in the operator's namespace
	bucketCacheSize   = 10 << 30
)

// keysOf is the name of the operator's copy of a volume's Secret.
func keysOf(b bucketvolume.Volume) string { return b.Dataset + "-keys" }

// bucketObjects returns the Dataset and the runtime of a volume. keys are the options that are in its Secret.
func bucketObjects(b bucketvolume.Volume, namespace, volume string, keys []string) (dataset, runtime *unstructured.Unstructured) {
	type fields = map[string]any
	named := func(kind string, spec fields) *unstructured.Unstructured {
		u := object(kind)
		u.SetNamespace(namespace)
		u.SetName(b.Dataset)
		u.SetAnnotations(map[string]string{volumeNote: volume, supersededAt: ""})
		u.Object["spec"] = spec
		return u
	}
	texts := func(m map[string]string) fields {
		all := fields{}
		for name, value := range m {
			all[name] = value
		}
		return all
	}

	secrets := []any{}
	for _, key := range keys {
		secrets = append(secrets, fields{"name": key, "valueFrom": fields{"secretKeyRef": fields{"name": keysOf(b), "key": key}}})
	}
	mode, access := "ReadWriteMany", "rw"
	if b.ReadOnly {
		mode, access = "ReadOnlyMany", "ro"
	}
	dataset = named("Dataset", fields{
		"accessModes": []any{mode},
		"mounts":      []any{fields{"name": "bucket", "path": "/", "mountPoint": b.Source, "options": texts(b.Options), "encryptOptions": secrets}},
	})

	spec := fields{
		"properties": texts(b.Properties),
		"fuse":       fields{"cleanPolicy": string(demand.OnDemand), "args": []any{"--fuse-opts=" + strings.Join(slices.Concat([]string{access}, b.Fuse), ",")}},
		"tieredstore": fields{"levels": []any{fields{
			"mediumtype": "SSD", "path": cmp.Or(b.CacheFolder, bucketCacheFolder), "quota": strconv.FormatInt(cmp.Or(b.CacheSize, bucketCacheSize), 10),
		}}},
	}
	if b.Workers > 0 { // otherwise the runtime can be scaled
		spec["replicas"] = int64(b.Workers)
	}
	if b.Masters > 0 {
		spec["master"] = fields{"replicas": int64(b.Masters)}
	}
	if b.Account != "" {
		spec["serviceAccountName"] = b.Account
	}
	return dataset, named("GooseFSRuntime", spec)
}
