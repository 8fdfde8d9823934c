package operator

import (
	"context"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// asksForMore reports whether a bound claim is smaller than its request.
func asksForMore(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Status.Phase == corev1.ClaimBound && claim.Spec.Resources.Requests.Storage().Cmp(*claim.Status.Capacity.Storage()) > 0
}

// expand raises the quota of a claim's folder, then the capacity of its volume, and last that of the claim. Each step can be done again.
func (c claims) expand(ctx context.Context, claim *corev1.PersistentVolumeClaim) (ctrl.Result, error) {
	var volume corev1.PersistentVolume
	if err := c.Get(ctx, client.ObjectKey{Name: claim.Spec.VolumeName}, &volume); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	dataset := c.datasetOf(&volume)
	if dataset.Name == "" || volume.Spec.ClaimRef == nil || volume.Spec.ClaimRef.UID != claim.UID {
		return ctrl.Result{}, nil
	}
	size := *claim.Spec.Resources.Requests.Storage()
	if has := *volume.Spec.Capacity.Storage(); has.Cmp(size) > 0 {
		size = has
	}
	// The capacity of a volume that was written by hand has no meaning, and its folder has no quota.
	if folder := volume.Spec.CSI.VolumeAttributes["path"]; volume.Annotations["pv.kubernetes.io/provisioned-by"] == plan.Provisioner && folder != "" {
		s, _, why := c.session(ctx, dataset)
		if s == nil {
			c.note(claim, "Waiting", "%s", why)
			return ctrl.Result{RequeueAfter: 2 * soon}, nil
		}
		within, cancel := context.WithTimeout(ctx, 4*answerWithin)
		defer cancel()
		if err := s.fs.ChangeSettings(within, folder, goosefs.SettingsChange{Quota: new(size.Value())}); err != nil {
			c.warn(claim, "VolumeResizeFailed", "cannot raise the quota of the folder %s in Dataset %s: %s", folder, dataset.Name, err)
			return ctrl.Result{RequeueAfter: later}, nil
		}
	}
	if err := c.patchExactly(ctx, &volume, func() { volume.Spec.Capacity[corev1.ResourceStorage] = size }); err != nil {
		return ctrl.Result{}, err
	}
	before := claim.DeepCopy()
	claim.Status.Capacity = corev1.ResourceList{corev1.ResourceStorage: size}
	if err := c.Status().Patch(ctx, claim, client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{})); err != nil {
		return ctrl.Result{}, err
	}
	c.note(claim, "VolumeResizeSuccessful", "it has %s now", &size)
	return ctrl.Result{}, nil
}
