package operator

import (
	"context"
	"errors"
	"syscall"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// claims makes folders in datasets for the claims of StorageClasses that want that.
type claims struct {
	*api
	events   *events
	clusters *clusters
}

// Reconcile makes the folder of a claim, and the volume that shows it, or expands them.
func (c *claims) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	var claim corev1.PersistentVolumeClaim
	if err := c.Get(ctx, r.NamespacedName, &claim); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if node := plan.NodeForJournal(&claim); node != "" {
		return ctrl.Result{}, c.provideJournal(ctx, &claim, node)
	}
	if asksForMore(&claim) {
		return c.expand(ctx, &claim)
	}
	if !plan.Wants(&claim) || claim.Spec.StorageClassName == nil {
		return ctrl.Result{}, nil
	}
	var class storagev1.StorageClass
	if err := c.Get(ctx, client.ObjectKey{Name: *claim.Spec.StorageClassName}, &class); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	folder, volume, err := plan.FolderFor(&claim, &class)
	if err != nil {
		c.events.warn(&claim, "ProvisioningFailed", "%s", err.Error())
		return ctrl.Result{RequeueAfter: later}, nil
	}
	s, _, why := c.clusters.session(ctx, client.ObjectKey{Namespace: folder.Namespace, Name: folder.Dataset})
	if s == nil {
		c.events.note(&claim, "Waiting", "%s", why)
		return ctrl.Result{RequeueAfter: 2 * soon}, nil
	}
	if err := s.makeFolder(ctx, folder); err != nil {
		c.events.warn(&claim, "ProvisioningFailed", "cannot make the folder %s in Dataset %s: %s", folder.Path, folder.Dataset, err.Error())
		return ctrl.Result{RequeueAfter: later}, nil
	}
	if err := c.Create(ctx, volume); err != nil && !apierrors.IsAlreadyExists(err) {
		return ctrl.Result{}, err
	}
	c.events.note(&claim, "ProvisioningSucceeded", "it gets the folder %s of Dataset %s", folder.Path, folder.Dataset)
	return ctrl.Result{}, nil
}

// makeFolder makes a folder that every user may write to, up to its quota.
func (s *session) makeFolder(ctx context.Context, f plan.Folder) error {
	ctx, cancel := context.WithTimeout(ctx, 4*answerWithin)
	defer cancel()
	err := s.fs.Mkdir(ctx, f.Path, goosefs.MkdirOptions{Recursive: true, AllowExists: true})
	if err == nil {
		err = s.fs.Chmod(ctx, f.Path, 0o777)
	}
	if err == nil && f.Quota > 0 {
		err = s.fs.ChangeSettings(ctx, f.Path, goosefs.SettingsChange{Quota: &f.Quota})
	}
	return err
}

// volumes removes the folders of claims that are gone.
type volumes struct {
	*api
	events   *events
	clusters *clusters
}

// Reconcile removes the folder of a volume that was released, and then the volume.
func (v *volumes) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	var volume corev1.PersistentVolume
	if err := v.Get(ctx, r.NamespacedName, &volume); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if plan.JournalReleased(&volume) {
		return ctrl.Result{}, v.deleteExactly(ctx, &volume)
	}
	folder, remove := plan.ToRemove(&volume)
	if !remove {
		return ctrl.Result{}, nil
	}
	at := client.ObjectKey{Namespace: folder.Namespace, Name: folder.Dataset}
	dataset := object("Dataset")
	err := v.Get(ctx, at, dataset)
	if client.IgnoreNotFound(err) != nil {
		return ctrl.Result{}, err
	}
	if err == nil && dataset.GetDeletionTimestamp().IsZero() {
		s, _, why := v.clusters.session(ctx, at)
		if s == nil {
			v.events.note(&volume, "Waiting", "%s", why)
			return ctrl.Result{RequeueAfter: 2 * soon}, nil
		}
		err := s.fs.Remove(ctx, folder.Path, goosefs.RemoveOptions{Recursive: true})
		if err != nil && !errors.Is(err, syscall.ENOENT) {
			v.events.warn(&volume, "VolumeFailedDelete", "cannot remove the folder %s of Dataset %s: %s", folder.Path, folder.Dataset, err.Error())
			return ctrl.Result{RequeueAfter: later}, nil
		}
	}
	return ctrl.Result{}, v.deleteExactly(ctx, &volume)
}

// asksForMore reports whether a bound claim is smaller than its request.
func asksForMore(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Status.Phase == corev1.ClaimBound && claim.Spec.Resources.Requests.Storage().Cmp(*claim.Status.Capacity.Storage()) > 0
}

// expand raises the quota of a claim's folder, then the capacity of its volume, and last that of the claim. Each step can be done again.
func (c *claims) expand(ctx context.Context, claim *corev1.PersistentVolumeClaim) (ctrl.Result, error) {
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
		s, _, why := c.clusters.session(ctx, dataset)
		if s == nil {
			c.events.note(claim, "Waiting", "%s", why)
			return ctrl.Result{RequeueAfter: 2 * soon}, nil
		}
		within, cancel := context.WithTimeout(ctx, 4*answerWithin)
		defer cancel()
		if err := s.fs.ChangeSettings(within, folder, goosefs.SettingsChange{Quota: new(size.Value())}); err != nil {
			c.events.warn(claim, "VolumeResizeFailed", "cannot raise the quota of the folder %s in Dataset %s: %s", folder, dataset.Name, err)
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
	c.events.note(claim, "VolumeResizeSuccessful", "it has %s now", &size)
	return ctrl.Result{}, nil
}
