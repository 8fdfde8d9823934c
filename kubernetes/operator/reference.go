package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
)

// serveReference gives a Dataset that mounts dataset:// its claim, or takes the claim away and says why. See [plan.Reference].
func (rs *runtimes) serveReference(ctx context.Context, dataset *unstructured.Unstructured) (ctrl.Result, error) {
	before, _ := dataset.Object["status"].(map[string]any)
	reference, owner, err := rs.resolveReference(ctx, dataset)
	denial, denied := errors.AsType[plan.Denial](err)
	if denied {
		inUse, err := rs.withdrawReference(ctx, client.ObjectKeyFromObject(dataset))
		if err != nil {
			return ctrl.Result{}, err
		}
		if owner != nil && servedByOthers(owner) { // Fluid serves the references to its own runtimes
			if fluid, err := rs.deployed(ctx, "dataset-controller"); fluid || err != nil {
				return ctrl.Result{RequeueAfter: later}, err
			}
		}
		if inUse {
			denial.Message += "; pods that already use the claim keep it until they end"
		}
	} else if err == nil {
		err = rs.showReference(ctx, reference, dataset)
		denial, denied = errors.AsType[plan.Denial](err)
	}
	if denied {
		rs.events.warn(dataset, denial.Reason, "%s", denial.Message)
		return ctrl.Result{RequeueAfter: retry}, rs.writeStatus(ctx, dataset, denial.Status(before, time.Now()))
	}
	if err != nil {
		return ctrl.Result{}, err
	}
	ofOwner, _ := owner.Object["status"].(map[string]any)
	return ctrl.Result{RequeueAfter: later}, rs.writeStatus(ctx, dataset, reference.Status(before, ofOwner, time.Now()))
}

// resolveReference finds the owner's Dataset. The error is a [plan.Denial] if the reference must not be served.
func (rs *runtimes) resolveReference(ctx context.Context, dataset *unstructured.Unstructured) (r plan.Reference, owner *unstructured.Unstructured, err error) {
	doc, _, err := parse(dataset, dataset.Object["spec"])
	if err == nil {
		r, err = plan.ReferenceOf(*doc.Dataset)
	}
	if err != nil {
		return r, nil, plan.Denial{Reason: "Refused", Message: err.Error()}
	}
	owner, ownerErr := rs.findObject(ctx, "Dataset", r.Owner)
	runtime, runtimeErr := rs.findObject(ctx, "GooseFSRuntime", r.Owner)
	if err := errors.Join(ownerErr, runtimeErr); err != nil {
		return r, nil, err
	}
	if owner != nil && servedByOthers(owner) {
		runtime = nil
	}
	return r, owner, r.Check(owner, runtime)
}

// findObject reads a Dataset or a GooseFSRuntime. It is nil if there is none.
func (a *api) findObject(ctx context.Context, kind string, key client.ObjectKey) (*unstructured.Unstructured, error) {
	u := object(kind)
	if err := a.Get(ctx, key, u); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return u, nil
}

