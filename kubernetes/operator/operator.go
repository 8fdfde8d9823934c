package operator

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/prestop"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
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
	idle     sync.Map // the demand.Idle of a runtime's mounts, by its key; of those without certificates, by its UID
	faulted  sync.Map // the names of the volumes whose own rounds have a warning for their users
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
			Watches(object("Dataset"), ofBucket).Watches(object("GooseFSRuntime"), ofBucket).
			Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(o.bucketsOf)).
			WithOptions(controller.Options{MaxConcurrentReconciles: 4}).Complete(buckets{o}),
		ctrl.NewControllerManagedBy(m).Named("report").For(object("GooseFSRuntime")).
			Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(o.datasetsOf)).Complete(reports{o}),
		ctrl.NewControllerManagedBy(m).Named("sidecar").For(&corev1.Pod{}, builder.WithPredicates(predicate.NewPredicateFuncs(hasSidecars))).
			WithOptions(controller.Options{MaxConcurrentReconciles: 4}).Complete(sidecars{o}),
		m.Add(manager.RunnableFunc(func(ctx context.Context) error { return o.startBackups(ctx, m) })),
		ctrl.NewControllerManagedBy(m).Named("dataload").For(object("DataLoad")).Complete(loads{o}),
		ctrl.NewControllerManagedBy(m).Named("claim").For(&corev1.PersistentVolumeClaim{}).Complete(claims{o}),
		ctrl.NewControllerManagedBy(m).Named("volume").For(&corev1.PersistentVolume{}).Complete(volumes{o}))
}

// namespace is the operator's own.
func (o *Operator) namespace() string { return cmp.Or(o.Options.Namespace, "goosefs-system") }

// environment reads what the pods of a namespace have to fit into. With the rights of an earlier operator it finds nothing.
func (o *Operator) environment(ctx context.Context, namespace string) (e defaults.Environment, err error) {
	var ranges corev1.LimitRangeList
	var quotas corev1.ResourceQuotaList
	classErr := o.Fresh.Get(ctx, client.ObjectKey{Name: defaults.PriorityClass}, &schedulingv1.PriorityClass{})
	err = errors.Join(ignoreForbidden(client.IgnoreNotFound(classErr)),
		ignoreForbidden(o.Fresh.List(ctx, &ranges, client.InNamespace(namespace))),
		ignoreForbidden(o.Fresh.List(ctx, &quotas, client.InNamespace(namespace))))
	return defaults.Environment{HasPriorityClass: classErr == nil, Ranges: ranges.Items, Quotas: quotas.Items}, err
}

func ignoreForbidden(err error) error {
	if apierrors.IsForbidden(err) {
		return nil
	}
	return err
}

// chooseDefaults gives a cluster its environment. It returns the DaemonSet of the mounts, or nil if no operator has made one.
func (o *Operator) chooseDefaults(ctx context.Context, runtime client.Object, c *plan.Cluster) (mounts client.Object, err error) {
	if c.Environment, err = o.environment(ctx, runtime.GetNamespace()); err != nil {
		return nil, err
	}
	mounts, err = o.findIfOwn(ctx, runtime, &appsv1.DaemonSet{ObjectMeta: setOf(runtime, "-fuse").ObjectMeta})
	if mounts == nil || plan.MakerOf(mounts, runtime) != plan.ByOperator {
		return nil, err
	}
	return mounts, nil
}

// writeAgain is when all objects are applied although nothing has changed: the API server may have been upgraded.
const writeAgain = 10 * time.Minute

// written remembers what applying an object has led to. Most rounds want nothing new, and an apply and its dry run cost the API server
// far more than a read.
type written struct {
	mu    sync.Mutex
	sums  map[[sha256.Size]byte]bool
	since time.Time
}

// note is told the object that the API server has made of the wanted one.
func (w *written) note(there client.Object, wanted plan.Object) {
	if sum, ok := sumOf(there, wanted); ok {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.fresh()[sum] = true
	}
}

// has says whether an object is still what applying the wanted one has led to.
func (w *written) has(there client.Object, wanted plan.Object) bool {
	if there == nil {
		return false
	}
	sum, ok := sumOf(there, wanted)
	w.mu.Lock()
	defer w.mu.Unlock()
	return ok && w.fresh()[sum]
}

func (w *written) fresh() map[[sha256.Size]byte]bool {
	if time.Since(w.since) > writeAgain {
		w.sums, w.since = map[[sha256.Size]byte]bool{}, time.Now()
	}
	return w.sums
}

// sumOf leaves out what changes with the status, and the kind, which a client does not always keep.
func sumOf(there client.Object, wanted plan.Object) (sum [sha256.Size]byte, ok bool) {
	there = there.DeepCopyObject().(client.Object)
	there.SetResourceVersion("")
	there.SetManagedFields(nil)
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(there)
	if err != nil {
		return sum, false
	}
	for _, name := range []string{"status", "kind", "apiVersion"} {
		delete(fields, name)
	}
	text, err := json.Marshal([]any{fields, wanted})
	return sha256.Sum256(text), err == nil
}

// sayAgain is when an event is repeated if its cause lasts. Kubernetes keeps events for an hour.
const sayAgain = 30 * time.Minute

// note tells people something about an object, once: each round finds the same again.
func (o *Operator) note(about client.Object, reason, format string, args ...any) {
	o.event(about, corev1.EventTypeNormal, reason, fmt.Sprintf(format, args...))
}

// warn does the same with what people have to do something about.
func (o *Operator) warn(about client.Object, reason, format string, args ...any) {
	o.event(about, corev1.EventTypeWarning, reason, fmt.Sprintf(format, args...))
}

func (o *Operator) event(about client.Object, kind, reason, text string) {
	if o.hasSaid(about, reason, text) {
		return
	}
	o.said.Range(func(key, at any) bool {
		if time.Since(at.(time.Time)) >= sayAgain {
			o.said.Delete(key)
		}
		return true
	})
	o.said.Store([3]string{string(about.GetUID()), reason, text}, time.Now())
	o.Events.Event(about, kind, reason, text)
}

func (o *Operator) hasSaid(about client.Object, reason, text string) bool {
	at, said := o.said.Load([3]string{string(about.GetUID()), reason, text})
	return said && time.Since(at.(time.Time)) < sayAgain
}

// forget is for objects that are gone, and for those whose trouble is over: their events can be made again, so that the last one holds.
func (o *Operator) forget(about client.Object) {
	o.said.Range(func(key, _ any) bool {
		if key.([3]string)[0] == string(about.GetUID()) {
			o.said.Delete(key)
		}
		return true
	})
}

// noteTrouble remembers that an object has been warned.
func (o *Operator) noteTrouble(about client.Object) {
	o.said.Store([3]string{string(about.GetUID())}, time.Now())
}

func (o *Operator) hasTrouble(about client.Object) bool { return o.hasSaid(about, "", "") }
