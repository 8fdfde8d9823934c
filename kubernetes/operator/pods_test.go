package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/internal/nodelabel"
	"goosefs/kubernetes/internal/rollout"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

// job makes a node, and a pod there with a volume.
func (n *tenant) job(name, volume string) (node string) {
	node = n.namespace + "-" + name
	n.must(n.admin.Create(n.t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node}}))
	n.write(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s}, spec: {nodeName: %s, containers: [{name: c, image: job}], volumes: [{name: v, %s}]}}`, name, node, volume))
	return node
}

func (n *tenant) mounts() *appsv1.DaemonSet {
	set := &appsv1.DaemonSet{ObjectMeta: n.at("d-fuse")}
	n.has(set)
	return set
}

// A running cluster changes to mounts on demand, and keeps those that are in use.
func changeToOnDemand(t *testing.T, i *installation) {
	n := i.tenant(t)
	key := client.ObjectKey{Namespace: n.namespace, Name: "d"}
	want := map[string]bool{}
	labeled := func() {
		t.Helper()
		if got, err := n.nodes.nodesWith(t.Context(), nodelabel.Mount(key)); fmt.Sprint(got) != fmt.Sprint(want) || err != nil {
			t.Fatalf("the label is on %v, want %v; %v", got, want, err)
		}
	}
	round := func() {
		_, err := n.mountsOnDemand.Reconcile(t.Context(), ctrl.Request{NamespacedName: key})
		n.must(err)
	}
	n.runtime("replicas: 1")
	n.runs()
	want[n.job("claim", "persistentVolumeClaim: {claimName: d}")] = true
	n.job("other", "persistentVolumeClaim: {claimName: other}")
	n.runtime("fuse: {cleanPolicy: Sometimes}")
	n.refused("write OnDemand, OnFuseChanged or OnRuntimeDeleted")
	n.runtime("fuse: {cleanPolicy: OnDemand}")
	n.settle()
	round()
	if labeled(); len(n.mounts().Spec.Template.Spec.NodeSelector) > 0 {
		t.Fatal("the DaemonSet has changed together with the labels")
	}
	if n.runs(); n.mounts().Spec.Template.Spec.NodeSelector[nodelabel.Mount(key)] != "true" {
		t.Fatal("every node has the mount")
	}
	want[n.job("inline", "csi: {driver: csi.goosefs.io, volumeAttributes: {dataset: d}}")] = true
	round()
	labeled()
	n.remove()
	clear(want)
	labeled()
}

// An upgrade restarts a single master within its pod, and so the workers after a wait. An edit replaces pods.
func upgradeKeepsPods(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("replicas: 1")
	n.runs()
	for _, role := range []string{"master", "worker"} {
		pod, template := &corev1.Pod{ObjectMeta: n.at("d-" + role + "-0")}, n.set(role).Spec.Template
		n.has(pod)
		n.must(n.admin.Delete(t.Context(), pod))
		pod.ResourceVersion, pod.Spec.TerminationGracePeriodSeconds = "", template.Spec.TerminationGracePeriodSeconds
		pod.Annotations = map[string]string{rollout.ConfigAnnotation: template.Annotations[rollout.ConfigAnnotation]}
		n.must(n.admin.Create(t.Context(), pod))
		pod.Status.Phase = corev1.PodRunning
		n.must(n.admin.Status().Update(t.Context(), pod))
	}
	kept := func(want string) {
		t.Helper()
		n.runs()
		if got := fmt.Sprint(*n.set("master").Spec.UpdateStrategy.RollingUpdate.Partition, *n.set("worker").Spec.UpdateStrategy.RollingUpdate.Partition); got != want {
			t.Errorf("the partitions are %s, want %s", got, want)
		}
	}
	n.Options.Image = "newer"
	kept("1 1")
	for _, role := range []string{"master", "worker"} {
		set := n.set(role)
		set.Status.ObservedGeneration, set.Status.UpdateRevision = set.Generation, "second"
		n.must(n.admin.Status().Update(t.Context(), set))
	}
	has := func(name, want string) {
		t.Helper()
		kept("1 1")
		pod := &corev1.Pod{ObjectMeta: n.at(name)}
		n.has(pod)
		if got := pod.Spec.Containers[0].Image + " " + pod.Labels[appsv1.ControllerRevisionHashLabelKey]; got != want || pod.Annotations["karpenter.sh/do-not-disrupt"] != "true" {
			t.Errorf("%s has %s and %v", name, got, pod.Annotations)
		}
	}
	has("d-master-0", "newer second")
	has("d-worker-0", "goosefs ")
	n.must(n.annotate(t.Context(), n.get("GooseFSRuntime"), upgradeNote, "now"))
	has("d-worker-0", "newer second")
	n.must(n.annotate(t.Context(), n.get("GooseFSRuntime"), upgradeNote, ""))
	n.runtime("replicas: 1, podMetadata: {labels: {team: ml}}")
	kept("0 0")
}

// The objects behind a volume follow its Secret and its edits, belong to no other volume, and go with it.
func bucketVolume(t *testing.T, i *installation) {
	n := i.tenant(t)
	write := func(name, options string) {
		i.Apply(t, fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadOnlyMany], mountOptions: [%s],
  csi: {driver: csi.goosefs.io, volumeHandle: lake, volumeAttributes: {bucketName: lake}, nodePublishSecretRef: {name: keys, namespace: %s}}}}`, name, options, n.namespace))
	}
	round := func(volume, event string) (made []unstructured.Unstructured) {
		t.Helper()
		_, err := n.buckets.Reconcile(t.Context(), ctrl.Request{NamespacedName: client.ObjectKey{Name: volume}})
		for n.must(err); len(n.events.Events) > 0; {
			n.heard += <-n.events.Events
		}
		if !strings.Contains(n.heard, event) {
			t.Fatalf("no event says %q: %s", event, n.heard)
		}
		for _, name := range []string{"DatasetList", "GooseFSRuntimeList"} {
			list := &unstructured.UnstructuredList{}
			list.SetGroupVersionKind(kind(name))
			n.must(n.admin.List(t.Context(), list, client.InNamespace("goosefs-system")))
			made = append(made, list.Items...)
		}
		return made
	}
	write("lake", "regoin north")
	round("lake", "regoin: there is no such option")
	write("lake", "region north, debug")
	round("lake", "waits for the Secret keys")
	n.write(`{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {password: x}}`)
	round("lake", "no known key")
	var first []unstructured.Unstructured
	for _, key := range []string{"first", "rotated"} {
		n.write(`{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {key_id: id, access_key: "` + key + `\n"}}`)
		first = round("lake", "no effect: debug")
		c, err := n.clusters.read(t.Context(), &first[1], &first[0])
		if n.must(errors.Join(err, c.CheckHostPaths())); c.Writable() || c.Dataset.Mounts[0].Options["aws.secretKey"] != key || c.Pods.Fuse.CleanPolicy != "OnDemand" {
			t.Fatalf("%+v", c)
		}
		objects, err := c.Processes()
		n.must(errors.Join(err, n.applier.tryAll(t.Context(), &first[1], objects...)))
	}
	write("copy", "")
	round("copy", "give the volume another volumeHandle")

	write("lake", "prefix=other")
	round("lake", "")
	if now := round("lake", ""); len(now) != 2 || now[0].GetName() == first[0].GetName() {
		t.Fatalf("after an edit of the prefix there are %v", now)
	}
	n.must(n.admin.Delete(t.Context(), volumeNamed("lake")))
	if round("lake", ""); len(round("lake", "")) > 0 || !n.has(volumeNamed("lake")) {
		t.Fatal("the volume has gone before its objects, or these stay")
	}
	if round("lake", ""); n.has(volumeNamed("lake")) {
		t.Error("the volume stays")
	}
}

