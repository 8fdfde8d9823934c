package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/internal/rollout"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// scale brings the numbers of masters and workers a step nearer to what the runtime says. It returns how many of each run now, and why
// workers stay that are to go.
func (rs *runtimes) scale(ctx context.Context, s *session, c plan.Cluster, now plan.Sets, runtime *unstructured.Unstructured) (next plan.Sets, waits string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 4*answerWithin)
	defer cancel()
	next.Masters = rs.scaleMasters(ctx, s, c.Runtime.Master.Replicas, now.Masters, runtime)
	next.Workers, waits, err = rs.scaleWorkers(ctx, s, c.Runtime.Replicas, now.Workers, runtime)
	return next, waits, err
}

// sets are the sizes of the sets that are there, and whether any master is ready. Those of Fluid are made anew, so they do not count.
func (rs *runtimes) sets(ctx context.Context, runtime *unstructured.Unstructured) (now plan.Sets, serve bool, err error) {
	for suffix, into := range map[string]*int{"-master": &now.Masters, "-worker": &now.Workers} {
		var set appsv1.StatefulSet
		own, err := rs.getOwn(ctx, runtime, suffix, &set)
		if err != nil {
			return now, false, err
		}
		if own && set.Labels[plan.ManagedBy] == owner && set.Spec.Replicas != nil {
			*into = int(*set.Spec.Replicas)
			serve = serve || suffix == "-master" && set.Status.ReadyReplicas > 0
		}
	}
	return now, serve, nil
}

func (rs *runtimes) scaleMasters(ctx context.Context, s *session, wanted, running int, runtime *unstructured.Unstructured) int {
	state, err := s.fs.Cluster(ctx)
	var members []plan.Member
	addresses := map[int]string{}
	if err == nil && state.Leader != "" {
		for _, m := range state.Masters {
			host, _, _ := net.SplitHostPort(m.JournalAddress)
			if n, ok := numberOf(host); ok {
				members, addresses[n] = append(members, plan.Member{Number: n, Leads: m.Leader}), m.JournalAddress
			}
		}
	}
	step := plan.NextMasters(wanted, running, members)
	switch {
	case step.Depose >= 0:
		first := slices.MinFunc(members, func(a, b plan.Member) int { return a.Number - b.Number })
		_, err = s.fs.Elect(ctx, addresses[first.Number])
	case step.Remove >= 0:
		if err = s.fs.RemoveMaster(ctx, addresses[step.Remove]); err == nil {
			rs.events.note(runtime, "MasterRemoved", "%s has left the masters", plan.MasterName(runtime.GetName(), step.Remove))
		}
	case step.Add >= 0:
		_, port, _ := net.SplitHostPort(state.Masters[0].JournalAddress)
		err = s.fs.AddMaster(ctx, net.JoinHostPort(plan.MasterName(runtime.GetName(), step.Add), port))
		switch {
		case err == nil:
			rs.events.note(runtime, "MasterAdded", "%s has joined the masters", plan.MasterName(runtime.GetName(), step.Add))
		case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.EEXIST):
			err = nil // it starts, or has joined by itself
		}
	default:
		err = nil // if nobody leads, the status says so
	}
	if err != nil {
		rs.events.warn(runtime, "MastersNotScaled", "%s", err.Error())
	}
	return step.Size
}

// deadAfter is how long a worker that runs and does not report is waited for before its pod goes.
const deadAfter = 2 * time.Minute

// whyLastWorkerStays is empty if nothing is pending. Some changes cannot be stored without a worker, even if none holds their bytes.
func whyLastWorkerStays(ctx context.Context, s *session, runtime client.Object) string {
	left := backlog(ctx, s.fs, true)
	switch {
	case left == nil:
		return "the last worker stays until the masters tell what is pending"
	case left.Changes == 0:
		return ""
	}
	why := fmt.Sprintf("the last worker stays until %d pending change(s) with %.1f MiB are stored", left.Changes, float64(left.Bytes)/(1<<20))
	if stuck := stuckBy(left); stuck != "" {
		why += ": " + stuck
	}
	return why + "; " + discardHint(runtime)
}

