package plan

import (
	"slices"
	"strconv"
	"time"

	"goosefs/kubernetes/internal/prestop"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	policyv1beta1 "k8s.io/api/policy/v1beta1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// Holds are what must not happen to the pods of a writable cluster now, because acknowledged files would be at risk.
type Holds struct {
	Pending bool `json:"pending,omitempty"` // the masters' last answer had changes that the under file systems lack
	Ending  bool `json:"ending,omitempty"`  // the namespace is being deleted

	MasterEviction bool `json:"masterEviction,omitempty"`
	WorkerEviction bool `json:"workerEviction,omitempty"`
	MasterUpdate   bool `json:"masterUpdate,omitempty"`
	WorkerUpdate   bool `json:"workerUpdate,omitempty"`
}

// A Backlog is what the under file systems have yet to get.
type Backlog struct {
	Changes, Bytes int64
	Stuck          bool // some changes are parked or fail
}

// Exposure is what decides the holds.
type Exposure struct {
	Backlog          *Backlog // nil: the masters do not answer
	Size, Voters     int      // of the masters: how many there are to be, and how many have a vote
	Masters, Workers []corev1.Pod
	Ending           bool // the namespace is being deleted
	Deleted          bool // the runtime is
	Discard          bool // people have given up what is pending
}

// NextHolds decides the holds. While the masters do not answer, the last ones stay.
func NextHolds(last Holds, e Exposure) Holds {
	h := last
	switch b := e.Backlog; {
	case b != nil:
		alone, abrupt := Serving(e.Workers) < 2, false
		for _, p := range e.Workers { // one that began in a read-only cluster stops without handing over
			grace := p.Spec.TerminationGracePeriodSeconds
			abrupt = abrupt || grace == nil || *grace < int64(stopWithin.Seconds())
		}
		joining := e.Voters < e.Size
		for _, p := range e.Masters {
			joining = joining || p.Status.Phase == corev1.PodPending // it may start without a journal, and be ready before it has a vote
		}
		pending, single := b.Changes > 0, e.Size <= 1
		h = Holds{
			Pending:        pending,
			MasterEviction: single && pending || !single && joining,
			MasterUpdate:   single && pending && len(e.Masters) > 0 && !journalOutlives(&e.Masters[0]),
			WorkerEviction: pending && abrupt || b.Bytes > 0 && alone,
			WorkerUpdate:   pending && abrupt || b.Bytes > 0 && alone && b.Stuck,
		}
	case !last.Pending && Serving(e.Masters) == 0: // an update may be what they need
		h = Holds{}
	}
	if e.Discard {
		h = Holds{Pending: h.Pending}
	}
	h.Ending = e.Ending
	return h
}

// backlogCourtesy is how long a single master that will be back gets for its changes: its restart begins their uploads anew.
const backlogCourtesy = 30 * time.Second

// MayStop says whether the master of a deleted pod may stop. drained says that its node takes no pods.
func (e Exposure) MayStop(pod *corev1.Pod, drained bool, now time.Time) bool {
	switch {
	case e.Discard, e.Backlog != nil && e.Backlog.Changes == 0:
		return true
	case e.Ending, e.Deleted:
		return false
	case Serving(e.Masters) > e.Size/2:
		return true
	case drained || !journalOutlives(pod):
		return false
	}
	deleted := pod.DeletionTimestamp.Time
	if grace := pod.DeletionGracePeriodSeconds; grace != nil {
		deleted = deleted.Add(-time.Duration(*grace) * time.Second)
	}
	return e.Size > 1 || now.Sub(deleted) >= backlogCourtesy
}

// Serving counts the pods that are ready and stay.
func Serving(pods []corev1.Pod) (n int) {
	for _, p := range pods {
		if isReady(p) && p.DeletionTimestamp.IsZero() {
			n++
		}
	}
	return n
}

func isReady(pod corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// journalOutlives says whether a master's pod has its work folder on a claim.
func journalOutlives(pod *corev1.Pod) bool {
	for _, c := range pod.Spec.Containers {
		for _, m := range c.VolumeMounts {
			for _, v := range pod.Spec.Volumes {
				if c.Name == roleMaster && m.MountPath == workFolder && v.Name == m.Name {
					return v.PersistentVolumeClaim != nil
				}
			}
		}
	}
	return false
}

// stopWithin is how long a deleted pod of a writable cluster may wait for pending changes.
const stopWithin = 24 * time.Hour

// holdMasters has deleted masters wait for pending changes.
func (c Cluster) holdMasters(set *appsv1.StatefulSet, p ports) {
	if !c.Writable() {
		return
	}
	master := &set.Spec.Template.Spec.Containers[0]
	master.Env = append(master.Env, fromPod(prestop.PodUID, "metadata.uid"))
	master.Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Exec: &corev1.ExecAction{
		Command: []string{"/usr/bin/goosefs-operator", prestop.Command, strconv.Itoa(p.master), strconv.Itoa(p.masterWeb)},
	}}}
	hold(set, c.Holds.MasterUpdate)
}

