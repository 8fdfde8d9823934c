package operator

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

// The patch adds one preference, also to a pod with fields of a later Kubernetes.
func TestWebhookPatchesItsOwnField(t *testing.T) {
	volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "ns.d"}}
	volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: "csi.goosefs.io", VolumeAttributes: map[string]string{"namespace": "ns", "dataset": "d"}}
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: at("d"), Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "ns.d"}}
	hook := (&Operator{Client: fake.NewClientBuilder().WithObjects(volume, claim).Build()}).connect().prefers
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

func TestWebhookWarnsWritersWithoutGroup(t *testing.T) {
	const user = `"securityContext": {"runAsUser": 1234},`
	for name, c := range map[string]struct {
		pod, container, mount string
		mode                  corev1.PersistentVolumeAccessMode
		owner                 int64
		dryRun, warned        bool
	}{
		"root":                     {},
		"a user":                   {pod: user, warned: true},
		"a dry run":                {pod: user, dryRun: true, warned: true},
		"the user of a container":  {container: user, warned: true},
		"the user of an image":     {pod: `"securityContext": {"runAsNonRoot": true},`, warned: true},
		"a container that is root": {pod: user, container: `"securityContext": {"runAsUser": 0},`},
		"a group":                  {pod: `"securityContext": {"runAsUser": 1234, "fsGroup": 2000},`},
		"a reader":                 {pod: user, mount: `"readOnly": true,`},
		"a read-only dataset":      {pod: user, mode: corev1.ReadOnlyMany},
		"the owner":                {pod: user, owner: 1234},
		"another than the owner":   {pod: user, owner: 99, warned: true},
	} {
		volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "ns.d"}}
		volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: "csi.goosefs.io", VolumeAttributes: map[string]string{"namespace": "ns", "dataset": "d"}}
		b := newBench(t, volume, &corev1.PersistentVolumeClaim{ObjectMeta: at("d"), Spec: corev1.PersistentVolumeClaimSpec{
			VolumeName: "ns.d", AccessModes: []corev1.PersistentVolumeAccessMode{cmp.Or(c.mode, corev1.ReadWriteMany)},
		}})
		if c.owner != 0 {
			b.dataset.Object["spec"].(map[string]any)["owner"] = map[string]any{"uid": c.owner, "gid": c.owner}
			if err := b.Update(t.Context(), b.dataset); err != nil {
				t.Fatal(err)
			}
		}
		events := record.NewFakeRecorder(1)
		b.events.recorder = events
		var r admission.Request
		r.Namespace, r.DryRun = "ns", &c.dryRun
		r.Object.Raw = []byte(`{"metadata": {"name": "p"}, "spec": {` + c.pod + `"containers": [{` + c.container + `"volumeMounts": [{` + c.mount +
			`"name": "v"}]}], "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "d"}}]}}`)
		answer := b.prefers.Handle(t.Context(), r)
		warned := strings.Contains(strings.Join(answer.Warnings, ""), "set spec.securityContext.fsGroup")
		if !answer.Allowed || warned != c.warned || (len(events.Events) > 0) != (c.warned && !c.dryRun) {
			t.Errorf("%s: allowed: %t, with %q and %d events", name, answer.Allowed, answer.Warnings, len(events.Events))
		}
	}
}
