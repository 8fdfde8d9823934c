package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	goosefs "goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/kubernetes/plan"
	"goosefs/test/memnet"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

type parkedMaster struct {
	clusterpb.UnimplementedWritebackServer
	clusterpb.UnimplementedClusterServer
	parked atomic.Int64

	clusterpb.UnimplementedAdminServer
	worker    atomic.Pointer[clusterpb.WorkerStatus] // nil: it is down
	dismissed atomic.Bool
}

func (m *parkedMaster) Decommission(_ context.Context, req *clusterpb.DecommissionRequest) (*clusterpb.DecommissionReply, error) {
	m.dismissed.Store(!req.GetStay())
	return &clusterpb.DecommissionReply{}, nil
}

func (m *parkedMaster) Backlog(context.Context, *clusterpb.BacklogRequest) (*clusterpb.BacklogReport, error) {
	n := m.parked.Load()
	return &clusterpb.BacklogReport{Mounts: []*clusterpb.MountBacklog{{Path: "/data", Changes: n, Bytes: n << 20, Parked: n, Reason: "a conflict"}}}, nil
}

// ListWorkers tells of the test's worker, or else of one that is down and has a block.
func (m *parkedMaster) ListWorkers(context.Context, *clusterpb.ListWorkersRequest) (*clusterpb.WorkerList, error) {
	return &clusterpb.WorkerList{Workers: []*clusterpb.WorkerStatus{cmp.Or(m.worker.Load(), &clusterpb.WorkerStatus{Host: "down", Blocks: 1})}}, nil
}

// writing is a bench whose dataset is writable.
type writing struct {
	*bench
	master   parkedMaster
	released []string // UIDs of pods
}

func (w *writing) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *writing) reread(o client.Object) {
	w.t.Helper()
	w.must(w.Get(w.t.Context(), client.ObjectKeyFromObject(o), o))
}

func newWriting(t *testing.T, there ...client.Object) *writing {
	w := &writing{bench: newBench(t, there...)}
	w.makeWritable()
	return w
}

func (w *writing) makeWritable() {
	w.reread(w.dataset)
	w.must(unstructured.SetNestedStringSlice(w.dataset.Object, []string{"ReadWriteMany"}, "spec", "accessModes"))
	w.must(w.Update(w.t.Context(), w.dataset))
}

func (w *writing) set(name string) *appsv1.StatefulSet {
	set := &appsv1.StatefulSet{ObjectMeta: at(name)}
	w.reread(set)
	return set
}

// run gives a StatefulSet its first pod. That stays when it is deleted, as one with a grace period does.
func (w *writing) run(name, host string) *corev1.Pod {
	set := w.set(name)
	pod := plan.SamplePod(set)
	pod.Name, pod.Finalizers, pod.Spec.NodeName = name+"-0", []string{"test/kubelet"}, "node"
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("StatefulSet"))}
	w.must(w.Create(w.t.Context(), pod))
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, PodIP: host, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}
	w.must(w.Status().Update(w.t.Context(), pod))
	return pod
}

// withParked runs a master that has a parked change, on a network in memory, and a worker.
func withParked(t *testing.T) (w *writing, master *corev1.Pod) {
	w = newWriting(t, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "ns", Finalizers: []string{"test/content"}}})
	w.round()
	master = w.run("d-master", "master")
	w.run("d-worker", "worker")
	w.master.parked.Store(1)
	net, masters := memnet.New(), []string{"master:26000"}
	l, err := net.Host("master").Listen(masters[0])
	w.must(err)
	server := wire.NewServer(slog.New(slog.DiscardHandler))
	clusterpb.RegisterWritebackServer(server, &w.master)
	clusterpb.RegisterClusterServer(server, &w.master)
	clusterpb.RegisterAdminServer(server, &w.master)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	fs, err := goosefs.New(goosefs.Config{Masters: masters, Network: net.Host("operator")})
	w.must(err)
	t.Cleanup(func() { fs.Close() })
	w.sessions.all = map[string]*session{podsKey("ns", "d"): {masters: masters, fs: fs}}
	return w, master
}

