package operator

import (
	"cmp"
	"context"
	"errors"

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// namespace is the operator's own.
func (o *Operator) namespace() string { return cmp.Or(o.Options.Namespace, "goosefs-system") }

// environment reads what the pods of a namespace have to fit into. With the rights of an earlier operator it finds nothing.
func (o *Operator) environment(ctx context.Context, namespace string) (e defaults.Environment, err error) {
	var ranges corev1.LimitRangeList
	var quotas corev1.ResourceQuotaList
	classErr := o.Fresh.Get(ctx, client.ObjectKey{Name: defaults.PriorityClass}, &schedulingv1.PriorityClass{})
	err = errors.Join(ignoreForbidden(client.IgnoreNotFound(classErr)),
		ignoreForbidden(o.Fresh.List(ctx, &ranges, client.InNamespace(namespace))),
		ignoreForbidden(o.Fresh.List(ctx, &quotas, client.InNamespace(namespace))))
	return defaults.Environment{HasPriorityClass: classErr == nil, Ranges: ranges.Items, Quotas: quotas.Items}, err
}

func ignoreForbidden(err error) error {
	if apierrors.IsForbidden(err) {
		return nil
	}
	return err
}

// chooseDefaults gives a cluster its environment. It returns the DaemonSet of the mounts, or nil if no operator has made one.
func (o *Operator) chooseDefaults(ctx context.Context, runtime client.Object, c *plan.Cluster) (mounts client.Object, err error) {
	if c.Environment, err = o.environment(ctx, runtime.GetNamespace()); err != nil {
		return nil, err
	}
	mounts, err = o.findIfOwn(ctx, runtime, &appsv1.DaemonSet{ObjectMeta: setOf(runtime, "-fuse").ObjectMeta})
	if mounts == nil || plan.MakerOf(mounts, runtime) != plan.ByOperator {
		return nil, err
	}
	return mounts, nil
}
