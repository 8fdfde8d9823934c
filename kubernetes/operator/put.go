package operator

import (
	"context"
	"fmt"
	"reflect"

	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// A refusal says why an object cannot be made as the runtime wants it. It lasts until people change something.
type refusal string

func (r refusal) Error() string { return string(r) }

func kindOf(object plan.Object) string { return reflect.TypeOf(object).Elem().Name() }

// find reads the object that has the kind and the name of another. It is nil if there is none.
func (o *Operator) find(ctx context.Context, like plan.Object) (client.Object, error) {
	there := reflect.New(reflect.TypeOf(like).Elem()).Interface().(client.Object)
	if err := o.Fresh.Get(ctx, client.ObjectKeyFromObject(like), there); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return there, nil
}

// findOwn is find, and refuses an object that was not made for the runtime.
func (o *Operator) findOwn(ctx context.Context, runtime client.Object, like plan.Object) (client.Object, error) {
	there, err := o.find(ctx, like)
	if there != nil && plan.MakerOf(there, runtime) == plan.ByOthers {
		return nil, refusal(fmt.Sprintf("%s %s exists and was not made for this runtime, so it stays as it is: give the Dataset and the GooseFSRuntime another name",
			kindOf(like), like.GetName()))
	}
	return there, err
}

// namesAreFree refuses a runtime before anything is made for it, if others use a name that it needs.
func (o *Operator) namesAreFree(ctx context.Context, runtime client.Object, objects ...plan.Object) error {
	for _, object := range objects {
		if _, err := o.findOwn(ctx, runtime, object); err != nil {
			return err
		}
	}
	return nil
}

// put makes an object as it is to be. If the API server calls that invalid, the object stays as it is. Only Fluid's pods and its
// volume are deleted, for the next round to make them anew.
func (o *Operator) put(ctx context.Context, runtime client.Object, object plan.Object) (replaced bool, err error) {
	there, err := o.findOwn(ctx, runtime, object)
	if err != nil {
		return false, err
	}
	wanted := object.DeepCopyObject().(client.Object)
	switch {
	case there == nil: // without force: if another has made it meanwhile, that is a conflict
		err = o.Patch(ctx, wanted, client.Apply, client.FieldOwner(owner))
	case plan.MakerOf(there, runtime) == plan.ByFluid && madeAnew(there):
		err = o.replace(ctx, runtime, there, wanted)
		replaced = err == nil
	default:
		wanted.SetUID(there.GetUID())
		err = o.Patch(ctx, wanted, client.Apply, client.FieldOwner(owner), client.ForceOwnership)
	}
	if apierrors.IsInvalid(err) {
		err = refusal(fmt.Sprintf("Kubernetes refuses %s %s, so nothing of it has changed: %s", kindOf(object), object.GetName(), err))
	}
	return replaced, err
}

// madeAnew says whether an object of Fluid cannot be taken over: its containers would stay beside the new ones, or its driver is fixed.
func madeAnew(object client.Object) bool {
	switch object.(type) {
	case *appsv1.StatefulSet, *appsv1.DaemonSet, *corev1.PersistentVolume:
		return true
	}
	return false
}

// replace deletes an object of Fluid, if no claim goes with it and the API server would accept its successor.
func (o *Operator) replace(ctx context.Context, runtime, old, successor client.Object) error {
	if plan.TakesClaimsAlong(old) {
		return refusal(fmt.Sprintf("StatefulSet %s of Fluid has to be made anew, and its claims would go with it: set its persistentVolumeClaimRetentionPolicy.whenDeleted to Retain",
			old.GetName()))
	}
	// The API server validates an object before it finds that the name is taken.
	if err := o.Create(ctx, successor, client.DryRunAll); client.IgnoreAlreadyExists(err) != nil {
		return err
	}
	o.note(runtime, "Replaced", "%s %s is Fluid's, and is made anew; restart pods that use it", kindOf(old), old.GetName())
	return o.deleteExactly(ctx, old, client.PropagationPolicy(metav1.DeletePropagationForeground))
}

// deleteOwn deletes the object with the kind and the name of another, if it was made for the runtime. It says whether there was one.
func (o *Operator) deleteOwn(ctx context.Context, runtime client.Object, like plan.Object, options ...client.DeleteOption) (found bool, err error) {
	there, err := o.find(ctx, like)
	if there == nil || plan.MakerOf(there, runtime) == plan.ByOthers {
		return false, err
	}
	return true, o.deleteExactly(ctx, there, options...)
}

// deleteExactly deletes an object that was read, and no later one of its name.
func (o *Operator) deleteExactly(ctx context.Context, object client.Object, options ...client.DeleteOption) error {
	return client.IgnoreNotFound(o.Delete(ctx, object, append(options, client.Preconditions{UID: new(object.GetUID())})...))
}
