package plan

import (
	"path"
	"slices"

	"goosefs/kubernetes/internal/podtask"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Writable says whether pods can write to the dataset.
func (c Cluster) Writable() bool {
	return !c.Dataset.ReadOnly() || slices.Contains(c.Runtime.Fuse.MountOptions(), "rw")
}

// Durable is what a writable cluster gets at its first start, and keeps: a journal on claims, and two copies of written data.
type Durable struct {
	OnNodes bool `json:"onNodes,omitempty"` // the claims are of [JournalClass], not of the default class
}

// DurableAmong chooses the default class for journals, if there is one that makes volumes of their own.
func DurableAmong(classes []storagev1.StorageClass) *Durable {
	return &Durable{OnNodes: !slices.ContainsFunc(classes, func(class storagev1.StorageClass) bool {
		standard := class.Annotations["storageclass.kubernetes.io/is-default-class"] == "true" || class.Annotations["storageclass.beta.kubernetes.io/is-default-class"] == "true"
		return standard && class.Provisioner != Provisioner && class.Provisioner != "kubernetes.io/no-provisioner"
	})}
}

// DurableOf is what the masters' StatefulSet shows that its cluster has got; nil: nothing.
func DurableOf(masters *appsv1.StatefulSet) *Durable {
	for _, claim := range masters.Spec.VolumeClaimTemplates {
		if claim.Annotations[journalOf] != "" {
			return &Durable{OnNodes: claim.Spec.StorageClassName != nil}
		}
	}
	return nil
}

const (
	journalName = "goosefs-journal" // of the masters' volume
	// journalOf has the UID of the runtime on the claims that the operator has chosen for its journals.
	journalOf = "goosefs.io/journal-of"
)

// journalClaims are the claim templates of the masters: those of the runtime, or else the operator's.
func (c Cluster) journalClaims() []corev1.PersistentVolumeClaim {
	if len(c.Pods.Master.Claims) > 0 || c.Durable == nil {
		return c.Pods.Master.Claims
	}
	claim := corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Name: journalName, Annotations: map[string]string{journalOf: string(c.Owner.UID)}},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("10Gi")}},
		},
	}
	if c.Durable.OnNodes {
		claim.Spec.StorageClassName = new(JournalClass)
	}
	return []corev1.PersistentVolumeClaim{claim}
}

// ownJournal gives a node's folder to the master's user, which fsGroup does not do.
func (c Cluster) ownJournal(pod *corev1.PodSpec) {
	if len(c.Pods.Master.Claims) > 0 || c.Durable == nil || !c.Durable.OnNodes {
		return
	}
	master := pod.Containers[0]
	pod.InitContainers = append(pod.InitContainers, corev1.Container{
		Name: "own-folder", Image: master.Image, ImagePullPolicy: master.ImagePullPolicy, Resources: master.Resources,
		Command:         podtask.Task{Own: &podtask.Own{Folder: workFolder, User: user, Private: true}}.CommandLine(),
		VolumeMounts:    []corev1.VolumeMount{{Name: journalName, MountPath: workFolder}},
		SecurityContext: &corev1.SecurityContext{RunAsUser: new(int64(0)), RunAsNonRoot: new(false)},
	})
}

// copies are the properties for a second copy of written data while there is a worker for it. They equal the defaults, but are
// part of the hash in running pods, which would be replaced without them. A runtime that names the number of copies gets just that.
func (c Cluster) copies() map[string]string {
	const durable = "goosefs.user.file.replication.durable"
	if c.Durable == nil || merged(c.Runtime.Properties, c.Runtime.Fuse.Properties, c.Runtime.Master.Properties)[durable] != "" {
		return nil
	}
	return map[string]string{durable: "2", durable + ".min": "1"}
}

// Folders of a writable cluster below its folder in [spoolOnNodes].
const (
	journalsFolder = "journals"
	draftsFolder   = "drafts"
)

// addDrafts has the mount keep the files that programs are writing on the node, where its next pod goes on with them.
func (c Cluster) addDrafts(container *corev1.Container, volumes []corev1.Volume) []corev1.Volume {
	if !c.Writable() {
		return volumes
	}
	const name, at = "goosefs-drafts", "/var/lib/goosefs-drafts"
	container.Env = append(container.Env, corev1.EnvVar{Name: "GOOSEFS_FUSE_DRAFTS_FOLDER", Value: at})
	container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: at})
	return append(volumes, folderOnNode(name, path.Join(c.cacheFolder(spoolOnNodes), draftsFolder)))
}
