package operator

import (
	"context"
	"errors"
	"sync"
	"time"

	"goosefs/kubernetes/internal/prestop"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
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
