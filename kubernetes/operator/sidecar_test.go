package operator

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	jsonpatch "github.com/evanphx/json-patch/v5"
	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
	"sigs.k8s.io/yaml"
)

// inject returns a labelled pod as the webhook leaves it, and the webhook's answer.
func (n *tenant) inject(name, spec, volume string) (*corev1.Pod, admission.Response) {
	n.t.Helper()
	var r admission.Request
	var err error
	r.Namespace = n.namespace
	r.Object.Raw, err = yaml.YAMLToJSON(fmt.Appendf(nil, `{metadata: {name: %s, namespace: %s, labels: {serverless.fluid.io/inject: "true"}}, spec: {%s nodeName: node,
  initContainers: [{name: first, image: c}], containers: [{name: c, image: c, volumeMounts: [{name: v, mountPath: /data}]}], volumes: [{name: other, emptyDir: {}}, {name: v, %s}]}}`, name, n.namespace, spec, volume))
	n.must(err)
	answer := n.injects.Handle(n.t.Context(), r)
	text, err := json.Marshal(answer.Patches)
	n.must(err)
	patch, err := jsonpatch.DecodePatch(text)
	n.must(err)
	text, err = patch.Apply(r.Object.Raw)
	n.must(err)
	pod := &corev1.Pod{}
	n.must(json.Unmarshal(text, pod))
	return pod, answer
}

// supplied runs a round for a pod, and returns the Secret of its sidecar, or nil.
func (n *tenant) supplied(pod *corev1.Pod) *corev1.Secret {
	n.t.Helper()
	_, err := n.sidecars.Reconcile(n.t.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(pod)})
	n.must(err)
	for _, v := range pod.Spec.Volumes {
		if v.Secret != nil {
			if secret := (&corev1.Secret{ObjectMeta: n.at(v.Secret.SecretName)}); n.has(secret) {
				return secret
			}
		}
	}
	return nil
}

// A pod that is made together with its Dataset gets a sidecar, which gets its certificate when the dataset serves, and only if it is privileged.
func sidecarOfAJob(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.dataset(`accessModes: [ReadWriteMany], mounts: [{name: data, mountPoint: "s3://lake/"}]`)
	const claim = "persistentVolumeClaim: {claimName: d}"
	job, _ := n.inject("job", "restartPolicy: Never, securityContext: {fsGroup: 7},", claim)
	server, _ := n.inject("server", "", claim)
	reader, _ := n.inject("reader", "restartPolicy: Never,", "csi: {driver: csi.goosefs.io, volumeAttributes: {dataset: d, snapshot: v1}}")
	forged, _ := n.inject("forged", "", claim)
	forged.Spec.InitContainers[0].SecurityContext, forged.Spec.InitContainers[0].VolumeMounts = nil, nil
	copied := job.DeepCopy()
	copied.Name = "copied"
	for _, pod := range []*corev1.Pod{job, server, reader, forged, copied} {
		n.must(n.admin.Create(t.Context(), pod))
	}
	if got := job.Spec.InitContainers; len(got) != 2 || got[0].RestartPolicy == nil || got[1].Name != "first" {
		t.Fatalf("the init containers are %v", got)
	}
	n.runtime("replicas: 1")
	n.runs()
	volume := volumeNamed(n.claim("d").Spec.VolumeName)
	n.has(volume)
	volume.Spec.ClaimRef.UID = n.claim("d").UID
	n.must(n.admin.Update(t.Context(), volume))
	if n.supplied(job) != nil {
		t.Error("the sidecar starts before the masters have the source")
	}
	n.setStatus(map[string]any{"phase": "Bound"})
	for pod, want := range map[*corev1.Pod]string{
		job: `"options":["rw","allow_other","writer_group=7","await_source"]`, server: `"options":["rw","allow_other"]`, reader: `/v1","options":["rw","allow_other","ro"]`,
	} {
		secret := n.supplied(pod)
		if got := string(secret.Data["mount.json"]); !strings.Contains(got, want) || strings.Contains(got, "CACHE_THROUGH") != (pod == job) || len(secret.Data["tls.key"]) == 0 || secret.Data["ca.key"] != nil {
			t.Errorf("the sidecar of %s has %s, and %d files", pod.Name, got, len(secret.Data))
		}
	}
	if n.supplied(forged) != nil {
		t.Error("a pod without privileges gets the certificate")
	}
	n.supplied(copied)
	n.hears(1, "is another pod's")
	if all, err := n.nodes.mountNodes(t.Context(), n.get("GooseFSRuntime")); err != nil || len(all.Used) > 0 {
		t.Errorf("sidecars ask for mounts on %v: %v", all.Used, err)
	}
}

// Where a volume gets no sidecar, the pod is left as it is, and its maker hears why.
func noSidecar(t *testing.T, i *installation) {
	n := i.tenant(t)
	i.Apply(t, fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: foreign}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadOnlyMany],
  claimRef: {name: foreign, namespace: %s}, csi: {driver: csi.goosefs.io, volumeHandle: x, volumeAttributes: {namespace: other, dataset: d}}}}`, n.namespace))
	for _, name := range []string{"foreign", "disk"} {
		n.write(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: ` + name + `}, spec: {accessModes: [ReadOnlyMany], resources: {requests: {storage: 1Gi}}}}`)
	}
	for _, c := range []struct {
		spec, claim, says string
		allowed           bool
	}{{"", "disk", "", true}, {"", "foreign", "another namespace", true}, {"hostUsers: false,", "d", "hostUsers", true}, {"", "missing", "has no volume yet", false}} {
		_, answer := n.inject("pod", c.spec, "persistentVolumeClaim: {claimName: "+c.claim+"}")
		if said := fmt.Sprint(answer.Warnings, answer.Result); answer.Allowed != c.allowed || len(answer.Patches) > 0 || !strings.Contains(said, c.says) {
			t.Errorf("%+v: %s, %v", c, said, answer.Patches)
		}
	}
}
