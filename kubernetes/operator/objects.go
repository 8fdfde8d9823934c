package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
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

// tryAll changes nothing. It refuses objects whose names others use, or that the API server would not accept, so that an edit takes
// effect as a whole or not at all.
func (o *Operator) tryAll(ctx context.Context, runtime client.Object, objects ...plan.Object) error {
	found := make([]client.Object, len(objects))
	for i, object := range objects {
		var err error
		if found[i], err = o.findOwn(ctx, runtime, object); err != nil {
			return err
		}
		if set, ok := object.(*appsv1.StatefulSet); ok {
			old, _ := found[i].(*appsv1.StatefulSet)
			if err := o.membersAreFree(ctx, old, set); err != nil {
				return err
			}
		}
	}
	for i, object := range objects {
		if err := o.try(ctx, runtime, found[i], object); err != nil {
			return err
		}
	}
	return nil
}

// try is put as a dry run. there is the runtime's object of that name, or nil.
func (o *Operator) try(ctx context.Context, runtime, there client.Object, object plan.Object) (err error) {
	if o.written.has(there, object) {
		return nil
	}
	wanted := object.DeepCopyObject().(client.Object)
	_, isClaim := there.(*corev1.PersistentVolumeClaim)
	if old, set, ok := resized(runtime, there, wanted); ok {
		if err := o.resizeClaims(ctx, old, set, client.DryRunAll); err != nil {
			return err
		}
		err = o.validate(ctx, wanted)
	} else if there != nil && plan.MakerOf(there, runtime) == plan.ByFluid && (madeAnew(there) || isClaim) {
		if plan.TakesClaimsAlong(there) {
			return takesClaimsAlong(there)
		}
		err = o.validate(ctx, wanted)
	} else {
		err = o.apply(ctx, there, wanted, client.DryRunAll)
	}
	if err != nil || plan.TemplateOf(object) == nil {
		return refusedBy(object, err)
	}
	if there != nil && equality.Semantic.DeepEqual(plan.TemplateOf(there), plan.TemplateOf(wanted)) {
		return nil
	}
	// A StatefulSet accepts a template that is no valid pod, and deletes a running pod before it finds that out.
	if why := o.whyNoPod(ctx, object); why != "" && !strings.Contains(why, "exceeded quota") { // a replaced pod frees its share
		return refusal(why)
	}
	return nil
}

// put makes an object as it is to be, and says whether the next round has more to do about it. If the API server refuses, the object
// stays as it is.
func (o *Operator) put(ctx context.Context, runtime client.Object, object plan.Object) (replaced bool, err error) {
	there, err := o.findOwn(ctx, runtime, object)
	if err != nil || o.written.has(there, object) {
		return false, err
	}
	wanted := object.DeepCopyObject().(client.Object)
	if set, ok := wanted.(*appsv1.StatefulSet); ok && there == nil {
		return false, o.createSet(ctx, set)
	}
	if there != nil && plan.TemplateOf(there) != nil && !there.GetDeletionTimestamp().IsZero() {
		return true, nil
	}
	if old, set, ok := resized(runtime, there, wanted); ok {
		return true, o.resize(ctx, old, set)
	}
	if there != nil && plan.MakerOf(there, runtime) == plan.ByFluid && madeAnew(there) {
		err = o.replace(ctx, runtime, there, wanted)
		return err == nil, refusedBy(object, err)
	}
	if there != nil && plan.IsBudget(there) {
		if stale, err := o.holdsChanged(ctx, runtime); stale || err != nil {
			return true, err
		}
		wanted.SetResourceVersion(there.GetResourceVersion())
	}
	if err = o.apply(ctx, there, wanted); err == nil {
		o.written.note(wanted, object)
	}
	if apierrors.IsConflict(err) && there != nil && plan.IsBudget(there) {
		return true, nil
	}
	return false, refusedBy(object, err)
}

// applyPatch is a server-side apply of a whole object. Client.Apply takes only apply configurations, and plans consist of typed objects.
type applyPatch struct{}

func (applyPatch) Type() types.PatchType { return types.ApplyPatchType }

func (applyPatch) Data(object client.Object) ([]byte, error) { return json.Marshal(object) }

// apply writes over there, or creates if that is nil. It fails if another object has taken the name meanwhile.
func (o *Operator) apply(ctx context.Context, there, wanted client.Object, options ...client.PatchOption) error {
	if there == nil {
		wanted.SetResourceVersion("1") // a creation ignores it, and no stored object has it
	} else {
		wanted.SetUID(there.GetUID())
		options = append(options, client.ForceOwnership)
	}
	err := o.Patch(ctx, wanted, applyPatch{}, append(options, client.FieldOwner(owner))...)
	if there == nil && err != nil && strings.Contains(err.Error(), "resourceVersion should not be set") { // a Service, on old servers such as 1.18
		wanted.SetResourceVersion("")
		return o.Create(ctx, wanted, &client.CreateOptions{FieldManager: owner, DryRun: new(client.PatchOptions).ApplyOptions(options).DryRun})
	}
	return err
}

// validate asks whether an object could be created once its name is free. The API server looks at the name last.
func (o *Operator) validate(ctx context.Context, object client.Object) error {
	err := o.Create(ctx, object, client.DryRunAll)
	if apierrors.IsForbidden(err) && strings.Contains(err.Error(), "exceeded quota") { // the old one still counts
		return nil
	}
	return client.IgnoreAlreadyExists(err)
}

// refusedBy turns an answer of the API server into a refusal, if asking again would not change it.
func refusedBy(object plan.Object, err error) error {
	if apierrors.IsInvalid(err) || apierrors.IsForbidden(err) || apierrors.IsBadRequest(err) ||
		err != nil && strings.Contains(err.Error(), "failed to create typed patch object") { // such as two volumes of one name
		text := fmt.Sprintf("Kubernetes refuses %s %s, so nothing of it has changed: %s", kindOf(object), object.GetName(), err)
		if strings.Contains(text, "updates to statefulset spec") {
			text += ". After the first start, only the sizes in volumeClaimTemplates can change: take the edit back"
		}
		return refusal(text)
	}
	return err
}

// madeAnew says whether an object of Fluid cannot be taken over: its containers would stay beside the new ones, or its driver is fixed.
func madeAnew(object client.Object) bool {
	switch object.(type) {
	case *appsv1.StatefulSet, *appsv1.DaemonSet, *corev1.PersistentVolume:
		return true
	}
	return false
}

func takesClaimsAlong(set client.Object) refusal {
	return refusal(fmt.Sprintf("StatefulSet %s of Fluid has to be made anew, and its claims would go with it: set its persistentVolumeClaimRetentionPolicy.whenDeleted to Retain",
		set.GetName()))
}

// replace deletes an object of Fluid, if no claim goes with it and the API server would accept its successor.
func (o *Operator) replace(ctx context.Context, runtime, old, successor client.Object) error {
	if plan.TakesClaimsAlong(old) {
		return takesClaimsAlong(old)
	}
	if err := o.validate(ctx, successor); err != nil {
		return err
	}
	o.note(runtime, "Replaced", "%s %s is Fluid's, and is made anew; restart pods that use it", kindOf(old), old.GetName())
	return o.deleteExactly(ctx, old, client.PropagationPolicy(metav1.DeletePropagationForeground))
}
