package operator

import (
	"encoding/json"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

// The patch adds one preference, also to a pod with fields of a later Kubernetes.
func TestWebhookPatchesItsOwnField(t *testing.T) {
	volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "ns.d"}}
	volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: "csi.goosefs.io", VolumeAttributes: map[string]string{"namespace": "ns", "dataset": "d"}}
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: at("d"), Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "ns.d"}}
	hook := prefers{&Operator{Client: fake.NewClientBuilder().WithObjects(volume, claim).Build()}}
	const preferred = "preferredDuringSchedulingIgnoredDuringExecution"
	const term = `{"weight":50,"preference":{"matchExpressions":[{"key":"cache.goosefs.io/ns.d","operator":"Exists"}]}}`
	for affinity, want := range map[string]string{
		`null`:                           `add /spec/affinity {"nodeAffinity":{"` + preferred + `":[` + term + `]}}`,
		`{"later": 1}`:                   `add /spec/affinity/nodeAffinity {"` + preferred + `":[` + term + `]}`,
		`{"nodeAffinity": {"later": 1}}`: `add /spec/affinity/nodeAffinity/` + preferred + ` [` + term + `]`,
		`{"nodeAffinity": {"` + preferred + `": [{"weight": 1, "later": 1}]}}`: `add /spec/affinity/nodeAffinity/` + preferred + `/- ` + term,
		`{"nodeAffinity": {"` + preferred + `": [` + term + `]}}`:              ``,
	} {
		var r admission.Request
		r.Namespace = "ns"
		r.Object.Raw = []byte(`{"spec": {"later": 1, "containers": [{"name": "c", "later": 1}], "affinity": ` + affinity +
			`, "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "d"}}]}}`)
		answer := hook.Handle(t.Context(), r)
		var got []string
		for _, p := range answer.Patches {
			value, _ := json.Marshal(p.Value)
			got = append(got, p.Operation, p.Path, string(value))
		}
		if !answer.Allowed || strings.Join(got, " ") != want {
			t.Errorf("%s: allowed: %t, with %s", affinity, answer.Allowed, got)
		}
	}
}
