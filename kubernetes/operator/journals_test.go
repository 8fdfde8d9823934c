package operator

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// leftMasters are masters that say what a test wants.
type leftMasters struct {
	state           goosefs.Cluster
	others          [2]goosefs.JournalState // of d-master-0 and d-master-2
	planErr, refuse error
	recovered       []string
}

func (m *leftMasters) Cluster(context.Context) (goosefs.Cluster, error) { return m.state, nil }

func (m *leftMasters) PlanRecovery(context.Context) (goosefs.Recovery, error) {
	return goosefs.Recovery{Survivor: "d-master-1:26000", Journals: []goosefs.MasterJournal{
		{JournalAddress: "d-master-1:26002", State: goosefs.JournalKept},
		{JournalAddress: "d-master-0:26002", State: m.others[0]},
		{JournalAddress: "d-master-2:26002", State: m.others[1]},
	}}, m.planErr
}

func (m *leftMasters) Recover(_ context.Context, survivor string, force bool) (goosefs.Recovery, error) {
	if m.refuse == nil {
		m.recovered = append(m.recovered, fmt.Sprint(survivor, " force=", force))
	}
	return goosefs.Recovery{}, m.refuse
}

// unreadyMasters are three running pods with claims, of which none is ready.
func unreadyMasters() []client.Object {
	all := []client.Object{&appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "d-master"}, Spec: appsv1.StatefulSetSpec{Replicas: new(int32(3))}}}
	for i := range 3 {
		name := plan.MasterName("d", i)
		all = append(all, &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name, Labels: map[string]string{"release": "d", "role": "goosefs-master"}},
			Spec: corev1.PodSpec{
				Containers: []corev1.Container{{Name: "goosefs-master", VolumeMounts: []corev1.VolumeMount{{Name: "journal", MountPath: "/var/lib/goosefs"}}}},
				Volumes:    []corev1.Volume{{Name: "journal", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "journal-" + name}}}},
			},
			Status: corev1.PodStatus{Phase: corev1.PodRunning},
		})
	}
	return all
}

func TestHeal(t *testing.T) {
	gone := [2]goosefs.JournalState{goosefs.JournalGone, goosefs.JournalGone}
	retained := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: "old"},
		Spec:       corev1.PersistentVolumeSpec{ClaimRef: &corev1.ObjectReference{Namespace: "ns", Name: "journal-d-master-2"}},
		Status:     corev1.PersistentVolumeStatus{Phase: corev1.VolumeReleased},
	}
	for name, c := range map[string]struct {
		masters  leftMasters
		there    []client.Object
		isNew    bool
		why      string
		recovers bool
	}{
		"both journals are gone": {masters: leftMasters{others: gone}, why: "is recovered from d-master-1", recovers: true},
		"one is silent":          {masters: leftMasters{others: [2]goosefs.JournalState{goosefs.JournalGone}}, why: "d-master-2 does not answer"},
		"a volume is retained":   {masters: leftMasters{others: gone}, there: append(unreadyMasters(), retained), why: "the volume old"},
		"a pod is unknown":       {masters: leftMasters{others: gone}, there: unreadyMasters()[:3], why: "d-master-2 does not answer"},
		"the survivor refuses":   {masters: leftMasters{others: gone, refuse: syscall.EBUSY}, why: "has not begun"},
		"a master leads":         {masters: leftMasters{others: gone, state: goosefs.Cluster{Leader: "d-master-1:26000"}}},
		"an election":            {masters: leftMasters{planErr: syscall.EALREADY}},
		"a refusal of the plan":  {masters: leftMasters{planErr: syscall.ENOTSUP}, why: "no master leads: "},
		"no survivor":            {masters: leftMasters{planErr: syscall.EHOSTUNREACH}, why: "no master with a journal"},
		"no pod":                 {masters: leftMasters{others: gone}, there: unreadyMasters()[:1], why: "no master with a journal"},
		"the first start":        {masters: leftMasters{planErr: syscall.EHOSTUNREACH}, isNew: true},
	} {
		if c.there == nil {
			c.there = unreadyMasters()
		}
		b := newBench(t, c.there...)
		if !c.isNew {
			b.runtime.SetAnnotations(map[string]string{mountedBy: "[]"})
		}
		why, err := b.healWith(t.Context(), &c.masters, plan.Cluster{}, b.runtime)
		if err != nil || !strings.Contains(why, c.why) || (why == "") != (c.why == "") {
			t.Errorf("%s: %q, %v", name, why, err)
		}
		if got := strings.Join(c.masters.recovered, ", "); got != map[bool]string{true: "d-master-1:26000 force=false"}[c.recovers] {
			t.Errorf("%s: recovered from %q", name, got)
		}
	}
}

func TestNoteHistory(t *testing.T) {
	first := goosefs.Cluster{Leader: "l", ID: "a"}
	for name, c := range map[string]struct {
		mode string
		then goosefs.Cluster
		want string
	}{
		"the same journal":     {"ReadWriteMany", first, ""},
		"no leader":            {"ReadWriteMany", goosefs.Cluster{ID: "b"}, ""},
		"a recovery":           {"ReadWriteMany", goosefs.Cluster{Leader: "l", ID: "a", Recovered: time.Unix(0, 0)}, "recovered from one master at 1970-01-01T00:00:00Z"},
		"a new cluster":        {"ReadWriteMany", goosefs.Cluster{Leader: "l", ID: "b"}, "began anew"},
		"nothing was to write": {"ReadOnlyMany", goosefs.Cluster{Leader: "l", ID: "b"}, ""},
	} {
		b := newBench(t)
		var cluster plan.Cluster
		cluster.Dataset.AccessModes = []string{c.mode}
		for _, state := range []goosefs.Cluster{first, c.then, c.then} {
			if err := b.noteHistory(t.Context(), &leftMasters{state: state}, cluster, b.runtime); err != nil {
				t.Fatal(err)
			}
		}
		if got := lossOf(b.runtime); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q", name, got)
		}
	}
}
