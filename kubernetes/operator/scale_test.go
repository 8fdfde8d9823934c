package operator

import (
	"fmt"
	"strings"
	"testing"

	"goosefs/internal/wire/clusterpb"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func TestScaleToZero(t *testing.T) {
	for name, c := range map[string]struct {
		pending   int64
		departure *clusterpb.Departure
		discard   bool
		size      int
		dismissed bool
		waits     string
	}{
		"an idle worker is told to leave": {size: 1, dismissed: true},
		"it has left":                     {departure: &clusterpb.Departure{Done: true}},
		"changes are pending":             {pending: 1, size: 1, waits: "1 pending change(s) with 1.0 MiB are stored: a conflict"},
		"a change came while it left":     {pending: 1, departure: &clusterpb.Departure{Done: true}, size: 1, waits: "1 pending change(s)"},
		"it has the only copy":            {departure: &clusterpb.Departure{Blocks: 2, Problem: "no worker"}, size: 1, waits: "2 blocks of files that are only in the cache"},
		"all is discarded":                {pending: 1, departure: &clusterpb.Departure{Blocks: 2, Problem: "no worker"}, discard: true},
	} {
		w, _ := withParked(t)
		w.master.parked.Store(c.pending)
		w.master.worker.Store(&clusterpb.WorkerStatus{Host: "worker", Live: true, Departure: c.departure})
		w.must(w.annotate(t.Context(), w.runtime, discardPending, fmt.Sprint(c.discard)))
		size, waits, err := w.scaleWorkers(t.Context(), w.sessions.all[podsKey("ns", "d")], 0, 1, w.runtime)
		if dismissed := w.master.dismissed.Load(); size != c.size || dismissed != c.dismissed || !strings.Contains(waits, c.waits) || (waits == "") != (c.waits == "") || err != nil {
			t.Errorf("%s: %d stay, dismissed: %t, because %q: %v", name, size, dismissed, waits, err)
		}
	}
}

func startWithoutWorkers(t *testing.T, i *installation) {
	n := i.tenant(t)
	for _, replicas := range []int32{0, 2} {
		n.runtime(fmt.Sprint("replicas: ", replicas))
		if n.runs(); *n.set("worker").Spec.Replicas != replicas {
			t.Errorf("want %d workers, got %d", replicas, *n.set("worker").Spec.Replicas)
		}
	}
}

func TestPhasesCountOwnPods(t *testing.T) {
	ready := appsv1.StatefulSet{ObjectMeta: at("d-master"), Spec: appsv1.StatefulSetSpec{Replicas: new(int32(1))}, Status: appsv1.StatefulSetStatus{ReadyReplicas: 1}}
	mounts := appsv1.DaemonSet{ObjectMeta: at("d-fuse"), Status: appsv1.DaemonSetStatus{ObservedGeneration: 1, DesiredNumberScheduled: 1, NumberReady: 1}}
	otherRuntime := newBench(t)
	otherRuntime.dataset.Object["status"] = map[string]any{"runtimes": []any{map[string]any{"type": "alluxio"}}}
	if err := otherRuntime.Status().Update(t.Context(), otherRuntime.dataset); err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string]*bench{"sets of others": newBench(t, &ready, &mounts), "new sets": newBench(t), "another kind of runtime": otherRuntime} {
		b.round()
		(&writing{bench: b}).reread(b.runtime)
		for _, field := range []string{"masterPhase", "workerPhase", "fusePhase"} {
			if phase, _, _ := unstructured.NestedString(b.runtime.Object, "status", field); phase != "NotReady" {
				t.Errorf("%s: %s is %q", name, field, phase)
			}
		}
	}
}
