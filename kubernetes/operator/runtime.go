// Package operator keeps clusters as their Datasets and GooseFSRuntimes say. Package plan decides; this one asks and does.
//
// # Pending changes
//
//   - delete a worker's pod: the worker hands over to another one, or stays until its data is stored.
//   - delete a master's pod: it stops within seconds if nothing is pending or the other masters have a majority. A single one first gets 30
//     s for the pending changes; it stays until they are stored if its journal is in the pod or its node is cordoned.
//   - drain a node: the disruption budgets allow one master and one worker at a time. They allow none while that pod holds pending changes
//     that no other could take over, and no master while another is still joining.
//   - scale down: workers hand over first. A worker that is not running is kept while changes are pending, and so is the last one when you
//     scale to 0.
//   - upgrade the operator, or edit the runtime: pods restart one at a time; see package rollout. Workers of an earlier operator, and a single master with
//     its journal in the pod, are replaced when nothing is pending: pause programs that write all the time.
//   - take a writable pvc:// or local:// mount away, or change its volume: the edit is refused until nothing is pending: pause programs
//     that write.
//   - delete the runtime: the operator waits for the pending changes, stops the mounts, waits for their last writes, and then removes the
//     rest.
//   - delete only the Dataset: the cluster runs on, and stores what is pending.
//   - delete the namespace, or the runtime with --cascade=foreground: Kubernetes deletes all pods at once. Masters and workers stay until
//     all is stored. The namespace may take five more minutes to go.
package operator

import (
	"bytes"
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

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/prestop"
	"goosefs/kubernetes/plan"
	"goosefs/manifest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
)

const (
	// owner is the name under which fields are written.
	owner = "goosefs-operator"
	// finalizer keeps a GooseFSRuntime until its processes and volumes are gone. Fluid has the other one.
	finalizer      = "goosefs.io/operator"
	fluidFinalizer = "goosefs-runtime-controller-finalizer"

	soon  = 2 * time.Second  // until the next look at a cluster that is not complete
	later = 20 * time.Second // and at one that is: numbers change
	retry = 5 * time.Second  // and at one that is refused: what it lacks, such as a Secret, is not watched
)

func kind(name string) schema.GroupVersionKind {
	return schema.GroupVersionKind{Group: "data.fluid.io", Version: "v1alpha1", Kind: name}
}

func object(name string) *unstructured.Unstructured {
	u := &unstructured.Unstructured{}
	u.SetGroupVersionKind(kind(name))
	return u
}

// Operator serves the objects of one Kubernetes.
type Operator struct {
	client.Client
	Fresh    client.Reader // what is read by it is not watched
	Events   record.EventRecorder
	Options  plan.Options
	sessions sessions
	said     sync.Map // events
	networks sync.Map // the wire.Network to a runtime's masters, by its UID
	waits    sync.Map // the *rollout.Wait of a runtime's workers, by its UID
	idle     sync.Map // the demand.Idle of a runtime's mounts, by its key
	cache    client.Reader
	written  written
	started  time.Time
}