// scaleWorkers returns how many workers run now, and why some stay that are to go.
func (rs *runtimes) scaleWorkers(ctx context.Context, s *session, wanted, running int, runtime *unstructured.Unstructured) (size int, waits string, err error) {
	discard := runtime.GetAnnotations()[discardPending] == "true"
	if wanted == 0 && running > 0 && !discard {
		waits = whyLastWorkerStays(ctx, s, runtime)
	}
	if waits != "" {
		wanted = 1
	}
	workers, err := s.fs.Workers(ctx)
	leaves := slices.ContainsFunc(workers, func(w goosefs.Worker) bool { return w.Leaves })
	switch {
	case running <= wanted && !leaves:
		return max(wanted, running), waits, nil
	case err != nil:
		return running, waits, nil // the masters are asked again
	}
	var pods corev1.PodList
	if err := rs.Fresh.List(ctx, &pods, client.InNamespace(runtime.GetNamespace()), client.MatchingLabels{"release": runtime.GetName(), "role": "goosefs-worker"}); err != nil {
		return running, "", err
	}
	cannotLeave := func(format string, args ...any) {
		rs.events.warn(runtime, "WorkerCannotLeave", format, args...)
		waits = cmp.Or(waits, fmt.Sprintf(format, args...))
	}
	known, at := map[int]plan.Leaver{}, map[int]string{}
	for _, p := range pods.Items {
		n, ok := numberOf(p.Name)
		if !ok {
			continue
		}
		if (!p.DeletionTimestamp.IsZero() || rollout.Restarting(&p)) && n < wanted { // it hands over because it stops, and cannot stay
			continue
		}
		i := slices.IndexFunc(workers, func(w goosefs.Worker) bool { return w.Live && w.Host == p.Status.PodIP })
		if i < 0 {
			young := p.Status.Phase == corev1.PodRunning && time.Since(readySince(p)) < deadAfter
			known[n] = plan.Leaver{Lives: young, Leaves: young}
			continue
		}
		w := workers[i]
		known[n], at[n] = plan.Leaver{Lives: true, Leaves: w.Leaves, Left: w.Left}, net.JoinHostPort(w.Host, strconv.Itoa(w.Port))
		switch {
		case w.Stuck == "" || n < wanted:
		case wanted == 0 && discard: // no worker will ever take its blocks
			known[n] = plan.Leaver{Lives: true, Leaves: true, Left: true}
		case wanted == 0:
			cannotLeave("%s has %d blocks of files that are only in the cache: store them with goosefs fs persist, or remove them; %s", p.Name, w.OnlyHere, discardHint(runtime))
		default:
			cannotLeave("%s has %d blocks that no other worker has: %s", p.Name, w.OnlyHere, w.Stuck)
		}
	}
	holds, _ := holdsOf(runtime)
	away := slices.ContainsFunc(workers, func(w goosefs.Worker) bool { return !w.Live && w.Blocks > 0 })
	for n := wanted; n < running && away && holds.Pending && !discard; n++ {
		if !known[n].Lives { // its folders may have the only copy, and its claims would go
			known[n] = plan.Leaver{Lives: true, Leaves: true}
			cannotLeave("%s-worker-%d does not run, and stays while changes are pending; %s", runtime.GetName(), n, discardHint(runtime))
		}
	}
	step := plan.NextWorkers(wanted, running, known)
	for _, n := range step.Dismiss {
		err = errors.Join(err, s.fs.Decommission(ctx, at[n], false))
		rs.events.note(runtime, "WorkerLeaves", "%s-worker-%d hands on what only it has", runtime.GetName(), n)
	}
	for _, n := range step.Keep {
		if at[n] != "" {
			err = errors.Join(err, s.fs.Decommission(ctx, at[n], true))
		}
	}
	if err != nil {
		rs.events.warn(runtime, "WorkersNotScaled", "%s", err.Error())
	}
	return step.Size, waits, nil
}

// numberOf is the number at the end of the name of a pod.
func numberOf(pod string) (int, bool) {
	n, err := strconv.Atoi(pod[strings.LastIndexByte(pod, '-')+1:])
	return n, err == nil
}

// readySince is when a pod last became ready, or not ready.
func readySince(p corev1.Pod) time.Time {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.LastTransitionTime.Time
		}
	}
	return p.CreationTimestamp.Time
}

// dropServices removes those of masters that are gone for good, and that of proxies which are turned off.
func (rs *runtimes) dropServices(ctx context.Context, c plan.Cluster, runtime *unstructured.Unstructured) error {
	drop := func(name string) (found bool, err error) {
		return rs.deleteOwn(ctx, runtime, &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: runtime.GetNamespace()}})
	}
	if !c.Runtime.Proxy.Enabled {
		if _, err := drop(plan.ProxyName(runtime.GetName())); err != nil {
			return err
		}
	}
	for i := max(c.Now.Masters, c.Runtime.Master.Replicas); ; i++ {
		if found, err := drop(plan.MasterName(runtime.GetName(), i)); err != nil || !found {
			return err
		}
	}
}