// holdWorkers gives deleted workers the time to hand over.
func (c Cluster) holdWorkers(set *appsv1.StatefulSet) {
	if c.Writable() {
		hold(set, c.Holds.WorkerUpdate)
	}
}

func hold(set *appsv1.StatefulSet, update bool) {
	set.Spec.Template.Spec.TerminationGracePeriodSeconds = new(int64(stopWithin.Seconds()))
	kept := int32(0)
	if update {
		kept = *set.Spec.Replicas
	}
	partition(set, kept)
}

// partition keeps the pods with a lower number from being replaced.
func partition(set *appsv1.StatefulSet, kept int32) {
	set.Spec.UpdateStrategy = appsv1.StatefulSetUpdateStrategy{
		Type: appsv1.RollingUpdateStatefulSetStrategyType, RollingUpdate: &appsv1.RollingUpdateStatefulSetStrategy{Partition: &kept},
	}
}

// patientWorker are the workers' own properties. Those of a writable cluster do not give up on stuck changes: the next pod may be on
// another node, or there may be none.
func (c Cluster) patientWorker() map[string]string {
	properties := map[string]string{}
	for _, name := range []string{"goosefs.worker.stop.timeout", "goosefs.worker.stop.stuck.timeout"} {
		if _, set := c.Runtime.Properties[name]; c.Writable() && !set {
			properties[name] = strconv.Itoa(int(stopWithin.Hours())) + "h"
		}
	}
	return merged(properties, c.Runtime.Worker.Properties)
}

// Budgets let nodes be emptied of one pod of a role at a time, or of none while that is held.
func (c Cluster) Budgets() []Object {
	return []Object{c.budget("master", roleMaster, c.Holds.MasterEviction), c.budget("worker", roleWorker, c.Holds.WorkerEviction)}
}

// IsBudget says whether an object is a disruption budget, of either version.
func IsBudget(object metav1.Object) bool {
	switch object.(type) {
	case *policyv1.PodDisruptionBudget, *policyv1beta1.PodDisruptionBudget:
		return true
	}
	return false
}

func (c Cluster) budget(name, role string, held bool) Object {
	meta, pods, most := c.meta(c.name()+"-"+name, role), selecting(c.selector(role)), intstr.FromInt32(1)
	if held {
		most = intstr.FromInt32(0)
	}
	if c.BetaBudgets {
		return &policyv1beta1.PodDisruptionBudget{
			TypeMeta: metav1.TypeMeta{APIVersion: "policy/v1beta1", Kind: "PodDisruptionBudget"}, ObjectMeta: meta,
			Spec: policyv1beta1.PodDisruptionBudgetSpec{MaxUnavailable: &most, Selector: pods},
		}
	}
	return &policyv1.PodDisruptionBudget{
		TypeMeta: metav1.TypeMeta{APIVersion: "policy/v1", Kind: "PodDisruptionBudget"}, ObjectMeta: meta,
		Spec: policyv1.PodDisruptionBudgetSpec{MaxUnavailable: &most, Selector: pods},
	}
}