// Start has the manager call the operator.
func (o *Operator) Start(m ctrl.Manager) error {
	o.started, o.cache = time.Now(), m.GetCache()
	ofBucket := handler.EnqueueRequestsFromMapFunc(o.volumeOfBucket)
	referrers := handler.EnqueueRequestsFromMapFunc(referrersOf(m.GetCache()))
	err := ctrl.NewControllerManagedBy(m).Named("goosefsruntime").For(object("GooseFSRuntime")).
		Owns(&appsv1.StatefulSet{}).Owns(&appsv1.DaemonSet{}).
		WithOptions(controller.Options{MaxConcurrentReconciles: 8}).    // masters that do not answer hold up their own cluster only
		Watches(object("Dataset"), &handler.EnqueueRequestForObject{}). // it has the name of its runtime
		Watches(object("Dataset"), referrers).Watches(object("GooseFSRuntime"), referrers).
		Watches(&corev1.PersistentVolume{}, handler.EnqueueRequestsFromMapFunc(referrerOfVolume)).
		Complete(o)
	return errors.Join(err,
		ctrl.NewControllerManagedBy(m).Named("guard").For(object("GooseFSRuntime")).Owns(&appsv1.StatefulSet{}).
			WithOptions(controller.Options{MaxConcurrentReconciles: 32}).Complete(guard{o, prestop.Release}),
		ctrl.NewControllerManagedBy(m).Named("demand").For(object("GooseFSRuntime"), builder.WithPredicates(predicate.GenerationChangedPredicate{})).
			Owns(&appsv1.DaemonSet{}).Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(o.demandedBy)).
			WithOptions(controller.Options{MaxConcurrentReconciles: 4}).Complete(mountsOnDemand{o}),
		ctrl.NewControllerManagedBy(m).Named("bucket").For(&corev1.PersistentVolume{}).
			Watches(object("Dataset"), ofBucket).Watches(object("GooseFSRuntime"), ofBucket).Complete(buckets{o}),
		ctrl.NewControllerManagedBy(m).Named("dataload").For(object("DataLoad")).Complete(loads{o}),
		ctrl.NewControllerManagedBy(m).Named("claim").For(&corev1.PersistentVolumeClaim{}).Complete(claims{o}),
		ctrl.NewControllerManagedBy(m).Named("volume").For(&corev1.PersistentVolume{}).Complete(volumes{o}))
}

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
	mounts, err := o.chooseDefaults(ctx, runtime, &cluster)
	if err != nil {
		return ctrl.Result{}, err
	}
	pods, err := o.podsOf(ctx, runtime)
	if err != nil {
		return ctrl.Result{}, err
	}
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
	if err := errors.Join(o.updatePods(ctx, runtime, objects, pods, inPlace), o.dropServices(ctx, cluster, runtime)); err != nil {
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
		seen.Problem, seen.PendingPod = cmp.Or(seen.Problem, noPods), cluster.WhyPending(slices.Concat(pods["master"], pods["worker"]))
	} else if replaced, err = o.show(ctx, runtime, cluster); err != nil {
		return o.stopAt(ctx, runtime, dataset, cluster, err)
	}
	next := later
	if replaced || cleaning || cluster.Kept.Workers || !seen.Bound() || !seen.Facts.Counted || seen.Mounts.Ready < seen.Mounts.Desired || seen.Workers.Ready < seen.Workers.Desired ||
		seen.Masters.Ready < seen.Masters.Desired || int(seen.Masters.Desired) != cluster.Runtime.Master.Replicas || int(seen.Workers.Desired) != cluster.Runtime.Replicas {
		next = soon
	}
	return ctrl.Result{RequeueAfter: next}, o.tell(ctx, runtime, dataset, cluster.Dataset, seen)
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
	seen.Problem = string(refused)
	return ctrl.Result{RequeueAfter: retry}, o.tell(ctx, runtime, dataset, c.Dataset, seen)
}

// read understands the two objects, and the Secrets that the Dataset refers to.
func (o *Operator) read(ctx context.Context, runtime, dataset *unstructured.Unstructured) (plan.Cluster, error) {
	if uri := plan.ReferenceURI(dataset); uri != "" {
		return plan.Cluster{}, fmt.Errorf("a Dataset that mounts %s uses the runtime of that Dataset: delete the GooseFSRuntime %s", uri, runtime.GetName())
	}
	datasetDoc, ignored, err := parse(dataset, dataset.Object["spec"])
	if err != nil {
		return plan.Cluster{}, err
	}
	spec, noWorkers := plan.WithoutZeroReplicas(runtime.Object["spec"])
	runtimeDoc, ignoredOfRuntime, err := parse(runtime, spec)
	if err != nil {
		return plan.Cluster{}, err
	}
	if noWorkers {
		runtimeDoc.Runtime.Replicas = 0
	}
	ignored = append(ignored, ignoredOfRuntime...)
	secrets, err := o.secrets(ctx, dataset)
	if err != nil {
		return plan.Cluster{}, err
	}
	d, r, _, err := manifest.Bind(append(secrets, datasetDoc, runtimeDoc), "")
	if err != nil {
		return plan.Cluster{}, plainly(err)
	}
	pods, err := plan.PodsOf(runtime.Object["spec"], dataset.Object["spec"])
	if len(ignored) > 0 {
		o.note(runtime, "Ignored", "%s", plan.IgnoredText(ignored))
	}
	var native plan.Native
	d.Mounts, native = plan.SourcesOf(d, r)
	return plan.Cluster{
		Dataset: d, Runtime: r, Pods: pods, Native: native, Options: o.Options,
		Owner: *metav1.NewControllerRef(runtime, runtime.GroupVersionKind()),
	}, err
}

