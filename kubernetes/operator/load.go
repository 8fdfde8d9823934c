package operator

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/plan"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	k8s "sigs.k8s.io/controller-runtime/pkg/client"
)

// loads has the masters do what DataLoads describe.
type loads struct{ *Operator }

// Reconcile starts the jobs of a DataLoad, or sees how far they are.
func (l loads) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	load := object("DataLoad")
	if err := l.Get(ctx, r.NamespacedName, load); err != nil || !load.GetDeletionTimestamp().IsZero() {
		return ctrl.Result{}, k8s.IgnoreNotFound(err)
	}
	when, wanted, wrong := readLoad(load)
	if due, result, err := l.isDue(ctx, load, when, wrong); !due {
		return result, err
	}
	at := k8s.ObjectKey{Namespace: wanted.DatasetNamespace, Name: wanted.Dataset}
	dataset, err := l.findObject(ctx, "Dataset", at)
	if err != nil {
		return ctrl.Result{}, err
	}
	if dataset != nil && plan.ReferenceURI(dataset) != "" {
		if err := l.beginRun(ctx, load); err != nil {
			return ctrl.Result{}, err
		}
		return ctrl.Result{}, l.endRun(ctx, load, "Failed", "the Dataset "+at.Name+" mounts "+plan.ReferenceURI(dataset)+", whose cache only its owner can fill: create the DataLoad for that Dataset")
	}
	s, cluster, why := l.session(ctx, at)
	if s != nil && cluster.Runtime.Replicas == 0 {
		s, why = nil, "waits for workers: the GooseFSRuntime "+at.Name+" is scaled to 0"
	}
	if s == nil {
		return ctrl.Result{RequeueAfter: 2 * soon}, l.postpone(ctx, load, why)
	}
	return l.run(ctx, s.fs, cluster, load, wanted)
}

// readLoad understands the spec of a DataLoad.
func readLoad(load *unstructured.Unstructured) (when plan.When, wanted manifest.DataLoad, err error) {
	spec, _ := load.Object["spec"].(map[string]any)
	when, rest, err := plan.WhenOf(spec)
	if err != nil {
		return when, wanted, err
	}
	doc, _, err := parse(load, rest)
	if err != nil {
		return when, wanted, err
	}
	if other := doc.DataLoad.DatasetNamespace; other != load.GetNamespace() {
		return when, wanted, fmt.Errorf("spec.dataset.namespace: %s: a DataLoad loads only Datasets of its own namespace: create it in namespace %[1]s", other)
	}
	return when, *doc.DataLoad, nil
}

// run takes the current run of a DataLoad a step further, and writes how far it is.
func (l loads) run(ctx context.Context, masters loader, c plan.Cluster, load *unstructured.Unstructured, wanted manifest.DataLoad) (ctrl.Result, error) {
	if err := l.beginRun(ctx, load); err != nil {
		return ctrl.Result{}, err
	}
	run := loadRun{masters: masters, cluster: c, load: wanted, jobs: map[string]string{}}
	run.say = func(format string, args ...any) { l.note(load, "Started", format, args...) }
	stored, _, _ := unstructured.NestedStringMap(load.Object, "status", "infos")
	maps.Copy(run.jobs, stored)
	limited, cancel := context.WithTimeout(ctx, time.Minute) // the first look at a target may have to list its source
	defer cancel()
	run.advance(limited)

	failures := strings.Join(run.failures, "; ")
	status := map[string]any{"infos": run.jobs, "conditions": nil}
	switch {
	case run.waitsFor != "":
		l.note(load, "Waiting", "%s", run.waitsFor)
		status["conditions"] = runConditions(load, "Complete", "False", "Waiting", strings.Join(append(run.failures, run.waitsFor), "; "))
	case run.running && failures != "":
		l.warn(load, "TargetFailed", "%s", failures)
		status["conditions"] = runConditions(load, "Complete", "False", "TargetFailed", failures)
	}
	if err := l.writeStatus(ctx, load, status); err != nil {
		return ctrl.Result{}, err
	}
	switch {
	case run.running || run.waitsFor != "":
		return ctrl.Result{RequeueAfter: soon}, nil
	case failures != "":
		return ctrl.Result{}, l.endRun(ctx, load, "Failed", failures)
	}
	return ctrl.Result{}, l.endRun(ctx, load, "Complete", "all is cached")
}
