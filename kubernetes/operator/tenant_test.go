package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/internal/apiservertest"
	"goosefs/kubernetes/internal/rollout"
	"goosefs/kubernetes/plan"
	"goosefs/test/memnet"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
	"sigs.k8s.io/yaml"
)

// installation is a real API server, and a client with the operator's rights.
type installation struct {
	*apiservertest.Server
	operator   client.WithWatch
	namespaces atomic.Int32
}

func newInstallation(t *testing.T) *installation {
	s := apiservertest.Start(t, apiservertest.Newest)
	s.Apply(t, `{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: grows}, provisioner: example.org/disk, allowVolumeExpansion: true}`,
		`{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fixed}, provisioner: example.org/disk}`)
	c, err := client.NewWithWatch(s.AsOperator(t), client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return &installation{Server: s, operator: c}
}

// tenant is a namespace with a Dataset and a GooseFSRuntime, whose rounds the test runs. It stands in for the controllers of
// StatefulSets and of garbage, as far as they make and delete pods and claims. No master ever answers.
type tenant struct {
	*reconcilers
	t               *testing.T
	admin           client.Client
	namespace, name string
	events          *record.FakeRecorder
	deleted         bool         // something, in this round
	heard           string       // the events so far
	afterDelete     func() error // what the operator's Delete returns
}

func (i *installation) tenant(t *testing.T) *tenant {
	return i.tenantIn(t, fmt.Sprint("tenant-", i.namespaces.Add(1)), "d")
}

func (i *installation) tenantIn(t *testing.T, namespace, name string) *tenant {
	n := &tenant{t: t, admin: i.Client, namespace: namespace, name: name, events: record.NewFakeRecorder(10000), afterDelete: func() error { return nil }}
	n.must(i.Client.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}))
	c := interceptor.NewClient(i.operator, interceptor.Funcs{Delete: func(ctx context.Context, c client.WithWatch, o client.Object, options ...client.DeleteOption) error {
		if p := new(client.DeleteOptions).ApplyOptions(options).Preconditions; p == nil || p.UID == nil || *p.UID == "" {
			t.Errorf("%s is deleted by its name alone", named(o))
		}
		if err := c.Delete(ctx, o, options...); err != nil {
			return err
		}
		n.collect(o)
		n.deleted = true
		return n.afterDelete()
	}})
	n.reconcilers = (&Operator{Client: c, Fresh: c, Events: n.events, Options: plan.Options{Image: "goosefs", NodeFolder: "/run/goosefs", HostPaths: &[]string{"/mnt", "/dev/shm"}}}).connect()
	n.dataset(`mounts: [{name: data, mountPoint: "https://example.org/data/"}]`)
	return n
}

func (n *tenant) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *tenant) at(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: n.namespace, Name: name}
}

// write applies an object of the namespace.
func (n *tenant) write(text string) *unstructured.Unstructured {
	n.t.Helper()
	u := &unstructured.Unstructured{}
	n.must(yaml.Unmarshal([]byte(text), u))
	u.SetNamespace(n.namespace)
	n.must(n.admin.Patch(n.t.Context(), u, applyPatch{}, client.FieldOwner("user"), client.ForceOwnership))
	return u
}

func (n *tenant) dataset(spec string) {
	n.t.Helper()
	n.write(fmt.Sprintf(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: %q}, spec: {%s}}`, n.name, spec))
}

func (n *tenant) runtime(spec string) {
	n.t.Helper()
	n.write(fmt.Sprintf(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: %q}, spec: {%s}}`, n.name, spec))
}

func (n *tenant) get(kind string) *unstructured.Unstructured {
	n.t.Helper()
	u := object(kind)
	n.must(n.admin.Get(n.t.Context(), client.ObjectKey{Namespace: n.namespace, Name: n.name}, u))
	return u
}

// has reads an object into like, and says whether it exists.
func (n *tenant) has(like client.Object) bool {
	n.t.Helper()
	err := n.admin.Get(n.t.Context(), client.ObjectKeyFromObject(like), like)
	n.must(client.IgnoreNotFound(err))
	return err == nil
}

func (n *tenant) set(role string) *appsv1.StatefulSet {
	n.t.Helper()
	set := &appsv1.StatefulSet{ObjectMeta: n.at(n.name + "-" + role)}
	if !n.has(set) {
		n.t.Fatalf("there is no %s", set.Name)
	}
	return set
}

