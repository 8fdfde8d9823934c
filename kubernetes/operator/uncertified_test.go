package operator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// beginEarlier gives the runtime its objects, and the record of an operator that has issued no certificates.
func (b *bench) beginEarlier() {
	b.storeAppliedSets()
	b.round()
	_, record, err := b.findRecord(b.t.Context(), b.runtime)
	b.must(err)
	record.TLS = ""
	_, err = b.keepRecord(b.t.Context(), b.runtime, record)
	b.must(err)
}

// runUncertified adds a pod as an earlier operator made it for a runtime without TLS.
func (b *bench) runUncertified(role, name, node string) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: at(name), Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Image: "earlier"}}}}
	pod.Labels = map[string]string{"app": "goosefs", "release": "d", plan.ManagedBy: owner}
	set := setOf(b.runtime, "-"+role)
	b.load(set)
	pod.OwnerReferences = []metav1.OwnerReference{{Name: set.Name, UID: set.UID, Controller: new(true)}}
	b.must(b.Create(b.t.Context(), pod))
	return pod
}

func (b *bench) runJob(name, node, volume string) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: at(name), Spec: corev1.PodSpec{NodeName: node, Volumes: []corev1.Volume{
		{Name: volume, VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "d"}}},
		{Name: volume + "-config", VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: volume}}},
	}, InitContainers: []corev1.Container{{Name: volume, SecurityContext: &corev1.SecurityContext{Privileged: new(true)}}}}}
	b.must(b.Create(b.t.Context(), pod))
	return pod
}

// linger lets the unused mounts have waited long enough.
func (b *bench) linger() {
	b.round()
	stored, _ := b.idle.Load(b.runtime.GetUID())
	idle, _ := stored.(demand.Idle)
	for node := range idle {
		idle[node] = time.Now().Add(-demand.Linger)
	}
}

func (b *bench) wantOwnCalls(mode string) {
	b.t.Helper()
	kept := b.Options.RecordSecret(b.runtime)
	if b.load(kept); string(kept.Data[modeKey]) != mode {
		b.t.Errorf("the operator calls with the mode %s, want %s", kept.Data[modeKey], mode)
	}
}

func (b *bench) wantMasterKept(want bool) {
	b.t.Helper()
	set := &appsv1.StatefulSet{ObjectMeta: at("d-master")}
	b.load(set)
	rolling := set.Spec.UpdateStrategy.RollingUpdate
	if got := rolling != nil && rolling.Partition != nil && *rolling.Partition > 0; got != want {
		b.t.Errorf("the master's pod is kept: %t", got)
	}
}

// The cluster stays open while a job depends on a pod without a certificate, and closes for good after the last one.
func TestEarlierRuntimeGetsCertificates(t *testing.T) {
	b := newBench(t)
	b.beginEarlier()
	end := func(pods ...client.Object) {
		for _, pod := range pods {
			b.must(b.deleteExactly(t.Context(), pod))
		}
	}
	master, worker := b.runUncertified("master", "d-master-0", "n1"), b.runUncertified("worker", "d-worker-0", "n1")
	b.runUncertified("fuse", "d-fuse-1", "n1")
	b.runUncertified("fuse", "d-fuse-2", "n2")
	job, withSidecar := b.runJob("job", "n1", "data"), b.runJob("other", "n2", "goosefs-sidecar-a")
	secret := &corev1.Secret{ObjectMeta: at("goosefs-sidecar-a")}
	secret.OwnerReferences = []metav1.OwnerReference{{UID: withSidecar.UID, Controller: new(true)}}
	b.must(b.Create(t.Context(), secret))

	b.wantTLS("OPTIONAL")
	b.wantOwnCalls("OPTIONAL")
	workers := setOf(b.runtime, "-worker")
	if b.load(workers); !slices.Contains(workers.Spec.Template.Spec.Containers[0].Env, corev1.EnvVar{Name: "GOOSEFS_TLS_MODE", Value: "OPTIONAL"}) {
		t.Errorf("new workers have %v", workers.Spec.Template.Spec.Containers[0].Env)
	}
	if len(b.deleted) > 0 {
		t.Errorf("deleted at once: %v", b.deleted)
	}
	b.linger()
	if b.round(); len(b.deleted) != 1 || !strings.HasSuffix(b.deleted[0], "d-fuse-2") {
		t.Errorf("deleted %v, want the unused mount", b.deleted)
	}
	end(job, worker)
	b.linger()
	b.round()

	if _, err := (sidecars{b.Operator}).supply(t.Context(), withSidecar, withSidecar.Spec.Volumes[0], secret.Name); err != nil {
		t.Fatal(err)
	}
	b.wantTLS("OPTIONAL")
	b.wantMasterKept(true)
	later := b.runJob("later", "n1", "data")
	end(withSidecar)
	b.wantTLS("OPTIONAL")
	b.wantMasterKept(true)

	end(later)
	b.wantTLS("REQUIRED")
	b.wantMasterKept(false)
	b.wantOwnCalls("OPTIONAL")
	end(master)
	b.runUncertified("fuse", "d-fuse-3", "n3")
	b.wantTLS("REQUIRED")
	b.wantOwnCalls("REQUIRED")
}

// Masters whose journal outlasts a pod are replaced at once.
func TestSeveralMastersGetCertificates(t *testing.T) {
	b := newBench(t)
	b.load(b.runtime)
	b.must(unstructured.SetNestedField(b.runtime.Object, int64(3), "spec", "master", "replicas"))
	b.must(unstructured.SetNestedField(b.runtime.Object, "OFF", "spec", "properties", "goosefs.security.tls.mode"))
	b.must(b.Update(t.Context(), b.runtime))
	b.beginEarlier()
	master := b.runUncertified("master", "d-master-0", "n1")
	b.runJob("job", "n1", "data")
	b.wantTLS("OPTIONAL")
	b.wantMasterKept(false)
	b.must(b.deleteExactly(t.Context(), master))
	b.wantTLS("REQUIRED")
}
