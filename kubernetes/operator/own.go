package operator

// Every change to an object of a runtime goes through this file or put.go: nothing is touched on the strength of its name.

import (
	"context"
	"fmt"
	"reflect"

	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// A refusal says why an object cannot be made as the runtime wants it. It lasts until people change something.
type refusal string

func (r refusal) Error() string { return string(r) }

func taken(object plan.Object) refusal {
	return refusal(fmt.Sprintf("%s %s exists and was not made for this runtime, so it stays as it is: give the Dataset and the GooseFSRuntime another name",
		kindOf(object), object.GetName()))
}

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
	if there == nil {
		return nil, err
	}
	maker := plan.MakerOf(there, runtime)
	if _, claim := there.(*corev1.PersistentVolumeClaim); claim && maker == plan.ByFluid {
		// Fluid's claims look alike for all its runtimes, so the volume decides.
		volume, err := o.find(ctx, volumeNamed(plan.VolumeName(runtime.GetNamespace(), runtime.GetName())))
		if err != nil {
			return nil, err
		}
		if volume != nil {
			maker = plan.MakerOf(volume, runtime)
		}
	}
	if maker == plan.ByOthers {
		return nil, taken(like)
	}
	return there, nil
}

// findIfOwn is findOwn, but an object of others counts as none.
func (o *Operator) findIfOwn(ctx context.Context, runtime client.Object, like plan.Object) (client.Object, error) {
	there, err := o.findOwn(ctx, runtime, like)
	if _, others := err.(refusal); others {
		return nil, nil
	}
	return there, err
}

// getOwn reads the object whose name is the runtime's with a suffix from the cache, and reports whether it was made for the runtime.
func (o *Operator) getOwn(ctx context.Context, runtime client.Object, suffix string, into client.Object) (bool, error) {
	err := o.Get(ctx, client.ObjectKey{Namespace: runtime.GetNamespace(), Name: runtime.GetName() + suffix}, into)
	return err == nil && plan.MakerOf(into, runtime) != plan.ByOthers, client.IgnoreNotFound(err)
}

func volumeNamed(name string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
}

// patchExactly writes what edit does to an object that was read, unless that has changed or been replaced since.
func (o *Operator) patchExactly(ctx context.Context, object client.Object, edit func(), options ...client.PatchOption) error {
	before := object.DeepCopyObject().(client.Object)
	if edit(); reflect.DeepEqual(before, object) {
		return nil
	}
	return o.Patch(ctx, object, client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{}), options...)
}

// deleteOwn deletes the object with the kind and the name of another, if it was made for the runtime. It says whether there was one.
func (o *Operator) deleteOwn(ctx context.Context, runtime client.Object, like plan.Object, options ...client.DeleteOption) (found bool, err error) {
	there, err := o.findIfOwn(ctx, runtime, like)
	if there == nil {
		return false, err
	}
	return true, o.deleteExactly(ctx, there, options...)
}

// deleteExactly deletes an object that was read, and no later one of its name.
func (o *Operator) deleteExactly(ctx context.Context, object client.Object, options ...client.DeleteOption) error {
	return client.IgnoreNotFound(o.Delete(ctx, object, append(options, client.Preconditions{UID: new(object.GetUID())})...))
}
