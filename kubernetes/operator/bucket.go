package operator

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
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
type buckets struct {
	*api
	events  *events
	nodes   *nodeLabels
	faulted sync.Map // the names of the volumes whose own rounds have a warning for their users
}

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
func (a *api) bucketOf(made client.Object) string {
	if made.GetNamespace() != a.namespace() {
		return ""
	}
	return made.GetAnnotations()[volumeNote]
}

// volumeOfBucket maps a Dataset or a runtime to that volume.
func (b *buckets) volumeOfBucket(_ context.Context, made client.Object) []ctrl.Request {
	if name := b.bucketOf(made); name != "" {
		return []ctrl.Request{{NamespacedName: client.ObjectKey{Name: name}}}
	}
	return nil
}

// Reconcile makes or removes the objects behind one volume.
func (b *buckets) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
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
func (b *buckets) fault(ctx context.Context, to users, reason, text string) {
	b.faulted.Store(to.volumes[0].Name, true)
	b.events.notify(ctx, to, notice{corev1.EventTypeWarning, reason, text, []corev1.PodPhase{corev1.PodPending}})
}

// sharesHandle returns the name of an older volume with the handle of one, or "". The kubelet takes the two for the same.
func (b *buckets) sharesHandle(ctx context.Context, volume *corev1.PersistentVolume) string {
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
func (b *buckets) serveBucket(ctx context.Context, volume *corev1.PersistentVolume) (accepted string, err error) {
	r, err := b.request(ctx, volume)
	if err != nil {
		return "", err
	}
	if ignored := slices.Concat(r.Ignored, r.unused); len(ignored) > 0 {
		b.events.note(volume, "Ignored", "%s", plan.IgnoredText(ignored))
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
func (b *buckets) copyKeys(ctx context.Context, volume *corev1.PersistentVolume, dataset *unstructured.Unstructured, keys map[string][]byte) error {
	return b.Patch(ctx, &corev1.Secret{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}, Data: keys,
		ObjectMeta: metav1.ObjectMeta{
			Namespace: b.namespace(), Name: keysOf(dataset.GetName()), Annotations: map[string]string{volumeNote: volume.Name},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: dataset.GetAPIVersion(), Kind: dataset.GetKind(), Name: dataset.GetName(), UID: dataset.GetUID()}},
		},
	}, applyPatch{}, client.FieldOwner(bucketOwner), client.ForceOwnership)
}

// applyForBucket applies a Dataset or a runtime, unless one of that name is not the volume's. Fields that people have added stay.
func (b *buckets) applyForBucket(ctx context.Context, volume *corev1.PersistentVolume, wanted *unstructured.Unstructured) error {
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
func (b *buckets) retire(ctx context.Context, volume *corev1.PersistentVolume, current string) (left bool, err error) {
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
func (b *buckets) passKeysToAll(ctx context.Context, volume *corev1.PersistentVolume) error {
	datasets, err := b.madeFor(ctx, volume, "DatasetList", "")
	for _, dataset := range datasets {
		err = errors.Join(err, b.passKeys(ctx, volume, &dataset))
	}
	return err
}

// madeFor lists the Datasets or the runtimes of a volume, except one.
func (b *buckets) madeFor(ctx context.Context, volume *corev1.PersistentVolume, listKind, except string) ([]unstructured.Unstructured, error) {
	from := b.cached()
	if volume.DeletionTimestamp != nil { // the cache may lack what the last round has made
		from = b.Fresh
	}
	list := &unstructured.UnstructuredList{}
	list.SetGroupVersionKind(kind(listKind))
	err := from.List(ctx, list, client.InNamespace(b.namespace()))
	return slices.DeleteFunc(list.Items, func(u unstructured.Unstructured) bool { return b.bucketOf(&u) != volume.Name || u.GetName() == except }), err
}

func (b *buckets) retireRuntime(ctx context.Context, runtime *unstructured.Unstructured, superseded bool) error {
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
func (b *buckets) isUsed(ctx context.Context, runtime *unstructured.Unstructured) (bool, error) {
	all, err := b.usersOf(ctx, runtime)
	if err != nil {
		return true, err
	}
	mounts, err := b.nodes.nodesWith(ctx, nodelabel.Mount(client.ObjectKeyFromObject(runtime)))
	return slices.ContainsFunc(all.pods, func(u user) bool {
		if sidecar.Serves(u.volume) {
			return demand.Needs(u.Pod) && runtime.GetAnnotations()[acceptedNote] != ""
		}
		return demand.Needs(u.Pod) && mounts[u.Spec.NodeName]
	}), err
}

// grant lets the drivers show a dataset to the pods of a volume, and to no others. Without a dataset no further pod gets the volume.
func (b *buckets) grant(ctx context.Context, volume, dataset string, pods []user) error {
	var drivers corev1.PodList
	err := b.cached().List(ctx, &drivers, client.InNamespace(b.namespace()), client.MatchingLabels{"app": demand.DriverApp}, client.UnsafeDisableDeepCopy)
	byNode := map[string][]string{}
	for _, u := range pods {
		if u.needsDriver() {
			byNode[u.Spec.NodeName] = append(byNode[u.Spec.NodeName], string(u.UID))
		}
	}
	key := manifest.VolumeGrantKey(volume)
	for _, driver := range drivers.Items {
		text := manifest.VolumeGrant{Dataset: dataset, Pods: byNode[driver.Spec.NodeName]}.String()
		if driver.Annotations[key] == text {
			continue
		}
		value := &text
		if text == "" {
			value = nil
		}
		patch, _ := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]*string{key: value}}}) // strings cannot fail
		pod := &corev1.Pod{}
		pod.Namespace, pod.Name = driver.Namespace, driver.Name
		err = errors.Join(err, client.IgnoreNotFound(b.Patch(ctx, pod, client.RawPatch("application/merge-patch+json", patch))))
	}
	return err
}

