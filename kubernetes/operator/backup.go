package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"goosefs/kubernetes/internal/backupfile"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// backups runs a pod for each DataBackup, which asks the masters for a backup and writes it to the volume.
type backups struct {
	*api
	events     *events
	clusters   *clusters
	operations *operations
}

// startBackups waits until the kind is there and may be watched. Helm adds no CRD in an upgrade, and the rest has to run without it.
func (b *backups) startBackups(ctx context.Context, m ctrl.Manager) error {
	list := &unstructured.UnstructuredList{}
	list.SetGroupVersionKind(kind("DataBackupList"))
	for b.Fresh.List(ctx, list, client.Limit(1)) != nil {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(later):
		}
	}
	return ctrl.NewControllerManagedBy(m).Named("databackup").For(object("DataBackup")).Complete(b)
}

// backupSpec is what a DataBackup asks for.
type backupSpec struct {
	dataset, uri string
	to           backupfile.Location
	runAs        *corev1.SecurityContext // nil: root
}

func readBackup(backup *unstructured.Unstructured) (when plan.When, s backupSpec, err error) {
	spec, _ := backup.Object["spec"].(map[string]any)
	when, rest, err := plan.WhenOf(spec)
	if err != nil {
		return when, s, err
	}
	for name := range rest {
		if name != "dataset" && name != "backupPath" && name != "runAs" {
			return when, s, fmt.Errorf("spec.%s: there is no such field; a DataBackup has dataset, backupPath, runAs and runAfter", name)
		}
	}
	s.uri, _ = rest["backupPath"].(string)
	if s.dataset, _ = rest["dataset"].(string); s.dataset == "" {
		return when, s, errors.New("spec.dataset: write the name of a Dataset in this namespace, as in dataset: hbase")
	}
	if s.to, err = backupfile.Parse(s.uri, backup.GetNamespace(), s.dataset); err != nil {
		return when, s, fmt.Errorf("spec.backupPath: %w", err)
	}
	if rest["runAs"] != nil {
		uid, hasUser, _ := unstructured.NestedInt64(rest, "runAs", "uid")
		gid, hasGroup, _ := unstructured.NestedInt64(rest, "runAs", "gid")
		if s.runAs = (&corev1.SecurityContext{RunAsUser: &uid, RunAsGroup: &gid}); !hasUser || !hasGroup {
			return when, s, errors.New("spec.runAs: write the numbers uid and gid")
		}
	}
	return when, s, nil
}

// Reconcile starts the pod of a DataBackup, or sees how it has ended.
func (b *backups) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	backup, err := b.findObject(ctx, "DataBackup", r.NamespacedName)
	if backup == nil || !backup.GetDeletionTimestamp().IsZero() {
		return ctrl.Result{}, err
	}
	when, spec, wrong := readBackup(backup)
	if due, result, err := b.operations.isDue(ctx, backup, when, wrong); !due {
		return result, err
	}
	if phaseOf(backup) == "Executing" {
		pod := &corev1.Pod{}
		err := b.Fresh.Get(ctx, client.ObjectKey{Namespace: r.Namespace, Name: backupPodName(backup)}, pod)
		if err == nil {
			return b.follow(ctx, backup, spec, pod)
		}
		if client.IgnoreNotFound(err) != nil {
			return ctrl.Result{}, err
		}
	}
	err = b.start(ctx, backup, spec)
	if refused, ok := errors.AsType[refusal](err); ok {
		return ctrl.Result{}, b.operations.endRun(ctx, backup, "Failed", string(refused))
	}
	return ctrl.Result{RequeueAfter: soon}, err
}

// backupPodName is another one for each run.
func backupPodName(backup *unstructured.Unstructured) string {
	return fmt.Sprintf("%.200s-%.8s-%d", backup.GetName(), backup.GetUID(), timeIn(backup, "lastScheduleTime").Unix())
}

// flushBeforeBackup is how long a backup waits for pending changes. It lacks their bytes, so a restore would park them.
const flushBeforeBackup = time.Minute