// membersAreFree refuses a StatefulSet that would take a pod or a claim of others. old is the one that runs, or nil.
func (ap *applier) membersAreFree(ctx context.Context, old, set *appsv1.StatefulSet) error {
	from := 0
	if old != nil && slices.EqualFunc(old.Spec.VolumeClaimTemplates, set.Spec.VolumeClaimTemplates, func(a, b corev1.PersistentVolumeClaim) bool { return a.Name == b.Name }) {
		from = int(*old.Spec.Replicas)
	}
	for i := from; i < int(*set.Spec.Replicas); i++ {
		pod, err := ap.find(ctx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: set.Namespace, Name: plan.PodName(set, i)}})
		switch {
		case err != nil:
			return err
		case pod != nil && !plan.MadeBySet(pod, set):
			return taken(pod)
		}
		for _, template := range set.Spec.VolumeClaimTemplates {
			claim, err := ap.claimOf(ctx, set, template.Name, i)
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
func (a *api) claimOf(ctx context.Context, set *appsv1.StatefulSet, template string, i int) (*corev1.PersistentVolumeClaim, error) {
	there, err := a.find(ctx, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: set.Namespace, Name: plan.ClaimName(set, template, i)}})
	claim, _ := there.(*corev1.PersistentVolumeClaim)
	return claim, err
}

// createSet makes a StatefulSet with room for all pods that its predecessor has left: only scaling may end one.
func (ap *applier) createSet(ctx context.Context, set *appsv1.StatefulSet) error {
	var pods corev1.PodList
	if err := ap.Fresh.List(ctx, &pods, client.InNamespace(set.Namespace), client.MatchingLabels(set.Spec.Selector.MatchLabels)); err != nil {
		return err
	}
	for _, pod := range pods.Items {
		if i, ok := numberOf(pod.Name); ok && pod.Name == plan.PodName(set, i) && pod.DeletionTimestamp.IsZero() && i >= int(*set.Spec.Replicas) {
			set.Spec.Replicas = new(int32(i + 1))
		}
	}
	return refusedBy(set, ap.apply(ctx, nil, set))
}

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
func (ap *applier) resize(ctx context.Context, old, set *appsv1.StatefulSet) error {
	if err := ap.resizeClaims(ctx, old, set); err != nil {
		return err
	}
	if err := ap.releaseClaims(ctx, old); err != nil {
		return err
	}
	if err := ap.deleteExactly(ctx, old, client.PropagationPolicy(metav1.DeletePropagationOrphan)); err != nil {
		return err
	}
	err := wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, orphanWithin, true, func(ctx context.Context) (bool, error) {
		there, err := ap.find(ctx, old)
		return there == nil, err
	})
	switch {
	case wait.Interrupted(err):
		return nil
	case err != nil:
		return err
	}
	return refusedBy(set, ap.apply(ctx, nil, set))
}

// resizeClaims asks for the new sizes. Whether a claim can grow, or shrink, is for the API server to say.
func (ap *applier) resizeClaims(ctx context.Context, old, set *appsv1.StatefulSet, options ...client.PatchOption) error {
	for t, template := range set.Spec.VolumeClaimTemplates {
		size, was := *template.Spec.Resources.Requests.Storage(), *old.Spec.VolumeClaimTemplates[t].Spec.Resources.Requests.Storage()
		for i := range int(*old.Spec.Replicas) {
			claim, err := ap.claimOf(ctx, old, template.Name, i)
			if err != nil {
				return err
			}
			if claim == nil || size.Cmp(was) >= 0 && size.Cmp(*claim.Spec.Resources.Requests.Storage()) <= 0 {
				continue
			}
			if !plan.MadeBySet(claim, old) {
				return refusal(fmt.Sprintf("PersistentVolumeClaim %s was not made for this runtime, so it stays as it is: set its size to %s yourself", claim.Name, &size))
			}
			if err := ap.patchExactly(ctx, claim, func() { claim.Spec.Resources.Requests[corev1.ResourceStorage] = size }, options...); err != nil {
				return refusedBy(claim, err)
			}
		}
	}
	return nil
}

// releaseClaims makes sure that no claim goes with a StatefulSet. Orphaning alone would miss a claim that the garbage collector has not
// seen yet.
func (ap *applier) releaseClaims(ctx context.Context, set *appsv1.StatefulSet) error {
	if plan.TakesClaimsAlong(set) {
		err := ap.patchExactly(ctx, set, func() {
			set.Spec.PersistentVolumeClaimRetentionPolicy.WhenDeleted = appsv1.RetainPersistentVolumeClaimRetentionPolicyType
		})
		if err != nil {
			return err
		}
	}
	var claims corev1.PersistentVolumeClaimList
	if err := ap.Fresh.List(ctx, &claims, client.InNamespace(set.Namespace)); err != nil {
		return err
	}
	for _, claim := range claims.Items {
		err := ap.patchExactly(ctx, &claim, func() {
			claim.OwnerReferences = slices.DeleteFunc(claim.OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == set.UID })
		})
		if client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	return nil
}
