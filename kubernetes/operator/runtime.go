package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
)

// runtimes is the main reconciler. It runs the cluster of each GooseFSRuntime, and removes it in the end.
type runtimes struct {
	*api
	events   *events
	sessions *sessions
	clusters *clusters
	applier  *applier
	nodes    *nodeLabels
	pending  *pendingChanges

	started time.Time
	waits   sync.Map // the *rollout.Wait of a runtime's workers, by its UID
	idle    sync.Map // the demand.Idle of a runtime's mounts without certificates, by its UID
}

// Reconcile brings one cluster a step nearer to what its objects say.
func (rs *runtimes) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	runtime, dataset := object("GooseFSRuntime"), object("Dataset")
	runtimeErr, datasetErr := rs.Get(ctx, r.NamespacedName, runtime), rs.Get(ctx, r.NamespacedName, dataset)
	if err := errors.Join(client.IgnoreNotFound(runtimeErr), client.IgnoreNotFound(datasetErr)); err != nil {
		return ctrl.Result{}, err
	}
	if datasetErr == nil && !dataset.GetDeletionTimestamp().IsZero() {
		if err := rs.releaseDataset(ctx, dataset); err != nil {
			return ctrl.Result{}, err
		}
		datasetErr = apierrors.NewNotFound(schema.GroupResource{}, r.Name)
	}
	if runtimeErr != nil && datasetErr == nil && plan.ReferenceURI(dataset) != "" && !servedByOthers(dataset) {
		return rs.serveReference(ctx, dataset)
	}
	if _, err := rs.withdrawReference(ctx, r.NamespacedName); err != nil {
		return ctrl.Result{}, err
	}
	if runtimeErr == nil {
		fluid, err := rs.deployed(ctx, "goosefsruntime-controller")
		if err != nil {
			return ctrl.Result{}, err
		}
		if fluid {
			rs.events.warn(runtime, "ServedByFluid", "Fluid's goosefsruntime-controller runs: scale it to 0 for this operator to take over")
			return ctrl.Result{RequeueAfter: later}, nil
		}
	}
	holds, _ := holdsOf(runtime)
	switch {
	case runtimeErr != nil && datasetErr != nil:
		return ctrl.Result{}, nil
	case runtimeErr != nil:
		return ctrl.Result{}, rs.unbound(ctx, dataset)
	case !runtime.GetDeletionTimestamp().IsZero():
		if runtime.GetAnnotations()[heldUntil] != "" { // it waits for pending changes, and these need a leader
			if _, err := rs.heal(ctx, runtime); err != nil {
				return ctrl.Result{}, err
			}
			if datasetErr == nil {
				rs.renewKeys(ctx, runtime, dataset)
			}
		}
		return rs.remove(ctx, runtime)
	case holds.Ending: // nothing can be made any more, and the guard writes the status
		return ctrl.Result{}, nil
	case datasetErr != nil:
		rs.events.note(runtime, "NoDataset", "waits for a Dataset %s in namespace %s: create one of this name", r.Name, r.Namespace)
		return ctrl.Result{}, nil
	}
	if servedByOthers(dataset) {
		const why = "the Dataset is bound to another kind of runtime, so it stays as it is: delete that runtime, or use a Dataset of another name"
		rs.events.warn(runtime, "Refused", why)
		seen, err := rs.look(ctx, runtime)
		if err != nil {
			return ctrl.Result{}, err
		}
		seen.Problem = why
		before, _ := runtime.Object["status"].(map[string]any)
		return ctrl.Result{}, rs.writeStatus(ctx, runtime, plan.RuntimeStatus(r.Name, before, seen, time.Now()))
	}
	return rs.serve(ctx, runtime, dataset)
}

