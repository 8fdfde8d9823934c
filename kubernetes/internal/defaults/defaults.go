// Package defaults has what the pods of a runtime get where the user says nothing: priority, resources, and annotations for autoscalers.
package defaults

import (
	"goosefs/kubernetes/internal/demand"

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

const (
	policyAnnotation = "goosefs.io/clean-policy"
	// Without completeAnnotation, the operator of release 0.7 would take the defaults from a runtime again, and replace its pods.
	completeAnnotation = "goosefs.io/defaults"
)

// MountAnnotations returns the annotations of a DaemonSet whose mounts follow a policy.
func MountAnnotations(policy demand.Policy) map[string]string {
	annotations := map[string]string{completeAnnotation: "true"}
	if policy != demand.Everywhere {
		annotations[policyAnnotation] = string(policy)
	}
	return annotations
}

// PolicyOf returns the policy that the mounts of a DaemonSet follow.
func PolicyOf(annotations map[string]string) demand.Policy {
	return demand.Policy(annotations[policyAnnotation])
}

// An Environment is what the defaults have to fit into.
type Environment struct {
	HasPriorityClass bool // [PriorityClass] exists
	Ranges           []corev1.LimitRange
	Quotas           []corev1.ResourceQuota
}

// Priority returns the priority class of a pod.
func (e Environment) Priority(given string) string {
	if given == "" && e.HasPriorityClass {
		return PriorityClass
	}
	return given
}

// Resources returns those of a container. The user's win, then those of a LimitRange, then the table's.
//
// tiers are the bytes that it caches in memory. As in Fluid, a memory limit is meant for the process alone, so they are added to it, and to
// a request that the user has not written. room is how many of them fit below the maximum of a LimitRange.
func (e Environment) Resources(role Role, given corev1.ResourceRequirements, tiers int64) (r corev1.ResourceRequirements, room int64) {
	r = *given.DeepCopy()
	e.fill(&r, role, corev1.ResourceCPU, 0)
	room = e.fill(&r, role, corev1.ResourceMemory, tiers)
	return r, room
}

// fill decides the request and the limit of one resource. It writes only what Kubernetes would not fill in the same way.
func (e Environment) fill(r *corev1.ResourceRequirements, role Role, name corev1.ResourceName, tiers int64) (room int64) {
	request, ownRequest := r.Requests[name]
	limit, ownLimit := r.Limits[name]
	rangeRequest, rangeLimit, most := e.rangeOf(name)
	tableRequest, tableLimit := false, false
	switch {
	case ownRequest:
	case ownLimit:
		request = limit
	case !rangeRequest.IsZero():
		request = rangeRequest
	default:
		request, tableRequest = role.row().requests[name], true
	}
	switch {
	case ownLimit:
	case !rangeLimit.IsZero():
		limit = rangeLimit
	case e.demandsLimit(name):
		if limit, tableLimit = role.row().limits[name], true; limit.Cmp(request) < 0 {
			limit = request
		}
	}

	room = tiers
	if tiers > 0 && !most.IsZero() && limit.Cmp(most) <= 0 && limit.Value()+tiers > most.Value() {
		process := min(limit.Value(), most.Value()/2)
		room = min(tiers, most.Value()-process)
		limit = *resource.NewQuantity(most.Value()-room, resource.BinarySI)
		if !ownRequest && request.Cmp(limit) > 0 {
			request = limit
		}
	}
	if tableLimit || room > 0 && !limit.IsZero() {
		put(&r.Limits, name, limit, room)
	}
	if !ownRequest && (tableRequest || room > 0) {
		put(&r.Requests, name, request, room)
	}
	return room
}

func put(list *corev1.ResourceList, name corev1.ResourceName, amount resource.Quantity, bytes int64) {
	if *list == nil {
		*list = corev1.ResourceList{}
	}
	if bytes > 0 {
		amount = *resource.NewQuantity(amount.Value()+bytes, resource.BinarySI)
	}
	(*list)[name] = amount
}

// rangeOf returns what the LimitRanges give to a container that names nothing, and the lowest maximum. Zero means none.
func (e Environment) rangeOf(name corev1.ResourceName) (request, limit, most resource.Quantity) {
	for _, r := range e.Ranges {
		for _, item := range r.Spec.Limits {
			if q, set := item.Max[name]; set && (most.IsZero() || q.Cmp(most) < 0) {
				most = q
			}
			if q, set := item.DefaultRequest[name]; set && request.IsZero() {
				request = q
			}
			if q, set := item.Default[name]; set && limit.IsZero() {
				limit = q
			}
		}
	}
	return request, limit, most
}

// demandsLimit reports whether a ResourceQuota refuses pods without a limit for a resource.
func (e Environment) demandsLimit(name corev1.ResourceName) bool {
	for _, quota := range e.Quotas {
		if _, counted := quota.Spec.Hard["limits."+name]; counted {
			return true
		}
	}
	return false
}
