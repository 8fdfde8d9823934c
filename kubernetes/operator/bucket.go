package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/nodelabel"
	"goosefs/kubernetes/internal/sidecar"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
)

const (
	// bucketFinalizer keeps a volume until its runtime is gone, and so until the bucket has all writes.
	bucketFinalizer = "goosefs.io/bucket"
	// volumeNote has the name of the volume for which a Dataset and a runtime were made.
	volumeNote = "goosefs.io/volume"
	// supersededAt is when an edit has given the volume another runtime. The runtime then serves only the pods that are older.
	supersededAt = "goosefs.io/superseded"
	// clockSkew is how far the API server's clock may be ahead of the operator's.
	clockSkew = 10 * time.Second
	// bucketOwner writes the objects of a volume. It is not the writer of their status and holds, whose fields it would take away.
	bucketOwner = owner + "-bucket"
)

// buckets gives each PersistentVolume that names a bucket a Dataset and a runtime, which are then served like all others.
//
// They are in the operator's namespace: there the pods may be privileged, and no tenant gets the keys. The volume is not their owner, since a
// deletion in the foreground would then take them from running pods.
//
// A pod gets the volume only by a [manifest.VolumeGrant], or by the Secret of its sidecar. Both are given only if the runtime has accepted the
// volume and its Secret as they were read after the pod was. An edit that running mounts cannot follow makes a further runtime.
type buckets struct{ *Operator }

func namesBucket(volume *corev1.PersistentVolume) bool {
	source := volume.Spec.CSI
	return source != nil && source.Driver == plan.Provisioner && manifest.VolumeBucket(source.VolumeAttributes) != ""
}

func parseBucket(volume *corev1.PersistentVolume) (manifest.BucketVolume, error) {
	source := volume.Spec.CSI
	b, err := manifest.ParseBucketVolume(source.VolumeHandle, source.VolumeAttributes, volume.Spec.MountOptions)
	writable := slices.ContainsFunc(volume.Spec.AccessModes, func(mode corev1.PersistentVolumeAccessMode) bool { return mode != corev1.ReadOnlyMany })
	b.ReadOnly = b.ReadOnly || source.ReadOnly || !writable
	return b, err
}

// bucketOf returns the name of the volume for which a Dataset or a runtime was made, or "".
func (o *Operator) bucketOf(made client.Object) string {
	if made.GetNamespace() != o.namespace() {
		return ""
	}
	return made.GetAnnotations()[volumeNote]
}

// volumeOfBucket maps a Dataset or a runtime to that volume.
func (o *Operator) volumeOfBucket(_ context.Context, made client.Object) []ctrl.Request {
	if name := o.bucketOf(made); name != "" {
		return []ctrl.Request{{NamespacedName: client.ObjectKey{Name: name}}}
	}
	return nil
}

// Reconcile makes or removes the objects behind one volume.
func (b buckets) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	volume := &corev1.PersistentVolume{}
	var all users
	err := b.Get(ctx, r.NamespacedName, volume)
	if err == nil && namesBucket(volume) {
		if all, err = b.usersOfVolume(ctx, volume); err == nil {
			err = b.Fresh.Get(ctx, r.NamespacedName, volume) // after its pods, see above
		}
	}
	if client.IgnoreNotFound(err) != nil {
		return ctrl.Result{}, err
	}
	if err != nil || !namesBucket(volume) { // if it had objects, its finalizer was removed by hand
		b.faulted.Delete(r.Name)
		left, err := b.retire(ctx, volumeNamed(r.Name), "")
		if err = errors.Join(err, b.grant(ctx, r.Name, "", nil)); left {
			return ctrl.Result{RequeueAfter: soon}, err
		}
		return ctrl.Result{}, err
	}
	if volume.Status.Phase == corev1.VolumeReleased && volume.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete &&
		volume.DeletionTimestamp.IsZero() {
		return ctrl.Result{}, b.deleteExactly(ctx, volume)
	}
	if !isWanted(volume, all.pods) {
		left, err := b.retire(ctx, volume, "")
		err = errors.Join(err, b.grant(ctx, r.Name, "", nil))
		if err != nil || left || volume.Status.Phase == corev1.VolumeBound { // another pod may come while the claim is there
			return ctrl.Result{RequeueAfter: retry}, err
		}
		return ctrl.Result{}, client.IgnoreNotFound(b.patchExactly(ctx, volume, func() { controllerutil.RemoveFinalizer(volume, bucketFinalizer) }))
	}
	accepted, err := b.serveBucket(ctx, volume)
	if refused, ok := errors.AsType[refusal](err); ok {
		b.fault(ctx, all, "Refused", string(refused))
		return ctrl.Result{RequeueAfter: retry}, errors.Join(b.grant(ctx, r.Name, "", nil), b.passKeysToAll(ctx, volume))
	}
	if err != nil {
		return ctrl.Result{}, err
	}
	if other := b.sharesHandle(ctx, volume); other != "" {
		b.fault(ctx, all, "SharedHandle", "the volume "+other+" has the same volumeHandle, so Kubernetes starts no pod that uses both: give each its own")
	} else {
		b.faulted.Delete(r.Name)
	}
	next := later // neither its Secret nor the drivers are watched
	if slices.ContainsFunc(all.pods, func(u user) bool { return u.needsDriver() && u.Status.Phase == corev1.PodPending }) {
		next = retry
	}
	return ctrl.Result{RequeueAfter: next}, b.grant(ctx, r.Name, accepted, all.pods)
}

