package sidecar

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"goosefs/internal/conf"

	corev1 "k8s.io/api/core/v1"
)

// settingsFile lies in the sidecar's Secret, beside the properties and the certificate of the runtime's mounts.
const settingsFile = "mount.json"

// Settings say what a sidecar mounts, and how.
type Settings struct {
	Path       string            `json:"path"` // in the dataset
	Options    []string          `json:"options"`
	Properties map[string]string `json:"properties,omitempty"` // they win over the runtime's
	Env        map[string]string `json:"env,omitempty"`
	Flush      bool              `json:"flush,omitempty"` // at its end it waits until the source has the pending changes
}

// WriteTypeProperty is left alone by [Settings.For] if Properties has it.
const WriteTypeProperty = "goosefs.user.file.writetype.default"

// For returns the settings of a runtime's mounts as they have to be in a pod. namespace is the runtime's.
//
// A pod that ends by itself, as that of a Job, writes through. Kubernetes ignores the exit code of a sidecar and kills it after the grace
// period, so only the program's own calls can hold the pod up, or make it fail.
func (s Settings) For(pod *corev1.Pod, namespace string, writable bool) Settings {
	own := map[string]string{
		"goosefs.security.tls.folder": configFolder, "goosefs.fuse.drafts.folder": draftsFolder, "goosefs.network.domain": namespace + ".svc",
		"goosefs.fuse.web.port":       "0",  // the pod's ports are its own
		"goosefs.fuse.umount.timeout": "2s", // the programs have ended, but the kubelet keeps its mounts of subPaths
	}
	s.Options = slices.Clone(s.Options)
	if !writable {
		s.Options = append(s.Options, "ro")
	}
	if all := pod.Spec.SecurityContext; writable && all != nil && all.FSGroup != nil {
		s.Options = append(s.Options, fmt.Sprint("writer_group=", *all.FSGroup))
	}
	s.Flush = writable && pod.Spec.RestartPolicy != corev1.RestartPolicyAlways
	if s.Flush && s.Properties[WriteTypeProperty] == "" {
		own[WriteTypeProperty] = "CACHE_THROUGH"
	}
	if s.Flush {
		s.Options = append(s.Options, "await_source")
	}
	given := s.Properties
	s.Properties = map[string]string{}
	maps.Copy(s.Properties, given)
	maps.Copy(s.Properties, own)
	return s
}

// Files returns the contents of the Secret. site is the runtime's file of properties, and certificate the Secret of its mounts.
func (s Settings) Files(site string, certificate map[string][]byte) map[string][]byte {
	text, _ := json.Marshal(s) // strings cannot fail
	files := map[string][]byte{settingsFile: text, conf.SiteFile: []byte(site)}
	maps.Copy(files, certificate)
	return files
}
