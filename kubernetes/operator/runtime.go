package operator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/plan"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
)

// Reconcile brings one cluster a step nearer to what its objects say.
func (o *Operator) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	runtime, dataset := object("GooseFSRuntime"), object("Dataset")
	runtimeErr, datasetErr := o.Get(ctx, r.NamespacedName, runtime), o.Get(ctx, r.NamespacedName, dataset)
	if err := errors.Join(client.IgnoreNotFound(runtimeErr), client.IgnoreNotFound(datasetErr)); err != nil {
		return ctrl.Result{}, err
	}
	if datasetErr == nil && !dataset.GetDeletionTimestamp().IsZero() {
		if err := o.releaseDataset(ctx, dataset); err != nil {
			return ctrl.Result{}, err
		}
		datasetErr = apierrors.NewNotFound(schema.GroupResource{}, r.Name)
	}
	if runtimeErr != nil && datasetErr == nil && plan.ReferenceURI(dataset) != "" && !servedByOthers(dataset) {
		return o.serveReference(ctx, dataset)
	}
	if _, err := o.withdrawReference(ctx, r.NamespacedName); err != nil {
		return ctrl.Result{}, err
	}
	if runtimeErr == nil {
		fluid, err := o.deployed(ctx, "goosefsruntime-controller")
		if err != nil {
			return ctrl.Result{}, err
		}
		if fluid {
			o.warn(runtime, "ServedByFluid", "Fluid's goosefsruntime-controller runs: scale it to 0 for this operator to take over")
			return ctrl.Result{RequeueAfter: later}, nil
		}
	}
	holds, _ := holdsOf(runtime)
	switch {
	case runtimeErr != nil && datasetErr != nil:
		return ctrl.Result{}, nil
	case runtimeErr != nil:
		return ctrl.Result{}, o.unbound(ctx, dataset)
	case !runtime.GetDeletionTimestamp().IsZero():
		if runtime.GetAnnotations()[heldUntil] != "" { // it waits for pending changes, and these need a leader
			if _, err := o.heal(ctx, runtime); err != nil {
				return ctrl.Result{}, err
			}
			if datasetErr == nil {
				o.renewKeys(ctx, runtime, dataset)
			}
		}
		return o.remove(ctx, runtime)
	case holds.Ending: // nothing can be made any more, and the guard writes the status
		return ctrl.Result{}, nil
	case datasetErr != nil:
		o.note(runtime, "NoDataset", "waits for a Dataset %s in namespace %s: create one of this name", r.Name, r.Namespace)
		return ctrl.Result{}, nil
	}
	if servedByOthers(dataset) {
		const why = "the Dataset is bound to another kind of runtime, so it stays as it is: delete that runtime, or use a Dataset of another name"
		o.warn(runtime, "Refused", why)
		seen, err := o.look(ctx, runtime)
		if err != nil {
			return ctrl.Result{}, err
		}
		seen.Problem = why
		before, _ := runtime.Object["status"].(map[string]any)
		return ctrl.Result{}, o.writeStatus(ctx, runtime, plan.RuntimeStatus(r.Name, before, seen, time.Now()))
	}
	return o.serve(ctx, runtime, dataset)
}

