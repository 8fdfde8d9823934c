package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

// bench is an operator on a fake API server that has the Dataset and the GooseFSRuntime ns/d.
type bench struct {
	*reconcilers
	t                *testing.T
	runtime, dataset *unstructured.Unstructured
	invalid          string   // "Kind name" of what the API server refuses
	applied, deleted []string // the same
}

func named(o client.Object) string { return kindOf(o) + " " + o.GetName() }

func newBench(t *testing.T, there ...client.Object) *bench {
	b := &bench{t: t, runtime: object("GooseFSRuntime"), dataset: object("Dataset")}
	b.runtime.Object["spec"] = map[string]any{"replicas": int64(1), "tieredstore": map[string]any{
		"levels": []any{map[string]any{"mediumtype": "HDD", "path": "/cache", "quota": "1G"}},
	}}
	b.dataset.Object["spec"] = map[string]any{"mounts": []any{map[string]any{"mountPoint": "https://example.org/data/", "name": "data"}}}
	there = append(there, b.runtime, b.dataset)
	for _, u := range []client.Object{b.runtime, b.dataset} {
		u.SetNamespace("ns")
		u.SetName("d")
	}
	for i, o := range there {
		o.SetUID(types.UID(fmt.Sprint("uid-", i)))
	}
	validate := func(o client.Object) error {
		if named(o) != b.invalid {
			return nil
		}
		return apierrors.NewInvalid(schema.GroupKind{Kind: kindOf(o)}, o.GetName(), field.ErrorList{field.Forbidden(field.NewPath("spec"), "it is fixed")})
	}
	c := fake.NewClientBuilder().WithObjects(there...).WithStatusSubresource(b.runtime, b.dataset).WithInterceptorFuncs(interceptor.Funcs{
		Create: func(ctx context.Context, c client.WithWatch, o client.Object, options ...client.CreateOption) error {
			if err := validate(o); err != nil {
				return err
			}
			o.SetUID(types.UID(named(o)))
			return c.Create(ctx, o, options...)
		},
		Patch: func(ctx context.Context, c client.WithWatch, o client.Object, p client.Patch, options ...client.PatchOption) error {
			if p.Type() != types.ApplyPatchType {
				return c.Patch(ctx, o, p, options...)
			}
			if err := validate(o); err != nil {
				return err
			}
			if len(new(client.PatchOptions).ApplyOptions(options).DryRun) > 0 {
				return nil
			}
			b.applied = append(b.applied, named(o))
			if o.GetUID() != "" {
				return nil
			}
			o.SetUID(types.UID(named(o)))
			o.SetResourceVersion("")
			return c.Create(ctx, o)
		},
		Delete: func(ctx context.Context, c client.WithWatch, o client.Object, options ...client.DeleteOption) error {
			if p := new(client.DeleteOptions).ApplyOptions(options).Preconditions; p == nil || p.UID == nil || *p.UID == "" {
				t.Errorf("%s is deleted by its name alone", named(o))
			}
			b.deleted = append(b.deleted, named(o))
			return c.Delete(ctx, o, options...)
		},
	}).Build()
	b.reconcilers = (&Operator{Client: c, Fresh: c, Events: &record.FakeRecorder{}, Options: plan.Options{Image: "goosefs", NodeFolder: "/run/goosefs"}}).connect()
	return b
}

// round reconciles once, and returns the message of the Dataset's condition.
func (b *bench) round() string {
	b.t.Helper()
	key := client.ObjectKeyFromObject(b.runtime)
	if _, err := b.Reconcile(b.t.Context(), ctrl.Request{NamespacedName: key}); err != nil {
		b.t.Fatal(err)
	}
	if err := b.Get(b.t.Context(), key, b.dataset); err != nil {
		b.t.Fatal(err)
	}
	conditions, _, _ := unstructured.NestedSlice(b.dataset.Object, "status", "conditions")
	return fmt.Sprint(conditions)
}

func (b *bench) show() (replaced bool, err error) {
	c, err := b.clusters.read(b.t.Context(), b.runtime, b.dataset)
	if err != nil {
		b.t.Fatal(err)
	}
	if c.Record, _, err = b.recall(b.t.Context(), b.runtime); err != nil {
		b.t.Fatal(err)
	}
	return b.runtimes.show(b.t.Context(), b.runtime, c)
}

func at(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "ns", Name: name} }

