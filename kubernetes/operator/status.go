package operator

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// look counts the pods that do their job. A set that is missing, or that only has the name of the runtime's, counts as one missing pod.
func (o *Operator) look(ctx context.Context, runtime client.Object) (seen plan.Seen, err error) {
	missing := plan.Count{Desired: 1}
	seen.Masters, seen.Workers, seen.Mounts = missing, missing, missing
	for suffix, into := range map[string]*plan.Count{"-master": &seen.Masters, "-worker": &seen.Workers} {
		var set appsv1.StatefulSet
		own, err := o.getOwn(ctx, runtime, suffix, &set)
		if err != nil {
			return seen, err
		}
		if own && set.Spec.Replicas != nil {
			*into = plan.Count{Desired: int64(*set.Spec.Replicas), Ready: int64(set.Status.ReadyReplicas)}
		}
	}
	var mounts appsv1.DaemonSet
	own, err := o.getOwn(ctx, runtime, "-fuse", &mounts)
	if own && mounts.Status.ObservedGeneration > 0 {
		seen.Mounts = plan.Count{Desired: int64(mounts.Status.DesiredNumberScheduled), Ready: int64(mounts.Status.NumberReady)}
	}
	return seen, err
}

// writeStatuses writes the status of both objects, if it has changed.
func (o *Operator) writeStatuses(ctx context.Context, runtime, dataset *unstructured.Unstructured, d manifest.Dataset, seen plan.Seen) error {
	seen.Loss = lossOf(runtime)
	before, _ := runtime.Object["status"].(map[string]any)
	err := o.writeStatus(ctx, runtime, plan.RuntimeStatus(runtime.GetName(), before, seen, time.Now()))
	d.Name, d.Namespace = dataset.GetName(), dataset.GetNamespace()
	before, _ = dataset.Object["status"].(map[string]any)
	return errors.Join(err, o.writeStatus(ctx, dataset, plan.DatasetStatus(d, before, seen, time.Now())))
}

// unbound records that a dataset has no runtime.
func (o *Operator) unbound(ctx context.Context, dataset *unstructured.Unstructured) error {
	if phase, _, _ := unstructured.NestedString(dataset.Object, "status", "phase"); phase == "NotBound" && !hasOwnCondition(dataset) {
		return nil
	}
	if servedByOthers(dataset) {
		return nil
	}
	return o.writeStatus(ctx, dataset, map[string]any{"phase": "NotBound", "runtimes": nil, "cacheStates": nil, "ufsTotal": nil, "conditions": nil})
}

// hasOwnCondition reports whether a dataset has a condition Ready that the operator wrote. Those of Fluid also have a time of update.
func hasOwnCondition(dataset *unstructured.Unstructured) bool {
	conditions, _, _ := unstructured.NestedSlice(dataset.Object, "status", "conditions")
	return slices.ContainsFunc(conditions, func(c any) bool {
		fields, _ := c.(map[string]any)
		return fields["type"] == "Ready" && fields["lastUpdateTime"] == nil
	})
}

// servedByOthers says whether a dataset is that of another kind of runtime, which Fluid serves.
func servedByOthers(dataset *unstructured.Unstructured) bool {
	runtimes, _, _ := unstructured.NestedSlice(dataset.Object, "status", "runtimes")
	return len(runtimes) > 0 && !slices.ContainsFunc(runtimes, func(r any) bool { m, _ := r.(map[string]any); return m["type"] == "goosefs" })
}

func (o *Operator) writeStatus(ctx context.Context, u *unstructured.Unstructured, status map[string]any) error {
	before, _ := json.Marshal(u.Object["status"])
	patch := map[string]any{"status": status}
	text, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	after := u.DeepCopy()
	merged, _ := after.Object["status"].(map[string]any)
	if merged == nil {
		merged = map[string]any{}
	}
	maps.Copy(merged, status)
	maps.DeleteFunc(merged, func(_ string, value any) bool { return value == nil }) // as the patch does
	if now, _ := json.Marshal(merged); string(now) == string(before) {
		return nil
	}
	return client.IgnoreNotFound(o.Status().Patch(ctx, after, client.RawPatch("application/merge-patch+json", text)))
}

// readiness returns the reason and the message of the condition Ready.
func readiness(u *unstructured.Unstructured) (reason, message string) {
	return conditionOfType(u, "Ready")
}

func conditionOfType(u *unstructured.Unstructured, kind string) (reason, message string) {
	conditions, _, _ := unstructured.NestedSlice(u.Object, "status", "conditions")
	for _, c := range conditions {
		if c, _ := c.(map[string]any); c["type"] == kind {
			reason, _ = c["reason"].(string)
			message, _ = c["message"].(string)
		}
	}
	return reason, message
}