func (b *backups) start(ctx context.Context, backup *unstructured.Unstructured, spec backupSpec) error {
	at := client.ObjectKey{Namespace: backup.GetNamespace(), Name: spec.dataset}
	if dataset, _ := b.findObject(ctx, "Dataset", at); dataset != nil && plan.ReferenceURI(dataset) != "" {
		return refusal("the Dataset " + at.Name + " mounts " + plan.ReferenceURI(dataset) + ": create the DataBackup for that Dataset")
	}
	s, cluster, why := b.clusters.session(ctx, at)
	if s == nil {
		return b.operations.postpone(ctx, backup, why)
	}
	runtime := object("GooseFSRuntime")
	err := errors.Join(b.Get(ctx, at, runtime), b.operations.beginRun(ctx, backup))
	if err == nil {
		_, cluster.Record, err = b.findRecord(ctx, runtime)
	}
	if cluster.Uncertified = cluster.Record.TLS == plan.TLSOptional; err == nil {
		cluster.Environment, err = b.environment(ctx, at.Namespace)
	}
	if err != nil {
		return err
	}
	if spec.to.Claim == "" { // a folder of the masters' node, as in Fluid
		var master corev1.Pod
		if err := b.Fresh.Get(ctx, client.ObjectKey{Namespace: at.Namespace, Name: plan.MasterName(at.Name, 0)}, &master); err != nil {
			return err
		}
		spec.to.Node = master.Spec.NodeName
	}
	owner := metav1.OwnerReference{APIVersion: backup.GetAPIVersion(), Kind: backup.GetKind(), Name: backup.GetName(), UID: backup.GetUID(), Controller: new(true)}
	pod, err := cluster.BackupPod(backupPodName(backup), spec.to, spec.runAs, owner)
	if err != nil {
		return refusal(err.Error())
	}
	if cluster.Writable() {
		limited, cancel := context.WithTimeout(ctx, flushBeforeBackup)
		defer cancel()
		if err := s.fs.Flush(limited, "/", nil); err != nil {
			b.events.warn(backup, "NotStored", "the backup lacks the bytes of pending files, which a restore parks: %v", err)
		}
	}
	return refusedBy(pod, b.Create(ctx, pod))
}

// follow ends a run with its pod.
func (b *backups) follow(ctx context.Context, backup *unstructured.Unstructured, spec backupSpec, pod *corev1.Pod) (ctrl.Result, error) {
	var err error
	switch why := podProblem(pod); {
	case !metav1.IsControlledBy(pod, backup):
		return ctrl.Result{}, b.operations.endRun(ctx, backup, "Failed", "pod "+pod.Name+" exists and was not made for this DataBackup")
	case pod.Status.Phase == corev1.PodFailed:
		err = b.operations.endRun(ctx, backup, "Failed", why)
	case pod.Status.Phase == corev1.PodSucceeded:
		infos := map[string]any{"BackupLocationPath": spec.uri, "BackupLocationNodeName": "NA"}
		if spec.to.Claim == "" {
			infos["BackupLocationNodeName"] = pod.Spec.NodeName
		}
		if err = b.writeStatus(ctx, backup, map[string]any{"infos": infos}); err == nil {
			err = b.operations.endRun(ctx, backup, "Complete", "wrote "+spec.to.File)
		}
	case why != "":
		return ctrl.Result{RequeueAfter: 2 * soon}, b.operations.postpone(ctx, backup, why)
	default:
		return ctrl.Result{RequeueAfter: soon}, nil
	}
	if err != nil {
		return ctrl.Result{}, err
	}
	return ctrl.Result{}, b.deleteExactly(ctx, pod) // it would keep its claim from being deleted
}

// chooseRestore gives a cluster the backup that it begins with. One that has begun without stays as it is: its manifest may name a backup of
// Tencent's GooseFS, from the time when the field had no effect.
func (rs *runtimes) chooseRestore(ctx context.Context, runtime, dataset *unstructured.Unstructured, c *plan.Cluster) error {
	from, wrong := backupfile.OfDataset(dataset.Object["spec"], dataset.GetNamespace(), dataset.GetName())
	if from == nil && wrong == nil {
		return nil
	}
	record, runs, err := rs.recall(ctx, runtime)
	switch {
	case err != nil:
		return err
	case runs && !record.Restored:
		rs.events.note(dataset, "Ignored", "spec.dataRestoreLocation has no effect, because the runtime began without it: to restore, create the GooseFSRuntime again")
	case wrong != nil:
		return refusal(wrong.Error())
	default:
		c.Restore = from
	}
	return nil
}

// operations keeps the schedule and the status of DataLoads and DataBackups.
type operations struct {
	*api
	events *events
}

// An operation is a DataLoad or a DataBackup. Both have Fluid's status: Pending, Executing, and then Complete or Failed.

// isDue reports whether an operation has something to do now. Otherwise it returns the result of the round. wrong is the error of its spec.
func (o *operations) isDue(ctx context.Context, operation *unstructured.Unstructured, when plan.When, wrong error) (due bool, result ctrl.Result, err error) {
	ended := phaseOf(operation) == "Complete" || phaseOf(operation) == "Failed"
	if wrong != nil && (!ended || when.Policy == "Cron") {
		if phaseOf(operation) == "Failed" && conditionOf(operation)["message"] == wrong.Error() {
			return false, result, nil
		}
		return false, result, o.endRun(ctx, operation, "Failed", wrong.Error())
	}
	wait, over, err := o.untilRun(ctx, operation, when, ended)
	return wait <= 0 && !over && err == nil, ctrl.Result{RequeueAfter: wait}, err
}

