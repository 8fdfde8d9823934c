package plan

import (
	"slices"

	"goosefs/internal/pki"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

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
