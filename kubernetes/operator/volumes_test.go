package operator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	goosefs "goosefs/internal/client"
	"goosefs/internal/manifest"
	"goosefs/internal/wire"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

func TestVolumes(t *testing.T) {
	i := newInstallation(t)
	t.Run("Grants", func(t *testing.T) { grants(t, i) }) // it has the operator's namespace for itself
	for name, test := range map[string]func(*testing.T, *installation){
		"Reports": reportsToUsers, "Sidecar": sidecarOfAJob, "NoSidecar": noSidecar, "Backup": backupRuns, "Restore": restoreAtFirstStart,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, i)
		})
	}
}

// hears fails unless so many events since the last call have some words.
func (n *tenant) hears(count int, words string) {
	n.t.Helper()
	for n.heard = ""; len(n.events.Events) > 0; {
		n.heard += <-n.events.Events + "\n"
	}
	if strings.Count(n.heard, words) != count {
		n.t.Fatalf("want %d events with %q:\n%s", count, words, n.heard)
	}
}

// A pod is granted only the runtime that has accepted its own volume, with the options and keys that this has now.
func grants(t *testing.T, i *installation) {
	n, ctx := i.tenant(t), t.Context()
	n.Client = i.operator // finalizers keep their objects
	volume := func(name, options string) {
		i.Apply(t, fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany], mountOptions: [%s],
  claimRef: {name: %[1]s, namespace: %[3]s}, csi: {driver: csi.goosefs.io, volumeHandle: lake, volumeAttributes: {bucketName: lake}, nodePublishSecretRef: {name: keys, namespace: %[3]s}}}}`, name, options, n.namespace))
	}
	keys := func(fields string) {
		n.write(`{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {key_id: id, ` + fields + `}}`)
	}
	system := func(text string) {
		i.Apply(t, strings.Replace(text, "metadata: {", "metadata: {namespace: goosefs-system, ", 1))
	}
	current := func(kind string) *unstructured.Unstructured {
		v, u := volumeNamed("lake"), object(kind)
		n.has(v)
		n.must(n.admin.Get(ctx, n.datasetOf(v), u))
		return u
	}
	granted := func(volume, pod string) string {
		t.Helper()
		_, err := n.buckets.Reconcile(ctx, ctrl.Request{NamespacedName: client.ObjectKey{Name: volume}})
		driver, user := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "goosefs-system", Name: pod}}, &corev1.Pod{ObjectMeta: n.at(pod)}
		if n.must(err); !n.has(driver) || !n.has(user) {
			t.Fatal("no pod")
		}
		key := manifest.VolumeGrantKey(volume)
		return manifest.VolumeGranted(fmt.Sprintf("%s=%q\n", key, driver.Annotations[key]), volume, string(user.UID))
	}
	accepted := func(why string) string {
		t.Helper()
		if got := granted("lake", "lake"); got != "" {
			t.Fatalf("%s, the pod gets %s before the masters have it", why, got)
		}
		runtime := current("GooseFSRuntime")
		n.must(n.accept(ctx, runtime, runtime.GetAnnotations()[wantedNote], true))
		if got := granted("lake", "lake"); got != runtime.GetName() {
			t.Fatalf("%s, the pod gets %q", why, got)
		}
		return runtime.GetName()
	}
	keys("access_key: first")
	for _, name := range []string{"lake", "copy"} {
		volume(name, "")
		node := n.job(name, "persistentVolumeClaim: {claimName: "+name+"}")
		system(`{apiVersion: v1, kind: Pod, metadata: {name: ` + name + `, labels: {app: goosefs-csi}}, spec: {nodeName: ` + node + `, containers: [{name: c, image: c}]}}`)
	}
	first := accepted("at first")
	if got := granted("copy", "copy"); got != "" {
		t.Errorf("a volume with the same handle gets %s", got)
	}
	n.hears(2, "another volumeHandle") // the volume and its pod
	i.Apply(t, `{apiVersion: v1, kind: PersistentVolume, metadata: {name: other}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadOnlyMany],
  csi: {driver: csi.goosefs.io, volumeHandle: lake, volumeAttributes: {bucketName: other}}}}`)
	granted("other", "copy")
	n.hears(1, "SharedHandle")

	keys("access_key: second")
	accepted("with other keys")
	volume("lake", "uid=1")
	if accepted("with another owner") != first {
		t.Error("an edit that no mount is in the way of has cost the cache")
	}
	volume("lake", "uid=1, regoin=north")
	if got := granted("lake", "lake"); got != "" {
		t.Errorf("a refused edit gets %s", got)
	}

	sum, _, _ := unstructured.NestedString(current("GooseFSRuntime").Object, "spec", "fuse", "annotations", mountNote)
	system(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: mount, annotations: {%s: "%s"}, labels: {app: goosefs, release: %s, %s: goosefs-operator},
  ownerReferences: [{apiVersion: apps/v1, kind: DaemonSet, name: %[3]s-fuse, uid: x, controller: true}]}, spec: {containers: [{name: c, image: c}]}}`, mountNote, sum, first, plan.ManagedBy))
	volume("lake", "uid=1, size=1G")
	if accepted("with another size") != first {
		t.Error("an edit that mounts can follow has cost the cache")
	}
	old := current("GooseFSRuntime")
	n.must(n.patchExactly(ctx, old, func() { old.SetFinalizers([]string{finalizer}) })) // as while changes are pending
	volume("lake", "uid=2")
	if accepted("with another owner than the mount has") == first {
		t.Error("the pod gets the mount with the old owner")
	}

	// The old runtime, which is being deleted, still gets keys: also after the volume's deletion, and a further one.
	n.must(errors.Join(n.admin.Delete(ctx, volumeNamed("lake")), n.admin.Delete(ctx, &corev1.Pod{ObjectMeta: n.at("copy")})))
	keys("access_key: third, session_token: token")
	granted("lake", "lake")
	dataset := object("Dataset")
	n.must(n.admin.Get(ctx, client.ObjectKeyFromObject(old), dataset))
	c, err := n.clusters.read(ctx, old, dataset)
	if n.must(err); c.Dataset.Mounts[0].Options["aws.secretKey"] != "third" || c.Dataset.Mounts[0].Options["aws.sessionToken"] != "token" {
		t.Errorf("the runtime with pending changes has %v", c.Dataset.Mounts[0].Options)
	}
}

