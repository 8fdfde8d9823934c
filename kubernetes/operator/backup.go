package operator

import (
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