// guardRound returns the holds after a round of the guard.
func (w *writing) guardRound() plan.Holds {
	w.t.Helper()
	w.reread(w.runtime)
	w.guard.release = func(_ context.Context, _, uid string) error {
		w.released = append(w.released, uid)
		return nil
	}
	w.must(w.guard.round(w.t.Context(), w.runtime))
	w.reread(w.runtime)
	holds, _ := holdsOf(w.runtime)
	return holds
}

func (w *writing) delete(o client.Object) {
	w.t.Helper()
	w.reread(o)
	w.must(w.deleteExactly(w.t.Context(), o))
	w.deleted = nil
}

func (w *writing) waitsFor(words string) {
	w.t.Helper()
	w.reread(w.runtime)
	if said := fmt.Sprint(w.runtime.Object["status"]); len(w.deleted) > 0 || !strings.Contains(said, words) || !strings.Contains(said, discardPending+"=true") {
		w.t.Fatalf("%v went, and the status is %s", w.deleted, said)
	}
}

func (w *writing) goes() {
	w.t.Helper()
	if w.round(); !slices.Contains(w.deleted, "StatefulSet d-master") {
		w.t.Errorf("only %v went", w.deleted)
	}
}

func TestRemovalWaitsForPendingChanges(t *testing.T) {
	w, _ := withParked(t)
	w.delete(w.runtime)
	w.round()
	w.waitsFor("1 pending change(s) with 1.0 MiB: a conflict")
	w.master.parked.Store(0)
	w.goes()
}

// The fake master has no mount table, so each mount fails.
func TestFailedMountDoesNotBlameTheMasters(t *testing.T) {
	w, _ := withParked(t)
	w.reread(w.runtime)
	c, err := w.clusters.read(t.Context(), w.runtime, w.dataset)
	w.must(err)
	s := w.sessions.all[podsKey("ns", "d")]
	s.masters, err = c.Masters()
	w.must(err)
	w.sessions.all["ns/d"] = s
	var seen plan.Seen
	if err := w.mount(t.Context(), c, w.runtime, w.dataset, &seen); err == nil || seen.Mounted || seen.Facts == nil {
		t.Errorf("%v, %+v", err, seen)
	}
}

func (m *parkedMaster) Status(context.Context, *clusterpb.StatusRequest) (*clusterpb.ClusterStatus, error) {
	return &clusterpb.ClusterStatus{ClusterId: "c", Leader: "master:26000"}, nil
}

// deletedLongAgo has the operator see the runtime as deleted an hour ago, and its deletions of claims fail with an error, if there is one.
func (w *writing) deletedLongAgo(ofClaims error) {
	w.delete(w.runtime)
	w.Client = interceptor.NewClient(w.Client.(client.WithWatch), interceptor.Funcs{
		Get: func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, options ...client.GetOption) error {
			err := c.Get(ctx, key, o, options...)
			if o.GetDeletionTimestamp() != nil {
				o.SetDeletionTimestamp(new(metav1.NewTime(o.GetDeletionTimestamp().Add(-time.Hour))))
			}
			return err
		},
		Update: func(context.Context, client.WithWatch, client.Object, ...client.UpdateOption) error {
			return errors.New("the operator lets the runtime go")
		},
		Delete: func(ctx context.Context, c client.WithWatch, o client.Object, options ...client.DeleteOption) error {
			if _, claim := o.(*corev1.PersistentVolumeClaim); claim && ofClaims != nil {
				return ofClaims
			}
			return c.Delete(ctx, o, options...)
		},
	})
}

// The operator gives up on a claim that it may not delete, but not on pending changes.
func TestRemovalThatFailsWaitsForPendingChanges(t *testing.T) {
	w, _ := withParked(t)
	_, err := w.show()
	w.must(err)
	w.deletedLongAgo(errors.New("a policy forbids it"))
	w.round()
	w.waitsFor("1 pending change(s)")
}

// A runtime that was deleted while no operator ran gets all its time, so its cache is removed.
func TestRemovalCountsFromTheOperatorsStart(t *testing.T) {
	w := newWriting(t)
	w.round()
	w.deletedLongAgo(nil)
	w.started = time.Now()
	w.round()
	w.reread(&appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: "goosefs-system", Name: "cleaner-" + string(w.runtime.GetUID())}})
}