// Pods and claims hear of their runtime and of their node, and that the trouble is over.
func reportsToUsers(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("replicas: 1, fuse: {nodeSelector: {disk: fast}}")
	n.runs()
	node := n.job("job", "persistentVolumeClaim: {claimName: d}")
	serving := plan.Seen{Masters: plan.Count{Desired: 1, Ready: 1}, Workers: plan.Count{Desired: 1, Ready: 1}, Mounted: true, Facts: &plan.Facts{}}
	round := func(seen plan.Seen, count int, words string) {
		t.Helper()
		n.must(n.writeStatuses(t.Context(), n.get("GooseFSRuntime"), n.get("Dataset"), n.cluster().Dataset, seen))
		_, err := n.reports.Reconcile(t.Context(), ctrl.Request{NamespacedName: n.key()})
		n.must(err)
		n.hears(count, words)
	}
	round(serving, 2, "Normal Serving") // the volume and the claim
	refusing := serving
	refusing.NotStored = "grant s3:PutObject"
	round(refusing, 3, "Warning NotStored")
	round(refusing, 0, "\n")
	round(serving, 3, "Normal Serving")
	round(refusing, 3, "Warning NotStored")

	examine := func(words string) {
		t.Helper()
		all, err := n.usersOf(t.Context(), n.get("GooseFSRuntime"))
		n.must(err)
		found, err := n.reports.examine(t.Context(), n.get("GooseFSRuntime"), all.pods[0], map[string]notice{})
		if n.must(err); !strings.Contains(found.text, words) || words == "" && found.text != "" {
			t.Fatalf("want %q, got %q", words, found.text)
		}
	}
	examine("has no driver")
	i.Apply(t, `{apiVersion: v1, kind: Pod, metadata: {name: `+node+`, namespace: goosefs-system, labels: {app: goosefs-csi}}, spec: {nodeName: `+node+`, containers: [{name: c, image: c}]}}`)
	examine("spec.fuse.nodeSelector")
	i.Must(t, "label", "node", node, "disk=fast")
	examine("")
	mount := plan.SamplePod(n.mounts())
	mount.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "DaemonSet", Name: "d-fuse", UID: "x", Controller: new(true)}}
	mount.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchFields: []corev1.NodeSelectorRequirement{{Key: "metadata.name", Operator: "In", Values: []string{node}}},
	}}}}}
	n.must(n.admin.Create(t.Context(), mount))
	mount.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: "False", Reason: corev1.PodReasonUnschedulable, Message: "Too many pods"}}
	n.must(n.admin.Status().Update(t.Context(), mount))
	examine("Too many pods")
}

