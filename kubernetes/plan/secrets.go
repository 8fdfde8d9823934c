package plan

import (
	"slices"

	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/internal/pki"
	"goosefs/kubernetes/internal/sidecar"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// RootOf are the properties that make a mount the root, and the mounts that the operator makes when the masters serve. A root with
// secrets is among the latter: properties are in a ConfigMap.
func RootOf(mounts []manifest.Mount) (root map[string]string, rest []manifest.Mount) {
	root, rest = manifest.RootProperties(mounts)
	for name, value := range root {
		if (conf.Entry{Value: value}).Shown() != value || conf.IsSecret(name) {
			return nil, mounts
		}
	}
	if slices.ContainsFunc(mounts, func(m manifest.Mount) bool { return m.AlluxioPath() == "/" && len(m.Secrets) > 0 }) {
		return nil, mounts
	}
	return root, rest
}

// SecretsOf are the names of the Secrets that a Dataset refers to.
func SecretsOf(dataset any) []string {
	type options []struct {
		ValueFrom struct {
			SecretKeyRef struct {
				Name string `json:"name"`
			} `json:"secretKeyRef"`
		} `json:"valueFrom"`
	}
	var spec struct {
		Shared options `json:"sharedEncryptOptions"`
		Mounts []struct {
			Own options `json:"encryptOptions"`
		} `json:"mounts"`
	}
	if decode(dataset, &spec) != nil {
		return nil // reading the manifest says what is wrong
	}
	all := spec.Shared
	for _, m := range spec.Mounts {
		all = append(all, m.Own...)
	}
	var names []string
	for _, o := range all {
		if name := o.ValueFrom.SecretKeyRef.Name; name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

const (
	keyProperty = "goosefs.master.secrets.key.file"
	keyFolder   = "/etc/goosefs-key"
	keyFile     = "secrets.key"
)

// NeedsKey says whether the operator gives the masters the key that encrypts credentials in their journal.
func (c Cluster) NeedsKey() bool { return c.Isolated && c.masterProperty(keyProperty) == "" }

// KeySecret is the Secret with that key.
func (c Cluster) KeySecret(key []byte) *corev1.Secret {
	return &corev1.Secret{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
		ObjectMeta: c.meta(c.name()+"-secrets-key", roleMaster),
		Data:       map[string][]byte{keyFile: key},
	}
}

// addKey mounts the key. A master starts without it too, so that a lost Secret holds up no pending change of other mounts.
func (c Cluster) addKey(container *corev1.Container, volumes []corev1.Volume) []corev1.Volume {
	if !c.NeedsKey() {
		return volumes
	}
	const name = "goosefs-secrets-key"
	container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: keyFolder, ReadOnly: true})
	return append(volumes, corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{
		Secret: &corev1.SecretVolumeSource{SecretName: c.KeySecret(nil).Name, Optional: new(true)},
	}})
}

const (
	tlsProperty      = "goosefs.security.tls.mode"
	kernelProperty   = "goosefs.security.authentication.kernel.enabled"
	networksProperty = "goosefs.security.unverified.networks"
	tlsFolder        = "/etc/goosefs-tls"
	tlsVolume        = "goosefs-tls"
)

// Values of goosefs.security.tls.mode.
const (
	TLSRequired = "REQUIRED"
	TLSOptional = "OPTIONAL"
)

// TLSMode is the mode of new pods, whatever the runtime's properties say. With OFF, masters would make certificates of their own.
func (c Cluster) TLSMode() string {
	if c.Uncertified {
		return TLSOptional
	}
	return TLSRequired
}

// securityDefaults admit callers by their certificates alone. The kernel would take every caller for a user of the pod where a service mesh
// has put a proxy into it.
func securityDefaults() map[string]string {
	return map[string]string{"goosefs.security.tls.folder": tlsFolder, kernelProperty: "false"}
}

// ModeVariables give a new pod the mode that the ConfigMap lacks while the cluster is [Cluster.Uncertified].
func (c Cluster) ModeVariables() map[string]string {
	if !c.Uncertified {
		return nil
	}
	return map[string]string{"GOOSEFS_TLS_MODE": TLSOptional}
}

// HasCertificate reports whether the pod of a master, worker or mount was made with one.
func HasCertificate(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == tlsVolume })
}

// A Holder is the pods of a role, which share one certificate.
type Holder struct {
	Name   pki.Name
	Secret *corev1.Secret // without its data
}

// Holders are masters, workers and mounts, in this order.
func (c Cluster) Holders() (all []Holder) {
	for _, of := range []struct {
		role string
		name pki.Name
	}{
		{roleMaster, pki.Name{Role: pki.Master, User: c.name() + "-master"}},
		{roleWorker, pki.Name{Role: pki.Worker, User: c.name() + "-worker"}},
		{roleFuse, pki.Name{Role: pki.Client, User: "root"}},
	} {
		all = append(all, Holder{of.name, &corev1.Secret{ObjectMeta: c.meta(c.tlsSecret(of.role), of.role), Type: corev1.SecretTypeTLS}})
	}
	return all
}

func (c Cluster) tlsSecret(role string) string { return c.name() + "-" + role + "-tls" }

// addCertificate gives a container the Secret of its role. The kubelet replaces the files when that changes.
func (c Cluster) addCertificate(role string, container *corev1.Container, volumes []corev1.Volume) []corev1.Volume {
	container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: tlsVolume, MountPath: tlsFolder, ReadOnly: true})
	return append(volumes, corev1.Volume{Name: tlsVolume, VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: c.tlsSecret(role)}}})
}

// RecordSecret is the operator's copy of the masters' Secret. Like the record, it outlasts the tenant's namespace: the operator still has
// to ask the masters then.
func (o Options) RecordSecret(runtime metav1.Object) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: o.RecordMap(runtime, Record{}).ObjectMeta}
}

// ConfigMapName is the cluster's ConfigMap without its data.
func (c Cluster) ConfigMapName() *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: c.meta(c.name()+"-config", "")}
}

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
