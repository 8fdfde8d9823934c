package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
)

const (
	// patience is how long the removal of a cluster may take. Then its object goes whatever is left, and an event says what.
	patience = 50 * time.Second
	// courtesy is how long pods that use the dataset are waited for.
	courtesy = 15 * time.Second
	// stillRuns ends what is left while it is a pod. That gets four times the patience: mounts, workers and masters stop in turn.
	stillRuns = " still runs"
	// cacheOn begins what is left while the cleaner runs. That gets six times the patience, because it starts after the last pod.
	cacheOn = "the cache on "
)

// remove takes a cluster away: the volume, the processes once their pending changes are stored, what they cached on the nodes' disks,
// and then the object itself.
func (rs *runtimes) remove(ctx context.Context, runtime *unstructured.Unstructured) (ctrl.Result, error) {
	if !controllerutil.ContainsFinalizer(runtime, finalizer) && !controllerutil.ContainsFinalizer(runtime, fluidFinalizer) {
		return ctrl.Result{}, nil
	}
	left, err := rs.removeNext(ctx, runtime, time.Since(runtime.GetDeletionTimestamp().Time) > courtesy)
	if errors.Is(err, errUnstored) {
		return ctrl.Result{RequeueAfter: soon}, nil
	}
	rs.sessions.forget(runtime.GetNamespace() + "/" + runtime.GetName())
	rs.sessions.networks.Delete(runtime.GetUID())
	rs.waits.Delete(runtime.GetUID())
	rs.idle.Delete(runtime.GetUID())
	took := min(time.Since(removalBegan(runtime)), time.Since(rs.started)) // nothing was tried while no operator ran
	limit := patienceFor(left)
	late := took > limit
	if !late && (left != "" || err != nil) {
		return ctrl.Result{RequeueAfter: soon / 2}, err
	}
	if err != nil && rs.pending.awaitStored(ctx, runtime) != nil { // the error may have come before that, and the pods go with the runtime
		return ctrl.Result{RequeueAfter: soon}, nil
	}
	err = errors.Join(err, rs.nodes.unlabelNodes(ctx, client.ObjectKeyFromObject(runtime)))
	if left != "" || err != nil {
		if err != nil {
			left = strings.TrimSpace(left + " " + err.Error())
		}
		rs.events.warn(runtime, "NotRemoved", "gave up after %s: %s", limit, left)
	}
	if err := rs.dropRecord(ctx, runtime); err != nil {
		return ctrl.Result{}, err
	}
	rs.events.forget(runtime)
	changed := controllerutil.RemoveFinalizer(runtime, finalizer)
	if controllerutil.RemoveFinalizer(runtime, fluidFinalizer) || changed {
		return ctrl.Result{}, client.IgnoreNotFound(rs.Update(ctx, runtime))
	}
	return ctrl.Result{}, nil
}

// patienceFor is how long after the start of a removal the operator gives up on what is left.
func patienceFor(left string) time.Duration {
	switch {
	case strings.HasSuffix(left, stillRuns):
		return 4 * patience
	case strings.HasPrefix(left, cacheOn):
		return 6 * patience
	}
	return patience
}

// removeNext does what can be done now, and says what is left. Programs lose their files if it goes on at all costs.
func (rs *runtimes) removeNext(ctx context.Context, runtime *unstructured.Unstructured, atAllCosts bool) (left string, err error) {
	name, namespace := runtime.GetName(), runtime.GetNamespace()
	at := metav1.ObjectMeta{Name: name, Namespace: namespace}
	for _, object := range []client.Object{
		&corev1.PersistentVolumeClaim{ObjectMeta: at},
		volumeNamed(plan.VolumeName(namespace, name)), volumeNamed(plan.UniqueVolumeName(namespace, name)),
	} {
		found, err := rs.deleteOwn(ctx, runtime, object)
		if err != nil {
			return "", err
		}
		if found {
			left = "the claim " + name
		}
	}
	if left != "" {
		if rs.claimIsUsed(ctx, runtime) {
			rs.events.warn(runtime, "InUse", "pods use the claim %s: delete them, or they lose it", name)
		}
		if !atAllCosts {
			return left, nil
		}
	}
	if left, err := rs.stopProcesses(ctx, runtime); left != "" || err != nil {
		return left, err
	}
	var pods corev1.PodList
	if err := rs.Fresh.List(ctx, &pods, client.InNamespace(namespace), client.MatchingLabels{"app": "goosefs", "release": name}); err != nil {
		return "", err
	}
	for _, p := range pods.Items {
		if p.Labels["role"] != "goosefs-cleaner" {
			return "pod " + p.Name + stillRuns, nil
		}
	}
	if err := rs.dropJournals(ctx, runtime, 0); err != nil {
		return "", err
	}
	return rs.clean(ctx, runtime)
}