// refusingStore is the masters of a source that takes writes or not.
type refusingStore struct {
	refusal string
	left    goosefs.MountBacklog
	checks  int
	retries int
	lost    wire.DroppedFiles
}

func (s *refusingStore) Dropped(context.Context, wire.DroppedQuery) (wire.DroppedFiles, error) {
	return s.lost, nil
}

func (s *refusingStore) CheckWrites(context.Context, string) (string, error) {
	s.checks++
	return s.refusal, nil
}

func (s *refusingStore) Backlog(context.Context, string, int) (goosefs.Backlog, error) {
	return goosefs.Backlog{Mounts: []goosefs.MountBacklog{s.left}}, nil
}

func (s *refusingStore) RetryRefused(context.Context, string) (int64, error) {
	s.retries++
	return 1, nil
}

// Refused changes are retried once for each thing that has changed, and not in every round.
func TestCheckStored(t *testing.T) {
	var s refusingStore
	var r retries
	parked := goosefs.MountBacklog{Changes: 1, Parked: 1, Reason: "denied"}
	for n, step := range []struct {
		keys    byte
		refusal string
		left    goosefs.MountBacklog
		says    string
		retries int
	}{
		{1, "", goosefs.MountBacklog{Changes: 1, Failing: 1, Reason: "a blip"}, "", 0},
		{1, "", goosefs.MountBacklog{Changes: 1, Failing: 1, Reason: "down", Oldest: 2 * failingFor}, "have not reached the source: down", 0},
		{1, "grant it", goosefs.MountBacklog{}, "refuses writes, so they fail: grant it", 0},
		{1, "grant it", parked, "grant it", 0},
		{2, "grant it", parked, "have not reached", 1},
		{2, "", parked, "denied", 2},
		{2, "", parked, "denied", 2},
	} {
		s.refusal, s.left = step.refusal, step.left
		if why := checkStored(t.Context(), &s, &r, [32]byte{step.keys}); !strings.Contains(why, step.says) || (why == "") != (step.says == "") || s.retries != step.retries {
			t.Errorf("step %d: %q after %d retries", n, why, s.retries)
		}
	}
	if s.checks != 6 {
		t.Errorf("%d tests of the source: the last round needs none", s.checks)
	}
	s = refusingStore{lost: wire.DroppedFiles{{Path: "/result"}}}
	if why := checkStored(t.Context(), &s, &r, r.keys); !strings.Contains(why, `"/result"`) {
		t.Errorf("of a dropped write it says %q", why)
	}
}

// A runtime that is being deleted takes corrected keys, and no other edit.
func TestUpdateMounts(t *testing.T) {
	e := newEditor(t, 1, mountOf("/a", "s3://a/", secretOption("aws.secretKey", "one"))+", "+mountOf("/b", "s3://b/", secretOption("aws.secretKey", "one")))
	e.edit(mountOf("/a", "s3://a/", secretOption("aws.secretKey", "two")) + ", " + mountOf("/b", "s3://other/", secretOption("aws.secretKey", "two")) + ", " + mountOf("/c", "s3://c/"))
	for _, want := range []string{"update /a", ""} {
		e.expect("the keys", e.report(e.updateMounts(t.Context(), &e.masters, &e.told, e.cluster, e.runtime)), want)
	}
}
