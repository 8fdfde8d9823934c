package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// resized says whether two objects are a StatefulSet of the operator and its successor with claims of another size.
func resized(runtime, there, wanted client.Object) (old, set *appsv1.StatefulSet, ok bool) {
	old, _ = there.(*appsv1.StatefulSet)
	set, _ = wanted.(*appsv1.StatefulSet)
	return old, set, old != nil && plan.MakerOf(old, runtime) == plan.ByOperator && plan.Resized(old, set)
}

// orphanWithin is how long a round waits until Kubernetes has let go of a StatefulSet's pods. After that a later round goes on.
const orphanWithin = 10 * time.Second

// resize expands the claims of a StatefulSet, and replaces it by one with the new templates. Pods and claims stay. Each step can be
// done again.
func (o *Operator) resize(ctx context.Context, old, set *appsv1.StatefulSet) error {
	if err := o.resizeClaims(ctx, old, set); err != nil {
		return err
	}
	if err := o.releaseClaims(ctx, old); err != nil {
		return err
	}
	if err := o.deleteExactly(ctx, old, client.PropagationPolicy(metav1.DeletePropagationOrphan)); err != nil {
		return err
	}
	err := wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, orphanWithin, true, func(ctx context.Context) (bool, error) {
		there, err := o.find(ctx, old)
		return there == nil, err
	})
	switch {
	case wait.Interrupted(err):
		return nil
	case err != nil:
		return err
	}
	return refusedBy(set, o.apply(ctx, nil, set))
}

// resizeClaims asks for the new sizes. Whether a claim can grow, or shrink, is for the API server to say.
func (o *Operator) resizeClaims(ctx context.Context, old, set *appsv1.StatefulSet, options ...client.PatchOption) error {
	for t, template := range set.Spec.VolumeClaimTemplates {
		size, was := *template.Spec.Resources.Requests.Storage(), *old.Spec.VolumeClaimTemplates[t].Spec.Resources.Requests.Storage()
		for i := range int(*old.Spec.Replicas) {
			claim, err := o.claimOf(ctx, old, template.Name, i)
			if err != nil {
				return err
			}
			if claim == nil || size.Cmp(was) >= 0 && size.Cmp(*claim.Spec.Resources.Requests.Storage()) <= 0 {
				continue
			}
			if !plan.MadeBySet(claim, old) {
				return refusal(fmt.Sprintf("PersistentVolumeClaim %s was not made for this runtime, so it stays as it is: set its size to %s yourself", claim.Name, &size))
			}
			if err := o.patchExactly(ctx, claim, func() { claim.Spec.Resources.Requests[corev1.ResourceStorage] = size }, options...); err != nil {
				return refusedBy(claim, err)
			}
		}
	}
	return nil
}

// releaseClaims makes sure that no claim goes with a StatefulSet. Orphaning alone would miss a claim that the garbage collector has not
// seen yet.
func (o *Operator) releaseClaims(ctx context.Context, set *appsv1.StatefulSet) error {
	if plan.TakesClaimsAlong(set) {
		err := o.patchExactly(ctx, set, func() {
			set.Spec.PersistentVolumeClaimRetentionPolicy.WhenDeleted = appsv1.RetainPersistentVolumeClaimRetentionPolicyType
		})
		if err != nil {
			return err
		}
	}
	var claims corev1.PersistentVolumeClaimList
	if err := o.Fresh.List(ctx, &claims, client.InNamespace(set.Namespace)); err != nil {
		return err
	}
	for _, claim := range claims.Items {
		err := o.patchExactly(ctx, &claim, func() {
			claim.OwnerReferences = slices.DeleteFunc(claim.OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == set.UID })
		})
		if client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	return nil
}
