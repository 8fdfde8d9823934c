package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// api reads and writes the objects of the API server. It remembers nothing, and all reconcilers and parts embed it.
type api struct {
	client.Client
	Fresh   client.Reader // what is read by it is not watched
	Options plan.Options
	cache   client.Reader
}

// A refusal says why an object cannot be made as the runtime wants it. It lasts until people change something.
type refusal string

func (r refusal) Error() string { return string(r) }

func taken(object plan.Object) refusal {
	return refusal(fmt.Sprintf("%s %s exists and was not made for this runtime, so it stays as it is: give the Dataset and the GooseFSRuntime another name",
		kindOf(object), object.GetName()))
}

func kindOf(object plan.Object) string { return reflect.TypeOf(object).Elem().Name() }

// find reads the object that has the kind and the name of another. It is nil if there is none.
func (a *api) find(ctx context.Context, like plan.Object) (client.Object, error) {
	there := reflect.New(reflect.TypeOf(like).Elem()).Interface().(client.Object)
	if err := a.Fresh.Get(ctx, client.ObjectKeyFromObject(like), there); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return there, nil
}

// findOwn is find, and refuses an object that was not made for the runtime.
func (a *api) findOwn(ctx context.Context, runtime client.Object, like plan.Object) (client.Object, error) {
	there, err := a.find(ctx, like)
	if there == nil {
		return nil, err
	}
	maker := plan.MakerOf(there, runtime)
	if _, claim := there.(*corev1.PersistentVolumeClaim); claim && maker == plan.ByFluid {
		// Fluid's claims look alike for all its runtimes, so the volume decides.
		volume, err := a.find(ctx, volumeNamed(plan.VolumeName(runtime.GetNamespace(), runtime.GetName())))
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
func (a *api) findIfOwn(ctx context.Context, runtime client.Object, like plan.Object) (client.Object, error) {
	there, err := a.findOwn(ctx, runtime, like)
	if _, others := err.(refusal); others {
		return nil, nil
	}
	return there, err
}

// getOwn reads the object whose name is the runtime's with a suffix from the cache, and reports whether it was made for the runtime.
func (a *api) getOwn(ctx context.Context, runtime client.Object, suffix string, into client.Object) (bool, error) {
	err := a.Get(ctx, client.ObjectKey{Namespace: runtime.GetNamespace(), Name: runtime.GetName() + suffix}, into)
	return err == nil && plan.MakerOf(into, runtime) != plan.ByOthers, client.IgnoreNotFound(err)
}

func volumeNamed(name string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
}

// patchExactly writes what edit does to an object that was read, unless that has changed or been replaced since.
func (a *api) patchExactly(ctx context.Context, object client.Object, edit func(), options ...client.PatchOption) error {
	before := object.DeepCopyObject().(client.Object)
	if edit(); reflect.DeepEqual(before, object) {
		return nil
	}
	return a.Patch(ctx, object, client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{}), options...)
}

// deleteOwn deletes the object with the kind and the name of another, if it was made for the runtime. It says whether there was one.
func (a *api) deleteOwn(ctx context.Context, runtime client.Object, like plan.Object, options ...client.DeleteOption) (found bool, err error) {
	there, err := a.findIfOwn(ctx, runtime, like)
	if there == nil {
		return false, err
	}
	return true, a.deleteExactly(ctx, there, options...)
}

// deleteExactly deletes an object that was read, and no later one of its name.
func (a *api) deleteExactly(ctx context.Context, object client.Object, options ...client.DeleteOption) error {
	return client.IgnoreNotFound(a.Delete(ctx, object, append(options, client.Preconditions{UID: new(object.GetUID())})...))
}

// namespace is the operator's own.
func (a *api) namespace() string { return cmp.Or(a.Options.Namespace, "goosefs-system") }

// environment reads what the pods of a namespace have to fit into. With the rights of an earlier operator it finds nothing.
func (a *api) environment(ctx context.Context, namespace string) (e defaults.Environment, err error) {
	var ranges corev1.LimitRangeList
	var quotas corev1.ResourceQuotaList
	classErr := a.Fresh.Get(ctx, client.ObjectKey{Name: defaults.PriorityClass}, &schedulingv1.PriorityClass{})
	err = errors.Join(ignoreForbidden(client.IgnoreNotFound(classErr)),
		ignoreForbidden(a.Fresh.List(ctx, &ranges, client.InNamespace(namespace))),
		ignoreForbidden(a.Fresh.List(ctx, &quotas, client.InNamespace(namespace))))
	return defaults.Environment{HasPriorityClass: classErr == nil, Ranges: ranges.Items, Quotas: quotas.Items}, err
}

func ignoreForbidden(err error) error {
	if apierrors.IsForbidden(err) {
		return nil
	}
	return err
}
