package apiservertest

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

func TestOperatorHasOnlyItsRights(t *testing.T) {
	s := Start(t, Newest)
	s.Apply(t, `{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d}, spec: {}}`)
	c, err := client.New(s.AsOperator(t), client.Options{})
	check(t, err)
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "new"}}
	if err := c.Create(t.Context(), namespace); !apierrors.IsForbidden(err) {
		t.Errorf("the operator creates a namespace: %v", err)
	}
	check(t, s.Client.Create(t.Context(), namespace))
}
