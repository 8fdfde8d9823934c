package plan

import (
	"maps"
	"slices"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/backupfile"
	"goosefs/kubernetes/internal/podtask"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// restoreProperty is what goosefs master --restore sets. Only masters that found a cluster read the file.
const restoreProperty = "goosefs.master.journal.init.from.backup"

// restoreProperties name the backup until the masters have served, so that a later loss of all journals does not bring old changes back. A
// single master with its journal in the pod begins with the backup in each pod, as in Fluid.
func (c Cluster) restoreProperties() map[string]string {
	if c.Restore == nil || len(c.Record.Journal) > 0 && !c.RestartEmptiesJournal() {
		return nil
	}
	return map[string]string{restoreProperty: c.Restore.Path()}
}

func (c Cluster) restoreVolumes() []corev1.Volume {
	if c.Restore == nil {
		return nil
	}
	volume, _ := c.Restore.Volume(true)
	return []corev1.Volume{volume}
}

// withRestore is the cluster as its masters are made of it: with the volume that has the backup.
func (c Cluster) withRestore() Cluster {
	if c.Restore == nil {
		return c
	}
	volume, mount := c.Restore.Volume(true)
	volumes := slices.Concat(c.Native.Volumes, c.Pods.Volumes)
	if i := slices.IndexFunc(volumes, func(v corev1.Volume) bool {
		return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == c.Restore.Claim
	}); i >= 0 { // a pod that names a claim twice may never start
		mount.Name = volumes[i].Name
	} else {
		c.Pods.Volumes = append(slices.Clip(c.Pods.Volumes), volume)
	}
	c.Pods.Master.VolumeMounts = append(slices.Clip(c.Pods.Master.VolumeMounts), mount)
	if c.Restore.Node != "" {
		c.Pods.Master.NodeSelector = merged(c.Pods.Master.NodeSelector, map[string]string{corev1.LabelHostname: c.Restore.Node})
	}
	return c
}

// BackupPod writes a backup of the cluster to a location, and ends. It runs where masters may, and as root unless runAs says otherwise.
func (c Cluster) BackupPod(name string, to backupfile.Location, runAs *corev1.SecurityContext, owner metav1.OwnerReference) (*corev1.Pod, error) {
	volume, mount := to.Volume(false)
	c.Pods.Volumes, c.Pods.Meta = []corev1.Volume{volume}, Meta{}
	if err := c.CheckHostPaths(); err != nil {
		return nil, err
	}
	of := Pod{NodeSelector: maps.Clone(c.Pods.Master.NodeSelector), Tolerations: c.Pods.Master.Tolerations, Pull: c.Pods.Master.Pull}
	container := corev1.Container{
		Command: []string{"goosefs", "fsadmin", "backup", "--output", to.Path()}, VolumeMounts: []corev1.VolumeMount{mount},
		SecurityContext: runAs, TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
	}
	if runAs == nil { // only the file's owner can read it, and masters are to restore it
		container.Command = podtask.Task{Write: &podtask.Write{Command: container.Command, File: to.Path(), User: user}}.CommandLine()
		container.SecurityContext = &corev1.SecurityContext{RunAsUser: new(int64(0)), RunAsGroup: new(int64(0))}
	}
	spec := c.template(roleFuse, of, manifest.Process{}, "", container).Spec // the mounts' certificate is a superuser's
	spec.Containers[0].Name, spec.RestartPolicy, spec.NodeName = "backup", corev1.RestartPolicyNever, to.Node
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name: name, Namespace: c.namespace(), OwnerReferences: []metav1.OwnerReference{owner},
			Labels: map[string]string{"role": "goosefs-backup", ManagedBy: operatorName},
		},
		Spec: spec,
	}, nil
}
