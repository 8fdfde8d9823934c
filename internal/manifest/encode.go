package manifest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"goosefs/internal/conf"

	"go.yaml.in/yaml/v3"
)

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
