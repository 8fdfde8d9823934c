package operator

import (
	"context"
	"errors"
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
	Client  client.Client
	Fresh   client.Reader // what is read by it is not watched
	Events  record.EventRecorder
	Options plan.Options

	all *reconcilers
}

// reconcilers are the controllers and webhooks of an operator.
type reconcilers struct {
	*runtimes
	guard          *guard
	mountsOnDemand *mountsOnDemand
	buckets        *buckets
	reports        *reports
	sidecars       *sidecars
	backups        *backups
	loads          *loads
	claims         *claims
	volumes        *volumes
	prefers        *prefers
	injects        *injects
}

// connect gives each reconciler the parts that it needs.
func (o *Operator) connect() *reconcilers {
	a := &api{Client: o.Client, Fresh: o.Fresh, Options: o.Options}
	events := &events{api: a, recorder: o.Events}
	sessions := &sessions{api: a}
	clusters := &clusters{api: a, events: events, sessions: sessions}
	applier := &applier{api: a, events: events}
	operations := &operations{api: a, events: events}
	nodes := &nodeLabels{api: a}
	pending := &pendingChanges{api: a, events: events, sessions: sessions}
	buckets := &buckets{api: a, events: events, nodes: nodes}
	return &reconcilers{
		runtimes:       &runtimes{api: a, events: events, sessions: sessions, clusters: clusters, applier: applier, nodes: nodes, pending: pending},
		guard:          &guard{api: a, events: events, sessions: sessions, pending: pending, release: prestop.Release},
		mountsOnDemand: &mountsOnDemand{api: a, nodes: nodes},
		buckets:        buckets,
		reports:        &reports{api: a, events: events, faulted: &buckets.faulted},
		sidecars:       &sidecars{api: a, events: events, clusters: clusters, applier: applier, buckets: buckets},
		backups:        &backups{api: a, events: events, clusters: clusters, operations: operations},
		loads:          &loads{api: a, events: events, clusters: clusters, operations: operations},
		claims:         &claims{api: a, events: events, clusters: clusters},
		volumes:        &volumes{api: a, events: events, clusters: clusters},
		prefers:        &prefers{api: a, events: events},
		injects:        &injects{api: a},
	}
}

// Start has the manager call the operator.
func (o *Operator) Start(m ctrl.Manager) error {
	o.all = o.connect()
	r := o.all
	r.started, r.cache = time.Now(), m.GetCache()
	ofBucket := handler.EnqueueRequestsFromMapFunc(r.buckets.volumeOfBucket)
	referrers := handler.EnqueueRequestsFromMapFunc(referrersOf(m.GetCache()))
	err := ctrl.NewControllerManagedBy(m).Named("goosefsruntime").For(object("GooseFSRuntime")).
		Owns(&appsv1.StatefulSet{}).Owns(&appsv1.DaemonSet{}).
		WithOptions(controller.Options{MaxConcurrentReconciles: 8}).    // masters that do not answer hold up their own cluster only
		Watches(object("Dataset"), &handler.EnqueueRequestForObject{}). // it has the name of its runtime
		Watches(object("Dataset"), referrers).Watches(object("GooseFSRuntime"), referrers).
		Watches(&corev1.PersistentVolume{}, handler.EnqueueRequestsFromMapFunc(referrerOfVolume)).
		Complete(r.runtimes)
	return errors.Join(err,
		ctrl.NewControllerManagedBy(m).Named("guard").For(object("GooseFSRuntime")).Owns(&appsv1.StatefulSet{}).
			WithOptions(controller.Options{MaxConcurrentReconciles: 32}).Complete(r.guard),
		ctrl.NewControllerManagedBy(m).Named("demand").For(object("GooseFSRuntime"), builder.WithPredicates(predicate.GenerationChangedPredicate{})).
			Owns(&appsv1.DaemonSet{}).Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(r.mountsOnDemand.demandedBy)).
			WithOptions(controller.Options{MaxConcurrentReconciles: 4}).Complete(r.mountsOnDemand),
		ctrl.NewControllerManagedBy(m).Named("bucket").For(&corev1.PersistentVolume{}).
			Watches(object("Dataset"), ofBucket).Watches(object("GooseFSRuntime"), ofBucket).
			Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(r.buckets.bucketsOf)).
			WithOptions(controller.Options{MaxConcurrentReconciles: 4}).Complete(r.buckets),
		ctrl.NewControllerManagedBy(m).Named("report").For(object("GooseFSRuntime")).
			Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(r.datasetsOf)).Complete(r.reports),
		ctrl.NewControllerManagedBy(m).Named("sidecar").For(&corev1.Pod{}, builder.WithPredicates(predicate.NewPredicateFuncs(hasSidecars))).
			WithOptions(controller.Options{MaxConcurrentReconciles: 4}).Complete(r.sidecars),
		m.Add(manager.RunnableFunc(func(ctx context.Context) error { return r.backups.startBackups(ctx, m) })),
		ctrl.NewControllerManagedBy(m).Named("dataload").For(object("DataLoad")).Complete(r.loads),
		ctrl.NewControllerManagedBy(m).Named("claim").For(&corev1.PersistentVolumeClaim{}).Complete(r.claims),
		ctrl.NewControllerManagedBy(m).Named("volume").For(&corev1.PersistentVolume{}).Complete(r.volumes))
}
