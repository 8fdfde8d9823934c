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
	"sync"
	"time"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/record"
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

// events tells people about their objects, and remembers what it has told.
type events struct {
	*api
	recorder record.EventRecorder
	said     sync.Map // when each was last made
}

// sayAgain is when an event is repeated if its cause lasts. Kubernetes keeps events for an hour.
const sayAgain = 30 * time.Minute

// note tells people something about an object, once: each round finds the same again.
func (e *events) note(about client.Object, reason, format string, args ...any) {
	e.event(about, corev1.EventTypeNormal, reason, fmt.Sprintf(format, args...))
}

// warn does the same with what people have to do something about.
func (e *events) warn(about client.Object, reason, format string, args ...any) {
	e.event(about, corev1.EventTypeWarning, reason, fmt.Sprintf(format, args...))
}

func (e *events) event(about client.Object, kind, reason, text string) {
	if e.hasSaid(about, reason, text) {
		return
	}
	e.said.Range(func(key, at any) bool {
		if time.Since(at.(time.Time)) >= sayAgain {
			e.said.Delete(key)
		}
		return true
	})
	e.said.Store([3]string{string(about.GetUID()), reason, text}, time.Now())
	e.recorder.Event(about, kind, reason, text)
}

func (e *events) hasSaid(about client.Object, reason, text string) bool {
	at, said := e.said.Load([3]string{string(about.GetUID()), reason, text})
	return said && time.Since(at.(time.Time)) < sayAgain
}

// forget is for objects that are gone, and for those whose trouble is over: their events can be made again, so that the last one holds.
func (e *events) forget(about client.Object) {
	e.said.Range(func(key, _ any) bool {
		if key.([3]string)[0] == string(about.GetUID()) {
			e.said.Delete(key)
		}
		return true
	})
}

// noteTrouble remembers that an object has been warned.
func (e *events) noteTrouble(about client.Object) {
	e.said.Store([3]string{string(about.GetUID())}, time.Now())
}

func (e *events) hasTrouble(about client.Object) bool { return e.hasSaid(about, "", "") }

// These functions say in one line why a pod does not run, from what Kubernetes tells of the pod and its node.

// podProblem returns why a pod has no node, or one of its containers cannot run. It is empty while the pod runs, or is only starting.
func podProblem(pod *corev1.Pod) string {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable {
			return fmt.Sprintf("pod %s waits for a node: %s", pod.Name, c.Message)
		}
	}
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if why := containerProblem(s); why != "" {
			return fmt.Sprintf("pod %s: %s", pod.Name, why)
		}
	}
	if pod.Status.Phase == corev1.PodFailed {
		return fmt.Sprintf("pod %s has failed: %s", pod.Name, cmp.Or(pod.Status.Message, pod.Status.Reason))
	}
	return ""
}

// containerProblem returns why a container has failed, or cannot start.
func containerProblem(s corev1.ContainerStatus) string {
	ended, waiting := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated), s.State.Waiting
	switch {
	case s.Ready:
	case waiting != nil && !slices.Contains([]string{"", "ContainerCreating", "PodInitializing", "CrashLoopBackOff"}, waiting.Reason):
		return fmt.Sprintf("container %s cannot start: %s: %s", s.Name, waiting.Reason, waiting.Message)
	case ended != nil && ended.ExitCode != 0:
		said := strings.TrimSpace(ended.Message) // the end of its log, whose last line is the error
		return fmt.Sprintf("container %s has failed: %s", s.Name, cmp.Or(said[strings.LastIndexByte(said, '\n')+1:], fmt.Sprintf("%s, exit code %d", ended.Reason, ended.ExitCode)))
	}
	return ""
}

// userNamespaceProblem returns why a pod with hostUsers: false cannot use a FUSE mount on its node. The container runtime has the last word, since
// vendors add abilities to older kernels: a pod that it has started has no such problem.
func userNamespaceProblem(pod *corev1.Pod, node *corev1.Node) string {
	if pod.Spec.HostUsers == nil || *pod.Spec.HostUsers || pod.Status.Phase == corev1.PodRunning && !refusesIDMap(pod) {
		return ""
	}
	const remedy = "remove hostUsers: false, or choose another node"
	var major, minor int
	kernel := node.Status.NodeInfo.KernelVersion
	if _, err := fmt.Sscanf(kernel, "%d.%d", &major, &minor); err == nil && slices.Compare([]int{major, minor}, []int{6, 12}) < 0 {
		return fmt.Sprintf("a pod with hostUsers: false needs an id-mapped mount, which FUSE has from Linux 6.12, and node %s has %s: %s", node.Name, kernel, remedy)
	}
	if refusesIDMap(pod) {
		return fmt.Sprintf("the mount on node %s cannot be id-mapped: end the pods that use it there and delete the mount's pod, %s", node.Name, remedy)
	}
	return ""
}

func refusesIDMap(pod *corev1.Pod) bool {
	return slices.ContainsFunc(slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses), func(s corev1.ContainerStatus) bool {
		said := ""
		if ended := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated); ended != nil && ended.Reason == "StartError" {
			said = ended.Message
		}
		if s.State.Waiting != nil {
			said += s.State.Waiting.Message
		}
		return strings.Contains(strings.ToLower(said), "idmap") || strings.Contains(said, "mount_setattr")
	})
}