// claimIsUsed says whether a pod that stays has the claim of a runtime, or may have it.
func (rs *runtimes) claimIsUsed(ctx context.Context, runtime client.Object) bool {
	var pods corev1.PodList
	err := rs.Fresh.List(ctx, &pods, client.InNamespace(runtime.GetNamespace()))
	return err != nil || slices.ContainsFunc(pods.Items, func(p corev1.Pod) bool {
		return p.DeletionTimestamp.IsZero() && slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool {
			return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == runtime.GetName()
		})
	})
}

// stopProcesses ends the mounts, and then workers and masters if the under file systems have all that was acknowledged.
func (rs *runtimes) stopProcesses(ctx context.Context, runtime *unstructured.Unstructured) (left string, err error) {
	pods, err := rs.podsOf(ctx, runtime) // first: the masters' answer is final only if no mount ran by then
	if err != nil {
		return "", errors.Join(errUnstored, err)
	}
	if err := rs.pending.awaitStored(ctx, runtime); err != nil {
		return "", err
	}
	background := client.PropagationPolicy(metav1.DeletePropagationBackground)
	if _, err := rs.deleteOwn(ctx, runtime, &appsv1.DaemonSet{ObjectMeta: setOf(runtime, "-fuse").ObjectMeta}, background); err != nil {
		return "", err
	}
	for _, p := range pods["fuse"] {
		if p.DeletionTimestamp.IsZero() || time.Now().Before(p.DeletionTimestamp.Time) { // after that its node is gone
			return "pod " + p.Name + stillRuns, nil
		}
	}
	workers, err := rs.findIfOwn(ctx, runtime, setOf(runtime, "-worker"))
	for _, p := range pods["worker"] { // they have nobody to hand over to
		if workers != nil && err == nil && metav1.IsControlledBy(&p, workers) {
			err = rs.deleteExactly(ctx, &p, client.GracePeriodSeconds(5))
		}
	}
	for _, suffix := range []string{"-worker", "-master"} {
		if err == nil {
			_, err = rs.deleteOwn(ctx, runtime, setOf(runtime, suffix), background)
		}
	}
	return "", err
}

// standIn is a dataset for a runtime whose own may be gone already: only its name matters then.
func standIn(runtime *unstructured.Unstructured) *unstructured.Unstructured {
	d := object("Dataset")
	d.SetName(runtime.GetName())
	d.SetNamespace(runtime.GetNamespace())
	d.Object["spec"] = map[string]any{"mounts": []any{map[string]any{"mountPoint": "file:///gone", "name": "gone"}}}
	return d
}

// fluidDatasetFinalizer is of Fluid's controller of datasets.
const fluidDatasetFinalizer = "fluid-dataset-controller-finalizer"

// releaseDataset lets a dataset go that Fluid has left: nobody else would.
func (rs *runtimes) releaseDataset(ctx context.Context, dataset *unstructured.Unstructured) error {
	if !controllerutil.ContainsFinalizer(dataset, fluidDatasetFinalizer) {
		return nil
	}
	there, err := rs.deployed(ctx, "dataset-controller")
	if err != nil || there {
		return err
	}
	controllerutil.RemoveFinalizer(dataset, fluidDatasetFinalizer)
	return client.IgnoreNotFound(rs.Update(ctx, dataset))
}

// deployed says whether a controller of Fluid runs.
func (a *api) deployed(ctx context.Context, name string) (bool, error) {
	var d appsv1.Deployment
	err := a.Fresh.Get(ctx, client.ObjectKey{Namespace: "fluid-system", Name: name}, &d)
	return err == nil && d.Spec.Replicas != nil && *d.Spec.Replicas > 0, client.IgnoreNotFound(err)
}

const (
	// discardPending, set to "true" by people, lets a runtime and its pods go although changes are pending.
	discardPending = "goosefs.io/discard-pending"
	// heldUntil remembers until when the removal of a runtime has waited for pending changes.
	heldUntil = "goosefs.io/held-until"
	// progressEvery is the time between two events about that wait.
	progressEvery = 15 * time.Second
)

