package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/internal/prestop"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// holdsNote has the [plan.Holds] of a writable runtime. Only such runtimes are guarded.
const holdsNote = "goosefs.io/holds"

func holdsOf(runtime client.Object) (h plan.Holds, guarded bool) {
	return h, json.Unmarshal([]byte(runtime.GetAnnotations()[holdsNote]), &h) == nil
}

func (a *api) annotate(ctx context.Context, runtime client.Object, name, value string) error {
	if runtime.GetAnnotations()[name] == value {
		return nil
	}
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"annotations":{%q:%q}}}`, runtime.GetUID(), name, value)
	return a.Patch(ctx, runtime, client.RawPatch("application/merge-patch+json", patch))
}

func (pc *pendingChanges) noteHolds(ctx context.Context, runtime client.Object, h plan.Holds) error {
	text, _ := json.Marshal(h) // booleans cannot fail
	return pc.annotate(ctx, runtime, holdsNote, string(text))
}

// protect gives a cluster what keeps its acknowledged files: its record, its isolation, its holds, and what is durable.
func (rs *runtimes) protect(ctx context.Context, runtime *unstructured.Unstructured, c *plan.Cluster) error {
	record, runs, err := rs.recall(ctx, runtime)
	if err != nil {
		return err
	}
	c.BetaBudgets, c.Record, c.Durable = rs.betaBudgets(), record, record.Durable
	if err := rs.isolate(ctx, runtime, c, runs); err != nil {
		return err
	}
	switch {
	case !runs && c.Writable():
		c.Durable, err = rs.chooseDurable(ctx)
	case runs && c.Durable == nil: // the record may have gone with an earlier installation
		var masters client.Object
		if masters, err = rs.findIfOwn(ctx, runtime, setOf(runtime, "-master")); masters != nil {
			c.Durable = plan.DurableOf(masters.(*appsv1.StatefulSet))
		}
	}
	var guarded bool
	if c.Holds, guarded = holdsOf(runtime); err != nil || guarded || !c.Writable() {
		return err
	}
	c.Holds = plan.Holds{MasterUpdate: runs, WorkerUpdate: runs} // no pod of an earlier operator goes before its masters were asked
	return rs.pending.noteHolds(ctx, runtime, c.Holds)
}

// holdsChanged says whether the guard has set other holds than those with which a round has begun. Such a round must not write a budget:
// it would open one that the guard has just closed.
func (ap *applier) holdsChanged(ctx context.Context, runtime client.Object) (bool, error) {
	now := object("GooseFSRuntime")
	err := ap.Fresh.Get(ctx, client.ObjectKeyFromObject(runtime), now)
	return now.GetAnnotations()[holdsNote] != runtime.GetAnnotations()[holdsNote], err
}

// betaBudgets says whether Kubernetes is older than 1.21.
func (a *api) betaBudgets() bool {
	budgets := schema.GroupKind{Group: "policy", Kind: "PodDisruptionBudget"}
	if _, err := a.RESTMapper().RESTMapping(budgets, "v1"); !meta.IsNoMatchError(err) {
		return false
	}
	_, err := a.RESTMapper().RESTMapping(budgets, "v1beta1")
	return err == nil
}

func setOf(runtime client.Object, suffix string) *appsv1.StatefulSet {
	return &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: runtime.GetNamespace(), Name: runtime.GetName() + suffix}}
}

// guard follows the pending changes of writable clusters. It has rounds of its own: they are short, and go on while an edit is refused.
type guard struct {
	*api
	events   *events
	sessions *sessions
	pending  *pendingChanges
	release  func(ctx context.Context, address, uid string) error // see [prestop.Release]
}

// Reconcile sets the holds of one cluster, and lets deleted masters go that are not needed.
func (g *guard) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	runtime := object("GooseFSRuntime")
	if err := g.Get(ctx, r.NamespacedName, runtime); err != nil {
		if client.IgnoreNotFound(err) == nil {
			g.sessions.forget(podsKey(r.Namespace, r.Name))
		}
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if _, guarded := holdsOf(runtime); !guarded {
		return ctrl.Result{}, nil
	}
	if err := g.round(ctx, runtime); err != nil { // no back-off: a hold must not come late
		ctrl.LoggerFrom(ctx).Error(err, "cannot follow the pending changes")
	}
	return ctrl.Result{RequeueAfter: soon}, nil
}

func (g *guard) round(ctx context.Context, runtime *unstructured.Unstructured) error {
	e, left, err := g.pending.exposure(ctx, runtime)
	if err != nil {
		return err
	}
	last, _ := holdsOf(runtime)
	holds := plan.NextHolds(last, e)
	if err := g.pending.noteHolds(ctx, runtime, holds); err != nil { // before the last master goes: it is all that a removal can know then
		return err
	}
	err = g.releaseMasters(ctx, e)
	switch {
	case e.Deleted:
		return err
	case e.Ending && holds.Pending && !e.Discard: // Kubernetes may delete the runtime only when the pods are gone
		return errors.Join(err, g.pending.tellWait(ctx, runtime, left))
	case e.Ending:
		return err
	}
	if holds.Pending && (holds.MasterEviction || holds.WorkerEviction || holds.MasterUpdate || holds.WorkerUpdate) && (left == nil || e.Backlog.Stuck) {
		g.events.warn(runtime, "Held", "pods with the only copy of pending changes are not evicted or updated: %s; %s", stuckBy(left), discardHint(runtime))
	}
	if holds != last {
		err = errors.Join(err, g.putBudgets(ctx, runtime, holds))
	}
	return errors.Join(err, g.tendJournals(ctx, runtime, e))
}

// putBudgets changes the budgets that are there.
func (g *guard) putBudgets(ctx context.Context, runtime *unstructured.Unstructured, holds plan.Holds) error {
	c := plan.Cluster{Holds: holds, BetaBudgets: g.betaBudgets(), Owner: *metav1.NewControllerRef(runtime, runtime.GroupVersionKind())}
	c.Runtime.Name, c.Runtime.Namespace = runtime.GetName(), runtime.GetNamespace()
	for _, budget := range c.Budgets() {
		there, err := g.findIfOwn(ctx, runtime, budget)
		if there != nil {
			err = g.apply(ctx, there, budget)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// releaseMasters ends the wait of deleted masters that may stop.
func (g *guard) releaseMasters(ctx context.Context, e plan.Exposure) error {
	for _, pod := range e.Masters {
		if pod.DeletionTimestamp.IsZero() || pod.Status.PodIP == "" {
			continue
		}
		var node corev1.Node
		if err := g.Fresh.Get(ctx, client.ObjectKey{Name: pod.Spec.NodeName}, &node); client.IgnoreNotFound(err) != nil {
			return err
		}
		if e.MayStop(&pod, node.Spec.Unschedulable, time.Now()) {
			within, cancel := context.WithTimeout(ctx, time.Second)
			_ = g.release(within, net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(prestop.Port)), string(pod.UID)) // it may not wait yet, or any more
			cancel()
		}
	}
	return nil
}

// pendingChanges asks masters for the changes that are not stored yet, and tells people what waits for them.
type pendingChanges struct {
	*api
	events   *events
	sessions *sessions
}

// exposure looks at the pods of a runtime, and asks its masters what is pending: nil if they do not answer.
func (pc *pendingChanges) exposure(ctx context.Context, runtime client.Object) (e plan.Exposure, left *goosefs.MountBacklog, err error) {
	e.Deleted, e.Discard = !runtime.GetDeletionTimestamp().IsZero(), runtime.GetAnnotations()[discardPending] == "true"
	pods, err := pc.podsOf(ctx, runtime)
	if err != nil {
		return e, nil, err
	}
	e.Masters, e.Workers = pods["master"], pods["worker"]
	var set appsv1.StatefulSet
	if err := pc.Get(ctx, client.ObjectKeyFromObject(setOf(runtime, "-master")), &set); client.IgnoreNotFound(err) != nil {
		return e, nil, err
	}
	if e.Size = len(e.Masters); set.Spec.Replicas != nil {
		e.Size = int(*set.Spec.Replicas)
	}
	var namespace corev1.Namespace // after the pods: if they go with it, that shows
	if err := pc.Fresh.Get(ctx, client.ObjectKey{Name: runtime.GetNamespace()}, &namespace); client.IgnoreNotFound(err) != nil {
		return e, nil, err
	}
	e.Ending = !namespace.DeletionTimestamp.IsZero()

	s, err := pc.sessions.at(runtime, e.Masters)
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
func (a *api) podsOf(ctx context.Context, runtime client.Object) (map[string][]corev1.Pod, error) {
	var all corev1.PodList
	err := a.Fresh.List(ctx, &all, client.InNamespace(runtime.GetNamespace()), client.MatchingLabels{"app": "goosefs", "release": runtime.GetName(), plan.ManagedBy: owner})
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

// at is a client of the masters that run, or nil if none does. It needs neither their services, which go early when a namespace is
// deleted, nor a valid spec.
func (s *sessions) at(runtime client.Object, masters []corev1.Pod) (*session, error) {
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
	return s.of(podsKey(runtime.GetNamespace(), runtime.GetName()), s.networkOf(runtime), addresses)
}
