package operator

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/internal/nodelabel"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// mostCleaners is how many cleaners of workers' folders a runtime has at a time.
const mostCleaners = 16

// followWorkers labels the nodes to which the workers are to return, and removes the folders that they have left for good. It reports whether
// a cleaner is at work.
func (rs *runtimes) followWorkers(ctx context.Context, runtime client.Object, c plan.Cluster, template *corev1.PodTemplateSpec, pods map[string][]corev1.Pod) (busy bool, err error) {
	homes, err := rs.nodes.homesOf(ctx, client.ObjectKeyFromObject(runtime))
	if _, _, onNodes := nodelabel.OwnHome(&template.Spec, 0); err != nil || !onNodes {
		return false, err
	}
	workers := map[int]nodelabel.Worker{}
	for _, p := range pods["worker"] {
		if n, ok := numberOf(p.Name); ok {
			workers[n] = nodelabel.Worker{Node: p.Spec.NodeName, Ready: plan.Serving([]corev1.Pod{p}) == 1}
		}
	}
	abandoned := homes.Follow(workers, max(c.Now.Workers, c.Runtime.Replicas))
	busy, cleanErr := rs.cleanAbandoned(ctx, runtime, c, homes, abandoned[:min(len(abandoned), mostCleaners)], pods)
	if cleanErr != nil {
		rs.events.warn(runtime, "NotCleaned", "cannot remove the cache that a worker has left: %s", cleanErr)
	}
	return busy, rs.nodes.changeLabels(ctx, homes.Changes())
}

func (nl *nodeLabels) homesOf(ctx context.Context, dataset client.ObjectKey) (nodelabel.Homes, error) {
	var nodes corev1.NodeList
	err := nl.Fresh.List(ctx, &nodes, client.HasLabels{nodelabel.Workers(dataset)})
	return nodelabel.HomesOf(dataset, nodes.Items), err
}

// cleanAbandoned runs a cleaner for each of the folders, and no other. homes forget the folders that are gone.
func (rs *runtimes) cleanAbandoned(ctx context.Context, runtime client.Object, c plan.Cluster, homes nodelabel.Homes, abandoned []nodelabel.Folders,
	pods map[string][]corev1.Pod) (busy bool, err error) {
	var cleaners corev1.PodList
	if err := rs.Fresh.List(ctx, &cleaners, client.InNamespace(rs.namespace()), client.MatchingLabels(c.WorkerCleaner("", 0).Labels)); err != nil {
		return false, err
	}
	obsolete := cleaners.Items
	var missing []nodelabel.Folders
	for _, folders := range abandoned {
		name := c.WorkerCleaner(folders.Node, folders.Worker).Name
		switch i := slices.IndexFunc(obsolete, func(p corev1.Pod) bool { return p.Name == name }); {
		case i < 0:
			missing = append(missing, folders)
		case obsolete[i].Status.Phase == corev1.PodSucceeded:
			homes.Forget(folders)
		case obsolete[i].Status.Phase != corev1.PodFailed:
			obsolete, busy = slices.Delete(obsolete, i, i+1), true
		}
	}
	for _, p := range obsolete {
		err = errors.Join(err, rs.deleteExactly(ctx, &p))
	}
	if err != nil || len(missing) == 0 || !rs.nothingLost(ctx, runtime, pods) {
		return busy, err
	}
	record, _, err := rs.findRecord(ctx, runtime)
	if record == nil {
		return busy, err
	}
	if c.Environment, err = rs.environment(ctx, rs.namespace()); err != nil {
		return busy, err
	}
	for _, folders := range missing {
		cleaner := c.WorkerCleaner(folders.Node, folders.Worker)
		cleaner.OwnerReferences = ownedBy(record)
		err = errors.Join(err, client.IgnoreAlreadyExists(rs.Create(ctx, cleaner)))
	}
	return err == nil, err
}

// ownedBy has a cleaner go with the record of its runtime.
func ownedBy(record *corev1.ConfigMap) []metav1.OwnerReference {
	owner := metav1.NewControllerRef(record, corev1.SchemeGroupVersion.WithKind("ConfigMap"))
	owner.BlockOwnerDeletion = nil // that would take a right to the record's finalizers
	return []metav1.OwnerReference{*owner}
}

// nothingLost reports whether the masters confirm that the running workers have all data that no source has. A worker that has died without
// handing over may have left the only copy of a file in its folders.
func (rs *runtimes) nothingLost(ctx context.Context, runtime client.Object, pods map[string][]corev1.Pod) bool {
	s, _ := rs.sessions.at(runtime, pods["master"])
	if s == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 4*answerWithin)
	defer cancel()
	return holdsAll(ctx, s.fs, pods["worker"])
}

// workerLister is what holdsAll needs of the masters.
type workerLister interface {
	Workers(ctx context.Context) ([]goosefs.Worker, error)
	LostFiles(ctx context.Context, most int64) ([]goosefs.LostFile, int64, error)
}

