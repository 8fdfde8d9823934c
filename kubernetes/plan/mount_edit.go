package plan

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/manifest"
	"goosefs/roles/apply"

	corev1 "k8s.io/api/core/v1"
)

// A MountTable is what the masters have mounted, and the pods that read these sources.
//
// A pvc:// or local:// mount is a folder in the pods, and its URI stays the same when an edit puts another volume there. So each such mount
// carries the name of its volume in [apply.SourceOption], and an edit takes three steps: the old mount is removed, the pods are replaced,
// and the new mount is made when all pods have its volume. No file is ever listed in one volume and read from, or written to, the other.
type MountTable struct {
	Mounts  []client.MountPoint
	Records []apply.Record // of the mounts that the operator has made
	Pods    []corev1.Pod   // of masters and workers
}

// withSource returns a mount with [apply.SourceOption].
func withSource(m manifest.Mount, source string) manifest.Mount {
	m.Options = merged(m.Options, map[string]string{apply.SourceOption: source})
	return m
}

// volumeSource names a claim, or a folder of the nodes. It is escaped, because a ${ would be expanded in the properties of a root mount.
func volumeSource(v corev1.Volume, subPath string) string {
	switch {
	case v.PersistentVolumeClaim != nil:
		return "pvc://" + v.PersistentVolumeClaim.ClaimName
	case v.HostPath != nil:
		return "local://" + (&url.URL{Path: path.Join(cleanPath(v), subPath)}).EscapedPath()
	}
	return ""
}

// withSecretSource identifies a source whose address is in a Secret by a hash, because the masters do not show the address.
func withSecretSource(m manifest.Mount) manifest.Mount {
	if !slices.ContainsFunc(m.Secrets, apply.SelectsSource) {
		return m
	}
	return withSource(m, sourceSum(m))
}

// sourceSum is a hash of all that selects the source of a mount.
func sourceSum(m manifest.Mount) string {
	options := maps.Clone(m.Options)
	maps.DeleteFunc(options, func(name, _ string) bool { return !apply.SelectsSource(name) })
	sum := sha256.Sum256(fmt.Append(nil, apply.WithoutPassword(m.MountPoint), options))
	return fmt.Sprintf("%x", sum[:8])
}

// rootSum changes with the source of a root mount that is not in the properties, so that the masters restart for it too.
func (c Cluster) rootSum() string {
	_, rest := RootOf(c.Dataset.Mounts)
	if root, found := mountAt(rest, "/"); found {
		return "-" + sourceSum(root)
	}
	return ""
}

func mountAt(mounts []manifest.Mount, at string) (manifest.Mount, bool) {
	i := slices.IndexFunc(mounts, func(m manifest.Mount) bool { return m.AlluxioPath() == at })
	if i < 0 {
		return manifest.Mount{}, false
	}
	return mounts[i], true
}

func isInVolume(uri string) bool { return strings.HasPrefix(uri, "file://"+nativeFolder) }

// MountsDependOnPods reports whether the Dataset has, or had, a mount that is set up by the pods: a volume, or the root.
func (c Cluster) MountsDependOnPods(earlier []apply.Record) bool {
	return slices.ContainsFunc(slices.Concat(earlier, apply.Records(c.Dataset.Mounts)), func(r apply.Record) bool { return r.Path == "/" || isInVolume(r.UFS) })
}

// lackingPod returns the name of a pod that does not have the volume of a mount, or has it read-only although writable is set.
func (c Cluster) lackingPod(pods []corev1.Pod, m manifest.Mount, writable bool) string {
	source, at := m.Options[apply.SourceOption], c.Native.paths[m.AlluxioPath()]
	if at == "" {
		return ""
	}
	for _, pod := range pods {
		stopped := !pod.DeletionTimestamp.IsZero() && !isReady(pod)
		if has, readOnly := volumeAt(pod, at); !stopped && (has != source || readOnly && writable) {
			return pod.Name
		}
	}
	return ""
}

// volumeAt names the volume that the master or worker of a pod has at a path.
func volumeAt(pod corev1.Pod, at string) (source string, readOnly bool) {
	for _, container := range pod.Spec.Containers {
		i := slices.IndexFunc(container.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == at })
		if i < 0 || container.Name != roleMaster && container.Name != roleWorker {
			continue
		}
		m := container.VolumeMounts[i]
		for _, v := range pod.Spec.Volumes {
			if v.Name == m.Name {
				return volumeSource(v, m.SubPath), m.ReadOnly
			}
		}
	}
	return "", false
}

// isObsolete reports whether the Dataset no longer has the source of a mount at its path. Mounts made by hand elsewhere are never obsolete.
func (c Cluster) isObsolete(t MountTable, have client.MountPoint) bool {
	want, wanted := mountAt(c.Dataset.Mounts, have.Path)
	if !wanted {
		_, ours := apply.RecordOf(have, t.Records)
		return ours
	}
	if apply.SourceChange(have, want, t.Records) != "" {
		return true
	}
	return have.Options[apply.SourceOption] == "" && c.lackingPod(t.Pods, want, false) != "" // an earlier operator has mounted it
}

