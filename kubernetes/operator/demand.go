package operator

import (
	"context"
	"errors"
	"slices"
	"time"

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/nodelabel"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// mountsOnDemand labels the nodes that need the mount of a dataset: see package demand. It has rounds of its own, so that masters that do
// not answer hold up no pod.
type mountsOnDemand struct{ *Operator }

// Reconcile labels the nodes for one runtime.
func (m mountsOnDemand) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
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
		if runtime != nil && writtenPolicy(runtime) != "" { // see [Operator.labelUsers]
			return ctrl.Result{}, nil
		}
		return ctrl.Result{}, m.setLabel(ctx, nodelabel.Mount(r.NamespacedName), nil)
	}
	nodes, err := m.mountNodes(ctx, runtime)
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
	if m.bucketOf(runtime) != "" && !m.hasSource(ctx, r.NamespacedName) { // its claim is there from the start, and would show an empty folder
		add = nil
	}
	return ctrl.Result{RequeueAfter: next}, m.labelMounts(ctx, r.NamespacedName, add, remove)
}

func writtenPolicy(runtime *unstructured.Unstructured) string {
	policy, _, _ := unstructured.NestedString(runtime.Object, "spec", "fuse", "cleanPolicy")
	return policy
}

// hasSource reports whether the masters have mounted the source of a dataset.
func (o *Operator) hasSource(ctx context.Context, key client.ObjectKey) bool {
	dataset, _ := o.findObject(ctx, "Dataset", key)
	if dataset == nil {
		return false
	}
	reason, _ := readiness(dataset)
	return reason == "FilesLost" || phaseOf(dataset) == "Bound" && reason != "NotMounted"
}

// readiness returns the reason and the message of the condition Ready.
func readiness(u *unstructured.Unstructured) (reason, message string) {
	conditions, _, _ := unstructured.NestedSlice(u.Object, "status", "conditions")
	for _, c := range conditions {
		if c, _ := c.(map[string]any); c["type"] == "Ready" {
			reason, _ = c["reason"].(string)
			message, _ = c["message"].(string)
		}
	}
	return reason, message
}

// labelUsers comes before the mounts of a running cluster change to on demand, so that the DaemonSet keeps those that are in use. It reports
// whether Kubernetes has new labels to take note of first.
func (o *Operator) labelUsers(ctx context.Context, runtime client.Object) (added bool, err error) {
	nodes, err := o.mountNodes(ctx, runtime)
	if err != nil {
		return false, err
	}
	add, _, _ := demand.OnRuntimeDeleted.Next(nodes, nil, time.Now())
	return len(add) > 0, o.labelMounts(ctx, client.ObjectKeyFromObject(runtime), add, nil)
}

func (o *Operator) labelMounts(ctx context.Context, dataset client.ObjectKey, add, remove []string) error {
	changes := nodelabel.Changes{}
	for _, node := range add {
		changes.Set(node, nodelabel.Mount(dataset), "true")
	}
	for _, node := range remove {
		changes.Set(node, nodelabel.Mount(dataset), "")
	}
	return o.changeLabels(ctx, changes)
}

// mountNodes finds the nodes that have the label of a runtime's mounts, and those that need it.
func (o *Operator) mountNodes(ctx context.Context, runtime client.Object) (nodes demand.Nodes, err error) {
	if nodes.Labeled, err = o.nodesWith(ctx, nodelabel.Mount(client.ObjectKeyFromObject(runtime))); err != nil {
		return nodes, err
	}
	nodes.Used, err = o.nodesUsing(ctx, runtime)
	return nodes, err
}

func (o *Operator) outdatedMounts(ctx context.Context, runtime client.Object, set *appsv1.DaemonSet) (map[string]bool, error) {
	pods, err := o.podsOf(ctx, runtime)
	nodes := map[string]bool{}
	for _, p := range pods["fuse"] {
		nodes[p.Spec.NodeName] = p.Labels["pod-template-generation"] != set.Annotations[appsv1.DeprecatedTemplateGeneration]
	}
	return nodes, err
}

