package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"goosefs/kubernetes/plan"
	"goosefs/manifest"

	corev1 "k8s.io/api/core/v1"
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
	ended := phaseOf(load) == "Complete" || phaseOf(load) == "Failed"
	when, wanted, err := readLoad(load)
	if err != nil && (!ended || when.Policy == "Cron") {
		if phaseOf(load) == "Failed" && conditionOf(load)["message"] == err.Error() {
			return ctrl.Result{}, nil
		}
		return ctrl.Result{}, l.end(ctx, load, "Failed", err.Error())
	}
	if wait, over, failed := l.wait(ctx, load, when, ended); wait > 0 || over || failed != nil {
		return ctrl.Result{RequeueAfter: wait}, failed
	}
	at := k8s.ObjectKey{Namespace: wanted.DatasetNamespace, Name: wanted.Dataset}
	dataset, err := l.findObject(ctx, "Dataset", at)
	if err != nil {
		return ctrl.Result{}, err
	}
	if dataset != nil && plan.ReferenceURI(dataset) != "" {
		if err := l.begin(ctx, load); err != nil {
			return ctrl.Result{}, err
		}
		return ctrl.Result{}, l.end(ctx, load, "Failed", "the Dataset "+at.Name+" mounts "+plan.ReferenceURI(dataset)+", whose cache only its owner can fill: create the DataLoad for that Dataset")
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

// begin starts a run, unless one is under way. The jobs of an earlier run are forgotten.
func (l loads) begin(ctx context.Context, load *unstructured.Unstructured) error {
	if phaseOf(load) == "Executing" {
		return nil
	}
	status := map[string]any{"phase": "Executing", "infos": nil, "conditions": nil, "lastScheduleTime": time.Now().UTC().Format(time.RFC3339)}
	if err := l.writeStatus(ctx, load, status); err != nil {
		return err
	}
	return l.Fresh.Get(ctx, k8s.ObjectKeyFromObject(load), load)
}

// run takes the current run of a DataLoad a step further, and writes how far it is.
func (l loads) run(ctx context.Context, masters loader, c plan.Cluster, load *unstructured.Unstructured, wanted manifest.DataLoad) (ctrl.Result, error) {
	if err := l.begin(ctx, load); err != nil {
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
		status["conditions"] = loadConditions(load, "Complete", "False", "Waiting", strings.Join(append(run.failures, run.waitsFor), "; "))
	case run.running && failures != "":
		l.warn(load, "TargetFailed", "%s", failures)
		status["conditions"] = loadConditions(load, "Complete", "False", "TargetFailed", failures)
	}
	if err := l.writeStatus(ctx, load, status); err != nil {
		return ctrl.Result{}, err
	}
	switch {
	case run.running || run.waitsFor != "":
		return ctrl.Result{RequeueAfter: soon}, nil
	case failures != "":
		return ctrl.Result{}, l.end(ctx, load, "Failed", failures)
	}
	return ctrl.Result{}, l.end(ctx, load, "Complete", "all is cached")
}

// postpone says what a DataLoad waits for. A run that has begun keeps its jobs.
func (l loads) postpone(ctx context.Context, load *unstructured.Unstructured, why string) error {
	l.note(load, "Waiting", "%s", why)
	status := map[string]any{"conditions": loadConditions(load, "Complete", "False", "Waiting", why)}
	if phaseOf(load) != "Executing" {
		status["phase"] = "Pending"
	}
	return l.writeStatus(ctx, load, status)
}

// conditionOf is the one condition of a DataLoad, or nil.
func conditionOf(load *unstructured.Unstructured) map[string]any {
	conditions, _, _ := unstructured.NestedSlice(load.Object, "status", "conditions")
	if len(conditions) == 0 {
		return nil
	}
	condition, _ := conditions[0].(map[string]any)
	return condition
}

// loadConditions are the conditions of a DataLoad that has this one. It keeps its time while its type and status stay.
func loadConditions(load *unstructured.Unstructured, kind, status, reason, message string) []any {
	var since any = time.Now().UTC().Format(time.RFC3339)
	if old := conditionOf(load); old["type"] == kind && old["status"] == status {
		since = old["lastTransitionTime"]
	}
	return []any{map[string]any{"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": since}}
}

func phaseOf(u *unstructured.Unstructured) string {
	phase, _, _ := unstructured.NestedString(u.Object, "status", "phase")
	return phase
}

// wait says how long it is until a DataLoad has something to do, or that all is done.
func (l loads) wait(ctx context.Context, load *unstructured.Unstructured, when plan.When, ended bool) (until time.Duration, over bool, err error) {
	switch {
	case when.Policy == "Cron" && (ended || phaseOf(load) == ""):
		until = when.Next(timeIn(load, "lastScheduleTime"), time.Now())
		return until, false, nil
	case ended && when.TTL != nil:
		if until = time.Until(timeIn(load, "endTime").Add(time.Duration(*when.TTL) * time.Second)); until > 0 {
			return until, false, nil
		}
		return 0, true, l.deleteExactly(ctx, load)
	case ended:
		return 0, true, nil
	case when.After != nil && phaseOf(load) != "Executing":
		other := object("DataLoad")
		at := k8s.ObjectKey{Namespace: cmp.Or(when.After.Namespace, load.GetNamespace()), Name: when.After.Name}
		if err := l.Get(ctx, at, other); k8s.IgnoreNotFound(err) != nil {
			return 0, false, err
		}
		if phaseOf(other) != "Complete" {
			return 2 * soon, false, l.postpone(ctx, load, "waits until DataLoad "+at.Name+" is complete")
		}
	}
	return 0, false, nil
}

// timeIn is a time in the status, or else when the object was made.
func timeIn(load *unstructured.Unstructured, field string) time.Time {
	text, _, _ := unstructured.NestedString(load.Object, "status", field)
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at
	}
	return load.GetCreationTimestamp().Time
}

// session is a client of the cluster that has the dataset; nil if there is none yet, and why.
func (o *Operator) session(ctx context.Context, at k8s.ObjectKey) (s *session, cluster plan.Cluster, why string) {
	runtime, dataset := object("GooseFSRuntime"), object("Dataset")
	if o.Get(ctx, at, dataset) != nil || o.Get(ctx, at, runtime) != nil {
		return nil, cluster, fmt.Sprintf("waits for the Dataset and the GooseFSRuntime %s in namespace %s", at.Name, at.Namespace)
	}
	if phaseOf(dataset) != "Bound" {
		return nil, cluster, "waits until the Dataset " + at.Name + " is bound"
	}
	cluster, err := o.read(ctx, runtime, dataset)
	if err == nil {
		s, err = o.sessionOf(cluster)
	}
	if err != nil {
		return nil, cluster, err.Error()
	}
	return s, cluster, ""
}

func (l loads) end(ctx context.Context, load *unstructured.Unstructured, phase, message string) error {
	event := corev1.EventTypeNormal
	if phase == "Failed" {
		event = corev1.EventTypeWarning
	}
	l.event(load, event, phase, message)
	now := time.Now()
	status := map[string]any{
		"phase": phase, "duration": now.Sub(timeIn(load, "lastScheduleTime")).Round(time.Second).String(), "endTime": now.UTC().Format(time.RFC3339),
		"conditions": loadConditions(load, phase, "True", phase, message),
	}
	if phase == "Complete" {
		status["lastSuccessfulTime"] = status["endTime"]
	}
	return l.writeStatus(ctx, load, status)
}