// fault warns a volume, its claim and the pods that wait for it.
func (b buckets) fault(ctx context.Context, to users, reason, text string) {
	b.faulted.Store(to.volumes[0].Name, true)
	b.notify(ctx, to, notice{corev1.EventTypeWarning, reason, text, []corev1.PodPhase{corev1.PodPending}})
}

// sharesHandle returns the name of an older volume with the handle of one, or "". The kubelet takes the two for the same.
func (b buckets) sharesHandle(ctx context.Context, volume *corev1.PersistentVolume) string {
	var all corev1.PersistentVolumeList
	_ = b.List(ctx, &all, client.UnsafeDisableDeepCopy) // the next round looks again
	for _, v := range all.Items {
		if s := v.Spec.CSI; s != nil && s.Driver == plan.Provisioner && s.VolumeHandle == volume.Spec.CSI.VolumeHandle &&
			cmp.Or(v.CreationTimestamp.Compare(volume.CreationTimestamp.Time), strings.Compare(v.Name, volume.Name)) < 0 {
			return v.Name
		}
	}
	return ""
}

// isWanted reports whether a volume is to have its runtime. One that is being deleted has it while pods use it.
func isWanted(volume *corev1.PersistentVolume, pods []user) bool {
	return volume.DeletionTimestamp.IsZero() ||
		volume.Status.Phase == corev1.VolumeBound && slices.ContainsFunc(pods, func(u user) bool { return demand.Needs(u.Pod) })
}

// serveBucket applies the objects of a volume. It returns their name if they serve the volume as it is now, and otherwise "".
func (b buckets) serveBucket(ctx context.Context, volume *corev1.PersistentVolume) (accepted string, err error) {
	r, err := b.request(ctx, volume)
	if err != nil {
		return "", err
	}
	if ignored := slices.Concat(r.Ignored, r.unused); len(ignored) > 0 {
		b.note(volume, "Ignored", "%s", plan.IgnoredText(ignored))
	}
	err = b.patchExactly(ctx, volume, func() {
		if metav1.SetMetaDataAnnotation(&volume.ObjectMeta, currentNote, r.Dataset); volume.DeletionTimestamp.IsZero() {
			controllerutil.AddFinalizer(volume, bucketFinalizer)
		}
	})
	if err != nil {
		return "", err
	}
	dataset, runtime := bucketObjects(r.BucketVolume, b.namespace(), volume.Name, slices.Sorted(maps.Keys(r.keys)))
	if err = b.applyForBucket(ctx, volume, dataset); err == nil && len(r.keys) > 0 {
		err = b.copyKeys(ctx, volume, dataset, r.keys)
	}
	if err != nil {
		return "", err
	}
	notes := runtime.GetAnnotations()
	notes[wantedNote] = r.version
	runtime.SetAnnotations(notes)
	if err := b.applyForBucket(ctx, volume, runtime); err != nil {
		return "", err
	}
	if _, err = b.retire(ctx, volume, r.Dataset); !accepts(runtime, r.version) {
		return "", err
	}
	return r.Dataset, err
}

// copyKeys writes the Secret that a dataset refers to. It goes with the dataset.
func (b buckets) copyKeys(ctx context.Context, volume *corev1.PersistentVolume, dataset *unstructured.Unstructured, keys map[string][]byte) error {
	return b.Patch(ctx, &corev1.Secret{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}, Data: keys,
		ObjectMeta: metav1.ObjectMeta{
			Namespace: b.namespace(), Name: keysOf(dataset.GetName()), Annotations: map[string]string{volumeNote: volume.Name},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: dataset.GetAPIVersion(), Kind: dataset.GetKind(), Name: dataset.GetName(), UID: dataset.GetUID()}},
		},
	}, applyPatch{}, client.FieldOwner(bucketOwner), client.ForceOwnership)
}