func TestWebhookSendsWorkerToItsOwnHome(t *testing.T) {
	home, free, tainted := &corev1.Node{}, &corev1.Node{}, &corev1.Node{}
	home.Name, free.Name, tainted.Name = "home", "free", "tainted"
	home.Labels, tainted.Spec.Taints = map[string]string{"worker.goosefs.io/ns.d": "home"}, []corev1.Taint{{Key: "control", Effect: corev1.TaintEffectNoSchedule}}
	for other, patches := range map[*corev1.Node]int{free: 1, tainted: 2} { // the second one ends the spreading
		b := newBench(t, home.DeepCopy(), other)
		c, err := b.clusters.read(t.Context(), b.runtime, b.dataset)
		objects, planErr := c.Processes()
		if err != nil || planErr != nil {
			t.Fatal(err, planErr)
		}
		template := templateOf(objects, b.runtime, "worker")
		template.Name = "d-worker-2"
		var r admission.Request
		r.Object.Raw, _ = json.Marshal(template)
		if got := b.prefers.Handle(t.Context(), r).Patches; len(got) != patches || got[0].Value != "worker-2.goosefs.io/ns.d" {
			t.Errorf("with the node %s: %v", other.Name, got)
		}
	}
}

type listedWorkers struct {
	workers []goosefs.Worker
	lost    int64
	err     error
}

func (l listedWorkers) Workers(context.Context) ([]goosefs.Worker, error) { return l.workers, nil }

func (l listedWorkers) LostFiles(context.Context, int64) ([]goosefs.LostFile, int64, error) {
	return nil, l.lost, l.err
}

func TestFoldersStayWhileTheyMayHaveTheOnlyCopy(t *testing.T) {
	pods := []corev1.Pod{{Status: corev1.PodStatus{PodIP: "new"}}}
	for name, masters := range map[string]listedWorkers{
		"all is well":            {workers: []goosefs.Worker{{Host: "new", Live: true, Blocks: 1}, {Host: "old", Blocks: 1}}},
		"a death goes unnoticed": {workers: []goosefs.Worker{{Host: "old", Live: true, Blocks: 1}}},
		"a file is lost":         {lost: 1},
		"no answer":              {err: context.DeadlineExceeded},
	} {
		if holdsAll(t.Context(), masters, pods) != (name == "all is well") {
			t.Error(name)
		}
	}
}
