package operator

// Releases 0.6 and 0.7 gave no defaults to a runtime that began under release 0.5 or earlier, and stored that in the hash of its pods' spec.
// Now all runtimes have the defaults, so the hash differs, and the StatefulSets replace such pods as after an edit. But a single master
// with its journal in the pod would lose the namespace. It keeps its hash and its pod, and gets the defaults with its next pod.

import (
	"goosefs/kubernetes/internal/rollout"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// isOldMaster reports whether a master's pod has the journal, and that hash of the spec as it is now. One of release 0.5 has no hash.
func isOldMaster(pod *corev1.Pod, runtime client.Object, c plan.Cluster) bool {
	c.OldMaster = true
	objects, err := c.Processes() // the caller reports the error
	if err != nil || c.Durable != nil {
		return false
	}
	spec, known := pod.Annotations[rollout.SpecAnnotation]
	return !known || spec == templateOf(objects, runtime, "master").Annotations[rollout.SpecAnnotation]
}
