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
type claims struct{ *Operator }

// Reconcile makes the folder of a claim, and the volume that shows it, or expands them.
func (c claims) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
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
		c.warn(&claim, "ProvisioningFailed", "%s", err.Error())
		return ctrl.Result{RequeueAfter: later}, nil
	}
	s, _, why := c.session(ctx, client.ObjectKey{Namespace: folder.Namespace, Name: folder.Dataset})
	if s == nil {
		c.note(&claim, "Waiting", "%s", why)
		return ctrl.Result{RequeueAfter: 2 * soon}, nil
	}
	if err := s.makeFolder(ctx, folder); err != nil {
		c.warn(&claim, "ProvisioningFailed", "cannot make the folder %s in Dataset %s: %s", folder.Path, folder.Dataset, err.Error())
		return ctrl.Result{RequeueAfter: later}, nil
	}
	if err := c.Create(ctx, volume); err != nil && !apierrors.IsAlreadyExists(err) {
		return ctrl.Result{}, err
	}
	c.note(&claim, "ProvisioningSucceeded", "it gets the folder %s of Dataset %s", folder.Path, folder.Dataset)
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
type volumes struct{ *Operator }

// Reconcile removes the folder of a volume that was released, and then the volume.
func (v volumes) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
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
		s, _, why := v.session(ctx, at)
		if s == nil {
			v.note(&volume, "Waiting", "%s", why)
			return ctrl.Result{RequeueAfter: 2 * soon}, nil
		}
		err := s.fs.Remove(ctx, folder.Path, goosefs.RemoveOptions{Recursive: true})
		if err != nil && !errors.Is(err, syscall.ENOENT) {
			v.warn(&volume, "VolumeFailedDelete", "cannot remove the folder %s of Dataset %s: %s", folder.Path, folder.Dataset, err.Error())
			return ctrl.Result{RequeueAfter: later}, nil
		}
	}
	return ctrl.Result{}, v.deleteExactly(ctx, &volume)
}