// showReference makes the volume and the claim of a reference. Neither can be edited, so those of an earlier target are removed first.
func (rs *runtimes) showReference(ctx context.Context, r plan.Reference, dataset client.Object) error {
	refuse := func(reason, format string, args ...any) error {
		return plan.Denial{Reason: reason, Message: r.String() + ": " + fmt.Sprintf(format, args...)}
	}
	volume, claim := r.Volume(dataset.GetUID())
	oldVolume, oldClaim, err := rs.findReferencePair(ctx, r.Dataset)
	switch {
	case err != nil:
		return err
	case oldVolume != nil && !isReferenceVolume(oldVolume):
		return refuse("Refused", "PersistentVolume %s exists and was not made for this Dataset, so it stays as it is: give the Dataset another name", volume.Name)
	case oldClaim != nil && oldClaim.Spec.VolumeName != volume.Name:
		return refuse("Refused", "PersistentVolumeClaim %s exists and was not made for this Dataset, so it stays as it is: give the Dataset another name", claim.Name)
	case oldVolume == nil && oldClaim != nil && !metav1.IsControlledBy(oldClaim, dataset): // it will be bound
	case isOutdated(oldVolume, oldClaim, volume):
		if err := rs.deleteReferencePair(ctx, oldVolume, oldClaim); err != nil {
			return err
		}
		return refuse("Replacing", "waits until the earlier claim %s is gone: delete the pods that use it", claim.Name)
	}
	var missing []client.Object
	if oldVolume == nil {
		missing = append(missing, volume)
	}
	if oldClaim == nil {
		missing = append(missing, claim)
	}
	for _, object := range missing {
		err := refusedBy(object, rs.Create(ctx, object))
		if refused, ok := errors.AsType[refusal](err); ok {
			return refuse("Refused", "%s", refused)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isOutdated reports whether the volume and the claim that exist cannot serve as the wanted volume. Either may be nil.
func isOutdated(volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim, wanted *corev1.PersistentVolume) bool {
	if volume == nil {
		return claim != nil // it has lost its volume
	}
	return !maps.Equal(volume.Spec.CSI.VolumeAttributes, wanted.Spec.CSI.VolumeAttributes) || volume.Status.Phase == corev1.VolumeReleased ||
		!volume.DeletionTimestamp.IsZero() || claim != nil && !claim.DeletionTimestamp.IsZero()
}

func isReferenceVolume(volume *corev1.PersistentVolume) bool {
	_, ok := plan.ReferrerOf(volume)
	return ok
}

// findReferencePair reads the volume and the claim that have the names of those of a reference. Either is nil if there is none.
func (rs *runtimes) findReferencePair(ctx context.Context, key client.ObjectKey) (*corev1.PersistentVolume, *corev1.PersistentVolumeClaim, error) {
	foundVolume, volumeErr := rs.find(ctx, volumeNamed(plan.ReferenceVolumeName(key)))
	foundClaim, claimErr := rs.find(ctx, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}})
	volume, _ := foundVolume.(*corev1.PersistentVolume)
	claim, _ := foundClaim.(*corev1.PersistentVolumeClaim)
	return volume, claim, errors.Join(volumeErr, claimErr)
}

func (rs *runtimes) deleteReferencePair(ctx context.Context, volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) error {
	if claim != nil && claim.DeletionTimestamp.IsZero() {
		if err := rs.deleteExactly(ctx, claim); err != nil {
			return err
		}
	}
	if volume != nil && volume.DeletionTimestamp.IsZero() {
		return rs.deleteExactly(ctx, volume)
	}
	return nil
}

// withdrawReference deletes the volume that a Dataset has had as a reference, and its claim. It reports whether that claim still
// existed: Kubernetes keeps it for running pods, and starts no new one with it. The claim is recognized by its volume, which a tenant
// cannot edit.
func (rs *runtimes) withdrawReference(ctx context.Context, key client.ObjectKey) (inUse bool, err error) {
	if err := rs.Get(ctx, client.ObjectKey{Name: plan.ReferenceVolumeName(key)}, &corev1.PersistentVolume{}); err != nil {
		return false, client.IgnoreNotFound(err) // from the cache, for most Datasets; a volume that arrives there starts another round
	}
	volume, claim, err := rs.findReferencePair(ctx, key)
	if err != nil || volume == nil || !isReferenceVolume(volume) {
		return false, err
	}
	if claim != nil && claim.Spec.VolumeName != volume.Name {
		claim = nil
	}
	return claim != nil && !claim.DeletionTimestamp.IsZero(), rs.deleteReferencePair(ctx, volume, claim)
}

// referrersOf maps a Dataset or a GooseFSRuntime to the Datasets that refer to it.
func referrersOf(cache client.Reader) handler.MapFunc {
	return func(ctx context.Context, owner client.Object) (requests []ctrl.Request) {
		datasets := &unstructured.UnstructuredList{}
		datasets.SetGroupVersionKind(kind("DatasetList"))
		if err := cache.List(ctx, datasets, client.UnsafeDisableDeepCopy); err != nil {
			return nil // each reference is also checked periodically
		}
		for _, d := range datasets.Items {
			target, _, err := plan.ParseReference(plan.ReferenceURI(&d))
			if err == nil && target == client.ObjectKeyFromObject(owner) {
				requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKeyFromObject(&d)})
			}
		}
		return requests
	}
}

// referrerOfVolume maps the volume of a reference to its Dataset, which may have been deleted while no operator ran.
func referrerOfVolume(_ context.Context, volume client.Object) []ctrl.Request {
	if dataset, ok := plan.ReferrerOf(volume.(*corev1.PersistentVolume)); ok {
		return []ctrl.Request{{NamespacedName: dataset}}
	}
	return nil
}

// isReferenceClaim reports whether a claim is that of a reference, or will be: a pod may be created before the operator has made it.
func (p *prefers) isReferenceClaim(ctx context.Context, key client.ObjectKey) bool {
	var claim corev1.PersistentVolumeClaim
	if err := p.Get(ctx, key, &claim); err == nil {
		return claim.Spec.VolumeName == plan.ReferenceVolumeName(key)
	}
	dataset, _ := p.findObject(ctx, "Dataset", key) // after an error, the driver tells the pod what to set
	return dataset != nil && plan.ReferenceURI(dataset) != ""
}
