package plan

import (
	"fmt"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// PodName is the name that a StatefulSet gives to one of its pods.
func PodName(set *appsv1.StatefulSet, i int) string { return fmt.Sprintf("%s-%d", set.Name, i) }

// ClaimName is the name that a StatefulSet gives to a claim of one of its pods.
func ClaimName(set *appsv1.StatefulSet, template string, i int) string {
	return template + "-" + PodName(set, i)
}

// Resized says whether the claim templates of a StatefulSet change, and only in size, labels or annotations. Kubernetes keeps them
// fixed, but a new StatefulSet can go on with the same pods and claims.
func Resized(old, wanted *appsv1.StatefulSet) bool {
	a, b := old.Spec.VolumeClaimTemplates, wanted.Spec.VolumeClaimTemplates
	rest := func(claim corev1.PersistentVolumeClaim) corev1.PersistentVolumeClaimSpec {
		spec := claim.Spec.DeepCopy()
		delete(spec.Resources.Requests, corev1.ResourceStorage)
		if spec.VolumeMode == nil {
			spec.VolumeMode = new(corev1.PersistentVolumeFilesystem)
		}
		return *spec
	}
	return slices.EqualFunc(a, b, func(a, b corev1.PersistentVolumeClaim) bool {
		return a.Name == b.Name && equality.Semantic.DeepEqual(rest(a), rest(b))
	}) && !slices.EqualFunc(a, b, func(a, b corev1.PersistentVolumeClaim) bool {
		return a.Spec.Resources.Requests.Storage().Equal(*b.Spec.Resources.Requests.Storage()) &&
			maps.Equal(a.Labels, b.Labels) && maps.Equal(a.Annotations, b.Annotations)
	})
}

// TemplateOf is the pod template of a StatefulSet or a DaemonSet, and nil for other objects.
func TemplateOf(object metav1.Object) *corev1.PodTemplateSpec {
	switch o := object.(type) {
	case *appsv1.StatefulSet:
		return &o.Spec.Template
	case *appsv1.DaemonSet:
		return &o.Spec.Template
	}
	return nil
}

// SamplePod is a pod as a StatefulSet or a DaemonSet would make it, for the API server to judge.
func SamplePod(object metav1.Object) *corev1.Pod {
	template := TemplateOf(object).DeepCopy()
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Name, pod.Namespace = object.GetName()+"-dry-run", object.GetNamespace()
	if set, ok := object.(*appsv1.StatefulSet); ok {
		for _, claim := range set.Spec.VolumeClaimTemplates {
			pod.Spec.Volumes = slices.DeleteFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == claim.Name })
			pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: claim.Name, VolumeSource: corev1.VolumeSource{
				PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: ClaimName(set, claim.Name, 0)},
			}})
		}
	}
	return pod
}
