package operator

import (
	"context"
	"errors"
	"slices"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/internal/nodelabel"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// mostCleaners is how many cleaners of workers' folders a runtime has at a time.
const mostCleaners = 16

// followWorkers labels the nodes to which the workers are to return, and removes the folders that they have left for good. It reports whether
// a cleaner is at work.
func (o *Operator) followWorkers(ctx context.Context, runtime client.Object, c plan.Cluster, template *corev1.PodTemplateSpec, pods map[string][]corev1.Pod) (busy bool, err error) {
	homes, err := o.homesOf(ctx, client.ObjectKeyFromObject(runtime))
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
	busy, cleanErr := o.cleanAbandoned(ctx, runtime, c, homes, abandoned[:min(len(abandoned), mostCleaners)], pods)
	if cleanErr != nil {
		o.warn(runtime, "NotCleaned", "cannot remove the cache that a worker has left: %s", cleanErr)
	}
	return busy, o.changeLabels(ctx, homes.Changes())
}

func (o *Operator) homesOf(ctx context.Context, dataset client.ObjectKey) (nodelabel.Homes, error) {
	var nodes corev1.NodeList
	err := o.Fresh.List(ctx, &nodes, client.HasLabels{nodelabel.Workers(dataset)})
	return nodelabel.HomesOf(dataset, nodes.Items), err
}

// cleanAbandoned runs a cleaner for each of the folders, and no other. homes forget the folders that are gone.
func (o *Operator) cleanAbandoned(ctx context.Context, runtime client.Object, c plan.Cluster, homes nodelabel.Homes, abandoned []nodelabel.Folders,
	pods map[string][]corev1.Pod) (busy bool, err error) {
	var cleaners corev1.PodList
	if err := o.Fresh.List(ctx, &cleaners, client.InNamespace(o.namespace()), client.MatchingLabels(c.WorkerCleaner("", 0).Labels)); err != nil {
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
		err = errors.Join(err, o.deleteExactly(ctx, &p))
	}
	if err != nil || len(missing) == 0 || !o.nothingLost(ctx, runtime, pods) {
		return busy, err
	}
	record, _, err := o.findRecord(ctx, runtime)
	if record == nil {
		return busy, err
	}
	if c.Environment, err = o.environment(ctx, o.namespace()); err != nil {
		return busy, err
	}
	for _, folders := range missing {
		cleaner := c.WorkerCleaner(folders.Node, folders.Worker)
		cleaner.OwnerReferences = ownedBy(record)
		err = errors.Join(err, client.IgnoreAlreadyExists(o.Create(ctx, cleaner)))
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
func (o *Operator) nothingLost(ctx context.Context, runtime client.Object, pods map[string][]corev1.Pod) bool {
	s, _ := o.sessionAt(runtime, pods["master"])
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
