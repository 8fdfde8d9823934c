package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"

	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// admit decides whether a cluster may be as its objects say, before anything changes.
func (o *Operator) admit(ctx context.Context, runtime client.Object, c *plan.Cluster, objects []plan.Object) (err error) {
	var runs bool
	if c.Record, runs, err = o.recall(ctx, runtime); err != nil {
		return err
	}
	var name error
	if !runs {
		name = plan.CheckName(runtime.GetName())
	}
	if err := cmp.Or(name, c.CheckHostPaths(), c.CheckJournal()); err != nil {
		return refusal(err.Error())
	}
	if err := o.checkSources(ctx, runtime, *c); err != nil {
		return err
	}
	volume, claim := c.Volume()
	return o.tryAll(ctx, runtime, append([]plan.Object{claim, volume}, objects...)...)
}

// checkSources lets an edit pass while pods are missing: it may take back the volume that keeps them from starting.
func (o *Operator) checkSources(ctx context.Context, runtime client.Object, c plan.Cluster) error {
	why := c.CheckSources()
	if why == nil || runtime.GetAnnotations()[discardPending] == "true" {
		return nil
	}
	seen, err := o.look(ctx, runtime)
	if err != nil || seen.Masters.Ready < seen.Masters.Desired || seen.Workers.Ready < seen.Workers.Desired {
		return err
	}
	return refusal(why.Error())
}

// recall reads the record of a runtime. Without one it is made from what Fluid or an earlier operator has left. runs says whether the
// runtime has been given pods.
func (o *Operator) recall(ctx context.Context, runtime client.Object) (r plan.Record, runs bool, err error) {
	stored, r, err := o.findRecord(ctx, runtime)
	if stored != nil || err != nil {
		return r, true, err
	}
	namespace, name := runtime.GetNamespace(), runtime.GetName()
	at := func(suffix string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: namespace, Name: name + suffix}
	}
	r.Volume, r.Bounds = plan.UniqueVolumeName(namespace, name), map[string]string{}
	for _, like := range []plan.Object{
		&appsv1.StatefulSet{ObjectMeta: at("-master")}, &appsv1.StatefulSet{ObjectMeta: at("-worker")}, &appsv1.DaemonSet{ObjectMeta: at("-fuse")},
		volumeNamed(plan.VolumeName(namespace, name)), &corev1.PersistentVolumeClaim{ObjectMeta: at("")},
	} {
		there, err := o.findIfOwn(ctx, runtime, like)
		if err != nil {
			return r, false, err
		}
		switch there := there.(type) {
		case *appsv1.StatefulSet, *appsv1.DaemonSet:
			r.HostPaths, runs = append(r.HostPaths, plan.HostPathsOf(there)...), true
			maps.Copy(r.Bounds, plan.BoundsOf(there))
		case *corev1.PersistentVolume:
			r.Volume = there.Name
		case *corev1.PersistentVolumeClaim:
			if there.Spec.VolumeName == plan.VolumeName(namespace, name) {
				r.Volume = there.Spec.VolumeName
			}
		}
	}
	return r, runs, nil
}

// findRecord reads the record of a runtime, and the ConfigMap that holds it: nil if there is none.
func (o *Operator) findRecord(ctx context.Context, runtime client.Object) (*corev1.ConfigMap, plan.Record, error) {
	there, err := o.find(ctx, o.Options.RecordMap(runtime, plan.Record{}))
	if there == nil {
		return nil, plan.Record{}, err
	}
	r, err := plan.RecordIn(there.(*corev1.ConfigMap), runtime)
	if err != nil {
		return nil, r, refusal(err.Error())
	}
	return there.(*corev1.ConfigMap), r, nil
}

// keepRecord writes the record of a runtime, if it has changed.
func (o *Operator) keepRecord(ctx context.Context, runtime client.Object, r plan.Record) (*corev1.ConfigMap, error) {
	wanted := o.Options.RecordMap(runtime, r)
	stored, _, err := o.findRecord(ctx, runtime)
	switch {
	case err != nil:
		return nil, err
	case stored == nil:
		stored, err = wanted, o.Create(ctx, wanted)
	default:
		err = o.patchExactly(ctx, stored, func() { stored.Data = wanted.Data })
	}
	if err != nil {
		return nil, fmt.Errorf("write the record of the runtime to namespace %s: %w", wanted.Namespace, err)
	}
	return stored, nil
}

// dropRecord is the last step of a removal. The cleaner goes with the record.
func (o *Operator) dropRecord(ctx context.Context, runtime client.Object) error {
	stored, _, err := o.findRecord(ctx, runtime)
	if _, others := err.(refusal); others {
		return nil
	}
	if stored == nil {
		return err
	}
	return o.deleteExactly(ctx, stored, client.PropagationPolicy(metav1.DeletePropagationBackground))
}
