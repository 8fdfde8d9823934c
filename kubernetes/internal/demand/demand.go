// Package demand decides which nodes have the mount of a dataset whose runtime sets spec.fuse.cleanPolicy.
//
// As in Fluid, a node gets the mount when a pod there needs it, and the policy says when it goes again. The mounts' DaemonSet selects nodes
// by a label, so the operator only sets and removes labels.
package demand

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// A Policy says when a mount that no pod uses is removed.
type Policy string

// The policies.
const (
	Everywhere       Policy = "" // every node has the mount, whether or not a pod uses it
	OnDemand         Policy = "OnDemand"
	OnFuseChanged    Policy = "OnFuseChanged" // if its pod is outdated
	OnRuntimeDeleted Policy = "OnRuntimeDeleted"
)

// Check refuses an unknown policy.
func (p Policy) Check() error {
	if slices.Contains([]Policy{Everywhere, OnDemand, OnFuseChanged, OnRuntimeDeleted}, p) {
		return nil
	}
	return fmt.Errorf("spec.fuse.cleanPolicy: %s: write %s, %s or %s, or leave it out for a mount on every node", p, OnDemand, OnFuseChanged, OnRuntimeDeleted)
}

// Linger is how long an unused mount stays. The containers of a pod that was deleted by force may still run, and the next job may follow.
const Linger = 15 * time.Second

// Nodes are sets of nodes, by name.
type Nodes struct {
	Labeled  map[string]bool
	Used     map[string]bool // by pods
	Outdated map[string]bool // their mount's pod is of an earlier template
}

// Idle says since when the mount of a node could have been removed.
type Idle map[string]time.Time

// Next returns the nodes that get the label and those that lose it, and the idle times for the next call.
func (p Policy) Next(nodes Nodes, before Idle, now time.Time) (add, remove []string, idle Idle) {
	for node := range nodes.Used {
		if !nodes.Labeled[node] {
			add = append(add, node)
		}
	}
	idle = Idle{}
	for node := range nodes.Labeled {
		if nodes.Used[node] || p != OnDemand && (p != OnFuseChanged || !nodes.Outdated[node]) {
			continue
		}
		since, known := before[node]
		if !known {
			since = now
		}
		if idle[node] = since; now.Sub(since) >= Linger {
			remove = append(remove, node)
		}
	}
	return add, remove, idle
}

// Needs reports whether a pod needs its volumes. One that is being deleted still does: it may be writing its last checkpoint.
func Needs(pod *corev1.Pod) bool {
	return pod.Spec.NodeName != "" && pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed
}

// ClaimOf returns the name of the claim of a pod's volume, or "".
func ClaimOf(pod *corev1.Pod, v corev1.Volume) string {
	switch {
	case v.PersistentVolumeClaim != nil:
		return v.PersistentVolumeClaim.ClaimName
	case v.Ephemeral != nil:
		return pod.Name + "-" + v.Name
	}
	return ""
}

// DriverApp is the label app of the driver's pods.
const DriverApp = "goosefs-csi"

// Slim is the transform of the operator's cache of pods, which has all pods of the cluster. It keeps only what says who uses a
// dataset, and what the drivers have been granted.
func Slim(object any) (any, error) {
	pod, ok := object.(*corev1.Pod)
	if !ok {
		return object, nil
	}
	slim := &corev1.Pod{}
	slim.Namespace, slim.Name, slim.UID, slim.ResourceVersion, slim.CreationTimestamp = pod.Namespace, pod.Name, pod.UID, pod.ResourceVersion, pod.CreationTimestamp
	slim.Spec.NodeName, slim.Status.Phase = pod.Spec.NodeName, pod.Status.Phase
	slim.Spec.HostUsers = pod.Spec.HostUsers
	if pod.Labels["app"] == DriverApp {
		slim.Labels, slim.Annotations = pod.Labels, pod.Annotations
	}
	for _, v := range pod.Spec.Volumes {
		if ClaimOf(pod, v) != "" || v.CSI != nil {
			slim.Spec.Volumes = append(slim.Spec.Volumes, v)
		}
	}
	return slim, nil
}
