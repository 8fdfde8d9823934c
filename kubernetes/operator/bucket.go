package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"goosefs/internal/bucketvolume"
	"goosefs/kubernetes/internal/demand"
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
	// supersededAt is when an edit has given the volume other data. The runtime then serves only the pods that are older.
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
type buckets struct{ *Operator }

func namesBucket(volume *corev1.PersistentVolume) bool {
	source := volume.Spec.CSI
	return source != nil && source.Driver == plan.Provisioner && bucketvolume.Bucket(source.VolumeAttributes) != ""
}

func parseBucket(volume *corev1.PersistentVolume) (bucketvolume.Volume, error) {
	source := volume.Spec.CSI
	b, err := bucketvolume.Parse(source.VolumeHandle, source.VolumeAttributes, volume.Spec.MountOptions)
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
	err := b.Get(ctx, r.NamespacedName, volume)
	if client.IgnoreNotFound(err) != nil {
		return ctrl.Result{}, err
	}
	if err != nil || !namesBucket(volume) { // if it had objects, its finalizer was removed by hand
		left, err := b.retire(ctx, volumeNamed(r.Name), "")
		if left {
			return ctrl.Result{RequeueAfter: soon}, err
		}
		return ctrl.Result{}, err
	}
	if volume.Status.Phase == corev1.VolumeReleased && volume.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete &&
		volume.DeletionTimestamp.IsZero() {
		return ctrl.Result{}, b.deleteExactly(ctx, volume)
	}
	wanted, err := b.isWanted(ctx, volume)
	if err != nil {
		return ctrl.Result{}, err
	}
	if !wanted {
		left, err := b.retire(ctx, volume, "")
		if err != nil || left || volume.Status.Phase == corev1.VolumeBound { // another pod may come while the claim is there
			return ctrl.Result{RequeueAfter: retry}, err
		}
		return ctrl.Result{}, client.IgnoreNotFound(b.patchExactly(ctx, volume, func() { controllerutil.RemoveFinalizer(volume, bucketFinalizer) }))
	}
	err = b.serveBucket(ctx, volume)
	if refused, ok := errors.AsType[refusal](err); ok {
		b.report(ctx, volume, corev1.EventTypeWarning, "Refused", string(refused))
		return ctrl.Result{RequeueAfter: retry}, nil
	}
	return ctrl.Result{RequeueAfter: later}, err // its Secret is not watched
}

// isWanted reports whether a volume is to have its runtime. One that is being deleted has it while pods use it.
func (b buckets) isWanted(ctx context.Context, volume *corev1.PersistentVolume) (bool, error) {
	claim := volume.Spec.ClaimRef
	if volume.DeletionTimestamp.IsZero() || claim == nil {
		return volume.DeletionTimestamp.IsZero(), nil
	}
	if volume.Status.Phase != corev1.VolumeBound { // a claim of that name is another one
		return false, nil
	}
	pods, err := b.podsUsing(ctx, claim.Namespace, func(pod *corev1.Pod, v corev1.Volume) bool { return demand.ClaimOf(pod, v) == claim.Name })
	return len(pods) > 0, err
}

// serveBucket applies the objects of a volume, and passes on what they say.
func (b buckets) serveBucket(ctx context.Context, volume *corev1.PersistentVolume) error {
	bucket, err := parseBucket(volume)
	if err != nil {
		return refusal(err.Error())
	}
	keys, unused, err := b.credentials(ctx, volume, bucket)
	if err != nil {
		return err
	}
	if ignored := slices.Concat(bucket.Ignored, unused); len(ignored) > 0 {
		b.note(volume, "Ignored", "%s", plan.IgnoredText(ignored))
	}
	if volume.DeletionTimestamp.IsZero() {
		if err := b.patchExactly(ctx, volume, func() { controllerutil.AddFinalizer(volume, bucketFinalizer) }); err != nil {
			return err
		}
	}
	dataset, runtime := bucketObjects(bucket, b.namespace(), volume.Name, slices.Sorted(maps.Keys(keys)))
	if err := b.applyForBucket(ctx, volume, dataset); err != nil {
		return err
	}
	secret := &corev1.Secret{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}, Data: keys,
		ObjectMeta: metav1.ObjectMeta{
			Namespace: b.namespace(), Name: keysOf(bucket), Annotations: map[string]string{volumeNote: volume.Name},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: dataset.GetAPIVersion(), Kind: dataset.GetKind(), Name: dataset.GetName(), UID: dataset.GetUID()}},
		},
	}
	if len(keys) > 0 {
		if err := b.Patch(ctx, secret, client.Apply, client.FieldOwner(bucketOwner), client.ForceOwnership); err != nil {
			return err
		}
	}
	if err := b.applyForBucket(ctx, volume, runtime); err != nil {
		return err
	}
	switch reason, message := readiness(dataset); reason {
	case "":
	case "Serving", "Starting":
		b.report(ctx, volume, corev1.EventTypeNormal, reason, fmt.Sprintf("Dataset %s in namespace %s: %s", dataset.GetName(), b.namespace(), message))
	default:
		b.report(ctx, volume, corev1.EventTypeWarning, reason, fmt.Sprintf("Dataset %s in namespace %s: %s", dataset.GetName(), b.namespace(), message))
	}
	_, err = b.retire(ctx, volume, bucket.Dataset)
	return err
}