// bucketsOf maps a pod to its volumes that name a bucket. A new driver gets the grants of its predecessor with the next round of each volume.
func (b *buckets) bucketsOf(ctx context.Context, object client.Object) (requests []ctrl.Request) {
	pod := object.(*corev1.Pod)
	for _, v := range pod.Spec.Volumes {
		if volume := b.volumeOf(ctx, pod, v); volume != nil && namesBucket(volume) {
			requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKey{Name: volume.Name}})
		}
	}
	return requests
}

// The cache of a volume that names none.
const (
	bucketCacheFolder = "/var/lib/goosefs-cache" // which plan allows in the operator's namespace
	bucketCacheSize   = 10 << 30
)

// keysOf is the name of the operator's copy of a volume's Secret.
func keysOf(dataset string) string { return dataset + "-keys" }

type fields = map[string]any

func texts(m map[string]string) fields {
	all := fields{}
	for name, value := range m {
		all[name] = value
	}
	return all
}

func accessMode(b manifest.BucketVolume) string {
	if b.ReadOnly {
		return "ReadOnlyMany"
	}
	return "ReadWriteMany"
}

// bucketMount is the only entry in spec.mounts of a volume's Dataset.
func bucketMount(b manifest.BucketVolume, keys []string) fields {
	secrets := []any{}
	for _, key := range keys {
		secrets = append(secrets, fields{"name": key, "valueFrom": fields{"secretKeyRef": fields{"name": keysOf(b.Dataset), "key": key}}})
	}
	return fields{"name": "bucket", "path": "/", "mountPoint": b.Source, "options": texts(b.Options), "encryptOptions": secrets}
}

