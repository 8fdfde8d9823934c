package operator

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"goosefs/client"
	"goosefs/kubernetes/plan"
	"goosefs/manifest"
	"goosefs/roles/apply"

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
	spec, _ := load.Object["spec"].(map[string]any)
	when, rest, err := plan.WhenOf(spec)
	ended := phaseOf(load) == "Complete" || phaseOf(load) == "Failed"
	if err != nil && ended {
		return ctrl.Result{}, nil
	}
	if err != nil {
		return ctrl.Result{}, l.end(ctx, load, "Failed", err.Error())
	}
	if wait, over, failed := l.wait(ctx, load, when, ended); wait > 0 || over || failed != nil {
		return ctrl.Result{RequeueAfter: wait}, failed
	}
	wanted, err := l.parse(load, rest)
	if err != nil {
		return ctrl.Result{}, l.end(ctx, load, "Failed", err.Error())
	}
	s, why := l.session(ctx, k8s.ObjectKey{Namespace: wanted.DatasetNamespace, Name: wanted.Dataset})
	if s == nil {
		l.note(load, "Waiting", "%s", why)
		return ctrl.Result{RequeueAfter: 2 * soon}, l.writeStatus(ctx, load, map[string]any{"phase": "Pending"})
	}
	jobs, started, _ := unstructured.NestedStringMap(load.Object, "status", "infos")
	if !started || len(jobs) == 0 || ended {
		return ctrl.Result{RequeueAfter: soon}, l.start(ctx, s, load, wanted)
	}
	var reasons []string
	for path, id := range jobs {
		var number int64
		if _, err := fmt.Sscan(id, &number); err != nil {
			return ctrl.Result{}, l.end(ctx, load, "Failed", "status.infos names no job: "+id)
		}
		job, err := s.fs.Job(ctx, number)
		switch {
		case err != nil:
			return ctrl.Result{RequeueAfter: soon}, nil // the masters may be choosing a leader
		case !job.Ended():
			return ctrl.Result{RequeueAfter: soon}, nil
		case job.Status != "COMPLETED":
			reasons = append(reasons, fmt.Sprintf("%s: job %d: %s: %s", path, number, job.Status, job.Reason))
		}
	}
	if len(reasons) > 0 {
		return ctrl.Result{}, l.end(ctx, load, "Failed", strings.Join(reasons, "; "))
	}
	return ctrl.Result{}, l.end(ctx, load, "Complete", "all is cached")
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
			l.note(load, "Waiting", "waits until DataLoad %s is complete", at.Name)
			return 2 * soon, false, nil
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

func (l loads) parse(load *unstructured.Unstructured, spec map[string]any) (manifest.DataLoad, error) {
	text, err := json.Marshal(map[string]any{
		"apiVersion": load.GetAPIVersion(), "kind": load.GetKind(), "spec": spec,
		"metadata": map[string]any{"name": load.GetName(), "namespace": load.GetNamespace()},
	})
	if err != nil {
		return manifest.DataLoad{}, err
	}
	docs, _, err := manifest.Parse("DataLoad "+load.GetName(), bytes.NewReader(text))
	if err != nil {
		return manifest.DataLoad{}, plainly(err)
	}
	return *docs[0].DataLoad, nil
}

// session is a client of the cluster that has the dataset; nil if there is none yet, and why.
func (o *Operator) session(ctx context.Context, at k8s.ObjectKey) (*session, string) {
	runtime, dataset := object("GooseFSRuntime"), object("Dataset")
	if o.Get(ctx, at, dataset) != nil || o.Get(ctx, at, runtime) != nil {
		return nil, fmt.Sprintf("waits for the Dataset and the GooseFSRuntime %s in namespace %s", at.Name, at.Namespace)
	}
	if phase, _, _ := unstructured.NestedString(dataset.Object, "status", "phase"); phase != "Bound" {
		return nil, "waits until the Dataset " + at.Name + " is bound"
	}
	cluster, err := o.read(ctx, runtime, dataset)
	if err != nil {
		return nil, err.Error()
	}
	s, err := o.sessionOf(cluster)
	if err != nil {
		return nil, err.Error()
	}
	return s, ""
}

// start has the masters begin, and writes down the numbers of the jobs.
func (l loads) start(ctx context.Context, s *session, load *unstructured.Unstructured, wanted manifest.DataLoad) error {
	jobs := map[string]any{}
	starter := recorder{s.fs, jobs}
	say := func(format string, args ...any) {
		l.note(load, "Started", format, args...)
	}
	if err := apply.StartLoads(ctx, starter, []manifest.DataLoad{wanted}, say); err != nil {
		return err
	}
	return l.writeStatus(ctx, load, map[string]any{"phase": "Executing", "infos": jobs, "lastScheduleTime": time.Now().UTC().Format(time.RFC3339)})
}

// recorder remembers the jobs that are started.
type recorder struct {
	apply.Loader
	jobs map[string]any
}

func (r recorder) StartLoad(ctx context.Context, path string, o client.LoadOptions) (client.Job, error) {
	job, err := r.Loader.StartLoad(ctx, path, o)
	if err == nil {
		r.jobs[path] = fmt.Sprint(job.ID)
	}
	return job, err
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
		"conditions": []any{map[string]any{"type": phase, "status": "True", "reason": phase, "message": message, "lastTransitionTime": now.UTC().Format(time.RFC3339)}},
	}
	if phase == "Complete" {
		status["lastSuccessfulTime"] = status["endTime"]
	}
	return l.writeStatus(ctx, load, status)
}
