package operator

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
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

// applier brings the objects of a plan about: it tries them first, and replaces or resizes those that cannot be edited.
type applier struct {
	*api
	events  *events
	written written
}

// tryAll changes nothing. It refuses objects whose names others use, or that the API server would not accept, so that an edit takes
// effect as a whole or not at all.
func (ap *applier) tryAll(ctx context.Context, runtime client.Object, objects ...plan.Object) error {
	found := make([]client.Object, len(objects))
	for i, object := range objects {
		var err error
		if found[i], err = ap.findOwn(ctx, runtime, object); err != nil {
			return err
		}
		if set, ok := object.(*appsv1.StatefulSet); ok {
			old, _ := found[i].(*appsv1.StatefulSet)
			if err := ap.membersAreFree(ctx, old, set); err != nil {
				return err
			}
		}
	}
	for i, object := range objects {
		if err := ap.try(ctx, runtime, found[i], object); err != nil {
			return err
		}
	}
	return nil
}

// try is put as a dry run. there is the runtime's object of that name, or nil.
func (ap *applier) try(ctx context.Context, runtime, there client.Object, object plan.Object) (err error) {
	if ap.written.has(there, object) {
		return nil
	}
	wanted := object.DeepCopyObject().(client.Object)
	_, isClaim := there.(*corev1.PersistentVolumeClaim)
	if old, set, ok := resized(runtime, there, wanted); ok {
		if err := ap.resizeClaims(ctx, old, set, client.DryRunAll); err != nil {
			return err
		}
		err = ap.validate(ctx, wanted)
	} else if there != nil && plan.MakerOf(there, runtime) == plan.ByFluid && (madeAnew(there) || isClaim) {
		if plan.TakesClaimsAlong(there) {
			return takesClaimsAlong(there)
		}
		err = ap.validate(ctx, wanted)
	} else {
		err = ap.apply(ctx, there, wanted, client.DryRunAll)
	}
	if err != nil || plan.TemplateOf(object) == nil {
		return refusedBy(object, err)
	}
	if there != nil && equality.Semantic.DeepEqual(plan.TemplateOf(there), plan.TemplateOf(wanted)) {
		return nil
	}
	// A StatefulSet accepts a template that is no valid pod, and deletes a running pod before it finds that out.
	if why := ap.whyNoPod(ctx, object); why != "" && !strings.Contains(why, "exceeded quota") { // a replaced pod frees its share
		return refusal(why)
	}
	return nil
}

// put makes an object as it is to be, and says whether the next round has more to do about it. If the API server refuses, the object
// stays as it is.
func (ap *applier) put(ctx context.Context, runtime client.Object, object plan.Object) (replaced bool, err error) {
	there, err := ap.findOwn(ctx, runtime, object)
	if err != nil || ap.written.has(there, object) {
		return false, err
	}
	wanted := object.DeepCopyObject().(client.Object)
	if set, ok := wanted.(*appsv1.StatefulSet); ok && there == nil {
		return false, ap.createSet(ctx, set)
	}
	if there != nil && plan.TemplateOf(there) != nil && !there.GetDeletionTimestamp().IsZero() {
		return true, nil
	}
	if old, set, ok := resized(runtime, there, wanted); ok {
		return true, ap.resize(ctx, old, set)
	}
	if there != nil && plan.MakerOf(there, runtime) == plan.ByFluid && madeAnew(there) {
		err = ap.replace(ctx, runtime, there, wanted)
		return err == nil, refusedBy(object, err)
	}
	if there != nil && plan.IsBudget(there) {
		if stale, err := ap.holdsChanged(ctx, runtime); stale || err != nil {
			return true, err
		}
		wanted.SetResourceVersion(there.GetResourceVersion())
	}
	if err = ap.apply(ctx, there, wanted); err == nil {
		ap.written.note(wanted, object)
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
func (a *api) apply(ctx context.Context, there, wanted client.Object, options ...client.PatchOption) error {
	if there == nil {
		wanted.SetResourceVersion("1") // a creation ignores it, and no stored object has it
	} else {
		wanted.SetUID(there.GetUID())
		options = append(options, client.ForceOwnership)
	}
	err := a.Patch(ctx, wanted, applyPatch{}, append(options, client.FieldOwner(owner))...)
	if there == nil && err != nil && strings.Contains(err.Error(), "resourceVersion should not be set") { // a Service, on old servers such as 1.18
		wanted.SetResourceVersion("")
		return a.Create(ctx, wanted, &client.CreateOptions{FieldManager: owner, DryRun: new(client.PatchOptions).ApplyOptions(options).DryRun})
	}
	return err
}

// validate asks whether an object could be created once its name is free. The API server looks at the name last.
func (a *api) validate(ctx context.Context, object client.Object) error {
	err := a.Create(ctx, object, client.DryRunAll)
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
func (ap *applier) replace(ctx context.Context, runtime, old, successor client.Object) error {
	if plan.TakesClaimsAlong(old) {
		return takesClaimsAlong(old)
	}
	if err := ap.validate(ctx, successor); err != nil {
		return err
	}
	ap.events.note(runtime, "Replaced", "%s %s is Fluid's, and is made anew; restart pods that use it", kindOf(old), old.GetName())
	return ap.deleteExactly(ctx, old, client.PropagationPolicy(metav1.DeletePropagationForeground))
}

// writeAgain is when all objects are applied although nothing has changed: the API server may have been upgraded.
const writeAgain = 10 * time.Minute

// written remembers what applying an object has led to. Most rounds want nothing new, and an apply and its dry run cost the API server
// far more than a read.
type written struct {
	mu    sync.Mutex
	sums  map[[sha256.Size]byte]bool
	since time.Time
}

// note is told the object that the API server has made of the wanted one.
func (w *written) note(there client.Object, wanted plan.Object) {
	if sum, ok := sumOf(there, wanted); ok {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.fresh()[sum] = true
	}
}

// has says whether an object is still what applying the wanted one has led to.
func (w *written) has(there client.Object, wanted plan.Object) bool {
	if there == nil {
		return false
	}
	sum, ok := sumOf(there, wanted)
	w.mu.Lock()
	defer w.mu.Unlock()
	return ok && w.fresh()[sum]
}

func (w *written) fresh() map[[sha256.Size]byte]bool {
	if time.Since(w.since) > writeAgain {
		w.sums, w.since = map[[sha256.Size]byte]bool{}, time.Now()
	}
	return w.sums
}

// sumOf leaves out what changes with the status, and the kind, which a client does not always keep.
func sumOf(there client.Object, wanted plan.Object) (sum [sha256.Size]byte, ok bool) {
	there = there.DeepCopyObject().(client.Object)
	there.SetResourceVersion("")
	there.SetManagedFields(nil)
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(there)
	if err != nil {
		return sum, false
	}
	for _, name := range []string{"status", "kind", "apiVersion"} {
		delete(fields, name)
	}
	text, err := json.Marshal([]any{fields, wanted})
	return sha256.Sum256(text), err == nil
}