// serve runs the cluster, mounts the dataset there, and shows it to pods.
func (o *Operator) serve(ctx context.Context, runtime, dataset *unstructured.Unstructured) (ctrl.Result, error) {
	wanted := runtime.GetAnnotations()[wantedNote] // each patch below reads the runtime anew
	if controllerutil.AddFinalizer(runtime, finalizer) {
		if err := o.Update(ctx, runtime); err != nil {
			return ctrl.Result{}, err
		}
	}
	noQuorum, err := o.heal(ctx, runtime)
	if err != nil {
		return ctrl.Result{}, err
	}
	cluster, err := o.read(ctx, runtime, dataset)
	if err != nil {
		return o.stopAt(ctx, runtime, dataset, cluster, refusal(err.Error()))
	}
	if err := o.protect(ctx, runtime, &cluster); err != nil {
		return o.stopAt(ctx, runtime, dataset, cluster, err)
	}
	if err := o.chooseRestore(ctx, runtime, dataset, &cluster); err != nil {
		return o.stopAt(ctx, runtime, dataset, cluster, err)
	}
	mounts, err := o.chooseDefaults(ctx, runtime, &cluster)
	if err != nil {
		return ctrl.Result{}, err
	}
	pods, err := o.podsOf(ctx, runtime)
	if err != nil {
		return ctrl.Result{}, err
	}
	uncertified, err := o.findUncertified(ctx, runtime, cluster, pods)
	if err != nil {
		return ctrl.Result{}, err
	}
	cluster.Uncertified, cluster.Kept.Masters = len(uncertified.pods) > 0, uncertified.keepsMaster
	cluster.PlainMasters = len(withoutCertificate(pods["master"])) > 0
	inPlace, err := o.keepPods(ctx, runtime, &cluster, pods)
	if err != nil {
		return o.stopAt(ctx, runtime, dataset, cluster, err)
	}
	objects, scaling, err := o.admitAndScale(ctx, runtime, &cluster)
	if err != nil {
		return o.stopAt(ctx, runtime, dataset, cluster, err)
	}
	// The nodes get their labels before any pod is replaced.
	cleaning, err := o.followWorkers(ctx, runtime, cluster, templateOf(objects, runtime, "worker"), pods)
	if err != nil {
		return ctrl.Result{}, err
	}
	if mounts != nil && defaults.PolicyOf(mounts.GetAnnotations()) == demand.Everywhere && cluster.Pods.Fuse.CleanPolicy != demand.Everywhere {
		if added, err := o.labelUsers(ctx, runtime); added || err != nil {
			return ctrl.Result{RequeueAfter: soon}, err
		}
	}
	replaced := false
	for _, object := range objects {
		anew, err := o.put(ctx, runtime, object)
		if err != nil {
			return o.stopAt(ctx, runtime, dataset, cluster, err)
		}
		replaced = replaced || anew
	}
	if replaced { // until a set is back, what is seen of it means nothing
		return ctrl.Result{RequeueAfter: soon}, nil
	}
	if err := errors.Join(o.updatePods(ctx, runtime, objects, pods, inPlace), o.dropServices(ctx, cluster, runtime), o.replaceUncertified(ctx, runtime, uncertified)); err != nil {
		return ctrl.Result{}, err
	}
	seen, err := o.look(ctx, runtime)
	if err != nil {
		return ctrl.Result{}, err
	}
	seen.NoQuorum, seen.Scaling = noQuorum, scaling
	if noQuorum == "" && seen.Masters.Ready > 0 {
		if err := o.mount(ctx, cluster, runtime, dataset, &seen); err != nil {
			_, seen.Updating = errors.AsType[plan.AwaitsPods](err)
			seen.NotMounted = err.Error()
			if seen.Updating {
				o.note(dataset, "Updating", "%s", seen.NotMounted)
			} else {
				o.warn(dataset, "NotMounted", "%s", seen.NotMounted)
			}
		}
	}
	noPods, err := o.explainPods(ctx, runtime, objects)
	if err != nil {
		return ctrl.Result{}, err
	}
	if !seen.Bound() {
		seen.Problem, seen.PendingPod = cmp.Or(seen.Problem, noPods), whyPending(cluster, slices.Concat(pods["master"], pods["worker"]))
	} else if replaced, err = o.show(ctx, runtime, cluster); err != nil {
		return o.stopAt(ctx, runtime, dataset, cluster, err)
	}
	next := later
	if replaced || cleaning || cluster.Kept.Workers || !seen.Bound() || !seen.Facts.Counted || seen.Mounts.Ready < seen.Mounts.Desired || seen.Workers.Ready < seen.Workers.Desired ||
		seen.Masters.Ready < seen.Masters.Desired || int(seen.Masters.Desired) != cluster.Runtime.Master.Replicas || int(seen.Workers.Desired) != cluster.Runtime.Replicas {
		next = soon
	}
	if err := o.writeStatuses(ctx, runtime, dataset, cluster.Dataset, seen); err != nil || !seen.Mounted {
		return ctrl.Result{RequeueAfter: next}, err
	}
	return ctrl.Result{RequeueAfter: next}, o.accept(ctx, runtime, wanted, seen.Bound())
}

// admitAndScale returns the objects that are to run the cluster now, and why workers stay that are to go. No master or worker is sent
// away for an edit that is refused.
func (o *Operator) admitAndScale(ctx context.Context, runtime *unstructured.Unstructured, c *plan.Cluster) (objects []plan.Object, scaling string, err error) {
	now, serving, err := o.sets(ctx, runtime)
	if err != nil {
		return nil, "", err
	}
	c.Now = plan.Sets{Masters: max(now.Masters, c.Runtime.Master.Replicas), Workers: max(now.Workers, c.Runtime.Replicas)}
	if objects, err = c.Processes(); err != nil {
		return nil, "", refusal(err.Error())
	}
	if err := o.admit(ctx, runtime, c, objects); err != nil {
		return nil, "", err
	}
	var s *session
	if serving {
		if s, err = o.sessionOf(*c); err == nil {
			err = o.prepareMounts(ctx, s.fs, *c, runtime)
		}
		if err != nil {
			return nil, "", err
		}
	}
	c.Record = c.Recorded()
	if _, err := o.keepRecord(ctx, runtime, c.Record); err != nil {
		return nil, "", err
	}
	if err := o.certify(ctx, runtime, *c, time.Now()); err != nil {
		return nil, "", err
	}
	if err := o.keepKey(ctx, *c); err != nil {
		return nil, "", err
	}
	if serving {
		if c.Now, scaling, err = o.scale(ctx, s, *c, now, runtime); err != nil {
			return nil, "", err
		}
	}
	objects, err = c.Processes()
	return objects, scaling, err
}

// stopAt ends a round with an error. A refusal goes into an event and the status of both objects; what runs goes on running.
func (o *Operator) stopAt(ctx context.Context, runtime, dataset *unstructured.Unstructured, c plan.Cluster, err error) (ctrl.Result, error) {
	refused, ok := errors.AsType[refusal](err)
	if !ok {
		return ctrl.Result{}, err
	}
	o.warn(runtime, "Refused", "%s", refused)
	o.warn(dataset, "Refused", "%s", refused)
	seen, err := o.look(ctx, runtime)
	if err != nil {
		return ctrl.Result{}, err
	}
	seen.Problem, seen.NotStored = string(refused), o.renewKeys(ctx, runtime, dataset)
	return ctrl.Result{RequeueAfter: retry}, o.writeStatuses(ctx, runtime, dataset, c.Dataset, seen)
}
