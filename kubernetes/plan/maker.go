package plan

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A Maker is what has made an object with a name that a runtime uses.
type Maker int

// The makers. The operator neither changes nor deletes an object of ByOthers.
const (
	ByOthers Maker = iota
	ByOperator
	ByFluid
)

const fluidDriver = "fuse.csi.fluid.io"

// MakerOf tells whether an object was made for a runtime, and by what. Its name proves nothing: users choose names, too.
func MakerOf(object, runtime metav1.Object) Maker {
	labels := object.GetLabels()
	labelled := labels["app"] == "goosefs" && labels["release"] == runtime.GetName()
	owned := slices.ContainsFunc(object.GetOwnerReferences(), func(r metav1.OwnerReference) bool { return r.UID == runtime.GetUID() })
	if (labelled || owned) && labels[ManagedBy] == "goosefs-operator" {
		return ByOperator
	}
	fluids := labelled || owned
	switch o := object.(type) { // these may lead to a user's data, so labels are not enough
	case *corev1.PersistentVolume:
		claim := o.Spec.ClaimRef
		fluids = o.Spec.CSI != nil && o.Spec.CSI.Driver == fluidDriver &&
			(claim == nil || claim.Namespace == runtime.GetNamespace() && claim.Name == runtime.GetName())
	case *corev1.PersistentVolumeClaim:
		fluids = o.Spec.StorageClassName != nil && *o.Spec.StorageClassName == storageClass &&
			o.Spec.VolumeName == VolumeName(runtime.GetNamespace(), runtime.GetName())
	}
	if fluids {
		return ByFluid
	}
	return ByOthers
}

// TakesClaimsAlong says whether deleting an object deletes claims, too.
func TakesClaimsAlong(object metav1.Object) bool {
	set, ok := object.(*appsv1.StatefulSet)
	if !ok || len(set.Spec.VolumeClaimTemplates) == 0 {
		return false
	}
	policy := set.Spec.PersistentVolumeClaimRetentionPolicy
	return policy != nil && policy.WhenDeleted == appsv1.DeletePersistentVolumeClaimRetentionPolicyType
}
