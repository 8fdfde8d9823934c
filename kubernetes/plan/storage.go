package plan

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/podtask"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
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

// spoolOnNodes is where workers whose tiers are all in memory keep written data until it is persisted. It outlives the pod and a restart
// of the node. Journals and the drafts of mounts are there for the same reason.
const spoolOnNodes = "/var/lib/goosefs"

// needsSpool says whether workers have no disk: all tiers are in memory, and the work folder, which lies on the last, is not on a claim.
func (c Cluster) needsSpool() bool {
	folders := 0
	for _, l := range c.Runtime.Levels {
		if l.MediumType != "MEM" {
			return false
		}
		folders += len(l.Paths)
	}
	return len(c.Pods.Worker.Claims) < folders
}

// addSpool mounts a folder of the node at the default of goosefs.worker.spool.folder, if one is needed.
func (c Cluster) addSpool(container *corev1.Container, volumes []corev1.Volume) []corev1.Volume {
	if !c.needsSpool() {
		return volumes
	}
	container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: "spool", MountPath: workFolder + "/worker/spool", SubPathExpr: "$(POD)/spool"})
	return append(volumes, folderOnNode("spool", c.cacheFolder(spoolOnNodes)))
}

// eachInMemory calls do with the quota of each folder that counts as memory of the worker's container: those of MEM tiers, and of any tier
// below /dev/shm. A claim is a disk, whatever its tier is called.
func (c Cluster) eachInMemory(levels []manifest.Level, do func(quota *int64)) {
	claims := len(c.Pods.Worker.Claims)
	for _, l := range levels {
		for i, folder := range l.Paths {
			_, shared := below("/dev/shm", folder)
			if claims--; claims < 0 && (l.MediumType == "MEM" || shared && !c.onEmptyDir(l.MediumType)) {
				do(&l.Quotas[i])
			}
		}
	}
}

// memoryTiers is how many bytes a worker is asked to cache in memory.
func (c Cluster) memoryTiers() (bytes int64) {
	c.eachInMemory(c.Runtime.Levels, func(quota *int64) { bytes += *quota })
	return bytes
}

// fittedLevels are the tiers, with lower quotas in memory if a LimitRange has no room for them.
func (c Cluster) fittedLevels() []manifest.Level {
	wanted := c.memoryTiers()
	_, room := c.Environment.Resources(defaults.Worker, c.Pods.Worker.Resources, wanted)
	if room == wanted {
		return c.Runtime.Levels
	}
	levels := slices.Clone(c.Runtime.Levels)
	for i := range levels {
		levels[i].Quotas = slices.Clone(levels[i].Quotas)
	}
	c.eachInMemory(levels, func(quota *int64) { *quota = int64(float64(*quota) / float64(wanted) * float64(room)) })
	return levels
}

// WritersWithoutGroup are the users other than root who may try to write to a claim of a pod that has no fsGroup. -1 stands for the user
// of an image that must not be root.
func WritersWithoutGroup(pod *corev1.Pod, v corev1.Volume, claim *corev1.PersistentVolumeClaim) (users []int64) {
	all := cmp.Or(pod.Spec.SecurityContext, &corev1.PodSecurityContext{})
	writable := slices.ContainsFunc(claim.Spec.AccessModes, func(mode corev1.PersistentVolumeAccessMode) bool { return mode != corev1.ReadOnlyMany })
	if all.FSGroup != nil || v.PersistentVolumeClaim.ReadOnly || !writable {
		return nil
	}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		if !slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == v.Name && !m.ReadOnly }) {
			continue
		}
		own := cmp.Or(c.SecurityContext, &corev1.SecurityContext{})
		switch user := cmp.Or(own.RunAsUser, all.RunAsUser); {
		case user != nil && *user != 0:
			users = append(users, *user)
		case user == nil && *cmp.Or(own.RunAsNonRoot, all.RunAsNonRoot, new(false)):
			users = append(users, -1)
		}
	}
	return users
}

