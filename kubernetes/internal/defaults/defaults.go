// Package defaults has what the pods of a runtime get where the user says nothing: priority, resources, and annotations for autoscalers.
package defaults

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// PriorityClass is that of all pods. It has the highest value that users can give to a job, so no job preempts them. It preempts nothing
// itself, so neither a new runtime nor an upgrade costs a job its place.
const PriorityClass = "goosefs"

// A Role is a kind of container.
type Role int

// The roles.
const (
	Master Role = iota
	Worker
	Proxy
	Mount
	// MountOnDemand is scheduled after the job that waits for it, so it has to fit into whatever that job has left of the node.
	MountOnDemand
	Cleaner
)

type row struct {
	requests    corev1.ResourceList
	limits      corev1.ResourceList // only where a ResourceQuota demands limits
	annotations map[string]string
}

func (r Role) row() row {
	// Small requests make a node look idle, but moving a master or a worker costs its journal or its cache.
	keepsNode := map[string]string{"cluster-autoscaler.kubernetes.io/safe-to-evict": "false", "karpenter.sh/do-not-disrupt": "true"}
	// A mount holds no node back, and serves until the last job has ended. Karpenter spares it because it tolerates all taints.
	staysLast := map[string]string{"cluster-autoscaler.kubernetes.io/enable-ds-eviction": "false"}
	return map[Role]row{
		Master:        {list("20m", "64Mi"), list("500m", "512Mi"), keepsNode},
		Worker:        {list("20m", "64Mi"), list("500m", "512Mi"), keepsNode},
		Proxy:         {list("10m", "32Mi"), list("500m", "256Mi"), nil},
		Mount:         {list("10m", "32Mi"), list("500m", "512Mi"), staysLast},
		MountOnDemand: {list("0", "1Mi"), list("500m", "512Mi"), staysLast},
		Cleaner:       {list("0", "1Mi"), list("500m", "256Mi"), nil},
	}[r]
}

func list(cpu, memory string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(cpu), corev1.ResourceMemory: resource.MustParse(memory)}
}

// Annotations returns those of the role's pods.
func (r Role) Annotations() map[string]string { return r.row().annotations }