// Unmounts are the mounts to remove before the pods are replaced: those whose volume the edit takes away, and the operator's mounts
// below them.
func (c Cluster) Unmounts(t MountTable) (records []apply.Record) {
	var obsolete []string
	for _, have := range t.Mounts {
		if have.Path != "/" && isInVolume(have.UFS) && c.isObsolete(t, have) {
			obsolete = append(obsolete, have.Path)
		}
	}
	for _, have := range t.Mounts {
		_, ours := apply.RecordOf(have, t.Records)
		if slices.ContainsFunc(obsolete, func(at string) bool { return have.Path == at || ours && apply.IsBelow(have.Path, at) }) {
			records = append(records, apply.Record{Path: have.Path, UFS: apply.WithoutPassword(have.UFS)})
		}
	}
	return records
}

// rootChanged reports whether the root mount of the Dataset differs from the masters' in a way that they cannot follow: they never unmount
// the root, and mount one only while / is empty.
func (c Cluster) rootChanged(t MountTable) bool {
	if i := slices.IndexFunc(t.Mounts, func(have client.MountPoint) bool { return have.Path == "/" }); i >= 0 {
		return c.isObsolete(t, t.Mounts[i])
	}
	_, wanted := mountAt(c.Dataset.Mounts, "/")
	return wanted && slices.ContainsFunc(t.Mounts, func(have client.MountPoint) bool {
		_, stays := mountAt(c.Dataset.Mounts, have.Path)
		return stays
	})
}

// RestartEmptiesJournal reports whether the cluster is a single master with its journal in the pod.
func (c Cluster) RestartEmptiesJournal() bool {
	return max(c.Now.Masters, c.Runtime.Master.Replicas) == 1 && len(c.journalClaims()) == 0 && c.mountsAtJournal() == ""
}

// CheckRoot refuses a change of the root mount that the masters cannot follow, unless the edit also empties the journal.
func (c Cluster) CheckRoot(t MountTable) error {
	if !c.rootChanged(t) || c.RestartEmptiesJournal() {
		return nil
	}
	return fmt.Errorf("the mount at / cannot be removed, get another source, or be added above other mounts while the masters keep their journal: "+
		"take the edit back, or delete the GooseFSRuntime %s and create it again", c.name())
}

// AwaitsPods says which mount waits for the replacement of which pod.
type AwaitsPods string

func (a AwaitsPods) Error() string { return string(a) }

// Mountable returns the mounts of the Dataset that can be made or updated now. If others have to wait, the error says for what.
func (c Cluster) Mountable(t MountTable) (mounts []manifest.Mount, err error) {
	if err := c.CheckRoot(t); err != nil {
		return nil, err
	}
	if c.rootChanged(t) {
		return nil, AwaitsPods("the mount at / has changed, and waits until pod " + MasterName(c.name(), 0) + " is replaced")
	}
	var waiting []string
	for _, m := range c.Dataset.Mounts {
		if pod := c.lackingPod(t.Pods, m, !m.ReadOnly); pod != "" {
			waiting = append(waiting, m.AlluxioPath())
			err = AwaitsPods(fmt.Sprintf("the mount at %s waits until pod %s is replaced by one with the volume %s", m.AlluxioPath(), pod, m.Options[apply.SourceOption]))
		}
	}
	return slices.DeleteFunc(slices.Clone(c.Dataset.Mounts), func(m manifest.Mount) bool {
		return slices.ContainsFunc(waiting, func(at string) bool { return m.AlluxioPath() == at || apply.IsBelow(m.AlluxioPath(), at) })
	}), err
}

// MissingMount returns the path of a mount of the Dataset that holds files at or below a path, and that the masters do not have yet.
func (c Cluster) MissingMount(have []client.MountPoint, p string) string {
	for _, m := range c.Dataset.Mounts {
		at := m.AlluxioPath()
		mounted := slices.ContainsFunc(have, func(h client.MountPoint) bool { return h.Path == at && apply.SourceChange(h, m, nil) == "" })
		if !mounted && (at == p || apply.IsBelow(at, p) || apply.IsBelow(p, at)) {
			return at
		}
	}
	return ""
}

// WhyPending explains why a pod of a master or a worker has not started, as far as its status shows. A mistyped source is a common cause.
func (c Cluster) WhyPending(pods []corev1.Pod) string {
	for _, pod := range pods {
		if pod.Status.Phase != corev1.PodPending {
			continue
		}
		for _, condition := range pod.Status.Conditions {
			if condition.Type == corev1.PodScheduled && condition.Reason == corev1.PodReasonUnschedulable {
				return fmt.Sprintf("pod %s waits for a node: %s", pod.Name, condition.Message)
			}
		}
		var sources []string
		for _, m := range c.Native.Mounts {
			if source, _ := volumeAt(pod, m.MountPath); source != "" {
				sources = append(sources, source)
			}
		}
		if len(sources) > 0 && pod.Spec.NodeName != "" {
			return fmt.Sprintf("pod %s has not started, and needs %s on node %s: see kubectl describe pod %[1]s", pod.Name, strings.Join(sources, ", "), pod.Spec.NodeName)
		}
	}
	return ""
}