func TestObjectsOfUsersStay(t *testing.T) {
	labelled := at("d")
	labelled.Labels = map[string]string{"app": "goosefs", "release": "d"}
	for _, users := range []client.Object{
		&corev1.PersistentVolumeClaim{ObjectMeta: at("d")},
		&corev1.PersistentVolumeClaim{ObjectMeta: labelled, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "disk"}},
		&corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "ns.d"}},
		&corev1.ConfigMap{ObjectMeta: at("d-config")},
		&corev1.Service{ObjectMeta: at("d-master-0")},
		&appsv1.StatefulSet{ObjectMeta: at("d-worker")},
		&appsv1.DaemonSet{ObjectMeta: at("d-fuse")},
	} {
		b := newBench(t, users)
		if said := b.round(); !strings.Contains(said, named(users)+" exists and was not made for this runtime") || len(b.applied) > 0 {
			t.Errorf("%s: the status is %s, and %v were written", named(users), said, b.applied)
		}
		if _, err := b.removeNext(t.Context(), b.runtime, true); err != nil || len(b.deleted) > 0 {
			t.Errorf("%s: removing the runtime deleted %v: %v", named(users), b.deleted, err)
		}
	}
}

func TestServiceOfAUserIsNoFormerMaster(t *testing.T) {
	b := newBench(t, &corev1.Service{ObjectMeta: at("d-master-1")})
	if b.round(); len(b.deleted) > 0 {
		t.Errorf("deleted %v", b.deleted)
	}
}

func TestInvalidEditDeletesNothing(t *testing.T) {
	b := newBench(t)
	b.round()
	if _, err := b.show(); err != nil {
		t.Fatal(err)
	}
	for _, b.invalid = range []string{"StatefulSet d-master", "StatefulSet d-worker", "DaemonSet d-fuse", "Service d-master-0"} {
		b.applier.written = written{} // as after an edit of all objects
		if said := b.round(); !strings.Contains(said, "Kubernetes refuses "+b.invalid) || !strings.Contains(said, "it is fixed") {
			t.Errorf("%s: the status is %s", b.invalid, said)
		}
	}
	for _, b.invalid = range []string{"PersistentVolume ns.d", "PersistentVolumeClaim d"} {
		b.applier.written = written{}
		if _, err := b.show(); err == nil || !strings.Contains(err.Error(), "it is fixed") {
			t.Errorf("%s: %v", b.invalid, err)
		}
	}
	b.invalid = ""
	if said := b.round(); strings.Contains(said, "Refused") || len(b.deleted) > 0 {
		t.Errorf("the status is %s, and %v were deleted", said, b.deleted)
	}
	if _, err := b.removeNext(t.Context(), b.runtime, true); err != nil || len(b.deleted) != 5 {
		t.Errorf("removing the runtime deleted %v: %v", b.deleted, err)
	}
}

func fluidSet() *appsv1.StatefulSet {
	set := &appsv1.StatefulSet{ObjectMeta: at("d-master")}
	set.Labels = map[string]string{"app": "goosefs", "release": "d", plan.ManagedBy: "Helm"}
	set.Spec.VolumeClaimTemplates = []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: "journal"}}}
	return set
}

func TestObjectsOfFluidAreReplaced(t *testing.T) {
	volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "ns-d"}}
	volume.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "ns", Name: "d"}
	volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: "fuse.csi.fluid.io"}
	b := newBench(t, fluidSet(), volume,
		&corev1.PersistentVolumeClaim{ObjectMeta: at("d"), Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: new("fluid"), VolumeName: "ns-d"}})
	b.invalid = "StatefulSet d-master"
	if b.round(); len(b.deleted) > 0 {
		t.Errorf("%v went, and nothing can follow it", b.deleted)
	}
	b.invalid = ""
	b.round()
	if _, err := b.show(); err != nil || !slices.Equal(b.deleted, []string{"StatefulSet d-master", "PersistentVolume ns-d", "PersistentVolumeClaim d"}) {
		t.Errorf("deleted %v: %v", b.deleted, err)
	}
}

func TestSetOfFluidKeepsItsClaims(t *testing.T) {
	set := fluidSet()
	set.Spec.PersistentVolumeClaimRetentionPolicy = &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{WhenDeleted: "Delete"}
	b := newBench(t, set)
	if said := b.round(); !strings.Contains(said, "whenDeleted to Retain") || len(b.deleted) > 0 {
		t.Errorf("the status is %s, and %v were deleted", said, b.deleted)
	}
}
