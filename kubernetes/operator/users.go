package operator

import (
	"context"
	"slices"
	"time"

	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/sidecar"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// users are the volumes and the pods that use a dataset. They are from the cache, and must not be changed.
type users struct {
	volumes []*corev1.PersistentVolume
	pods    []user
}

// A user is a pod, in any phase, and one of its volumes.
type user struct {
	*corev1.Pod
	volume corev1.Volume
}

// needsDriver reports whether the pod gets the volume from the driver of its node, and still needs it.
func (u user) needsDriver() bool { return demand.Needs(u.Pod) && !sidecar.Serves(u.volume) }

// usersOf finds those of a runtime, through any kind of volume. A runtime that is superseded has only the pods that are older.
func (a *api) usersOf(ctx context.Context, runtime client.Object) (all users, err error) {
	var volumes corev1.PersistentVolumeList
	if err := a.List(ctx, &volumes, client.UnsafeDisableDeepCopy); err != nil {
		return all, err
	}
	key := client.ObjectKeyFromObject(runtime)
	claims := map[string][]string{key.Namespace: {key.Name}} // by namespace; pods may wait for the runtime's own
	for i := range volumes.Items {
		v := &volumes.Items[i]
		if v.Name != a.bucketOf(runtime) && (namesBucket(v) || a.datasetOf(v) != key) {
			continue
		}
		if all.volumes = append(all.volumes, v); v.Spec.ClaimRef != nil {
			claims[v.Spec.ClaimRef.Namespace] = append(claims[v.Spec.ClaimRef.Namespace], v.Spec.ClaimRef.Name)
		}
	}
	superseded, _ := time.Parse(time.RFC3339, runtime.GetAnnotations()[supersededAt])
	for namespace, names := range claims {
		pods, err := a.podsUsing(ctx, namespace, func(pod *corev1.Pod, v corev1.Volume) bool {
			return (slices.Contains(names, demand.ClaimOf(pod, v)) || inlineDataset(pod, v) == key) &&
				(superseded.IsZero() || pod.CreationTimestamp.Time.Before(superseded.Add(clockSkew)))
		})
		if all.pods = append(all.pods, pods...); err != nil {
			return all, err
		}
	}
	return all, nil
}

// usersOfVolume finds the pods that use the claim of a volume.
func (b *buckets) usersOfVolume(ctx context.Context, volume *corev1.PersistentVolume) (all users, err error) {
	all.volumes = []*corev1.PersistentVolume{volume}
	if claim := volume.Spec.ClaimRef; claim != nil && volume.Status.Phase != corev1.VolumeReleased { // then a claim of that name is another one
		all.pods, err = b.podsUsing(ctx, claim.Namespace, func(pod *corev1.Pod, v corev1.Volume) bool { return demand.ClaimOf(pod, v) == claim.Name })
	}
	return all, err
}

// podsUsing returns the pods of a namespace with each volume for which uses is true.
func (a *api) podsUsing(ctx context.Context, namespace string, uses func(*corev1.Pod, corev1.Volume) bool) (found []user, err error) {
	var pods corev1.PodList
	err = a.cached().List(ctx, &pods, client.InNamespace(namespace), client.UnsafeDisableDeepCopy)
	for i := range pods.Items {
		for _, v := range pods.Items[i].Spec.Volumes {
			if uses(&pods.Items[i], v) {
				found = append(found, user{&pods.Items[i], v})
			}
		}
	}
	return found, err
}

// cached reads from the manager's cache, if there is one. Its pods may have been through [demand.Slim].
func (a *api) cached() client.Reader {
	if a.cache == nil {
		return a.Fresh
	}
	return a.cache
}

// inlineDataset is the dataset of a volume that a pod describes itself, or the zero value.
func inlineDataset(pod *corev1.Pod, v corev1.Volume) client.ObjectKey {
	if v.CSI == nil || v.CSI.Driver != plan.Provisioner {
		return client.ObjectKey{}
	}
	return client.ObjectKey{Namespace: pod.Namespace, Name: v.CSI.VolumeAttributes["dataset"]}
}

// datasetOf is the dataset that a volume shows to new pods, or the zero value. For a bucket it is only a hint: see [buckets].
func (a *api) datasetOf(volume *corev1.PersistentVolume) client.ObjectKey {
	if name := volume.Annotations[currentNote]; namesBucket(volume) && name != "" {
		return client.ObjectKey{Namespace: a.namespace(), Name: name}
	}
	if namespace, name, ok := plan.DatasetOf(volume); ok && !namesBucket(volume) {
		return client.ObjectKey{Namespace: namespace, Name: name}
	}
	return client.ObjectKey{}
}

// volumeOf returns the volume of the claim that a pod names, or nil if the caches do not know one.
func (a *api) volumeOf(ctx context.Context, pod *corev1.Pod, v corev1.Volume) *corev1.PersistentVolume {
	var claim corev1.PersistentVolumeClaim
	var volume corev1.PersistentVolume
	name := demand.ClaimOf(pod, v)
	if name == "" || a.Get(ctx, client.ObjectKey{Namespace: pod.Namespace, Name: name}, &claim) != nil ||
		a.Get(ctx, client.ObjectKey{Name: claim.Spec.VolumeName}, &volume) != nil {
		return nil
	}
	return &volume
}

// datasetsOf maps a pod to the datasets that it uses. What the caches do not know yet is found by a later round.
func (a *api) datasetsOf(ctx context.Context, object client.Object) (requests []ctrl.Request) {
	pod := object.(*corev1.Pod)
	for _, v := range pod.Spec.Volumes {
		key := inlineDataset(pod, v)
		if volume := a.volumeOf(ctx, pod, v); volume != nil {
			key = a.datasetOf(volume)
		}
		if key.Name != "" {
			requests = append(requests, ctrl.Request{NamespacedName: key})
		}
	}
	return requests
}