// nodesUsing returns the nodes of the pods that use the dataset of a runtime, through any kind of volume.
func (o *Operator) nodesUsing(ctx context.Context, runtime client.Object) (map[string]bool, error) {
	var volumes corev1.PersistentVolumeList
	if err := o.List(ctx, &volumes, client.UnsafeDisableDeepCopy); err != nil {
		return nil, err
	}
	key := client.ObjectKeyFromObject(runtime)
	claims := map[string][]string{key.Namespace: nil} // by namespace; pods of its own need no claim
	for i := range volumes.Items {
		v := &volumes.Items[i]
		if claim := v.Spec.ClaimRef; claim != nil && (v.Name == o.bucketOf(runtime) || o.datasetOf(v) == key) {
			claims[claim.Namespace] = append(claims[claim.Namespace], claim.Name)
		}
	}
	superseded, _ := time.Parse(time.RFC3339, runtime.GetAnnotations()[supersededAt])
	nodes := map[string]bool{}
	for namespace, names := range claims {
		pods, err := o.podsUsing(ctx, namespace, func(pod *corev1.Pod, v corev1.Volume) bool {
			return slices.Contains(names, demand.ClaimOf(pod, v)) || inlineDataset(pod, v) == key
		})
		if err != nil {
			return nil, err
		}
		for _, p := range pods {
			if superseded.IsZero() || p.CreationTimestamp.Time.Before(superseded.Add(clockSkew)) {
				nodes[p.Spec.NodeName] = true
			}
		}
	}
	return nodes, nil
}

// podsUsing returns the pods of a namespace that need a volume for which uses is true.
func (o *Operator) podsUsing(ctx context.Context, namespace string, uses func(*corev1.Pod, corev1.Volume) bool) ([]corev1.Pod, error) {
	var pods corev1.PodList
	err := o.cached().List(ctx, &pods, client.InNamespace(namespace), client.UnsafeDisableDeepCopy)
	return slices.DeleteFunc(pods.Items, func(p corev1.Pod) bool {
		return !demand.Needs(&p) || !slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool { return uses(&p, v) })
	}), err
}

// cached reads from the manager's cache, if there is one. Its pods may have been through [demand.Slim].
func (o *Operator) cached() client.Reader {
	if o.cache == nil {
		return o.Fresh
	}
	return o.cache
}

// inlineDataset is the dataset of a volume that a pod describes itself, or the zero value.
func inlineDataset(pod *corev1.Pod, v corev1.Volume) client.ObjectKey {
	if v.CSI == nil || v.CSI.Driver != plan.Provisioner {
		return client.ObjectKey{}
	}
	return client.ObjectKey{Namespace: pod.Namespace, Name: v.CSI.VolumeAttributes["dataset"]}
}

// datasetOf is the dataset that a volume shows, or the zero value.
func (o *Operator) datasetOf(volume *corev1.PersistentVolume) client.ObjectKey {
	if namesBucket(volume) {
		if b, err := parseBucket(volume); err == nil {
			return client.ObjectKey{Namespace: o.namespace(), Name: b.Dataset}
		}
	} else if namespace, name, ok := plan.DatasetOf(volume); ok {
		return client.ObjectKey{Namespace: namespace, Name: name}
	}
	return client.ObjectKey{}
}

// demandedBy maps a pod to those of its datasets whose mounts are on demand. What the caches do not know yet is found by a later round.
func (o *Operator) demandedBy(ctx context.Context, object client.Object) (requests []ctrl.Request) {
	pod := object.(*corev1.Pod)
	for _, v := range pod.Spec.Volumes {
		key := inlineDataset(pod, v)
		var claim corev1.PersistentVolumeClaim
		var volume corev1.PersistentVolume
		if name := demand.ClaimOf(pod, v); name != "" && errors.Join(o.Get(ctx, client.ObjectKey{Namespace: pod.Namespace, Name: name}, &claim),
			o.Get(ctx, client.ObjectKey{Name: claim.Spec.VolumeName}, &volume)) == nil {
			key = o.datasetOf(&volume)
		}
		var set appsv1.DaemonSet
		if key.Name != "" && o.Get(ctx, client.ObjectKey{Namespace: key.Namespace, Name: key.Name + "-fuse"}, &set) == nil &&
			defaults.PolicyOf(set.Annotations) != demand.Everywhere {
			requests = append(requests, ctrl.Request{NamespacedName: key})
		}
	}
	return requests
}
