package operator

import (
	"context"

	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// clean removes the cache from the nodes, and says what is left. Its pods run in the operator's namespace: the runtime's own may be
// on its way out, and take no new ones.
func (o *Operator) clean(ctx context.Context, runtime *unstructured.Unstructured) (left string, err error) {
	stored, record, err := o.findRecord(ctx, runtime)
	if err != nil {
		return "", err
	}
	cluster, err := o.read(ctx, runtime, standIn(runtime))
	if err != nil && stored == nil {
		return "", nil // such a runtime never ran
	}
	if err != nil { // its last edit was refused
		cluster = plan.Cluster{Options: o.Options, Owner: *metav1.NewControllerRef(runtime, runtime.GroupVersionKind())}
		cluster.Runtime.Name, cluster.Runtime.Namespace = runtime.GetName(), runtime.GetNamespace()
	}
	if cluster.Record = record; stored == nil {
		if stored, err = o.keepRecord(ctx, runtime, record); err != nil {
			return "", err
		}
	}
	if cluster.Environment, err = o.environment(ctx, o.namespace()); err != nil {
		return "", err
	}
	cleaner := cluster.Cleaner()
	cleaner.OwnerReferences = ownedBy(stored)
	running, err := o.findOwn(ctx, stored, cleaner)
	if err != nil {
		return "", err
	}
	if running == nil {
		return cacheOn + "the nodes", o.apply(ctx, nil, cleaner)
	}
	s := running.(*appsv1.DaemonSet).Status
	if s.ObservedGeneration == 0 || s.NumberReady < s.DesiredNumberScheduled {
		return cacheOn + "some nodes", nil
	}
	return "", o.deleteExactly(ctx, running, client.PropagationPolicy(metav1.DeletePropagationBackground))
}
