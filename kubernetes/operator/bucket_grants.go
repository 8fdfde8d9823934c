package operator

import (
	"context"
	"encoding/json"
	"errors"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/demand"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// grant lets the drivers show a dataset to the pods of a volume, and to no others. Without a dataset no further pod gets the volume.
func (b buckets) grant(ctx context.Context, volume, dataset string, pods []user) error {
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
func (o *Operator) bucketsOf(ctx context.Context, object client.Object) (requests []ctrl.Request) {
	pod := object.(*corev1.Pod)
	for _, v := range pod.Spec.Volumes {
		if volume := o.volumeOf(ctx, pod, v); volume != nil && namesBucket(volume) {
			requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKey{Name: volume.Name}})
		}
	}
	return requests
}
