package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// look counts the pods that do their job. A set that is missing, or that only has the name of the runtime's, counts as one missing pod.
func (rs *runtimes) look(ctx context.Context, runtime client.Object) (seen plan.Seen, err error) {
	missing := plan.Count{Desired: 1}
	seen.Masters, seen.Workers, seen.Mounts = missing, missing, missing
	for suffix, into := range map[string]*plan.Count{"-master": &seen.Masters, "-worker": &seen.Workers} {
		var set appsv1.StatefulSet
		own, err := rs.getOwn(ctx, runtime, suffix, &set)
		if err != nil {
			return seen, err
		}
		if own && set.Spec.Replicas != nil {
			*into = plan.Count{Desired: int64(*set.Spec.Replicas), Ready: int64(set.Status.ReadyReplicas)}
		}
	}
	var mounts appsv1.DaemonSet
	own, err := rs.getOwn(ctx, runtime, "-fuse", &mounts)
	if own && mounts.Status.ObservedGeneration > 0 {
		seen.Mounts = plan.Count{Desired: int64(mounts.Status.DesiredNumberScheduled), Ready: int64(mounts.Status.NumberReady)}
	}
	return seen, err
}

// writeStatuses writes the status of both objects, if it has changed.
func (rs *runtimes) writeStatuses(ctx context.Context, runtime, dataset *unstructured.Unstructured, d manifest.Dataset, seen plan.Seen) error {
	seen.Loss = lossOf(runtime)
	before, _ := runtime.Object["status"].(map[string]any)
	err := rs.writeStatus(ctx, runtime, plan.RuntimeStatus(runtime.GetName(), before, seen, time.Now()))
	d.Name, d.Namespace = dataset.GetName(), dataset.GetNamespace()
	before, _ = dataset.Object["status"].(map[string]any)
	return errors.Join(err, rs.writeStatus(ctx, dataset, plan.DatasetStatus(d, before, seen, time.Now())))
}

// unbound records that a dataset has no runtime.
func (rs *runtimes) unbound(ctx context.Context, dataset *unstructured.Unstructured) error {
	if phase, _, _ := unstructured.NestedString(dataset.Object, "status", "phase"); phase == "NotBound" && !hasOwnCondition(dataset) {
		return nil
	}
	if servedByOthers(dataset) {
		return nil
	}
	return rs.writeStatus(ctx, dataset, map[string]any{"phase": "NotBound", "runtimes": nil, "cacheStates": nil, "ufsTotal": nil, "conditions": nil})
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

func (a *api) writeStatus(ctx context.Context, u *unstructured.Unstructured, status map[string]any) error {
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
	return client.IgnoreNotFound(a.Status().Patch(ctx, after, client.RawPatch("application/merge-patch+json", text)))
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

// show gives pods a volume and a claim, and says whether the next round has more to do about them. Neither holds data: they only lead
// to the mount.
func (rs *runtimes) show(ctx context.Context, runtime client.Object, c plan.Cluster) (replaced bool, err error) {
	if now := c.JournalProperties(); len(c.Record.Journal) < len(now) { // an earlier operator has noted fewer
		c.Record.Journal = now
		if _, err := rs.keepRecord(ctx, runtime, c.Record); err != nil {
			return false, err
		}
	}
	if rs.bucketOf(runtime) != "" { // the user has made both
		return false, nil
	}
	volume, claim := c.Volume()
	there, err := rs.findOwn(ctx, runtime, volume)
	if err != nil {
		return false, err
	}
	if old, ok := there.(*corev1.PersistentVolume); ok && old.Status.Phase == corev1.VolumeReleased { // its claim was deleted, and no other can bind it
		return true, rs.deleteExactly(ctx, old)
	}
	if replaced, err = rs.applier.put(ctx, runtime, volume); err != nil {
		return false, err
	}
	if replaced { // Fluid's volume stays while its claim is bound to it
		_, err := rs.deleteOwn(ctx, runtime, claim)
		return true, err
	}
	return rs.applier.put(ctx, runtime, claim)
}

// whyNoPod is the API server's reason against a pod of a StatefulSet or a DaemonSet; "" if it has none, or cannot be asked.
func (a *api) whyNoPod(ctx context.Context, object plan.Object) string {
	pod := plan.SamplePod(object)
	standardAccount := pod.Spec.ServiceAccountName == ""
	err := a.Create(ctx, pod, client.DryRunAll)
	if !apierrors.IsInvalid(err) && !apierrors.IsForbidden(err) {
		return ""
	}
	why := err.Error()
	switch {
	case strings.Contains(why, `cannot create resource "pods"`): // the operator's own rights
		return ""
	case standardAccount && strings.Contains(why, "service account"): // Kubernetes is about to make it
		return ""
	case strings.Contains(why, "violates PodSecurity"):
		why += fmt.Sprintf("; workers and mounts need root and folders of the nodes: kubectl label --overwrite namespace %s pod-security.kubernetes.io/enforce=privileged", object.GetNamespace())
	}
	return fmt.Sprintf("Kubernetes refuses the pods of %s %s: %s", kindOf(object), object.GetName(), why)
}

// explainPods tells why pods of a runtime are missing or do not start, and returns the reason for the first that Kubernetes refuses.
func (rs *runtimes) explainPods(ctx context.Context, runtime client.Object, objects []plan.Object) (refused string, err error) {
	for _, object := range objects {
		if plan.TemplateOf(object) == nil {
			continue
		}
		there, err := rs.findIfOwn(ctx, runtime, object)
		if err != nil {
			return "", err
		}
		missing := false
		switch set := there.(type) {
		case *appsv1.StatefulSet:
			missing = set.Status.Replicas < *set.Spec.Replicas
		case *appsv1.DaemonSet:
			missing = set.Status.CurrentNumberScheduled < set.Status.DesiredNumberScheduled
		}
		if missing && refused == "" {
			refused = rs.whyNoPod(ctx, object)
		}
	}
	if refused != "" {
		rs.events.warn(runtime, "NoPods", "%s", refused)
	}
	var pods corev1.PodList
	if err := rs.Fresh.List(ctx, &pods, client.InNamespace(runtime.GetNamespace()), client.MatchingLabels{"app": "goosefs", "release": runtime.GetName()}); err != nil {
		return "", err
	}
	for _, pod := range pods.Items {
		for _, c := range pod.Status.Conditions {
			if c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable {
				rs.events.note(runtime, "NotScheduled", "pod %s waits for a node: %s", pod.Name, c.Message)
			}
		}
		if why := plan.WhyNoFolder(&pod); why != "" {
			rs.events.warn(runtime, "NoFolder", "%s", why)
			refused = cmp.Or(refused, why)
		}
	}
	return refused, nil
}

// whyPending explains why a master or a worker does not run.
func whyPending(c plan.Cluster, pods []corev1.Pod) string {
	for _, pod := range pods {
		if why := podProblem(&pod); why != "" {
			return why
		}
	}
	return c.WhyPending(pods)
}
