package plan

import (
	"goosefs/kubernetes/internal/sidecar"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// NetworkPolicyName is that of the policy of an isolated runtime.
func NetworkPolicyName(runtime string) string { return runtime + "-goosefs" }

// networkPolicy admits the pods of the runtime's namespace, among them its mounts, and the operator. Probes and metrics have a port of
// their own, which stays open. What the pods call, such as their sources, is not limited.
func (c Cluster) networkPolicy() *networkingv1.NetworkPolicy {
	operator := networkingv1.NetworkPolicyPeer{
		PodSelector:       selecting(map[string]string{"app": operatorName}),
		NamespaceSelector: selecting(map[string]string{corev1.LabelMetadataName: c.installedIn()}),
	}
	if c.UnlabelledOperator { // a policy can name a namespace only by a label
		operator.NamespaceSelector = &metav1.LabelSelector{}
	}
	return &networkingv1.NetworkPolicy{
		TypeMeta:   metav1.TypeMeta{APIVersion: "networking.k8s.io/v1", Kind: "NetworkPolicy"},
		ObjectMeta: c.meta(NetworkPolicyName(c.name()), ""),
		Spec: networkingv1.NetworkPolicySpec{
			PodSelector: *selecting(c.labels("")),
			PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress},
			Ingress: []networkingv1.NetworkPolicyIngressRule{
				{From: []networkingv1.NetworkPolicyPeer{{PodSelector: &metav1.LabelSelector{}}, operator}},
				{Ports: []networkingv1.NetworkPolicyPort{{Protocol: new(corev1.ProtocolTCP), Port: new(intstr.FromString("web"))}}},
			},
		},
	}
}

// SidecarPolicy also admits the pods with a sidecar in another namespace, which has the claim of the cluster's only volume.
func (c Cluster) SidecarPolicy(namespace string) *networkingv1.NetworkPolicy {
	policy := c.networkPolicy()
	policy.Name = c.name() + "-sidecars"
	policy.Spec.Ingress = []networkingv1.NetworkPolicyIngressRule{{From: []networkingv1.NetworkPolicyPeer{{
		PodSelector: selecting(map[string]string{sidecar.DoneLabel: "true"}), NamespaceSelector: selecting(map[string]string{corev1.LabelMetadataName: namespace}),
	}}}}
	return policy
}