func holdsAll(ctx context.Context, masters workerLister, pods []corev1.Pod) bool {
	workers, err := masters.Workers(ctx)
	unnoticed := slices.ContainsFunc(workers, func(w goosefs.Worker) bool { // the masters still count on its blocks
		return w.Live && w.Blocks > 0 && !slices.ContainsFunc(pods, func(p corev1.Pod) bool { return p.Status.PodIP == w.Host })
	})
	if err != nil || unnoticed {
		return false
	}
	_, lost, err := masters.LostFiles(ctx, 0)
	return err == nil && lost == 0
}

// nodeLabels keeps the labels that say which nodes have the cache, the workers and the mounts of a runtime.
type nodeLabels struct {
	*api
}

// labelNodes marks the nodes whose workers have cached something of a dataset, and no others.
func (nl *nodeLabels) labelNodes(ctx context.Context, namespace, name string, workers []goosefs.Worker) error {
	var pods corev1.PodList
	if err := nl.Fresh.List(ctx, &pods, client.InNamespace(namespace), client.MatchingLabels{"release": name, "role": "goosefs-worker"}); err != nil {
		return err
	}
	cached := map[string]bool{} // by the worker's host
	for _, w := range workers {
		for _, t := range w.Tiers {
			cached[w.Host] = cached[w.Host] || w.Live && t.Used > 0 && w.Blocks > 0
		}
	}
	wanted := map[string]bool{}
	for _, p := range pods.Items {
		if p.Status.PodIP != "" && cached[p.Status.PodIP] {
			wanted[p.Spec.NodeName] = true
		}
	}
	return nl.setLabel(ctx, plan.CacheLabel(namespace, name), wanted)
}

// unlabelNodes removes all labels of a dataset.
func (nl *nodeLabels) unlabelNodes(ctx context.Context, dataset client.ObjectKey) error {
	homes, err := nl.homesOf(ctx, dataset)
	homes.ForgetAll()
	return errors.Join(err, nl.changeLabels(ctx, homes.Changes()), nl.setLabel(ctx, nodelabel.Cache(dataset), nil), nl.setLabel(ctx, nodelabel.Mount(dataset), nil))
}

// nodesWith returns the names of the nodes that have a label.
func (nl *nodeLabels) nodesWith(ctx context.Context, label string) (map[string]bool, error) {
	var nodes corev1.NodeList
	err := nl.Fresh.List(ctx, &nodes, client.HasLabels{label})
	names := map[string]bool{}
	for _, n := range nodes.Items {
		names[n.Name] = true
	}
	return names, err
}

// setLabel gives a label to the wanted nodes, and takes it from all others.
func (nl *nodeLabels) setLabel(ctx context.Context, label string, wanted map[string]bool) error {
	labeled, err := nl.nodesWith(ctx, label)
	if err != nil {
		return err
	}
	changes := nodelabel.Changes{}
	for node := range labeled {
		if !wanted[node] {
			changes.Set(node, label, "")
		}
	}
	for node := range wanted {
		if !labeled[node] {
			changes.Set(node, label, "true")
		}
	}
	return nl.changeLabels(ctx, changes)
}

func (nl *nodeLabels) changeLabels(ctx context.Context, changes nodelabel.Changes) (err error) {
	for name, labels := range changes {
		values := map[string]any{}
		for label, value := range labels {
			if values[label] = value; value == "" {
				values[label] = nil
			}
		}
		patch, _ := json.Marshal(map[string]any{"metadata": map[string]any{"labels": values}}) // strings cannot fail
		node := &corev1.Node{}
		node.Name = name
		err = errors.Join(err, client.IgnoreNotFound(nl.Patch(ctx, node, client.RawPatch(types.MergePatchType, patch))))
	}
	return err
}

// clean removes the cache from the nodes, and says what is left. Its pods run in the operator's namespace: the runtime's own may be
// on its way out, and take no new ones.
func (rs *runtimes) clean(ctx context.Context, runtime *unstructured.Unstructured) (left string, err error) {
	stored, record, err := rs.findRecord(ctx, runtime)
	if err != nil {
		return "", err
	}
	cluster, err := rs.clusters.read(ctx, runtime, standIn(runtime))
	if err != nil && stored == nil {
		return "", nil // such a runtime never ran
	}
	if err != nil { // its last edit was refused
		cluster = plan.Cluster{Options: rs.Options, Owner: *metav1.NewControllerRef(runtime, runtime.GroupVersionKind())}
		cluster.Runtime.Name, cluster.Runtime.Namespace = runtime.GetName(), runtime.GetNamespace()
	}
	if cluster.Record = record; stored == nil {
		if stored, err = rs.keepRecord(ctx, runtime, record); err != nil {
			return "", err
		}
	}
	if cluster.Environment, err = rs.environment(ctx, rs.namespace()); err != nil {
		return "", err
	}
	cleaner := cluster.Cleaner()
	cleaner.OwnerReferences = ownedBy(stored)
	running, err := rs.findOwn(ctx, stored, cleaner)
	if err != nil {
		return "", err
	}
	if running == nil {
		return cacheOn + "the nodes", rs.apply(ctx, nil, cleaner)
	}
	s := running.(*appsv1.DaemonSet).Status
	if s.ObservedGeneration == 0 || s.NumberReady < s.DesiredNumberScheduled {
		return cacheOn + "some nodes", nil
	}
	return "", rs.deleteExactly(ctx, running, client.PropagationPolicy(metav1.DeletePropagationBackground))
}
