package plan

import (
	"os"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/conf"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"
)

func TestSecurityProperties(t *testing.T) {
	for _, c := range []struct {
		properties  string
		uncertified bool
		want, lacks string
	}{
		{"", false, "tls.mode=REQUIRED", "unverified"},
		{"", false, "kernel.enabled=false", "login.required"},
		{"goosefs.security.tls.mode: optional", false, "tls.mode=REQUIRED", "OPTIONAL"},
		{`goosefs.security.tls.mode: "OFF"`, false, "tls.mode=REQUIRED", "OFF"},
		{"goosefs.security.tls.mode: REQUIRED", true, "login.required=true", "tls.mode"},
		{"goosefs.security.unverified.networks: 10.1.0.0/16", false, "unverified.networks=10.1.0.0/16", "0.0.0.0/0"},
	} {
		cluster, _ := planned(t, `mounts: [{name: b, mountPoint: "s3://bucket/"}]`, "properties: {"+c.properties+"}")
		cluster.Isolated, cluster.Uncertified, cluster.PlainMasters = true, c.uncertified, c.uncertified
		objects, err := cluster.Processes()
		if err != nil {
			t.Fatal(err)
		}
		if site := objects[0].(*corev1.ConfigMap).Data[conf.SiteFile]; !strings.Contains(site, c.want) || strings.Contains(site, c.lacks) {
			t.Errorf("%+v:\n%s", c, site)
		}
		for _, o := range objects {
			if template := TemplateOf(o); template != nil && !HasCertificate(&corev1.Pod{Spec: template.Spec}) {
				t.Errorf("%+v: %s has no certificate", c, o.GetName())
			}
		}
	}
}

// admits evaluates the ingress rules for a pod that calls a named port, as Kubernetes defines them.
func admits(policy *networkingv1.NetworkPolicy, namespace string, pod map[string]string, port string) bool {
	matches := func(s *metav1.LabelSelector, has map[string]string) bool {
		return labels.SelectorFromSet(s.MatchLabels).Matches(labels.Set(has))
	}
	return slices.ContainsFunc(policy.Spec.Ingress, func(rule networkingv1.NetworkPolicyIngressRule) bool {
		toPort := len(rule.Ports) == 0 || slices.ContainsFunc(rule.Ports, func(p networkingv1.NetworkPolicyPort) bool { return p.Port.StrVal == port })
		return toPort && (len(rule.From) == 0 || slices.ContainsFunc(rule.From, func(peer networkingv1.NetworkPolicyPeer) bool {
			if peer.NamespaceSelector == nil {
				return namespace == policy.Namespace && matches(peer.PodSelector, pod)
			}
			return matches(peer.NamespaceSelector, map[string]string{corev1.LabelMetadataName: namespace}) && matches(peer.PodSelector, pod)
		}))
	})
}

func TestNetworkPolicy(t *testing.T) {
	var operator appsv1.Deployment
	text, err := os.ReadFile("../chart/operator/deployment.yaml")
	if err == nil {
		err = yaml.Unmarshal(text, &operator)
	}
	if err != nil {
		t.Fatal(err)
	}
	c, objects := planned(t, `mounts: [{name: b, mountPoint: "s3://bucket/"}]`, "podMetadata: {labels: {release: other}}")
	policy, mount := c.networkPolicy(), TemplateOf(objects["DaemonSet d-fuse"]).Labels
	for _, from := range []struct {
		who, namespace string
		pod            map[string]string
		admitted       bool
	}{
		{"a mount", policy.Namespace, mount, true},
		{"a client of the namespace", policy.Namespace, nil, true},
		{"the operator", operator.Namespace, operator.Spec.Template.Labels, true},
		{"a neighbour of the operator", operator.Namespace, nil, false},
		{"a pod of another namespace", "other", nil, false},
		{"one with the labels of a mount", "other", mount, false},
		{"one with the labels of the operator", "other", operator.Spec.Template.Labels, false},
	} {
		for _, name := range []string{"StatefulSet d-master", "StatefulSet d-worker", "DaemonSet d-fuse"} {
			to := TemplateOf(objects[name])
			if !labels.SelectorFromSet(policy.Spec.PodSelector.MatchLabels).Matches(labels.Set(to.Labels)) || to.Spec.HostNetwork {
				t.Fatalf("the policy does not apply to %s", name)
			}
			container := to.Spec.Containers[0]
			for _, port := range container.Ports {
				probed := port.ContainerPort == container.ReadinessProbe.HTTPGet.Port.IntVal
				if got := admits(policy, from.namespace, from.pod, port.Name); got != (from.admitted || probed) {
					t.Errorf("%s reaches the port %s of %s: %t", from.who, port.Name, name, got)
				}
			}
		}
	}
}

func TestReadOnlyMasters(t *testing.T) {
	for _, c := range []struct {
		dataset, runtime string
		isolated, want   bool
	}{
		{"", "", true, true},
		{"accessModes: [ReadOnlyMany], ", "", true, true},
		{"", "", false, false},
		{"accessModes: [ReadWriteMany], ", "", true, false},
		{"", `fuse: {args: [fuse, "--fuse-opts=rw"]}`, true, false},
		{"", `properties: {goosefs.master.readonly: "false"}`, true, false},
	} {
		cluster, _ := planned(t, c.dataset+`mounts: [{name: b, mountPoint: "s3://bucket/"}]`, c.runtime)
		cluster.Isolated = c.isolated
		objects, err := cluster.Processes()
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(objects[0].(*corev1.ConfigMap).Data[conf.SiteFile], "goosefs.master.readonly=true"); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