// serve runs the cluster, mounts the dataset there, and shows it to pods.
func (rs *runtimes) serve(ctx context.Context, runtime, dataset *unstructured.Unstructured) (ctrl.Result, error) {
	wanted := runtime.GetAnnotations()[wantedNote] // each patch below reads the runtime anew
	if controllerutil.AddFinalizer(runtime, finalizer) {
		if err := rs.Update(ctx, runtime); err != nil {
			return ctrl.Result{}, err
		}
	}
	noQuorum, err := rs.heal(ctx, runtime)
	if err != nil {
		return ctrl.Result{}, err
	}
	cluster, err := rs.clusters.read(ctx, runtime, dataset)
	if err != nil {
		return rs.stopAt(ctx, runtime, dataset, cluster, refusal(err.Error()))
	}
	if err := rs.protect(ctx, runtime, &cluster); err != nil {
		return rs.stopAt(ctx, runtime, dataset, cluster, err)
	}
	if err := rs.chooseRestore(ctx, runtime, dataset, &cluster); err != nil {
		return rs.stopAt(ctx, runtime, dataset, cluster, err)
	}
	mounts, err := rs.chooseDefaults(ctx, runtime, &cluster)
	if err != nil {
		return ctrl.Result{}, err
	}
	pods, err := rs.podsOf(ctx, runtime)
	if err != nil {
		return ctrl.Result{}, err
	}
	uncertified, err := rs.findUncertified(ctx, runtime, cluster, pods)
	if err != nil {
		return ctrl.Result{}, err
	}
	cluster.Uncertified, cluster.Kept.Masters = len(uncertified.pods) > 0, uncertified.keepsMaster
	cluster.PlainMasters = len(withoutCertificate(pods["master"])) > 0
	inPlace, err := rs.keepPods(ctx, runtime, &cluster, pods)
	if err != nil {
		return rs.stopAt(ctx, runtime, dataset, cluster, err)
	}
	objects, scaling, err := rs.admitAndScale(ctx, runtime, &cluster)
	if err != nil {
		return rs.stopAt(ctx, runtime, dataset, cluster, err)
	}
	// The nodes get their labels before any pod is replaced.
	cleaning, err := rs.followWorkers(ctx, runtime, cluster, templateOf(objects, runtime, "worker"), pods)
	if err != nil {
		return ctrl.Result{}, err
	}
	if mounts != nil && defaults.PolicyOf(mounts.GetAnnotations()) == demand.Everywhere && cluster.Pods.Fuse.CleanPolicy != demand.Everywhere {
		if added, err := rs.labelUsers(ctx, runtime); added || err != nil {
			return ctrl.Result{RequeueAfter: soon}, err
		}
	}
	replaced := false
	for _, object := range objects {
		anew, err := rs.applier.put(ctx, runtime, object)
		if err != nil {
			return rs.stopAt(ctx, runtime, dataset, cluster, err)
		}
		replaced = replaced || anew
	}
	if replaced { // until a set is back, what is seen of it means nothing
		return ctrl.Result{RequeueAfter: soon}, nil
	}
	if err := errors.Join(rs.updatePods(ctx, runtime, objects, pods, inPlace), rs.dropServices(ctx, cluster, runtime), rs.replaceUncertified(ctx, runtime, uncertified)); err != nil {
		return ctrl.Result{}, err
	}
	seen, err := rs.look(ctx, runtime)
	if err != nil {
		return ctrl.Result{}, err
	}
	seen.NoQuorum, seen.Scaling = noQuorum, scaling
	if noQuorum == "" && seen.Masters.Ready > 0 {
		if err := rs.mount(ctx, cluster, runtime, dataset, &seen); err != nil {
			_, seen.Updating = errors.AsType[plan.AwaitsPods](err)
			seen.NotMounted = err.Error()
			if seen.Updating {
				rs.events.note(dataset, "Updating", "%s", seen.NotMounted)
			} else {
				rs.events.warn(dataset, "NotMounted", "%s", seen.NotMounted)
			}
		}
	}
	noPods, err := rs.explainPods(ctx, runtime, objects)
	if err != nil {
		return ctrl.Result{}, err
	}
	if !seen.Bound() {
		seen.Problem, seen.PendingPod = cmp.Or(seen.Problem, noPods), whyPending(cluster, slices.Concat(pods["master"], pods["worker"]))
	} else if replaced, err = rs.show(ctx, runtime, cluster); err != nil {
		return rs.stopAt(ctx, runtime, dataset, cluster, err)
	}
	next := later
	if replaced || cleaning || cluster.Kept.Workers || !seen.Bound() || !seen.Facts.Counted || seen.Mounts.Ready < seen.Mounts.Desired || seen.Workers.Ready < seen.Workers.Desired ||
		seen.Masters.Ready < seen.Masters.Desired || int(seen.Masters.Desired) != cluster.Runtime.Master.Replicas || int(seen.Workers.Desired) != cluster.Runtime.Replicas {
		next = soon
	}
	if err := rs.writeStatuses(ctx, runtime, dataset, cluster.Dataset, seen); err != nil || !seen.Mounted {
		return ctrl.Result{RequeueAfter: next}, err
	}
	return ctrl.Result{RequeueAfter: next}, rs.accept(ctx, runtime, wanted, seen.Bound())
}

