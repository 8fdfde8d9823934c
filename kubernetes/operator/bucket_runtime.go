package operator

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"goosefs/internal/manifest"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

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
func (b buckets) request(ctx context.Context, volume *corev1.PersistentVolume) (r bucketRequest, err error) {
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
func (b buckets) secretOf(ctx context.Context, volume *corev1.PersistentVolume) (secret corev1.Secret, err error) {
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
func (b buckets) chooseRuntime(ctx context.Context, volume *corev1.PersistentVolume, bucket manifest.BucketVolume) (string, error) {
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
func (b buckets) canFollow(ctx context.Context, dataset *unstructured.Unstructured, bucket manifest.BucketVolume) (bool, error) {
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
func (o *Operator) accept(ctx context.Context, runtime *unstructured.Unstructured, wanted string, bound bool) error {
	if wanted == "" || !bound && runtime.GetAnnotations()[acceptedNote] == "" { // the first pod also waits for a worker
		return nil
	}
	return o.annotate(ctx, runtime, acceptedNote, wanted)
}

// passKeys gives a dataset that no longer follows its volume the volume's present keys, and its options if it has the same source. It may
// have pods or pending changes. Its masters keep their keys if the new ones do not open its source.
func (b buckets) passKeys(ctx context.Context, volume *corev1.PersistentVolume, dataset *unstructured.Unstructured) error {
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
