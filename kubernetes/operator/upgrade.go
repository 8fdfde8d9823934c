package operator

import (
	"context"
	"errors"
	"slices"
	"time"

	"goosefs/kubernetes/internal/rollout"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// upgradeNote, with the value now, ends the workers' wait for a pause in reading.
const upgradeNote = "goosefs.io/upgrade"

// templateOf returns the pod template of a role: master, worker or fuse.
func templateOf(objects []plan.Object, runtime client.Object, role string) *corev1.PodTemplateSpec {
	i := slices.IndexFunc(objects, func(o plan.Object) bool {
		return plan.TemplateOf(o) != nil && o.GetName() == runtime.GetName()+"-"+role
	})
	return plan.TemplateOf(objects[i])
}

// keepPods decides [plan.Cluster.Kept], and returns the names of the pods that are to be updated in place now: see package rollout.
func (rs *runtimes) keepPods(ctx context.Context, runtime client.Object, c *plan.Cluster, pods map[string][]corev1.Pod) (inPlace []string, err error) {
	masters, workers := pods["master"], pods["worker"]
	single := len(masters) == 1 && c.Runtime.Master.Replicas == 1 && len(c.Pods.Master.Claims) == 0
	c.OldMaster = single && isOldMaster(&masters[0], runtime, *c)
	objects, err := c.Processes()
	if err != nil {
		return nil, refusal(err.Error())
	}
	// The holds of a writable cluster take care of its journal.
	if single && (!c.Writable() || c.OldMaster) && rollout.Unedited(&masters[0], templateOf(objects, runtime, "master")) {
		if c.Kept.Masters = true; !(c.Writable() && c.Holds.MasterUpdate) {
			inPlace = append(inPlace, masters[0].Name)
		}
	}

	template := templateOf(objects, runtime, "worker")
	some := func(is func(*corev1.Pod) bool) bool {
		return slices.ContainsFunc(workers, func(p corev1.Pod) bool { return is(&p) })
	}
	next := slices.IndexFunc(workers, func(p corev1.Pod) bool { return p.Spec.Containers[0].Image != c.Image })
	edited, restarting := some(func(p *corev1.Pod) bool { return !rollout.Unedited(p, template) }), some(rollout.Restarting)
	if next < 0 {
		rs.waits.Delete(runtime.GetUID())
	}
	if edited || next < 0 && !restarting {
		return inPlace, nil
	}
	c.Kept.Workers = true
	switch {
	case next < 0 || !rs.readingPauses(ctx, runtime, masters):
	case some(func(p *corev1.Pod) bool { return rollout.NeedsNewPod(p, template) }), plan.Serving(workers) < len(workers)-1:
		c.Kept.Workers = false // the StatefulSet replaces them
	case !restarting && !c.Holds.WorkerUpdate:
		// One that is not ready goes first, since the image may be what it needs. The others wait for it.
		next = slices.IndexFunc(workers, func(p corev1.Pod) bool {
			return p.Spec.Containers[0].Image != c.Image && plan.Serving(workers)-plan.Serving([]corev1.Pod{p}) == len(workers)-1
		})
		if next >= 0 {
			inPlace = append(inPlace, workers[next].Name)
		}
	}
	return inPlace, nil
}

// readingPauses reports whether the workers' wait is over.
func (rs *runtimes) readingPauses(ctx context.Context, runtime client.Object, masters []corev1.Pod) bool {
	if runtime.GetAnnotations()[upgradeNote] == "now" {
		return true
	}
	wait, _ := rs.waits.LoadOrStore(runtime.GetUID(), &rollout.Wait{})
	bytes, err := rs.bytesRead(ctx, runtime, masters)
	over := wait.(*rollout.Wait).Over(bytes, err == nil, time.Now())
	if !over {
		rs.events.note(runtime, "UpgradeWaits", "the workers get the new image when nothing has been read for %s, or after %s; the annotation %s=now ends the wait",
			rollout.Pause, rollout.LongestWait, upgradeNote)
	}
	return over
}

// bytesRead is a number that changes when programs read.
func (rs *runtimes) bytesRead(ctx context.Context, runtime client.Object, masters []corev1.Pod) (int64, error) {
	s, err := rs.sessions.at(runtime, masters)
	if s == nil {
		return 0, errors.Join(errors.New("no master runs"), err)
	}
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	bytes, localErr := s.fs.LocalReads(ctx)
	workers, err := s.fs.Workers(ctx)
	for _, w := range workers {
		bytes += w.FromCache + w.FromUFS
	}
	return bytes, errors.Join(localErr, err)
}

// updatePods changes what can be changed in pods that keep running.
func (rs *runtimes) updatePods(ctx context.Context, runtime client.Object, objects []plan.Object, pods map[string][]corev1.Pod, inPlace []string) error {
	for role, all := range pods {
		for _, pod := range all {
			before := pod.DeepCopy()
			pod = *pod.DeepCopy()
			rollout.Adopt(&pod, templateOf(objects, runtime, role))
			if slices.Contains(inPlace, pod.Name) {
				set, err := rs.findIfOwn(ctx, runtime, setOf(runtime, "-"+role))
				if set == nil {
					return err
				}
				rollout.UpdateInPlace(&pod, set.(*appsv1.StatefulSet))
			}
			if equality.Semantic.DeepEqual(before, &pod) {
				continue
			}
			// A strategic patch leaves alone the fields of a container that this program does not know.
			patch := client.StrategicMergeFrom(before, client.MergeFromWithOptimisticLock{})
			switch err := rs.Patch(ctx, &pod, patch); {
			case apierrors.IsForbidden(err):
				rs.events.warn(runtime, "NotUpdated", "running pods cannot be updated: install the operator's current rights: %s", err)
				return nil
			case !apierrors.IsConflict(err) && client.IgnoreNotFound(err) != nil:
				return err
			}
		}
	}
	return nil
}