// beginRun starts a run, unless one is under way. The jobs of an earlier run are forgotten.
func (o *operations) beginRun(ctx context.Context, operation *unstructured.Unstructured) error {
	if phaseOf(operation) == "Executing" {
		return nil
	}
	status := map[string]any{"phase": "Executing", "infos": nil, "conditions": nil, "lastScheduleTime": time.Now().UTC().Format(time.RFC3339)}
	if err := o.writeStatus(ctx, operation, status); err != nil {
		return err
	}
	return o.Fresh.Get(ctx, client.ObjectKeyFromObject(operation), operation)
}

// postpone says what an operation waits for. A run that has begun keeps its jobs.
func (o *operations) postpone(ctx context.Context, operation *unstructured.Unstructured, why string) error {
	o.events.note(operation, "Waiting", "%s", why)
	status := map[string]any{"conditions": runConditions(operation, "Complete", "False", "Waiting", why)}
	if phaseOf(operation) != "Executing" {
		status["phase"] = "Pending"
	}
	return o.writeStatus(ctx, operation, status)
}

// conditionOf is the one condition of an operation, or nil.
func conditionOf(operation *unstructured.Unstructured) map[string]any {
	conditions, _, _ := unstructured.NestedSlice(operation.Object, "status", "conditions")
	if len(conditions) == 0 {
		return nil
	}
	condition, _ := conditions[0].(map[string]any)
	return condition
}

// runConditions are the conditions of an operation that has this one. It keeps its time while its type and status stay.
func runConditions(operation *unstructured.Unstructured, kind, status, reason, message string) []any {
	var since any = time.Now().UTC().Format(time.RFC3339)
	if old := conditionOf(operation); old["type"] == kind && old["status"] == status {
		since = old["lastTransitionTime"]
	}
	return []any{map[string]any{"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": since}}
}

func phaseOf(u *unstructured.Unstructured) string {
	phase, _, _ := unstructured.NestedString(u.Object, "status", "phase")
	return phase
}

// untilRun says how long it is until an operation has something to do, or that all is done.
func (o *operations) untilRun(ctx context.Context, operation *unstructured.Unstructured, when plan.When, ended bool) (until time.Duration, over bool, err error) {
	switch {
	case when.Policy == "Cron" && (ended || phaseOf(operation) == ""):
		until = when.Next(timeIn(operation, "lastScheduleTime"), time.Now())
		return until, false, nil
	case ended && when.TTL != nil:
		if until = time.Until(timeIn(operation, "endTime").Add(time.Duration(*when.TTL) * time.Second)); until > 0 {
			return until, false, nil
		}
		return 0, true, o.deleteExactly(ctx, operation)
	case ended:
		return 0, true, nil
	case when.After != nil && phaseOf(operation) != "Executing":
		other := object(when.After.Kind)
		at := client.ObjectKey{Namespace: cmp.Or(when.After.Namespace, operation.GetNamespace()), Name: when.After.Name}
		if err := o.Get(ctx, at, other); client.IgnoreNotFound(err) != nil {
			return 0, false, err
		}
		if phaseOf(other) != "Complete" {
			return 2 * soon, false, o.postpone(ctx, operation, "waits until "+when.After.Kind+" "+at.Name+" is complete")
		}
	}
	return 0, false, nil
}

// timeIn is a time in the status, or else when the object was made.
func timeIn(operation *unstructured.Unstructured, field string) time.Time {
	text, _, _ := unstructured.NestedString(operation.Object, "status", field)
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at
	}
	return operation.GetCreationTimestamp().Time
}

func (o *operations) endRun(ctx context.Context, operation *unstructured.Unstructured, phase, message string) error {
	event := corev1.EventTypeNormal
	if phase == "Failed" {
		event = corev1.EventTypeWarning
	}
	o.events.event(operation, event, phase, message)
	now := time.Now()
	status := map[string]any{
		"phase": phase, "duration": now.Sub(timeIn(operation, "lastScheduleTime")).Round(time.Second).String(), "endTime": now.UTC().Format(time.RFC3339),
		"conditions": runConditions(operation, phase, "True", phase, message),
	}
	if phase == "Complete" {
		status["lastSuccessfulTime"] = status["endTime"]
	}
	return o.writeStatus(ctx, operation, status)
}