func (n *tenant) reconcile() (ctrl.Result, error) {
	return n.Reconcile(n.t.Context(), ctrl.Request{NamespacedName: client.ObjectKey{Namespace: n.namespace, Name: n.name}})
}

// settle runs rounds as if the masters served, and returns why the runtime is refused: "" if it is not.
func (n *tenant) settle() (refused string) {
	n.t.Helper()
	for again := true; again; {
		result, err := n.reconcile()
		if n.must(err); result.RequeueAfter == 0 {
			n.t.Fatal("the operator does not look again")
		}
		n.makeMembers()
		again, n.deleted = n.deleted, false // a round that replaces a set tells nothing
	}
	runtime := n.get("GooseFSRuntime")
	conditions, _, _ := unstructured.NestedSlice(runtime.Object, "status", "conditions")
	for _, c := range conditions {
		if c := c.(map[string]any); c["reason"] == "Refused" {
			return c["message"].(string)
		}
	}
	c := n.cluster()
	_, err := n.show(n.t.Context(), runtime, c)
	n.must(err)
	return ""
}

func (n *tenant) cluster() plan.Cluster {
	n.t.Helper()
	runtime := n.get("GooseFSRuntime")
	c, err := n.clusters.read(n.t.Context(), runtime, n.get("Dataset"))
	n.must(err)
	c.Record, _, err = n.recall(n.t.Context(), runtime)
	n.must(err)
	return c
}

// unreachable gives the operator a client on an empty network, for a runtime whose masters count as ready: it would look up their names.
func (n *tenant) unreachable() {
	masters, err := n.cluster().Masters()
	n.must(err)
	fs, err := goosefs.New(goosefs.Config{Masters: masters, Network: memnet.New().Host("operator"), RetryFor: time.Millisecond, RefusedFor: time.Millisecond})
	n.must(err)
	n.t.Cleanup(func() { fs.Close() })
	n.sessions.forget(n.namespace + "/" + n.name)
	n.sessions.all[n.namespace+"/"+n.name] = &session{masters: masters, fs: fs}
}

// runs fails if the runtime is refused.
func (n *tenant) runs() {
	n.t.Helper()
	if why := n.settle(); why != "" {
		n.t.Fatal(why)
	}
}

// refused fails unless the conditions of both objects and an event give a reason with these words.
func (n *tenant) refused(words string) {
	n.t.Helper()
	why := n.settle()
	for len(n.events.Events) > 0 {
		n.heard += <-n.events.Events
	}
	told := strings.Contains(n.heard, words)
	if ofDataset := fmt.Sprint(n.get("Dataset").Object["status"]); !strings.Contains(why, words) || !strings.Contains(ofDataset, words) || !told {
		n.t.Fatalf("want %q; the runtime says %q, the dataset %s; an event: %t", words, why, ofDataset, told)
	}
}

// makeMembers makes the pods and claims of the operator's StatefulSets, and takes claims that have their names, as Kubernetes does.
func (n *tenant) makeMembers() {
	ctx := n.t.Context()
	var sets appsv1.StatefulSetList
	n.must(n.admin.List(ctx, &sets, client.InNamespace(n.namespace)))
	for _, set := range sets.Items {
		if plan.MakerOf(&set, n.get("GooseFSRuntime")) != plan.ByOperator {
			continue
		}
		own := []metav1.OwnerReference{*metav1.NewControllerRef(&set, appsv1.SchemeGroupVersion.WithKind("StatefulSet"))}
		for i := range int(*set.Spec.Replicas) {
			for _, template := range set.Spec.VolumeClaimTemplates {
				claim := &corev1.PersistentVolumeClaim{ObjectMeta: n.at(plan.ClaimName(&set, template.Name, i))}
				if !n.has(claim) {
					claim.Labels, claim.Spec = set.Spec.Selector.MatchLabels, template.Spec
					claim.Spec.VolumeName = "disk"
					n.must(n.admin.Create(ctx, claim))
					claim.Status = corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound, Capacity: claim.Spec.Resources.Requests}
					n.must(n.admin.Status().Update(ctx, claim))
				}
				if plan.TakesClaimsAlong(&set) && len(claim.OwnerReferences) == 0 {
					claim.OwnerReferences = own
					n.must(n.admin.Update(ctx, claim))
				}
			}
			pod := &corev1.Pod{ObjectMeta: n.at(plan.PodName(&set, i))}
			if !n.has(pod) {
				pod.Labels, pod.OwnerReferences = set.Spec.Template.Labels, own
				pod.Annotations = map[string]string{rollout.SpecAnnotation: set.Spec.Template.Annotations[rollout.SpecAnnotation]}
				pod.Spec.Containers = []corev1.Container{{Name: "c", Image: "goosefs"}}
				n.must(n.admin.Create(ctx, pod))
			} else if len(pod.OwnerReferences) == 0 && plan.MadeBySet(pod, &set) {
				pod.OwnerReferences = own
				n.must(n.admin.Update(ctx, pod))
			}
		}
	}
}