// credentials returns the options that the Secret of a volume has, and its unused keys.
func (b buckets) credentials(ctx context.Context, volume *corev1.PersistentVolume, bucket bucketvolume.Volume) (map[string][]byte, []string, error) {
	ref := cmp.Or(volume.Spec.CSI.NodePublishSecretRef, volume.Spec.CSI.NodeStageSecretRef)
	if ref == nil {
		return nil, nil, nil
	}
	var secret corev1.Secret
	err := b.Fresh.Get(ctx, client.ObjectKey{Namespace: ref.Namespace, Name: ref.Name}, &secret)
	if apierrors.IsNotFound(err) {
		return nil, nil, refusal(fmt.Sprintf("waits for the Secret %s: create it in namespace %s", ref.Name, ref.Namespace))
	}
	if err != nil {
		return nil, nil, err
	}
	keys, unused, err := bucket.Credentials(secret.Data)
	if err != nil {
		return nil, nil, refusal(fmt.Sprintf("Secret %s in namespace %s: %s", ref.Name, ref.Namespace, err))
	}
	return keys, unused, nil
}

// applyForBucket applies a Dataset or a runtime, unless one of that name is not the volume's. Fields that people have added stay.
func (b buckets) applyForBucket(ctx context.Context, volume *corev1.PersistentVolume, wanted *unstructured.Unstructured) error {
	there := object(wanted.GetKind())
	switch err := b.Fresh.Get(ctx, client.ObjectKeyFromObject(wanted), there); {
	case apierrors.IsNotFound(err):
	case err != nil:
		return err
	case b.bucketOf(there) != volume.Name:
		return refusal(fmt.Sprintf("%s %s in namespace %s was not made for this volume, so it stays as it is: give the volume another volumeHandle",
			there.GetKind(), there.GetName(), there.GetNamespace()))
	case !there.GetDeletionTimestamp().IsZero():
		return refusal(fmt.Sprintf("waits until the earlier %s %s in namespace %s is gone", there.GetKind(), there.GetName(), there.GetNamespace()))
	}
	return b.Patch(ctx, wanted, client.Apply, client.FieldOwner(bucketOwner), client.ForceOwnership)
}

// retire removes the objects that were made for a volume, except those named current, and reports whether any are left. The Dataset and its
// keys go last, because the runtime may have writes to store. With a current one, the others first serve their pods to the end.
func (b buckets) retire(ctx context.Context, volume *corev1.PersistentVolume, current string) (left bool, err error) {
	from := b.cached()
	if volume.DeletionTimestamp != nil { // the cache may lack what the last round has made
		from = b.Fresh
	}
	datasets, runtimes := &unstructured.UnstructuredList{}, &unstructured.UnstructuredList{}
	datasets.SetGroupVersionKind(kind("DatasetList"))
	runtimes.SetGroupVersionKind(kind("GooseFSRuntimeList"))
	if err := errors.Join(from.List(ctx, datasets, client.InNamespace(b.namespace())), from.List(ctx, runtimes, client.InNamespace(b.namespace()))); err != nil {
		return true, err
	}
	keep := func(u unstructured.Unstructured) bool { return b.bucketOf(&u) != volume.Name || u.GetName() == current }
	datasets.Items, runtimes.Items = slices.DeleteFunc(datasets.Items, keep), slices.DeleteFunc(runtimes.Items, keep)
	for _, runtime := range runtimes.Items {
		err = errors.Join(err, b.retireRuntime(ctx, volume, &runtime, current != ""))
	}
	for _, dataset := range datasets.Items {
		if !slices.ContainsFunc(runtimes.Items, func(r unstructured.Unstructured) bool { return r.GetName() == dataset.GetName() }) {
			err = errors.Join(err, b.deleteExactly(ctx, &dataset))
		}
	}
	return len(datasets.Items)+len(runtimes.Items) > 0, err
}

func (b buckets) retireRuntime(ctx context.Context, volume *corev1.PersistentVolume, runtime *unstructured.Unstructured, superseded bool) error {
	if !runtime.GetDeletionTimestamp().IsZero() {
		if reason, message := readiness(runtime); reason == "NotStored" && volume.UID != "" {
			b.warn(volume, reason, "%s", message)
		}
		return nil
	}
	if superseded {
		if runtime.GetAnnotations()[supersededAt] == "" {
			if err := b.annotate(ctx, runtime, supersededAt, time.Now().UTC().Format(time.RFC3339)); err != nil {
				return err
			}
		}
		nodes, err := b.mountNodes(ctx, runtime)
		for node := range nodes.Used {
			if nodes.Labeled[node] {
				return nil
			}
		}
		if err != nil {
			return err
		}
	}
	return b.deleteExactly(ctx, runtime)
}

// report makes an event for a volume, and for its claim: the owner of that may not be allowed to look at volumes.
func (b buckets) report(ctx context.Context, volume *corev1.PersistentVolume, kind, reason, text string) {
	b.event(volume, kind, reason, text)
	var claim corev1.PersistentVolumeClaim
	if ref := volume.Spec.ClaimRef; ref != nil && b.Get(ctx, client.ObjectKey{Namespace: ref.Namespace, Name: ref.Name}, &claim) == nil {
		b.event(&claim, kind, reason, text)
	}
}