// applyForBucket applies a Dataset or a runtime, unless one of that name is not the volume's. Fields that people have added stay.
func (b buckets) applyForBucket(ctx context.Context, volume *corev1.PersistentVolume, wanted *unstructured.Unstructured) error {
	there := object(wanted.GetKind())
	switch err := b.Fresh.Get(ctx, client.ObjectKeyFromObject(wanted), there); {
	case apierrors.IsNotFound(err):
	case err != nil:
		return err
	case b.bucketOf(there) != volume.Name:
		return notMadeForVolume(there)
	case !there.GetDeletionTimestamp().IsZero():
		return refusal(fmt.Sprintf("waits until the earlier %s %s in namespace %s is gone", there.GetKind(), there.GetName(), there.GetNamespace()))
	}
	return b.Patch(ctx, wanted, applyPatch{}, client.FieldOwner(bucketOwner), client.ForceOwnership)
}

// retire removes the objects that were made for a volume, except those named current, and reports whether any are left. The Dataset and its
// keys go last, because the runtime may have writes to store. With a current one, the others first serve their pods to the end.
func (b buckets) retire(ctx context.Context, volume *corev1.PersistentVolume, current string) (left bool, err error) {
	datasets, err := b.madeFor(ctx, volume, "DatasetList", current)
	if err != nil {
		return true, err
	}
	runtimes, err := b.madeFor(ctx, volume, "GooseFSRuntimeList", current)
	if err != nil {
		return true, err
	}
	for _, runtime := range runtimes {
		err = errors.Join(err, b.retireRuntime(ctx, &runtime, current != ""))
	}
	for _, dataset := range datasets {
		if slices.ContainsFunc(runtimes, func(r unstructured.Unstructured) bool { return r.GetName() == dataset.GetName() }) {
			err = errors.Join(err, b.passKeys(ctx, volume, &dataset))
		} else {
			err = errors.Join(err, b.deleteExactly(ctx, &dataset))
		}
	}
	return len(datasets)+len(runtimes) > 0, err
}

// passKeysToAll is for a volume whose edit is refused.
func (b buckets) passKeysToAll(ctx context.Context, volume *corev1.PersistentVolume) error {
	datasets, err := b.madeFor(ctx, volume, "DatasetList", "")
	for _, dataset := range datasets {
		err = errors.Join(err, b.passKeys(ctx, volume, &dataset))
	}
	return err
}

// madeFor lists the Datasets or the runtimes of a volume, except one.
func (b buckets) madeFor(ctx context.Context, volume *corev1.PersistentVolume, listKind, except string) ([]unstructured.Unstructured, error) {
	from := b.cached()
	if volume.DeletionTimestamp != nil { // the cache may lack what the last round has made
		from = b.Fresh
	}
	list := &unstructured.UnstructuredList{}
	list.SetGroupVersionKind(kind(listKind))
	err := from.List(ctx, list, client.InNamespace(b.namespace()))
	return slices.DeleteFunc(list.Items, func(u unstructured.Unstructured) bool { return b.bucketOf(&u) != volume.Name || u.GetName() == except }), err
}

func (b buckets) retireRuntime(ctx context.Context, runtime *unstructured.Unstructured, superseded bool) error {
	if !runtime.GetDeletionTimestamp().IsZero() {
		return nil
	}
	if superseded {
		if runtime.GetAnnotations()[supersededAt] == "" {
			if err := b.annotate(ctx, runtime, supersededAt, time.Now().UTC().Format(time.RFC3339)); err != nil {
				return err
			}
		}
		if used, err := b.isUsed(ctx, runtime); used || err != nil {
			return err
		}
	}
	return b.deleteExactly(ctx, runtime)
}

// isUsed reports whether a pod may have the mount of a superseded runtime.
func (b buckets) isUsed(ctx context.Context, runtime *unstructured.Unstructured) (bool, error) {
	all, err := b.usersOf(ctx, runtime)
	if err != nil {
		return true, err
	}
	mounts, err := b.nodesWith(ctx, nodelabel.Mount(client.ObjectKeyFromObject(runtime)))
	return slices.ContainsFunc(all.pods, func(u user) bool {
		if sidecar.Serves(u.volume) {
			return demand.Needs(u.Pod) && runtime.GetAnnotations()[acceptedNote] != ""
		}
		return demand.Needs(u.Pod) && mounts[u.Spec.NodeName]
	}), err
}
