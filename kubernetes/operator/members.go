package operator

// The members of a StatefulSet are its pods and their claims. It takes what has their names, and deletes that when it goes.

import (
	"context"
	"slices"

	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// membersAreFree refuses a StatefulSet that would take a pod or a claim of others. old is the one that runs, or nil.
func (o *Operator) membersAreFree(ctx context.Context, old, set *appsv1.StatefulSet) error {
	from := 0
	if old != nil && slices.EqualFunc(old.Spec.VolumeClaimTemplates, set.Spec.VolumeClaimTemplates, func(a, b corev1.PersistentVolumeClaim) bool { return a.Name == b.Name }) {
		from = int(*old.Spec.Replicas)
	}
	for i := from; i < int(*set.Spec.Replicas); i++ {
		pod, err := o.find(ctx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: set.Namespace, Name: plan.PodName(set, i)}})
		switch {
		case err != nil:
			return err
		case pod != nil && !plan.MadeBySet(pod, set):
			return taken(pod)
		}
		for _, template := range set.Spec.VolumeClaimTemplates {
			claim, err := o.claimOf(ctx, set, template.Name, i)
			if err != nil {
				return err
			}
			if claim != nil && !plan.MadeBySet(claim, set) && !uses(pod, claim) {
				return taken(claim)
			}
		}
	}
	return nil
}

func uses(object client.Object, claim *corev1.PersistentVolumeClaim) bool {
	pod, ok := object.(*corev1.Pod)
	return ok && slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == claim.Name
	})
}

// claimOf is the claim with the name that a StatefulSet uses for a pod, or nil.
func (o *Operator) claimOf(ctx context.Context, set *appsv1.StatefulSet, template string, i int) (*corev1.PersistentVolumeClaim, error) {
	there, err := o.find(ctx, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: set.Namespace, Name: plan.ClaimName(set, template, i)}})
	claim, _ := there.(*corev1.PersistentVolumeClaim)
	return claim, err
}

// createSet makes a StatefulSet with room for all pods that its predecessor has left: only scaling may end one.
func (o *Operator) createSet(ctx context.Context, set *appsv1.StatefulSet) error {
	var pods corev1.PodList
	if err := o.Fresh.List(ctx, &pods, client.InNamespace(set.Namespace), client.MatchingLabels(set.Spec.Selector.MatchLabels)); err != nil {
		return err
	}
	for _, pod := range pods.Items {
		if i, ok := numberOf(pod.Name); ok && pod.Name == plan.PodName(set, i) && pod.DeletionTimestamp.IsZero() && i >= int(*set.Spec.Replicas) {
			set.Spec.Replicas = new(int32(i + 1))
		}
	}
	return refusedBy(set, o.apply(ctx, nil, set))
}