// parse reads an object with the given spec as a manifest. ignored are its fields that have no effect.
func parse(u *unstructured.Unstructured, spec any) (doc manifest.Document, ignored []string, err error) {
	text, err := json.Marshal(map[string]any{
		"apiVersion": u.GetAPIVersion(), "kind": u.GetKind(), "spec": spec,
		"metadata": map[string]any{"name": u.GetName(), "namespace": u.GetNamespace()},
	})
	if err != nil {
		return doc, nil, err
	}
	docs, warnings, err := manifest.Parse(u.GetKind()+" "+u.GetName(), bytes.NewReader(text))
	if err != nil {
		return doc, nil, plainly(err)
	}
	return docs[0], plan.Ignored(docs[0], warnings), nil
}

// plainly is an error of a manifest without lines and columns: the object has none.
func plainly(err error) error {
	var refused *manifest.Error
	if !errors.As(err, &refused) {
		return err
	}
	short := *refused
	short.Line, short.Column = 0, 0
	return &short
}

// secrets are those that the mounts' encryptOptions refer to. They go to the masters, and nowhere else.
func (o *Operator) secrets(ctx context.Context, dataset *unstructured.Unstructured) (docs []manifest.Document, err error) {
	for _, name := range plan.SecretsOf(dataset.Object["spec"]) {
		var secret corev1.Secret
		err := o.Fresh.Get(ctx, client.ObjectKey{Namespace: dataset.GetNamespace(), Name: name}, &secret)
		if apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("waits for the Secret %s, which the Dataset refers to: create it in namespace %s", name, dataset.GetNamespace())
		}
		if err != nil {
			return nil, fmt.Errorf("secret %s, which the Dataset refers to: %w", name, err)
		}
		data := map[string]string{}
		for key, value := range secret.Data {
			data[key] = strings.TrimRight(string(value), "\r\n")
		}
		docs = append(docs, manifest.Document{Secret: &manifest.Secret{Name: name, Namespace: dataset.GetNamespace(), Data: data}})
	}
	return docs, nil
}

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

// sessionOf is the client of a cluster.
func (o *Operator) sessionOf(c plan.Cluster) (*session, error) {
	masters, err := c.Masters()
	if err != nil {
		return nil, err
	}
	return o.sessions.of(c.Runtime.Namespace+"/"+c.Runtime.Name, o.networkOf(&metav1.ObjectMeta{Namespace: c.Runtime.Namespace, UID: c.Owner.UID}), masters)
}

// tell writes the status of both objects, if it has changed.
func (o *Operator) tell(ctx context.Context, runtime, dataset *unstructured.Unstructured, d manifest.Dataset, seen plan.Seen) error {
	seen.Loss = lossOf(runtime)
	before, _ := runtime.Object["status"].(map[string]any)
	err := o.writeStatus(ctx, runtime, plan.RuntimeStatus(runtime.GetName(), before, seen, time.Now()))
	d.Name, d.Namespace = dataset.GetName(), dataset.GetNamespace()
	before, _ = dataset.Object["status"].(map[string]any)
	return errors.Join(err, o.writeStatus(ctx, dataset, plan.DatasetStatus(d, before, seen, time.Now())))
}

// unbound tells that a dataset has no runtime.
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
