package operator

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/demand"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// The cache of a volume that names none.
const (
	bucketCacheFolder = "/var/lib/goosefs-cache" // which plan allows in the operator's namespace
	bucketCacheSize   = 10 << 30
)

// keysOf is the name of the operator's copy of a volume's Secret.
func keysOf(dataset string) string { return dataset + "-keys" }

type fields = map[string]any

func texts(m map[string]string) fields {
	all := fields{}
	for name, value := range m {
		all[name] = value
	}
	return all
}

func accessMode(b manifest.BucketVolume) string {
	if b.ReadOnly {
		return "ReadOnlyMany"
	}
	return "ReadWriteMany"
}

// bucketMount is the only entry in spec.mounts of a volume's Dataset.
func bucketMount(b manifest.BucketVolume, keys []string) fields {
	secrets := []any{}
	for _, key := range keys {
		secrets = append(secrets, fields{"name": key, "valueFrom": fields{"secretKeyRef": fields{"name": keysOf(b.Dataset), "key": key}}})
	}
	return fields{"name": "bucket", "path": "/", "mountPoint": b.Source, "options": texts(b.Options), "encryptOptions": secrets}
}

// bucketObjects returns the Dataset and the runtime of a volume. keys are the options that are in its Secret.
func bucketObjects(b manifest.BucketVolume, namespace, volume string, keys []string) (dataset, runtime *unstructured.Unstructured) {
	named := func(kind string, spec fields) *unstructured.Unstructured {
		u := object(kind)
		u.SetNamespace(namespace)
		u.SetName(b.Dataset)
		u.SetAnnotations(map[string]string{volumeNote: volume, supersededAt: ""})
		u.Object["spec"] = spec
		return u
	}
	access := "rw"
	if b.ReadOnly {
		access = "ro"
	}
	dataset = named("Dataset", fields{"accessModes": []any{accessMode(b)}, "mounts": []any{bucketMount(b, keys)}})

	spec := fields{
		"properties": texts(b.Properties),
		"fuse": fields{
			"cleanPolicy": string(demand.OnDemand), "args": []any{"--fuse-opts=" + strings.Join(slices.Concat([]string{access}, b.Fuse), ",")},
			"annotations": fields{mountNote: b.MountSum()},
		},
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