// Provisioner is what StorageClasses name to get a folder of a dataset for each claim.
const Provisioner = driverName

// Parameters of such a StorageClass.
const (
	classDataset   = "dataset"
	classNamespace = "namespace" // of the dataset
	classPath      = "path"      // the folder of the dataset in which those of claims are
)

const (
	provisionedBy = "pv.kubernetes.io/provisioned-by"
	provisionerOf = "volume.kubernetes.io/storage-provisioner"
)

// A Folder is one that belongs to a claim.
type Folder struct {
	Dataset, Namespace string // whose folder it is
	Path               string
	Quota              int64 // bytes
}

// Wants says whether Kubernetes waits for a volume for a claim, and for this operator to make it.
func Wants(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Spec.VolumeName == "" && claim.DeletionTimestamp.IsZero() && claim.Annotations[provisionerOf] == Provisioner
}

// FolderFor decides which folder a claim gets, and the volume that shows it to pods.
func FolderFor(claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) (Folder, *corev1.PersistentVolume, error) {
	f := Folder{Dataset: class.Parameters[classDataset], Namespace: class.Parameters[classNamespace]}
	for name := range class.Parameters {
		if name != classDataset && name != classNamespace && name != classPath {
			return f, nil, fmt.Errorf("StorageClass %s: no such parameter: %s; there are %s, %s and %s", class.Name, name, classDataset, classNamespace, classPath)
		}
	}
	switch {
	case f.Dataset == "" || f.Namespace == "":
		return f, nil, fmt.Errorf("StorageClass %s: set the parameters %s and %s: in which Dataset claims get their folders", class.Name, classDataset, classNamespace)
	case claim.Spec.VolumeMode != nil && *claim.Spec.VolumeMode == corev1.PersistentVolumeBlock:
		return f, nil, fmt.Errorf("a folder is no block device: take volumeMode: Filesystem")
	}
	size := claim.Spec.Resources.Requests[corev1.ResourceStorage]
	f.Path = path.Join("/", class.Parameters[classPath], folderName(claim.Namespace, claim.Name, claim.UID))
	f.Quota = size.Value()
	name := "pvc-" + string(claim.UID)
	policy := corev1.PersistentVolumeReclaimDelete
	if class.ReclaimPolicy != nil {
		policy = *class.ReclaimPolicy
	}
	return f, &corev1.PersistentVolume{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "PersistentVolume"},
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{provisionedBy: Provisioner}, Labels: map[string]string{ManagedBy: "goosefs-operator"}},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: corev1.ResourceList{corev1.ResourceStorage: size}, AccessModes: claim.Spec.AccessModes, StorageClassName: class.Name,
			PersistentVolumeReclaimPolicy: policy, MountOptions: class.MountOptions,
			ClaimRef: &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID},
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{
				Driver: Provisioner, VolumeHandle: name, VolumeAttributes: map[string]string{"namespace": f.Namespace, "dataset": f.Dataset, "path": f.Path},
			}},
		},
	}, nil
}

func folderName(namespace, claim string, uid types.UID) string {
	return fmt.Sprintf("%s-%s-%.8s", namespace, claim, uid)
}

// ToRemove is the folder of a volume whose claim is gone, if it is to go, too.
func ToRemove(volume *corev1.PersistentVolume) (f Folder, remove bool) {
	source := volume.Spec.CSI
	if source == nil || volume.Annotations[provisionedBy] != Provisioner || volume.Status.Phase != corev1.VolumeReleased ||
		volume.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete || !volume.DeletionTimestamp.IsZero() {
		return f, false
	}
	about := source.VolumeAttributes
	f = Folder{Dataset: about["dataset"], Namespace: about["namespace"], Path: about["path"]}
	claim := volume.Spec.ClaimRef // a copy of such a volume may show a folder that was not made for it
	return f, source.Driver == Provisioner && claim != nil && volume.Name == "pvc-"+string(claim.UID) &&
		path.Base(f.Path) == folderName(claim.Namespace, claim.Name, claim.UID)
}