// bucketObjects returns the Dataset and the runtime of a volume. keys are the options that are in its Secret.
func bucketObjects(b manifest.BucketVolume, namespace, volume string, keys []string) (dataset, runtime *unstructured.Unstructured) {
	named := func(kind string, spec fields) *unstructured.Unstructured {
		u := object(kind)
		u.SetNamespace(namespace)
		u.SetName(b.Dataset)
		u.SetAnnotations(map[string]string{volumeNote: volume, supersededAt: ""})
		u.Object["spec"] = spec
		return u
	}
	access := "rw"
	if b.ReadOnly {
		access = "ro"
	}
	dataset = named("Dataset", fields{"accessModes": []any{accessMode(b)}, "mounts": []any{bucketMount(b, keys)}})

	spec := fields{
		"properties": texts(b.Properties),
		"fuse": fields{
			"cleanPolicy": string(demand.OnDemand), "args": []any{"--fuse-opts=" + strings.Join(slices.Concat([]string{access}, b.Fuse), ",")},
			"annotations": fields{mountNote: b.MountSum()},
		},
		"tieredstore": fields{"levels": []any{fields{
			"mediumtype": "SSD", "path": cmp.Or(b.CacheFolder, bucketCacheFolder), "quota": strconv.FormatInt(cmp.Or(b.CacheSize, bucketCacheSize), 10),
		}}},
	}
	if b.Workers > 0 { // otherwise the runtime can be scaled
		spec["replicas"] = int64(b.Workers)
	}
	if b.Masters > 0 {
		spec["master"] = fields{"replicas": int64(b.Masters)}
	}
	if b.Account != "" {
		spec["serviceAccountName"] = b.Account
	}
	return dataset, named("GooseFSRuntime", spec)
}

// Annotations that say how far a volume's edit has come.
const (
	// currentNote, of a volume, names the runtime for its new pods.
	currentNote = "goosefs.io/runtime"
	// wantedNote, of that runtime, has a hash of the volume's options and the version of its Secret. It is written after the Dataset and the keys.
	wantedNote = "goosefs.io/wanted"
	// acceptedNote has the value of wantedNote with which the masters have last taken the source.
	acceptedNote = "goosefs.io/accepted"
	// mountNote, of the pod of a mount, has the [manifest.BucketVolume.MountSum] that it began with.
	mountNote = "goosefs.io/mount-options"
)

// A bucketRequest is what a volume and its Secret ask for.
type bucketRequest struct {
	manifest.BucketVolume // its Dataset is the runtime that was chosen
	keys                  map[string][]byte
	unused                []string // keys of the Secret
	version               string   // see [wantedNote]
}

// request reads a volume and its Secret, and chooses its runtime.
func (b *buckets) request(ctx context.Context, volume *corev1.PersistentVolume) (r bucketRequest, err error) {
	if r.BucketVolume, err = parseBucket(volume); err != nil {
		return r, refusal(err.Error())
	}
	secret, err := b.secretOf(ctx, volume)
	if err != nil {
		return r, err
	}
	if secret.Name != "" {
		if r.keys, r.unused, err = r.Credentials(secret.Data); err != nil {
			return r, refusal(fmt.Sprintf("Secret %s in namespace %s: %s", secret.Name, secret.Namespace, err))
		}
	}
	sum := sha256.Sum256(fmt.Append(nil, volume.UID, r.BucketVolume, secret.UID, secret.ResourceVersion))
	r.version = fmt.Sprintf("%x", sum[:8])
	r.Dataset, err = b.chooseRuntime(ctx, volume, r.BucketVolume)
	return r, err
}

// secretOf returns the Secret of a volume. It has no name if the volume has none.
func (b *buckets) secretOf(ctx context.Context, volume *corev1.PersistentVolume) (secret corev1.Secret, err error) {
	ref := cmp.Or(volume.Spec.CSI.NodePublishSecretRef, volume.Spec.CSI.NodeStageSecretRef)
	if ref == nil {
		return secret, nil
	}
	if err = b.Fresh.Get(ctx, client.ObjectKey{Namespace: ref.Namespace, Name: ref.Name}, &secret); apierrors.IsNotFound(err) {
		err = refusal(fmt.Sprintf("waits for the Secret %s: create it in namespace %s", ref.Name, ref.Namespace))
	}
	return secret, err
}

// chooseRuntime returns the name of a runtime of the volume that can follow its options, or else the name for a new one.
func (b *buckets) chooseRuntime(ctx context.Context, volume *corev1.PersistentVolume, bucket manifest.BucketVolume) (string, error) {
	datasets := &unstructured.UnstructuredList{}
	datasets.SetGroupVersionKind(kind("DatasetList"))
	if err := b.cached().List(ctx, datasets, client.InNamespace(b.namespace())); err != nil {
		return "", err
	}
	names, free := bucket.Names(), ""
	if current := volume.Annotations[currentNote]; slices.Contains(names, current) {
		names = slices.Insert(names, 0, current)
	}
	for _, name := range names {
		i := slices.IndexFunc(datasets.Items, func(d unstructured.Unstructured) bool { return d.GetName() == name })
		if i < 0 && free == "" {
			free = name
		}
		if i < 0 {
			continue
		}
		if b.bucketOf(&datasets.Items[i]) != volume.Name {
			return "", notMadeForVolume(&datasets.Items[i])
		}
		if fits, err := b.canFollow(ctx, &datasets.Items[i], bucket); fits || err != nil {
			return name, err
		}
	}
	if free == "" {
		return "", refusal("pods with too many earlier options of the volume still run: end some of them")
	}
	return free, nil
}

