package plan

import (
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/podtask"
	"goosefs/roles/apply"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// nativeFolder is where masters and workers have claims and folders of nodes that are mounts of the dataset.
const nativeFolder = "/underFSStorage"

// Native are volumes that hold data of the dataset, and where masters and workers have them.
type Native struct {
	Volumes []corev1.Volume
	Mounts  []corev1.VolumeMount

	paths map[string]string // where the pods have the volume of each mount, by its path in the namespace
}

// SourcesOf is [NativeOf] for a dataset. If pods cannot write to it, its volumes are read-only.
func SourcesOf(d manifest.Dataset, r manifest.Runtime) ([]manifest.Mount, Native) {
	mounts := slices.Clone(d.Mounts)
	readOnly := d.ReadOnly() && !slices.Contains(r.Fuse.MountOptions(), "rw")
	for i, m := range mounts {
		if isNative(m) {
			mounts[i].ReadOnly = m.ReadOnly || readOnly
		}
	}
	return NativeOf(mounts)
}

// NativeOf finds the mounts that are volumes of Kubernetes, pvc://CLAIM/FOLDER and local:///FOLDER, and names them as masters see them.
func NativeOf(mounts []manifest.Mount) (named []manifest.Mount, n Native) {
	n.paths = map[string]string{}
	for _, m := range mounts {
		scheme, rest, _ := strings.Cut(m.MountPoint, "://")
		volume := corev1.Volume{Name: fmt.Sprintf("native-%d", len(n.Volumes))}
		at := path.Join(nativeFolder, m.AlluxioPath())
		if slices.ContainsFunc(mounts, func(outer manifest.Mount) bool { return mustStayOut(m, outer) }) {
			at = fmt.Sprintf("%s-%x", nativeFolder, sha256.Sum224([]byte(m.AlluxioPath())))
		}
		switch scheme {
		case "pvc":
			claim, folder, _ := strings.Cut(rest, "/")
			volume.PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim, ReadOnly: m.ReadOnly}
			m.MountPoint = "file://" + path.Join(at, folder)
		case "local":
			volume.HostPath = &corev1.HostPathVolumeSource{Path: path.Clean("/" + rest), Type: new(corev1.HostPathDirectory)}
			m.MountPoint = "file://" + at
		default:
			named = append(named, withSecretSource(m))
			continue
		}
		named, n.paths[m.AlluxioPath()] = append(named, withSource(m, volumeSource(volume, ""))), at
		n.Mounts = append(n.Mounts, corev1.VolumeMount{Name: n.include(volume), MountPath: at, ReadOnly: m.ReadOnly})
	}
	return named, n
}

func isNative(m manifest.Mount) bool {
	return strings.HasPrefix(m.MountPoint, "pvc://") || strings.HasPrefix(m.MountPoint, "local://")
}

// mustStayOut says whether a volume cannot lie in that of a mount above it: the kubelet would make a folder in a read-only source, or
// the masters would refuse the two as overlapping.
func mustStayOut(m, outer manifest.Mount) bool {
	return apply.IsBelow(m.AlluxioPath(), outer.AlluxioPath()) && isNative(outer) && (outer.ReadOnly || !m.Shared)
}

// include adds a volume and returns its name. A claim is added once: a pod that names one twice may never start.
func (n *Native) include(volume corev1.Volume) string {
	for _, earlier := range n.Volumes {
		if a, b := earlier.PersistentVolumeClaim, volume.PersistentVolumeClaim; a != nil && b != nil && a.ClaimName == b.ClaimName {
			a.ReadOnly = a.ReadOnly && b.ReadOnly
			return earlier.Name
		}
	}
	n.Volumes = append(n.Volumes, volume)
	return volume.Name
}

// sparingSources keeps the masters' fsGroup from the claims that they mount read-only. The kubelet gives all files of a claim to that
// group, unless the pod's volume is read-only as a whole.
func sparingSources(set *appsv1.StatefulSet) *appsv1.StatefulSet {
	pod := &set.Spec.Template.Spec
	master := pod.Containers[0]
	read, written := map[string]bool{}, map[string]bool{} // by claim
	for _, v := range pod.Volumes {
		for _, m := range master.VolumeMounts {
			if claim := v.PersistentVolumeClaim; claim != nil && m.Name == v.Name {
				read[claim.ClaimName] = read[claim.ClaimName] || m.ReadOnly
				written[claim.ClaimName] = written[claim.ClaimName] || !m.ReadOnly
			}
		}
	}
	partly := false
	for i, v := range pod.Volumes {
		if claim := v.PersistentVolumeClaim; claim != nil && read[claim.ClaimName] {
			pod.Volumes[i].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.ClaimName, ReadOnly: claim.ReadOnly || !written[claim.ClaimName]}
			partly = partly || written[claim.ClaimName]
		}
	}
	if !partly {
		return set
	}
	pod.SecurityContext.FSGroup = nil
	if len(set.Spec.VolumeClaimTemplates) > 0 {
		pod.InitContainers = append(pod.InitContainers, corev1.Container{
			Name: "own-journal", Image: master.Image, ImagePullPolicy: master.ImagePullPolicy, Resources: master.Resources,
			Command:         podtask.Task{Own: &podtask.Own{Folder: workFolder, User: user}}.CommandLine(),
			VolumeMounts:    []corev1.VolumeMount{{Name: set.Spec.VolumeClaimTemplates[0].Name, MountPath: workFolder}},
			SecurityContext: &corev1.SecurityContext{RunAsUser: new(int64(0)), RunAsNonRoot: new(false)},
		})
	}
	return set
}

// add gives a container the volumes.
func (n Native) add(to *corev1.Container, volumes []corev1.Volume) []corev1.Volume {
	to.VolumeMounts = append(to.VolumeMounts, n.Mounts...)
	return append(volumes, n.Volumes...)
}
