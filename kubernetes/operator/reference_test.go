package operator

import (
	"fmt"
	"strings"
	"testing"

	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

func (n *tenant) setStatus(status map[string]any) {
	dataset := n.get("Dataset")
	dataset.Object["status"] = status
	n.must(n.admin.Status().Update(n.t.Context(), dataset))
}

func (n *tenant) key() client.ObjectKey {
	return client.ObjectKey{Namespace: n.namespace, Name: n.name}
}

func (n *tenant) share(namespaces string) {
	n.must(n.annotate(n.t.Context(), n.get("Dataset"), plan.SharedWith, namespaces))
}

func (n *tenant) refer(owner *tenant, folder string) {
	n.dataset(fmt.Sprintf(`mounts: [{name: ref, mountPoint: "dataset://%s%s"}]`, owner.key(), folder))
}

// sharing returns a ready Dataset, and another namespace whose reference to it is served.
func sharing(t *testing.T, i *installation) (owner, reader *tenant) {
	owner, reader = i.tenant(t), i.tenant(t)
	owner.runtime("replicas: 1")
	owner.setStatus(map[string]any{"phase": "Bound", "conditions": []any{map[string]any{"type": "Ready", "status": "True"}}})
	owner.share("other, " + reader.namespace)
	reader.refer(owner, "")
	reader.expectReference("Bound", "Serving", true)
	return owner, reader
}

func (n *tenant) referenceVolume() *corev1.PersistentVolume {
	return volumeNamed(plan.ReferenceVolumeName(n.key()))
}

// expectReference runs a round, and checks the status and whether a new pod could use the claim.
func (n *tenant) expectReference(phase, words string, usable bool) {
	n.t.Helper()
	_, err := n.reconcile()
	n.must(err)
	dataset, volume, claim := n.get("Dataset"), n.referenceVolume(), &corev1.PersistentVolumeClaim{ObjectMeta: n.at(n.name)}
	hasVolume := n.has(volume) && isReferenceVolume(volume)
	hasClaim := n.has(claim) && claim.DeletionTimestamp.IsZero() && claim.Spec.VolumeName == volume.Name
	if status := fmt.Sprint(dataset.Object["status"]); phaseOf(dataset) != phase || !strings.Contains(status, words) || hasVolume != usable || hasClaim != usable {
		n.t.Fatalf("want %s and %q; the status is %s; volume: %t, claim: %t", phase, words, status, hasVolume, hasClaim)
	}
}

func referenceFollowsOwner(t *testing.T, i *installation) {
	owner, reader := sharing(t, i)
	volume := reader.referenceVolume()
	reader.has(volume)
	if about := volume.Spec.CSI.VolumeAttributes; about["namespace"] != owner.namespace || about["dataset"] != "d" || fmt.Sprint(volume.Spec.MountOptions) != "[ro]" {
		t.Fatalf("the volume is %+v", volume.Spec)
	}
	want := fmt.Sprint([]ctrl.Request{{NamespacedName: reader.key()}})
	if a, b := referrersOf(i.operator)(t.Context(), owner.get("Dataset")), referrerOfVolume(t.Context(), volume); fmt.Sprint(a) != want || fmt.Sprint(b) != want {
		t.Errorf("the owner starts rounds for %v, and the volume for %v", a, b)
	}
	owner.setStatus(map[string]any{"phase": "Failed"})
	reader.expectReference("Failed", "OwnerNotReady", true)
	reader.untouched(volume)

	owner.share(reader.namespace + "0")
	reader.expectReference("NotBound", "NotShared", false)
	owner.share("*")
	reader.expectReference("Failed", "OwnerNotReady", true)
	owner.must(owner.admin.Delete(t.Context(), owner.get("GooseFSRuntime")))
	reader.expectReference("NotBound", "has no GooseFSRuntime", false)
	owner.runtime("replicas: 1")
	reader.expectReference("Failed", "OwnerNotReady", true)
	owner.must(owner.admin.Delete(t.Context(), owner.get("Dataset")))
	reader.expectReference("NotBound", "there is no Dataset d", false)
}

// A pod holds the claim, whose marks the tenant has removed.
func referenceRevokedInUse(t *testing.T, i *installation) {
	owner, reader := sharing(t, i)
	claim := reader.claim("d")
	claim.Finalizers, claim.OwnerReferences, claim.Labels = []string{"test/in-use"}, nil, nil
	reader.must(reader.admin.Update(t.Context(), claim))
	volume := reader.referenceVolume()
	reader.has(volume)
	volume.Finalizers = []string{"test/bound"}
	reader.must(reader.admin.Update(t.Context(), volume))
	expect := func(words string) {
		t.Helper()
		_, err := reader.reconcile()
		reader.must(err)
		if status := fmt.Sprint(reader.get("Dataset").Object["status"]); !strings.Contains(status, words) || reader.claim("d").DeletionTimestamp.IsZero() {
			t.Fatalf("want %q, and a deleted claim; the status is %s", words, status)
		}
	}
	reader.Client = i.operator // the tenant's client would finish the deletion
	owner.share("nobody")
	expect("NotShared")
	expect("keep it until they end")
	owner.share("*")
	expect("delete the pods that use it")
	for _, o := range []client.Object{claim, volume} {
		reader.has(o)
		o.SetFinalizers(nil)
		reader.must(reader.admin.Update(t.Context(), o))
	}
	reader.expectReference("Bound", "Serving", true)
}

func referenceEdited(t *testing.T, i *installation) {
	owner, reader := sharing(t, i)
	reader.refer(owner, "/data/docs")
	reader.expectReference("NotBound", "Replacing", false)
	reader.expectReference("Bound", "/data/docs", true)
	if volume := reader.referenceVolume(); !reader.has(volume) || volume.Spec.CSI.VolumeAttributes["path"] != "/data/docs" {
		t.Errorf("the volume is %+v", volume.Spec)
	}
	mount := fmt.Sprintf(`{name: ref, mountPoint: "dataset://%s"}`, owner.key())
	for spec, words := range map[string]string{
		"mounts: [" + mount + "], accessModes: [ReadWriteMany]":                     "can only be read",
		"mounts: [" + mount + `, {name: b, mountPoint: "s3://b/"}]`:                 "must be the only one",
		`mounts: [{name: ref, mountPoint: "dataset://alone"}]`:                      "write dataset://NAMESPACE/NAME",
		`mounts: [{name: ref, mountPoint: "dataset://` + reader.namespace + `/d"}]`: "is a reference itself",
	} {
		reader.dataset(spec)
		reader.expectReference("NotBound", words, false)
		reader.refer(owner, "")
		reader.expectReference("Bound", "Serving", true)
	}
	reader.dataset(`mounts: [{name: b, mountPoint: "s3://b/"}]`)
	reader.expectReference("NotBound", "map[phase:NotBound]", false)
	reader.refer(owner, "")
	reader.expectReference("Bound", "Serving", true)
	reader.runtime("replicas: 1")
	reader.expectReference("Failed", "delete the GooseFSRuntime d", false)
}

func referenceDeleted(t *testing.T, i *installation) {
	_, reader := sharing(t, i)
	reader.must(reader.admin.Delete(t.Context(), reader.get("Dataset")))
	_, err := reader.reconcile()
	if reader.must(err); reader.has(reader.referenceVolume()) || reader.has(&corev1.PersistentVolumeClaim{ObjectMeta: reader.at("d")}) {
		t.Error("the volume or the claim stays")
	}
}

func referenceWithTakenName(t *testing.T, i *installation) {
	owner, _ := sharing(t, i)
	n := i.tenant(t)
	claim := n.write(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: d}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`)
	n.refer(owner, "")
	n.expectReference("NotBound", "NotShared", false)
	owner.share("*")
	n.expectReference("NotBound", "PersistentVolumeClaim d exists", false)
	volume := n.write(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: ` + n.referenceVolume().Name + `},
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /mnt/mine}}}`)
	n.expectReference("NotBound", ".reference exists", false)
	owner.share("nobody")
	n.expectReference("NotBound", "NotShared", false)
	n.untouched(claim, volume)
}

func referenceIsMadeReadOnly(t *testing.T, i *installation) {
	owner, served := sharing(t, i)
	early := i.tenant(t) // its claim is not there yet
	early.refer(owner, "")
	for n, want := range map[*tenant]bool{served: true, early: true, owner: false} {
		var r admission.Request
		r.Namespace = n.namespace
		r.Object.Raw = []byte(`{"spec": {"volumes": [{"name": "other"}, {"name": "v", "persistentVolumeClaim": {"claimName": "d"}}]}}`)
		patches := fmt.Sprint(n.prefers.Handle(t.Context(), r).Patches)
		if strings.Contains(patches, "add /spec/volumes/1/persistentVolumeClaim/readOnly true") != want {
			t.Errorf("%s: the patches are %s", n.namespace, patches)
		}
	}
}
