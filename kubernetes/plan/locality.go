package plan

import (
	"slices"

	"goosefs/kubernetes/internal/nodelabel"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// A node has a label for each dataset that is cached there. Pods that use the dataset prefer such nodes.

const preferWeight = 50 // of 100

// CacheLabel is the label of nodes that cache a dataset.
func CacheLabel(namespace, dataset string) string {
	return nodelabel.Cache(types.NamespacedName{Namespace: namespace, Name: dataset})
}

// Prefer has a pod prefer the nodes that cache datasets, given by their labels. It says whether that is new to the pod.
func Prefer(pod *corev1.Pod, labels []string) (changed bool) {
	for _, label := range labels {
		term := corev1.PreferredSchedulingTerm{Weight: preferWeight, Preference: corev1.NodeSelectorTerm{
			MatchExpressions: []corev1.NodeSelectorRequirement{{Key: label, Operator: corev1.NodeSelectorOpExists}},
		}}
		if pod.Spec.Affinity == nil {
			pod.Spec.Affinity = &corev1.Affinity{}
		}
		if pod.Spec.Affinity.NodeAffinity == nil {
			pod.Spec.Affinity.NodeAffinity = &corev1.NodeAffinity{}
		}
		at := &pod.Spec.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution
		if !slices.ContainsFunc(*at, func(t corev1.PreferredSchedulingTerm) bool {
			return slices.ContainsFunc(t.Preference.MatchExpressions, func(r corev1.NodeSelectorRequirement) bool { return r.Key == label })
		}) {
			*at, changed = append(*at, term), true
		}
	}
	return changed
}

// DatasetOf is the dataset that a volume shows.
func DatasetOf(volume *corev1.PersistentVolume) (namespace, dataset string, ok bool) {
	if s := volume.Spec.CSI; s != nil && s.Driver == Provisioner {
		return s.VolumeAttributes["namespace"], s.VolumeAttributes["dataset"], s.VolumeAttributes["dataset"] != ""
	}
	return "", "", false
}
