package operator

import (
	"context"
	"strings"
	"testing"

	"goosefs/internal/conf"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

func (n *tenant) policy() *networkingv1.NetworkPolicy {
	return &networkingv1.NetworkPolicy{ObjectMeta: n.at("d-goosefs")}
}

// wantIsolated runs a round, after which the runtime has both a policy and read-only masters, or neither.
func (n *tenant) wantIsolated(want bool) {
	n.t.Helper()
	n.runs()
	config := &corev1.ConfigMap{ObjectMeta: n.at("d-config")}
	n.has(config)
	if policy, readOnly := n.has(n.policy()), strings.Contains(config.Data[conf.SiteFile], "goosefs.master.readonly=true"); policy != want || readOnly != want {
		n.t.Fatalf("there is a policy: %t; the masters are read-only: %t", policy, readOnly)
	}
}

// A new runtime is isolated, and stays so when its policy or its record is lost.
func isolation(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("replicas: 1")
	n.wantIsolated(true)
	for _, lost := range []client.Object{n.policy(), n.Options.RecordMap(n.get("GooseFSRuntime"), plan.Record{}), n.policy()} {
		n.must(n.admin.Delete(t.Context(), lost))
		n.wantIsolated(true)
	}
}

// A runtime of an earlier operator stays as it is until it asks, also while the operator still has the earlier rights.
func lateIsolation(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("replicas: 1")
	objects, err := n.cluster().Processes()
	n.must(err)
	for _, o := range objects {
		n.must(n.admin.Patch(t.Context(), o, applyPatch{}, client.FieldOwner(owner)))
	}
	fresh := n.Fresh
	n.Fresh = interceptor.NewClient(i.operator, interceptor.Funcs{
		Get: func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, options ...client.GetOption) error {
			if _, policy := o.(*networkingv1.NetworkPolicy); policy {
				return apierrors.NewForbidden(networkingv1.Resource("networkpolicies"), key.Name, nil)
			}
			return c.Get(ctx, key, o, options...)
		},
	})
	n.wantIsolated(false)
	n.Fresh = fresh
	n.wantIsolated(false)
	n.must(n.annotate(t.Context(), n.get("GooseFSRuntime"), isolateNote, "true"))
	n.wantIsolated(true)
	n.must(n.annotate(t.Context(), n.get("GooseFSRuntime"), isolateNote, "false"))
	n.wantIsolated(true)
}

func policyOfOthers(t *testing.T, i *installation) {
	n := i.tenant(t)
	theirs := n.policy()
	n.must(n.admin.Create(t.Context(), theirs))
	n.runtime("replicas: 1")
	n.refused("NetworkPolicy d-goosefs exists and was not made for this runtime")
	n.untouched(theirs)
	n.must(n.admin.Delete(t.Context(), theirs))
	n.wantIsolated(true)
}

// Before Kubernetes 1.21 a namespace has no label with its name, unless somebody gave it one. The operator must not shut itself out.
func TestOperatorIsAdmitted(t *testing.T) {
	for _, labels := range []map[string]string{nil, {corev1.LabelMetadataName: "goosefs-system"}} {
		b := newBench(t, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "goosefs-system", Labels: labels}})
		b.round()
		var policy networkingv1.NetworkPolicy
		if err := b.Get(t.Context(), client.ObjectKey{Namespace: "ns", Name: "d-goosefs"}, &policy); err != nil {
			t.Fatal(err)
		}
		if got := policy.Spec.Ingress[0].From[1].NamespaceSelector; got == nil || len(got.MatchLabels) != len(labels) {
			t.Errorf("with the labels %v the policy admits the namespaces %v", labels, got)
		}
	}
}
