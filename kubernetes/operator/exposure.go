package operator

import (
	"context"
	"net"
	"slices"
	"strconv"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// exposure looks at the pods of a runtime, and asks its masters what is pending: nil if they do not answer.
func (o *Operator) exposure(ctx context.Context, runtime client.Object) (e plan.Exposure, left *goosefs.MountBacklog, err error) {
	e.Deleted, e.Discard = !runtime.GetDeletionTimestamp().IsZero(), runtime.GetAnnotations()[discardPending] == "true"
	pods, err := o.podsOf(ctx, runtime)
	if err != nil {
		return e, nil, err
	}
	e.Masters, e.Workers = pods["master"], pods["worker"]
	var set appsv1.StatefulSet
	if err := o.Get(ctx, client.ObjectKeyFromObject(setOf(runtime, "-master")), &set); client.IgnoreNotFound(err) != nil {
		return e, nil, err
	}
	if e.Size = len(e.Masters); set.Spec.Replicas != nil {
		e.Size = int(*set.Spec.Replicas)
	}
	var namespace corev1.Namespace // after the pods: if they go with it, that shows
	if err := o.Fresh.Get(ctx, client.ObjectKey{Name: runtime.GetNamespace()}, &namespace); client.IgnoreNotFound(err) != nil {
		return e, nil, err
	}
	e.Ending = !namespace.DeletionTimestamp.IsZero()

	s, err := o.sessionAt(runtime, e.Masters)
	if s == nil {
		return e, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*answerWithin)
	defer cancel()
	if left = backlog(ctx, s.fs, e.Deleted || e.Ending); left == nil {
		return e, nil, nil
	}
	e.Backlog = &plan.Backlog{Changes: left.Changes, Bytes: left.Bytes, Stuck: left.Parked > 0 || left.Failing > 0 || left.Stopped}
	if e.Size > 1 {
		state, _ := s.fs.Cluster(ctx) // without an answer none counts as a voter
		for _, m := range state.Masters {
			if !m.Learner {
				e.Voters++
			}
		}
	}
	return e, left, nil
}

// backlog is what is pending now, or nil if the masters do not tell. With hurry they start it.
func backlog(ctx context.Context, masters *goosefs.FS, hurry bool) *goosefs.MountBacklog {
	if hurry {
		flushing, cancel := context.WithCancel(ctx)
		defer cancel()
		var total *goosefs.MountBacklog
		err := masters.Flush(flushing, "/", func(left goosefs.Backlog) {
			total = new(left.Total())
			cancel()
		})
		if err != nil {
			return total
		}
	}
	left, err := masters.Backlog(ctx, "/", 0) // a flush leaves out what came after it began
	if err != nil {
		return nil
	}
	return new(left.Total())
}

// podsOf lists the pods that the runtime's StatefulSets and its DaemonSet have made, by master, worker and fuse.
func (o *Operator) podsOf(ctx context.Context, runtime client.Object) (map[string][]corev1.Pod, error) {
	var all corev1.PodList
	err := o.Fresh.List(ctx, &all, client.InNamespace(runtime.GetNamespace()), client.MatchingLabels{"app": "goosefs", "release": runtime.GetName(), plan.ManagedBy: owner})
	pods := map[string][]corev1.Pod{}
	for _, role := range []string{"master", "worker", "fuse"} {
		for _, p := range all.Items {
			if maker := metav1.GetControllerOfNoCopy(&p); maker != nil && maker.Name == runtime.GetName()+"-"+role {
				pods[role] = append(pods[role], p)
			}
		}
	}
	return pods, err
}

func podsKey(namespace, name string) string { return namespace + "/" + name + "/pods" }

// sessionAt is a client of the masters that run, or nil if none does. It needs neither their services, which go early when a namespace is
// deleted, nor a valid spec.
func (o *Operator) sessionAt(runtime client.Object, masters []corev1.Pod) (*session, error) {
	var addresses []string
	for _, p := range masters {
		for _, c := range p.Spec.Containers {
			for _, port := range c.Ports {
				if port.Name == "rpc" && p.Status.Phase == corev1.PodRunning && p.Status.PodIP != "" {
					addresses = append(addresses, net.JoinHostPort(p.Status.PodIP, strconv.Itoa(int(port.ContainerPort))))
				}
			}
		}
	}
	if len(addresses) == 0 {
		return nil, nil
	}
	slices.Sort(addresses)
	return o.sessions.of(podsKey(runtime.GetNamespace(), runtime.GetName()), o.networkOf(runtime), addresses)
}
