package plan

import (
	policyv1 "k8s.io/api/policy/v1"
	policyv1beta1 "k8s.io/api/policy/v1beta1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// Budgets let nodes be emptied of one pod of a role at a time, or of none while that is held.
func (c Cluster) Budgets() []Object {
	return []Object{c.budget("master", roleMaster, c.Holds.MasterEviction), c.budget("worker", roleWorker, c.Holds.WorkerEviction)}
}

// IsBudget says whether an object is a disruption budget, of either version.
func IsBudget(object metav1.Object) bool {
	switch object.(type) {
	case *policyv1.PodDisruptionBudget, *policyv1beta1.PodDisruptionBudget:
		return true
	}
	return false
}

func (c Cluster) budget(name, role string, held bool) Object {
	meta, pods, most := c.meta(c.name()+"-"+name, role), selecting(c.selector(role)), intstr.FromInt32(1)
	if held {
		most = intstr.FromInt32(0)
	}
	if c.BetaBudgets {
		return &policyv1beta1.PodDisruptionBudget{
			TypeMeta: metav1.TypeMeta{APIVersion: "policy/v1beta1", Kind: "PodDisruptionBudget"}, ObjectMeta: meta,
			Spec: policyv1beta1.PodDisruptionBudgetSpec{MaxUnavailable: &most, Selector: pods},
		}
	}
	return &policyv1.PodDisruptionBudget{
		TypeMeta: metav1.TypeMeta{APIVersion: "policy/v1", Kind: "PodDisruptionBudget"}, ObjectMeta: meta,
		Spec: policyv1.PodDisruptionBudgetSpec{MaxUnavailable: &most, Selector: pods},
	}
}