func TestRemovalWaitsForMastersThatHadChanges(t *testing.T) {
	w, master := withParked(t)
	w.guardRound()
	master.Status = corev1.PodStatus{Phase: corev1.PodPending}
	w.must(w.Status().Update(t.Context(), master))
	w.delete(w.runtime)
	w.round()
	w.waitsFor("no master answers")
	w.must(w.annotate(t.Context(), w.runtime, discardPending, "true"))
	w.goes()
}

// A change that a mount acknowledges while it stops is waited for, too.
func TestRemovalStopsTheMountsFirst(t *testing.T) {
	w, _ := withParked(t)
	w.master.parked.Store(0)
	mounts := &appsv1.DaemonSet{ObjectMeta: at("d-fuse")}
	w.reread(mounts)
	mount := plan.SamplePod(mounts)
	mount.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(mounts, appsv1.SchemeGroupVersion.WithKind("DaemonSet"))}
	w.must(w.Create(t.Context(), mount))
	w.delete(w.runtime)
	if w.round(); !slices.Equal(w.deleted, []string{"DaemonSet d-fuse"}) {
		t.Fatalf("%v went", w.deleted)
	}
	w.master.parked.Store(1)
	w.delete(mount)
	w.round()
	w.waitsFor("1 pending change(s)")
}

func TestMasterOutlastsItsNamespace(t *testing.T) {
	w, master := withParked(t)
	w.delete(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "ns"}})
	w.delete(master)
	if w.guardRound(); len(w.released) > 0 {
		t.Error("the master is released with a change pending")
	}
	w.round()
	w.waitsFor("1 pending change(s)")
	w.master.parked.Store(0)
	if holds := w.guardRound(); holds.Pending || !slices.Equal(w.released, []string{string(master.UID)}) {
		t.Errorf("%+v, and %v are released", holds, w.released)
	}
}

func TestBudgetsFollowPendingChanges(t *testing.T) {
	w, _ := withParked(t)
	for _, parked := range []int64{1, 0} {
		w.master.parked.Store(parked)
		w.applied = nil
		if holds := w.guardRound(); holds.WorkerEviction != (parked > 0) || holds.MasterEviction != (parked > 0) || !slices.Contains(w.applied, "PodDisruptionBudget d-worker") {
			t.Errorf("%d parked: %+v, and %v were written", parked, holds, w.applied)
		}
	}
}

// Workers without the time to hand over are replaced only when their masters have nothing left to persist.
func TestUpgradeWaitsForEarlierPods(t *testing.T) {
	w, _ := withParked(t)
	worker := &corev1.Pod{ObjectMeta: at("d-worker-0")}
	w.reread(worker)
	worker.Spec.TerminationGracePeriodSeconds = new(int64(45))
	w.must(w.Update(t.Context(), worker))
	for _, parked := range []int64{1, 0} {
		w.master.parked.Store(parked)
		if holds := w.guardRound(); holds.WorkerUpdate != (parked > 0) {
			t.Errorf("%d pending: %+v", parked, holds)
		}
	}
}

// A worker that is down may have the only copy, so scaling does not take its claims while changes are pending.
func TestScalingKeepsAWorkerThatIsDown(t *testing.T) {
	w, _ := withParked(t)
	for parked, want := range map[int64]int{1: 2, 0: 1} {
		w.master.parked.Store(parked)
		w.guardRound()
		if size, _, err := w.scaleWorkers(t.Context(), w.sessions.all[podsKey("ns", "d")], 1, 2, w.runtime); size != want || err != nil {
			t.Errorf("%d pending: %d workers stay: %v", parked, size, err)
		}
	}
}

// An edit that asks for fewer workers, and is refused for another reason, sends none away.
func TestRefusedEditScalesNothing(t *testing.T) {
	w, _ := withParked(t)
	w.guardRound()
	w.sessions.all["ns/d"] = &session{masters: []string{"d-master-0:26000"}, fs: w.sessions.all[podsKey("ns", "d")].fs}
	masters, workers := w.set("d-master"), w.set("d-worker")
	masters.Status.ReadyReplicas, workers.Spec.Replicas = 1, new(int32(2))
	w.must(errors.Join(w.Status().Update(t.Context(), masters), w.Update(t.Context(), workers)))
	for _, w.invalid = range []string{"StatefulSet d-worker", ""} {
		events := record.NewFakeRecorder(100)
		w.events.recorder = events
		w.round()
		scaled := false
		for len(events.Events) > 0 {
			scaled = strings.Contains(<-events.Events, "WorkerCannotLeave") || scaled
		}
		if scaled != (w.invalid == "") {
			t.Errorf("%q is refused, and the operator has tried to scale: %t", w.invalid, scaled)
		}
	}
}

