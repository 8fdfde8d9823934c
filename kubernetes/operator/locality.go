package operator

import (
	"context"
	"encoding/json"
	"errors"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/internal/nodelabel"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// labelNodes marks the nodes whose workers have cached something of a dataset, and no others.
func (o *Operator) labelNodes(ctx context.Context, namespace, name string, workers []goosefs.Worker) error {
	var pods corev1.PodList
	if err := o.Fresh.List(ctx, &pods, client.InNamespace(namespace), client.MatchingLabels{"release": name, "role": "goosefs-worker"}); err != nil {
		return err
	}
	cached := map[string]bool{} // by the worker's host
	for _, w := range workers {
		for _, t := range w.Tiers {
			cached[w.Host] = cached[w.Host] || w.Live && t.Used > 0 && w.Blocks > 0
		}
	}
	wanted := map[string]bool{}
	for _, p := range pods.Items {
		if p.Status.PodIP != "" && cached[p.Status.PodIP] {
			wanted[p.Spec.NodeName] = true
		}
	}
	return o.setLabel(ctx, plan.CacheLabel(namespace, name), wanted)
}

// unlabelNodes removes all labels of a dataset.
func (o *Operator) unlabelNodes(ctx context.Context, dataset client.ObjectKey) error {
	homes, err := o.homesOf(ctx, dataset)
	homes.ForgetAll()
	return errors.Join(err, o.changeLabels(ctx, homes.Changes()), o.setLabel(ctx, nodelabel.Cache(dataset), nil), o.setLabel(ctx, nodelabel.Mount(dataset), nil))
}

// nodesWith returns the names of the nodes that have a label.
func (o *Operator) nodesWith(ctx context.Context, label string) (map[string]bool, error) {
	var nodes corev1.NodeList
	err := o.Fresh.List(ctx, &nodes, client.HasLabels{label})
	names := map[string]bool{}
	for _, n := range nodes.Items {
		names[n.Name] = true
	}
	return names, err
}

// setLabel gives a label to the wanted nodes, and takes it from all others.
func (o *Operator) setLabel(ctx context.Context, label string, wanted map[string]bool) error {
	labeled, err := o.nodesWith(ctx, label)
	if err != nil {
		return err
	}
	changes := nodelabel.Changes{}
	for node := range labeled {
		if !wanted[node] {
			changes.Set(node, label, "")
		}
	}
	for node := range wanted {
		if !labeled[node] {
			changes.Set(node, label, "true")
		}
	}
	return o.changeLabels(ctx, changes)
}

func (o *Operator) changeLabels(ctx context.Context, changes nodelabel.Changes) (err error) {
	for name, labels := range changes {
		values := map[string]any{}
		for label, value := range labels {
			if values[label] = value; value == "" {
				values[label] = nil
			}
		}
		patch, _ := json.Marshal(map[string]any{"metadata": map[string]any{"labels": values}}) // strings cannot fail
		node := &corev1.Node{}
		node.Name = name
		err = errors.Join(err, client.IgnoreNotFound(o.Patch(ctx, node, client.RawPatch(types.MergePatchType, patch))))
	}
	return err
}