// admitAndScale returns the objects that are to run the cluster now, and why workers stay that are to go. No master or worker is sent
// away for an edit that is refused.
func (rs *runtimes) admitAndScale(ctx context.Context, runtime *unstructured.Unstructured, c *plan.Cluster) (objects []plan.Object, scaling string, err error) {
	now, serving, err := rs.sets(ctx, runtime)
	if err != nil {
		return nil, "", err
	}
	c.Now = plan.Sets{Masters: max(now.Masters, c.Runtime.Master.Replicas), Workers: max(now.Workers, c.Runtime.Replicas)}
	if objects, err = c.Processes(); err != nil {
		return nil, "", refusal(err.Error())
	}
	if err := rs.admit(ctx, runtime, c, objects); err != nil {
		return nil, "", err
	}
	var s *session
	if serving {
		if s, err = rs.sessions.ofCluster(*c); err == nil {
			err = rs.prepareMounts(ctx, s.fs, *c, runtime)
		}
		if err != nil {
			return nil, "", err
		}
	}
	c.Record = c.Recorded()
	if _, err := rs.keepRecord(ctx, runtime, c.Record); err != nil {
		return nil, "", err
	}
	if err := rs.certify(ctx, runtime, *c, time.Now()); err != nil {
		return nil, "", err
	}
	if err := rs.keepKey(ctx, *c); err != nil {
		return nil, "", err
	}
	if serving {
		if c.Now, scaling, err = rs.scale(ctx, s, *c, now, runtime); err != nil {
			return nil, "", err
		}
	}
	objects, err = c.Processes()
	return objects, scaling, err
}

// stopAt ends a round with an error. A refusal goes into an event and the status of both objects; what runs goes on running.
func (rs *runtimes) stopAt(ctx context.Context, runtime, dataset *unstructured.Unstructured, c plan.Cluster, err error) (ctrl.Result, error) {
	refused, ok := errors.AsType[refusal](err)
	if !ok {
		return ctrl.Result{}, err
	}
	rs.events.warn(runtime, "Refused", "%s", refused)
	rs.events.warn(dataset, "Refused", "%s", refused)
	seen, err := rs.look(ctx, runtime)
	if err != nil {
		return ctrl.Result{}, err
	}
	seen.Problem, seen.NotStored = string(refused), rs.renewKeys(ctx, runtime, dataset)
	return ctrl.Result{RequeueAfter: retry}, rs.writeStatuses(ctx, runtime, dataset, c.Dataset, seen)
}

// admit decides whether a cluster may be as its objects say, before anything changes.
func (rs *runtimes) admit(ctx context.Context, runtime client.Object, c *plan.Cluster, objects []plan.Object) (err error) {
	var runs bool
	if c.Record, runs, err = rs.recall(ctx, runtime); err != nil {
		return err
	}
	var name error
	if !runs {
		name = plan.CheckName(runtime.GetName())
	}
	if err := cmp.Or(name, c.CheckHostPaths(), c.CheckJournal()); err != nil {
		return refusal(err.Error())
	}
	if err := rs.checkSources(ctx, runtime, *c); err != nil {
		return err
	}
	volume, claim := c.Volume()
	return rs.applier.tryAll(ctx, runtime, append([]plan.Object{claim, volume}, objects...)...)
}

// checkSources lets an edit pass while pods are missing: it may take back the volume that keeps them from starting.
func (rs *runtimes) checkSources(ctx context.Context, runtime client.Object, c plan.Cluster) error {
	why := c.CheckSources()
	if why == nil || runtime.GetAnnotations()[discardPending] == "true" {
		return nil
	}
	seen, err := rs.look(ctx, runtime)
	if err != nil || seen.Masters.Ready < seen.Masters.Desired || seen.Workers.Ready < seen.Workers.Desired {
		return err
	}
	return refusal(why.Error())
}

// recall reads the record of a runtime. Without one it is made from what Fluid or an earlier operator has left. runs says whether the
// runtime has been given pods.
func (a *api) recall(ctx context.Context, runtime client.Object) (r plan.Record, runs bool, err error) {
	stored, r, err := a.findRecord(ctx, runtime)
	if stored != nil || err != nil {
		return r, true, err
	}
	namespace, name := runtime.GetNamespace(), runtime.GetName()
	at := func(suffix string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: namespace, Name: name + suffix}
	}
	r.Volume, r.Bounds = plan.UniqueVolumeName(namespace, name), map[string]string{}
	for _, like := range []plan.Object{
		&appsv1.StatefulSet{ObjectMeta: at("-master")}, &appsv1.StatefulSet{ObjectMeta: at("-worker")}, &appsv1.DaemonSet{ObjectMeta: at("-fuse")},
		volumeNamed(plan.VolumeName(namespace, name)), &corev1.PersistentVolumeClaim{ObjectMeta: at("")},
	} {
		there, err := a.findIfOwn(ctx, runtime, like)
		if err != nil {
			return r, false, err
		}
		switch there := there.(type) {
		case *appsv1.StatefulSet, *appsv1.DaemonSet:
			r.HostPaths, runs = append(r.HostPaths, plan.HostPathsOf(there)...), true
			maps.Copy(r.Bounds, plan.BoundsOf(there))
		case *corev1.PersistentVolume:
			r.Volume = there.Name
		case *corev1.PersistentVolumeClaim:
			if there.Spec.VolumeName == plan.VolumeName(namespace, name) {
				r.Volume = there.Spec.VolumeName
			}
		}
	}
	return r, runs, nil
}