// errUnstored holds up the removal of a cluster for as long as it takes: its journal and its cache have the only copy of something.
var errUnstored = errors.New("changes are pending")

// awaitStored returns errUnstored unless the under file systems have all changes. If no master can tell, their last answer counts.
func (pc *pendingChanges) awaitStored(ctx context.Context, runtime *unstructured.Unstructured) error {
	if runtime.GetAnnotations()[discardPending] == "true" {
		return nil
	}
	e, left, err := pc.exposure(ctx, runtime)
	if err != nil {
		return errors.Join(errUnstored, err)
	}
	holds, guarded := holdsOf(runtime)
	switch {
	case left != nil && left.Changes == 0 && holds.Pending:
		holds.Pending = false
		if err := pc.noteHolds(ctx, runtime, holds); err != nil {
			return errors.Join(errUnstored, err)
		}
		return nil
	case left != nil && left.Changes == 0:
		return nil
	case left == nil && !holds.Pending && plan.Serving(e.Masters) == 0:
		// A master that is restarting may have taken a change since its last answer.
		restarts := guarded && !e.Ending && runtime.GetAnnotations()[mountedBy] != "" && len(e.Masters) > 0 && e.Masters[0].DeletionTimestamp.IsZero()
		if !restarts || time.Since(runtime.GetDeletionTimestamp().Time) > patience {
			return nil
		}
	case left != nil && !holds.Pending:
		holds.Pending = true
		err = pc.noteHolds(ctx, runtime, holds)
	}
	return errors.Join(errUnstored, err, pc.tellWait(ctx, runtime, left))
}

// tellWait shows what a deletion waits for. A namespace that is being deleted takes no events, so the status has it, too.
func (pc *pendingChanges) tellWait(ctx context.Context, runtime *unstructured.Unstructured, left *goosefs.MountBacklog) error {
	what := "changes that may be pending"
	if left != nil {
		what = fmt.Sprintf("%d pending change(s) with %.1f MiB", left.Changes, float64(left.Bytes)/(1<<20))
	}
	if why := stuckBy(left); why != "" {
		what += ": " + why
	}
	text := fmt.Sprintf("the deletion waits for %s; %s", what, discardHint(runtime))
	if left != nil && left.Parked > 0 && pc.bucketOf(runtime) == "" {
		text += "; corrected keys apply while its Dataset exists"
	}
	if held, _ := time.Parse(time.RFC3339, runtime.GetAnnotations()[heldUntil]); time.Now().After(held) {
		pc.events.warn(runtime, "NotStored", "%s", text)
		if err := pc.annotate(ctx, runtime, heldUntil, time.Now().Add(progressEvery).UTC().Format(time.RFC3339)); err != nil {
			return err
		}
	}
	since := time.Now().UTC().Format(time.RFC3339)
	conditions, _, _ := unstructured.NestedSlice(runtime.Object, "status", "conditions")
	for _, c := range conditions {
		if c, _ := c.(map[string]any); c["reason"] == "NotStored" {
			since = fmt.Sprint(c["lastTransitionTime"])
		}
	}
	return pc.writeStatus(ctx, runtime, map[string]any{"conditions": []any{
		map[string]any{"type": "Ready", "status": "False", "reason": "NotStored", "message": text, "lastTransitionTime": since},
	}})
}

// stuckBy says why pending changes do not move; empty: they do.
func stuckBy(left *goosefs.MountBacklog) string {
	switch {
	case left == nil:
		return "no master answers"
	case left.Parked > 0:
		return left.Reason + " (see goosefs fs resolve in a master's pod)"
	}
	return left.Reason
}

func discardHint(runtime client.Object) string {
	return fmt.Sprintf("to lose them: kubectl annotate -n %s goosefsruntime %s %s=true", runtime.GetNamespace(), runtime.GetName(), discardPending)
}

// removalBegan is from when the time of a removal counts: waiting for pending changes does not.
func removalBegan(runtime *unstructured.Unstructured) time.Time {
	held, _ := time.Parse(time.RFC3339, runtime.GetAnnotations()[heldUntil])
	if deleted := runtime.GetDeletionTimestamp().Time; deleted.After(held) {
		return deleted
	}
	return held
}
