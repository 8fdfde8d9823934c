// Package backupfile says where a DataBackup puts its file, and where the dataRestoreLocation of a Dataset finds it, as Fluid does.
package backupfile

import (
	"fmt"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// MountPath is where pods have the volume of a [Location].
const MountPath = "/goosefs-backup"

// A Location is a file on a claim, or in a folder of a node.
type Location struct {
	Claim  string // empty: Folder is one of the node
	Folder string // absolute
	File   string
	Node   string // that has the folder
}

// Parse reads pvc://CLAIM/FOLDER or local:///FOLDER. The file has Fluid's name for the backup of a dataset, unless the URI ends in one with .gz.
func Parse(uri, namespace, dataset string) (l Location, err error) {
	scheme, rest, _ := strings.Cut(uri, "://")
	if scheme == "pvc" {
		l.Claim, rest, _ = strings.Cut(rest, "/")
	}
	switch {
	case scheme != "pvc" && scheme != "local", scheme == "pvc" && len(validation.IsDNS1123Subdomain(l.Claim)) > 0:
		return l, fmt.Errorf("%q: write pvc://CLAIM/FOLDER or local:///FOLDER", uri)
	case strings.Contains(rest, "$"): // the kubelet and the properties would expand it
		return l, fmt.Errorf("%q: write a folder without $", uri)
	}
	l.Folder, l.File = path.Clean("/"+rest), fmt.Sprintf("metadata-backup-%s-%s.gz", dataset, namespace)
	if strings.HasSuffix(rest, ".gz") {
		l.Folder, l.File = path.Dir(l.Folder), path.Base(l.Folder)
	}
	return l, nil
}

// Path returns where a pod has the file.
func (l Location) Path() string {
	if l.Claim == "" {
		return path.Join(MountPath, l.File)
	}
	return path.Join(MountPath, l.Folder, l.File)
}

// Volume returns the volume with the file, and its mount.
func (l Location) Volume(readOnly bool) (corev1.Volume, corev1.VolumeMount) {
	v := corev1.Volume{Name: "goosefs-backup"}
	if l.Claim != "" {
		v.PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: l.Claim, ReadOnly: readOnly}
	} else {
		v.HostPath = &corev1.HostPathVolumeSource{Path: l.Folder, Type: new(corev1.HostPathDirectoryOrCreate)}
	}
	return v, corev1.VolumeMount{Name: v.Name, MountPath: MountPath, ReadOnly: readOnly}
}

// OfDataset reads the dataRestoreLocation in the spec of a Dataset. It is nil if there is none.
func OfDataset(spec any, namespace, dataset string) (*Location, error) {
	fields, _ := spec.(map[string]any)
	given, _ := fields["dataRestoreLocation"].(map[string]any)
	uri, _ := given["path"].(string)
	if uri == "" {
		return nil, nil
	}
	l, err := Parse(uri, namespace, dataset)
	if err != nil {
		return nil, fmt.Errorf("spec.dataRestoreLocation.path: %w", err)
	}
	if l.Claim == "" {
		if l.Node, _ = given["nodeName"].(string); l.Node == "" {
			return nil, fmt.Errorf("spec.dataRestoreLocation.nodeName: name the node that has %s, as the DataBackup's status does", uri)
		}
	}
	return &l, nil
}