// findRecord reads the record of a runtime, and the ConfigMap that holds it: nil if there is none.
func (a *api) findRecord(ctx context.Context, runtime client.Object) (*corev1.ConfigMap, plan.Record, error) {
	there, err := a.find(ctx, a.Options.RecordMap(runtime, plan.Record{}))
	if there == nil {
		return nil, plan.Record{}, err
	}
	r, err := plan.RecordIn(there.(*corev1.ConfigMap), runtime)
	if err != nil {
		return nil, r, refusal(err.Error())
	}
	return there.(*corev1.ConfigMap), r, nil
}

// keepRecord writes the record of a runtime, if it has changed.
func (a *api) keepRecord(ctx context.Context, runtime client.Object, r plan.Record) (*corev1.ConfigMap, error) {
	wanted := a.Options.RecordMap(runtime, r)
	stored, _, err := a.findRecord(ctx, runtime)
	switch {
	case err != nil:
		return nil, err
	case stored == nil:
		stored, err = wanted, a.Create(ctx, wanted)
	default:
		err = a.patchExactly(ctx, stored, func() { stored.Data = wanted.Data })
	}
	if err != nil {
		return nil, fmt.Errorf("write the record of the runtime to namespace %s: %w", wanted.Namespace, err)
	}
	return stored, nil
}

// dropRecord is the last step of a removal. The cleaner goes with the record.
func (a *api) dropRecord(ctx context.Context, runtime client.Object) error {
	stored, _, err := a.findRecord(ctx, runtime)
	if _, others := err.(refusal); others {
		return nil
	}
	if stored == nil {
		return err
	}
	return a.deleteExactly(ctx, stored, client.PropagationPolicy(metav1.DeletePropagationBackground))
}

// isolateNote, with the value true, isolates a runtime that began without.
const isolateNote = "goosefs.io/isolate"

// isolate decides [plan.Cluster.Isolated]. Once a runtime is isolated, it stays so. runs says whether it has been given pods.
func (rs *runtimes) isolate(ctx context.Context, runtime client.Object, c *plan.Cluster, runs bool) error {
	c.Isolated = c.Record.Isolated || !runs || runtime.GetAnnotations()[isolateNote] == "true"
	if !c.Isolated { // the record may have gone with an earlier installation
		at := metav1.ObjectMeta{Namespace: runtime.GetNamespace(), Name: plan.NetworkPolicyName(runtime.GetName())}
		policy, err := rs.findIfOwn(ctx, runtime, &networkingv1.NetworkPolicy{ObjectMeta: at})
		if apierrors.IsForbidden(err) { // the rights of an earlier operator do for its runtimes
			return nil
		}
		if c.Isolated = policy != nil && metav1.IsControlledBy(policy, runtime); !c.Isolated {
			return err
		}
	}
	var own corev1.Namespace
	name := rs.Options.RecordMap(runtime, c.Record).Namespace
	err := rs.Fresh.Get(ctx, client.ObjectKey{Name: name}, &own)
	c.UnlabelledOperator = own.Labels[corev1.LabelMetadataName] != name
	return client.IgnoreNotFound(err)
}

// chooseDefaults gives a cluster its environment. It returns the DaemonSet of the mounts, or nil if no operator has made one.
func (rs *runtimes) chooseDefaults(ctx context.Context, runtime client.Object, c *plan.Cluster) (mounts client.Object, err error) {
	if c.Environment, err = rs.environment(ctx, runtime.GetNamespace()); err != nil {
		return nil, err
	}
	mounts, err = rs.findIfOwn(ctx, runtime, &appsv1.DaemonSet{ObjectMeta: setOf(runtime, "-fuse").ObjectMeta})
	if mounts == nil || plan.MakerOf(mounts, runtime) != plan.ByOperator {
		return nil, err
	}
	return mounts, nil
}
