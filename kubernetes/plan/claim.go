package plan

import (
	"fmt"
	"path"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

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
