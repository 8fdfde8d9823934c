package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/manifest"
	"goosefs/kubernetes/plan"
	"goosefs/roles/apply"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	k8s "sigs.k8s.io/controller-runtime/pkg/client"
)

// loads has the masters do what DataLoads describe.
type loads struct {
	*api
	events     *events
	clusters   *clusters
	operations *operations
}

// Reconcile starts the jobs of a DataLoad, or sees how far they are.
func (l *loads) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	load := object("DataLoad")
	if err := l.Get(ctx, r.NamespacedName, load); err != nil || !load.GetDeletionTimestamp().IsZero() {
		return ctrl.Result{}, k8s.IgnoreNotFound(err)
	}
	when, wanted, wrong := readLoad(load)
	if due, result, err := l.operations.isDue(ctx, load, when, wrong); !due {
		return result, err
	}
	at := k8s.ObjectKey{Namespace: wanted.DatasetNamespace, Name: wanted.Dataset}
	dataset, err := l.findObject(ctx, "Dataset", at)
	if err != nil {
		return ctrl.Result{}, err
	}
	if dataset != nil && plan.ReferenceURI(dataset) != "" {
		if err := l.operations.beginRun(ctx, load); err != nil {
			return ctrl.Result{}, err
		}
		return ctrl.Result{}, l.operations.endRun(ctx, load, "Failed", "the Dataset "+at.Name+" mounts "+plan.ReferenceURI(dataset)+", whose cache only its owner can fill: create the DataLoad for that Dataset")
	}
	s, cluster, why := l.clusters.session(ctx, at)
	if s != nil && cluster.Runtime.Replicas == 0 {
		s, why = nil, "waits for workers: the GooseFSRuntime "+at.Name+" is scaled to 0"
	}
	if s == nil {
		return ctrl.Result{RequeueAfter: 2 * soon}, l.operations.postpone(ctx, load, why)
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
func (l *loads) run(ctx context.Context, masters loader, c plan.Cluster, load *unstructured.Unstructured, wanted manifest.DataLoad) (ctrl.Result, error) {
	if err := l.operations.beginRun(ctx, load); err != nil {
		return ctrl.Result{}, err
	}
	run := loadRun{masters: masters, cluster: c, load: wanted, jobs: map[string]string{}}
	run.say = func(format string, args ...any) { l.events.note(load, "Started", format, args...) }
	stored, _, _ := unstructured.NestedStringMap(load.Object, "status", "infos")
	maps.Copy(run.jobs, stored)
	limited, cancel := context.WithTimeout(ctx, time.Minute) // the first look at a target may have to list its source
	defer cancel()
	run.advance(limited)

	failures := strings.Join(run.failures, "; ")
	status := map[string]any{"infos": run.jobs, "conditions": nil}
	switch {
	case run.waitsFor != "":
		l.events.note(load, "Waiting", "%s", run.waitsFor)
		status["conditions"] = runConditions(load, "Complete", "False", "Waiting", strings.Join(append(run.failures, run.waitsFor), "; "))
	case run.running && failures != "":
		l.events.warn(load, "TargetFailed", "%s", failures)
		status["conditions"] = runConditions(load, "Complete", "False", "TargetFailed", failures)
	}
	if err := l.writeStatus(ctx, load, status); err != nil {
		return ctrl.Result{}, err
	}
	switch {
	case run.running || run.waitsFor != "":
		return ctrl.Result{RequeueAfter: soon}, nil
	case failures != "":
		return ctrl.Result{}, l.operations.endRun(ctx, load, "Failed", failures)
	}
	return ctrl.Result{}, l.operations.endRun(ctx, load, "Complete", "all is cached")
}

// loader is what a DataLoad needs of a cluster's masters.
type loader interface {
	apply.Loader
	Job(ctx context.Context, id int64) (client.Job, error)
	Mounts(ctx context.Context) ([]client.MountPoint, error)
}

// failedPrefix begins the entry of a target whose job could not be started.
const failedPrefix = "failed: "

// loadRun is one run of a DataLoad. Each target gets one job, however many rounds the run takes.
type loadRun struct {
	masters loader
	cluster plan.Cluster
	load    manifest.DataLoad
	// jobs has the number of each target's job, or why it has none, by path. It is stored as status.infos.
	jobs map[string]string
	say  func(format string, args ...any)

	running  bool     // a job has not ended
	failures []string // of the targets that will not be loaded
	waitsFor string   // why a target is tried again
}

// advance starts the jobs that are missing, and looks at the others.
func (r *loadRun) advance(ctx context.Context) {
	for _, target := range distinctTargets(r.load.Targets) {
		if err := r.advanceTarget(ctx, target); err != nil {
			r.waitsFor = fmt.Sprintf("%s: %s", target.Path, err)
		}
	}
}

// distinctTargets keeps one target of each path, with the most replicas.
func distinctTargets(targets []manifest.LoadTarget) (distinct []manifest.LoadTarget) {
	for _, t := range targets {
		if i := slices.IndexFunc(distinct, func(d manifest.LoadTarget) bool { return d.Path == t.Path }); i >= 0 {
			distinct[i].Replicas = max(distinct[i].Replicas, t.Replicas)
		} else {
			distinct = append(distinct, t)
		}
	}
	return distinct
}

func (r *loadRun) advanceTarget(ctx context.Context, target manifest.LoadTarget) error {
	if why, failed := strings.CutPrefix(r.jobs[target.Path], failedPrefix); failed {
		r.failures = append(r.failures, target.Path+": "+why)
		return nil
	}
	id, err := strconv.ParseInt(r.jobs[target.Path], 10, 64)
	if err != nil {
		return r.start(ctx, target)
	}
	job, err := r.masters.Job(ctx, id)
	switch {
	case errors.Is(err, syscall.ENOENT), err == nil && job.Path != path.Clean(target.Path): // the job was lost with the journal
		return r.start(ctx, target)
	case err != nil:
		return err
	case !job.Ended():
		r.running = true
	case job.Status != "COMPLETED":
		r.failures = append(r.failures, fmt.Sprintf("%s: job %d: %s: %s", target.Path, id, job.Status, job.Reason))
	}
	return nil
}

// start starts the job of a target. It returns only errors that may pass.
func (r *loadRun) start(ctx context.Context, target manifest.LoadTarget) error {
	mounts, err := r.masters.Mounts(ctx)
	if err != nil {
		return err
	}
	if at := r.cluster.MissingMount(mounts, path.Clean(target.Path)); at != "" { // the target would seem to be missing, or empty
		return fmt.Errorf("waits for the mount at %s: see the conditions of the Dataset", at)
	}
	job, err := apply.StartLoad(ctx, r.masters, r.load, target, r.say)
	switch {
	case err == nil:
		r.jobs[target.Path], r.running = strconv.FormatInt(job.ID, 10), true
	case isPermanent(err):
		r.jobs[target.Path] = failedPrefix + err.Error()
		r.failures = append(r.failures, target.Path+": "+err.Error())
	default:
		return err
	}
	return nil
}

// isPermanent reports whether the masters have refused a path, so that another attempt would fail too.
func isPermanent(err error) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	return slices.Contains([]syscall.Errno{syscall.ENOENT, syscall.ENOTDIR, syscall.ELOOP, syscall.ENAMETOOLONG, syscall.EINVAL, syscall.EACCES, syscall.EPERM}, errno)
}