func TestOnlyNewRuntimesGetAJournalClaim(t *testing.T) {
	standard := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "disks", Annotations: map[string]string{"storageclass.kubernetes.io/is-default-class": "true"}}}
	protected := func(w *writing) (c plan.Cluster) {
		w.reread(w.runtime)
		c, err := w.clusters.read(t.Context(), w.runtime, w.dataset)
		w.must(err)
		w.must(w.protect(t.Context(), w.runtime, &c))
		return c
	}
	w := newWriting(t)
	w.round()
	w.must(w.Create(t.Context(), standard.DeepCopy()))
	if d := protected(w).Durable; d == nil || !d.OnNodes {
		t.Errorf("it began without a default class: %+v", d)
	}
	w.must(w.dropRecord(t.Context(), w.runtime))
	if d := protected(w).Durable; d == nil || !d.OnNodes {
		t.Errorf("without its record: %+v", d)
	}
	if d := protected(newWriting(t, standard.DeepCopy())).Durable; d == nil || d.OnNodes {
		t.Errorf("with a default class: %+v", d)
	}
	earlier := &writing{bench: newBench(t)}
	earlier.round()
	earlier.makeWritable()
	if c := protected(earlier); c.Durable != nil || !c.Holds.MasterUpdate || !c.Holds.WorkerUpdate {
		t.Errorf("a runtime that ran before: %+v, %+v", c.Durable, c.Holds)
	}
}

// A master gives up the journal on a drained node only if the others have it, and only if the claim is the operator's.
func TestJournalOnANode(t *testing.T) {
	nodeNamed := func(name string, drained bool) *corev1.Node {
		return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name}}, Spec: corev1.NodeSpec{Unschedulable: drained}}
	}
	for name, test := range map[string]struct {
		drained, foreign bool
		others           int
		want             []string
	}{
		"the others have it":  {drained: true, others: 2, want: []string{"PersistentVolumeClaim goosefs-journal-d-master-0", "Pod d-master-0"}},
		"it is the only one":  {drained: true},
		"the node takes pods": {others: 2},
		"a user's claim":      {drained: true, others: 2, foreign: true},
	} {
		w := newWriting(t, nodeNamed("a", test.drained), nodeNamed("b", false))
		w.round()
		w.reread(w.runtime)
		pod, set := w.run("d-master", ""), w.set("d-master")
		claim := set.Spec.VolumeClaimTemplates[0].DeepCopy()
		claim.Namespace, claim.Name, claim.Labels = "ns", "goosefs-journal-d-master-0", set.Spec.Selector.MatchLabels
		if test.foreign {
			claim.Annotations = nil
		}
		w.must(w.Create(t.Context(), claim))
		w.must(w.claims.provideJournal(t.Context(), claim, "a"))
		claim.Spec.VolumeName = "pvc-" + string(claim.UID)
		if err := w.Get(t.Context(), types.NamespacedName{Name: claim.Spec.VolumeName}, &corev1.PersistentVolume{}); (err != nil) != test.foreign {
			t.Errorf("%s: its volume: %v", name, err)
		}
		w.must(w.Update(t.Context(), claim))

		e := plan.Exposure{Backlog: &plan.Backlog{}, Size: 1 + test.others, Voters: 1 + test.others, Masters: slices.Repeat([]corev1.Pod{*pod}, test.others)}
		pod.Spec.NodeName, pod.Status.Conditions = "", []corev1.PodCondition{{Type: corev1.PodScheduled, Reason: corev1.PodReasonUnschedulable}}
		e.Masters = append(e.Masters, *pod)
		for range 2 {
			w.must(w.guard.tendJournals(t.Context(), w.runtime, e))
		}
		if !slices.Equal(w.deleted, test.want) {
			t.Errorf("%s: %v went", name, w.deleted)
		}
	}
}
