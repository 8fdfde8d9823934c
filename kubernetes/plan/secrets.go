package plan

import (
	"slices"

	"goosefs/internal/conf"
	"goosefs/internal/manifest"
)

// RootOf are the properties that make a mount the root, and the mounts that the operator makes when the masters serve. A root with
// secrets is among the latter: properties are in a ConfigMap.
func RootOf(mounts []manifest.Mount) (root map[string]string, rest []manifest.Mount) {
	root, rest = manifest.RootProperties(mounts)
	for name, value := range root {
		if (conf.Entry{Value: value}).Shown() != value || conf.IsSecret(name) {
			return nil, mounts
		}
	}
	if slices.ContainsFunc(mounts, func(m manifest.Mount) bool { return m.AlluxioPath() == "/" && len(m.Secrets) > 0 }) {
		return nil, mounts
	}
	return root, rest
}

// SecretsOf are the names of the Secrets that a Dataset refers to.
func SecretsOf(dataset any) []string {
	type options []struct {
		ValueFrom struct {
			SecretKeyRef struct {
				Name string `json:"name"`
			} `json:"secretKeyRef"`
		} `json:"valueFrom"`
	}
	var spec struct {
		Shared options `json:"sharedEncryptOptions"`
		Mounts []struct {
			Own options `json:"encryptOptions"`
		} `json:"mounts"`
	}
	if decode(dataset, &spec) != nil {
		return nil // reading the manifest says what is wrong
	}
	all := spec.Shared
	for _, m := range spec.Mounts {
		all = append(all, m.Own...)
	}
	var names []string
	for _, o := range all {
		if name := o.ValueFrom.SecretKeyRef.Name; name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
