package plan

import (
	"fmt"
	"slices"
	"strings"

	"goosefs/internal/manifest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// A Maker is what has made an object with a name that a runtime uses.
type Maker int

// The makers. The operator neither changes nor deletes an object of ByOthers.
const (
	ByOthers Maker = iota
	ByOperator
	ByFluid
)

const (
	operatorName = "goosefs-operator"
	fluidDriver  = "fuse.csi.fluid.io"
)

// MakerOf tells whether an object was made for a runtime, and by what. Its name proves nothing, and neither do the operator's labels:
// users choose names, and copy labels.
func MakerOf(object, runtime metav1.Object) Maker {
	if volume, ok := object.(*corev1.PersistentVolume); ok {
		return makerOfVolume(volume, runtime)
	}
	controller := metav1.GetControllerOfNoCopy(object)
	switch {
	case controller != nil && controller.UID != runtime.GetUID():
		return ByOthers
	case object.GetLabels()[ManagedBy] != operatorName && hasFluidMarks(object, runtime):
		return ByFluid
	case controller != nil:
		return ByOperator
	}
	return ByOthers
}

// hasFluidMarks recognizes what Fluid's chart installs for a runtime, and the claim that its controller makes.
func hasFluidMarks(object, runtime metav1.Object) bool {
	has, volume := object.GetLabels(), VolumeName(runtime.GetNamespace(), runtime.GetName())
	if claim, ok := object.(*corev1.PersistentVolumeClaim); ok {
		return claim.Spec.StorageClassName != nil && *claim.Spec.StorageClassName == storageClass &&
			(claim.Spec.VolumeName == volume || claim.Spec.VolumeName == "" && has["fluid.io/s-"+volume] == "true")
	}
	return has["app"] == "goosefs" && has["release"] == runtime.GetName() &&
		(has["heritage"] == "Helm" || has[ManagedBy] == "Helm" || has["fluid.io/managed-by"] == "fluid")
}

// makerOfVolume judges by where a volume leads: a cluster-wide object cannot have an owner in a namespace.
func makerOfVolume(volume *corev1.PersistentVolume, runtime metav1.Object) Maker {
	source, claim := volume.Spec.CSI, volume.Spec.ClaimRef
	namespace, name := runtime.GetNamespace(), runtime.GetName()
	if source == nil || claim != nil && (claim.Namespace != namespace || claim.Name != name) {
		return ByOthers
	}
	about := source.VolumeAttributes
	switch source.Driver {
	case driverName:
		if volume.Labels[ManagedBy] == operatorName && about["namespace"] == namespace && about["dataset"] == name && about["path"] == "" {
			return ByOperator
		}
	case fluidDriver:
		ofGooseFS := about["mount_type"] == "" || strings.Contains(about["mount_type"], "goosefs")
		if ofGooseFS && (claim != nil || strings.HasSuffix(about["fluid_path"], "/goosefs/"+namespace+"/"+name+"/"+mountFolder)) {
			return ByFluid
		}
	}
	return ByOthers
}

// MadeBySet says whether a pod or a claim has the labels that a StatefulSet gives to those that it makes, and no other controller.
func MadeBySet(object metav1.Object, set *appsv1.StatefulSet) bool {
	controller := metav1.GetControllerOfNoCopy(object)
	if controller != nil && controller.Name != set.Name && (controller.Kind != "Pod" || !strings.HasPrefix(controller.Name, set.Name+"-")) {
		return false
	}
	return labels.SelectorFromSet(set.Spec.Selector.MatchLabels).Matches(labels.Set(object.GetLabels()))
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

// honoured are the fields that Pods and Placement have, beside those that package manifest reads.
func honoured() []string {
	names := []string{
		"status", "spec.podMetadata", "spec.imagePullSecrets", "spec.volumes", "spec.hadoopConfig", "spec.disablePrometheus", "spec.serviceAccountName",
		"spec.tolerations", "spec.nodeAffinity", "spec.placement", "spec.runtimes", "spec.dataRestoreLocation", "spec.apiGateway.resources",
		"spec.master.volumeClaimTemplates", "spec.worker.volumeClaimTemplates", "spec.fuse.cleanPolicy",
		"spec.fuse.global", // mounts are on any node
	}
	for _, role := range []string{"master", "worker", "fuse"} {
		for _, field := range []string{"podMetadata", "labels", "annotations", "nodeSelector", "tolerations", "affinity", "resources", "priorityClassName", "schedulerName", "volumeMounts", "imagePullSecrets", "serviceAccountName"} {
			names = append(names, "spec."+role+"."+field)
		}
	}
	return names
}

// Ignored are the fields and properties of an object that do nothing here. warnings are those of its manifest.
func Ignored(doc manifest.Document, warnings []manifest.Warning) []string {
	names := slices.DeleteFunc(doc.Unused(), func(name string) bool {
		return slices.Contains(honoured(), name) || strings.HasPrefix(name, "metadata.") || strings.HasSuffix(name, ".volumeType")
	})
	for _, w := range warnings {
		if name, why, _ := strings.Cut(w.Text, ": "); strings.HasPrefix(why, "no such property") {
			names = append(names, name)
		}
	}
	return names
}

// most is how long the text of an event may be.
const most = 1000

// IgnoredText tells people of such fields.
func IgnoredText(names []string) string {
	text := "these fields have no effect: "
	for i, name := range names {
		if len(text)+len(name) > most {
			return text + fmt.Sprintf("and %d more", len(names)-i)
		}
		text += name
		if i < len(names)-1 {
			text += ", "
		}
	}
	return text
}