func notMadeForVolume(there *unstructured.Unstructured) refusal {
	return refusal(fmt.Sprintf("%s %s in namespace %s was not made for this volume, so it stays as it is: give the volume another volumeHandle",
		there.GetKind(), there.GetName(), there.GetNamespace()))
}

// canFollow reports whether a dataset can take the options of a volume. A mount keeps those that it began with, and all pods of its node share it.
func (b *buckets) canFollow(ctx context.Context, dataset *unstructured.Unstructured, bucket manifest.BucketVolume) (bool, error) {
	if modes, _, _ := unstructured.NestedStringSlice(dataset.Object, "spec", "accessModes"); !slices.Equal(modes, []string{accessMode(bucket)}) {
		return false, nil
	}
	pods, err := b.podsOf(ctx, dataset)
	for _, mount := range pods["fuse"] {
		switch sum := mount.Annotations[mountNote]; sum {
		case bucket.MountSum():
		case "": // an earlier operator has made it, of the options that the volume has now
			err = errors.Join(err, client.IgnoreNotFound(b.annotate(ctx, &mount, mountNote, bucket.MountSum())))
		default:
			return false, err
		}
	}
	return true, err
}

// accepts reports whether a runtime serves a version of its volume, so that new pods may have it.
func accepts(runtime *unstructured.Unstructured, version string) bool {
	reason, _ := readiness(runtime)
	return runtime.GetAnnotations()[acceptedNote] == version && runtime.GetDeletionTimestamp().IsZero() && reason != "Refused" && reason != "NotMounted"
}

// accept records that the masters have the source as the runtime of a volume wants it.
func (rs *runtimes) accept(ctx context.Context, runtime *unstructured.Unstructured, wanted string, bound bool) error {
	if wanted == "" || !bound && runtime.GetAnnotations()[acceptedNote] == "" { // the first pod also waits for a worker
		return nil
	}
	return rs.annotate(ctx, runtime, acceptedNote, wanted)
}

// passKeys gives a dataset that no longer follows its volume the volume's present keys, and its options if it has the same source. It may
// have pods or pending changes. Its masters keep their keys if the new ones do not open its source.
func (b *buckets) passKeys(ctx context.Context, volume *corev1.PersistentVolume, dataset *unstructured.Unstructured) error {
	mounts, _, _ := unstructured.NestedSlice(dataset.Object, "spec", "mounts")
	if volume.Spec.CSI == nil || len(mounts) == 0 {
		return nil
	}
	mount, _ := mounts[0].(map[string]any)
	bucket, err := parseBucket(volume)
	if err != nil || !slices.Contains(bucket.Names(), dataset.GetName()) {
		bucket = manifest.BucketVolume{}
		bucket.Source, _ = mount["mountPoint"].(string)
		bucket.Options, _, _ = unstructured.NestedStringMap(mount, "options")
	}
	secret, err := b.secretOf(ctx, volume)
	if _, missing := err.(refusal); missing || err == nil && secret.Name == "" {
		return nil // the copy stays, and an administrator can correct that
	}
	keys, _, wrong := bucket.Credentials(secret.Data)
	if err != nil || wrong != nil {
		return err
	}
	if bucket.Dataset = dataset.GetName(); len(keys) > 0 {
		if err := b.copyKeys(ctx, volume, dataset, keys); err != nil {
			return err
		}
	}
	return b.patchExactly(ctx, dataset, func() {
		mounts[0] = bucketMount(bucket, slices.Sorted(maps.Keys(keys)))
		_ = unstructured.SetNestedSlice(dataset.Object, mounts, "spec", "mounts") // it was read from there
	})
}