// collect finishes the deletion of an object. It orphans pods only, as a garbage collector does that has not seen the claims yet.
func (n *tenant) collect(deleted client.Object) {
	ctx, uid := n.t.Context(), deleted.GetUID()
	left := deleted.DeepCopyObject().(client.Object)
	waits := n.has(left)
	orphan := waits && slices.Contains(left.GetFinalizers(), metav1.FinalizerOrphanDependents)
	for _, list := range []client.ObjectList{&corev1.PodList{}, &corev1.PersistentVolumeClaimList{}} {
		n.must(n.admin.List(ctx, list, client.InNamespace(n.namespace)))
		n.each(list, func(o client.Object) {
			if c := metav1.GetControllerOf(o); c == nil || c.UID != uid {
				return
			}
			if _, pod := o.(*corev1.Pod); pod && orphan {
				o.SetOwnerReferences(nil)
				n.must(n.admin.Update(ctx, o))
				return
			}
			n.must(n.admin.Delete(ctx, o))
		})
	}
	if waits {
		left.SetFinalizers(nil)
		n.must(n.admin.Update(ctx, left))
	}
}

func (n *tenant) each(list client.ObjectList, do func(client.Object)) {
	n.must(meta.EachListItem(list, func(o runtime.Object) error { do(o.(client.Object)); return nil }))
}

// masters are the UIDs of the masters' pods and claims, by kind and name.
func (n *tenant) masters() map[string]types.UID {
	found := map[string]types.UID{}
	for _, list := range []client.ObjectList{&corev1.PodList{}, &corev1.PersistentVolumeClaimList{}} {
		n.must(n.admin.List(n.t.Context(), list, client.InNamespace(n.namespace), client.MatchingLabels{"role": "goosefs-master"}))
		n.each(list, func(o client.Object) { found[named(o)] = o.GetUID() })
	}
	return found
}

// keeps fails if a pod or a claim of the masters has gone or been replaced.
func (n *tenant) keeps(before map[string]types.UID) {
	n.t.Helper()
	now := n.masters()
	for name, uid := range before {
		if now[name] != uid {
			n.t.Fatalf("%s has gone", name)
		}
	}
}

// remove deletes the runtime, runs rounds until it is gone, and returns the cleaner that ran.
func (n *tenant) remove() (cleaner *appsv1.DaemonSet) {
	n.t.Helper()
	ctx, runtime := n.t.Context(), n.get("GooseFSRuntime")
	n.must(n.patchExactly(ctx, runtime, func() { runtime.SetAnnotations(map[string]string{discardPending: "true"}) }))
	n.must(n.admin.Delete(ctx, runtime))
	apiservertest.Await(n.t, "the runtime goes", func() error {
		_, err := n.reconcile()
		found := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: "goosefs-system", Name: "cleaner-" + string(runtime.GetUID())}}
		if n.has(found) {
			cleaner, found.Status.ObservedGeneration = found, 1
			n.must(n.admin.Status().Update(ctx, found))
		}
		if apierrors.IsNotFound(n.admin.Get(ctx, client.ObjectKeyFromObject(runtime), runtime)) {
			return nil
		}
		return fmt.Errorf("it is there, and the round said: %v", err)
	})
	return cleaner
}

func journalOf(class, size string) string {
	return fmt.Sprintf(`volumeClaimTemplates: [{metadata: {name: journal}, spec: {storageClassName: %s, accessModes: [ReadWriteOnce], resources: {requests: {storage: %s}}}}]`, class, size)
}
