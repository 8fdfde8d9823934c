package operator

import (
	"context"
	"slices"
	"sync"
	"time"

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/nodelabel"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// mountsOnDemand labels the nodes that need the mount of a dataset: see package demand. It has rounds of its own, so that masters that do
// not answer hold up no pod.
type mountsOnDemand struct {
	*api
	nodes *nodeLabels
	idle  sync.Map // the demand.Idle of a runtime's mounts, by its key
}

// Reconcile labels the nodes for one runtime.
func (m *mountsOnDemand) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	runtime, err := m.findObject(ctx, "GooseFSRuntime", r.NamespacedName)
	if err != nil {
		return ctrl.Result{}, err
	}
	var set appsv1.DaemonSet
	if runtime != nil {
		if own, err := m.getOwn(ctx, runtime, "-fuse", &set); !own {
			return ctrl.Result{}, err
		}
	}
	policy := defaults.PolicyOf(set.Annotations)
	if policy == demand.Everywhere {
		m.idle.Delete(r.NamespacedName)
		if runtime != nil && writtenPolicy(runtime) != "" { // see [runtimes.labelUsers]
			return ctrl.Result{}, nil
		}
		return ctrl.Result{}, m.nodes.setLabel(ctx, nodelabel.Mount(r.NamespacedName), nil)
	}
	nodes, err := m.nodes.mountNodes(ctx, runtime)
	if err == nil && policy == demand.OnFuseChanged {
		nodes.Outdated, err = m.outdatedMounts(ctx, runtime, &set)
	}
	if err != nil {
		return ctrl.Result{}, err
	}
	before, _ := m.idle.Load(r.NamespacedName)
	idle, _ := before.(demand.Idle)
	add, remove, idle := policy.Next(nodes, idle, time.Now())
	m.idle.Store(r.NamespacedName, idle)
	next := later
	if len(add)+len(idle) > 0 {
		next = soon
	}
	// The claim of a bucket is there before its source, and a mount keeps the options that it begins with.
	if notes := runtime.GetAnnotations(); m.bucketOf(runtime) != "" && (notes[acceptedNote] != notes[wantedNote] || !m.hasSource(ctx, r.NamespacedName)) {
		add = nil
	}
	return ctrl.Result{RequeueAfter: next}, m.nodes.labelMounts(ctx, r.NamespacedName, add, remove)
}

func writtenPolicy(runtime *unstructured.Unstructured) string {
	policy, _, _ := unstructured.NestedString(runtime.Object, "spec", "fuse", "cleanPolicy")
	return policy
}

// hasSource reports whether the masters have mounted the source of a dataset.
func (a *api) hasSource(ctx context.Context, key client.ObjectKey) bool {
	dataset, _ := a.findObject(ctx, "Dataset", key)
	if dataset == nil {
		return false
	}
	reason, _ := readiness(dataset)
	return reason == "FilesLost" || phaseOf(dataset) == "Bound" && reason != "NotMounted"
}

// labelUsers comes before the mounts of a running cluster change to on demand, so that the DaemonSet keeps those that are in use. It reports
// whether Kubernetes has new labels to take note of first.
func (rs *runtimes) labelUsers(ctx context.Context, runtime client.Object) (added bool, err error) {
	nodes, err := rs.nodes.mountNodes(ctx, runtime)
	if err != nil {
		return false, err
	}
	add, _, _ := demand.OnRuntimeDeleted.Next(nodes, nil, time.Now())
	return len(add) > 0, rs.nodes.labelMounts(ctx, client.ObjectKeyFromObject(runtime), add, nil)
}

func (nl *nodeLabels) labelMounts(ctx context.Context, dataset client.ObjectKey, add, remove []string) error {
	changes := nodelabel.Changes{}
	for _, node := range add {
		changes.Set(node, nodelabel.Mount(dataset), "true")
	}
	for _, node := range remove {
		changes.Set(node, nodelabel.Mount(dataset), "")
	}
	return nl.changeLabels(ctx, changes)
}

// mountNodes finds the nodes that have the label of a runtime's mounts, and those that need it.
func (nl *nodeLabels) mountNodes(ctx context.Context, runtime client.Object) (nodes demand.Nodes, err error) {
	if nodes.Labeled, err = nl.nodesWith(ctx, nodelabel.Mount(client.ObjectKeyFromObject(runtime))); err != nil {
		return nodes, err
	}
	all, err := nl.usersOf(ctx, runtime)
	nodes.Used = map[string]bool{}
	for _, u := range all.pods {
		if u.needsDriver() {
			nodes.Used[u.Spec.NodeName] = true
		}
	}
	return nodes, err
}

func (m *mountsOnDemand) outdatedMounts(ctx context.Context, runtime client.Object, set *appsv1.DaemonSet) (map[string]bool, error) {
	pods, err := m.podsOf(ctx, runtime)
	nodes := map[string]bool{}
	for _, p := range pods["fuse"] {
		nodes[p.Spec.NodeName] = p.Labels["pod-template-generation"] != set.Annotations[appsv1.DeprecatedTemplateGeneration]
	}
	return nodes, err
}

// demandedBy maps a pod to those of its datasets whose mounts are on demand.
func (m *mountsOnDemand) demandedBy(ctx context.Context, pod client.Object) []ctrl.Request {
	return slices.DeleteFunc(m.datasetsOf(ctx, pod), func(r ctrl.Request) bool {
		var set appsv1.DaemonSet
		return m.Get(ctx, client.ObjectKey{Namespace: r.Namespace, Name: r.Name + "-fuse"}, &set) != nil || defaults.PolicyOf(set.Annotations) == demand.Everywhere
	})
}
