package plan

import (
	"goosefs/internal/conf"
	"goosefs/internal/manifest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

func selecting(labels map[string]string) *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: labels}
}

// readiness asks a process whether it does its job.
func readiness(port int) *corev1.Probe {
	return &corev1.Probe{
		ProbeHandler:  corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/readyz", Port: intstr.FromInt(port)}},
		PeriodSeconds: 2, TimeoutSeconds: 2, FailureThreshold: 3, SuccessThreshold: 1,
	}
}

// javaOptions are a role's own properties, which win over the common ones.
func javaOptions(name string, process manifest.Process) []corev1.EnvVar {
	if len(process.Properties) == 0 {
		return nil
	}
	return []corev1.EnvVar{{Name: name, Value: conf.FormatJavaOpts(process.Properties)}}
}

func (c Cluster) statefulSet(name, role string, replicas int, template corev1.PodTemplateSpec) *appsv1.StatefulSet {
	return &appsv1.StatefulSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "StatefulSet"},
		ObjectMeta: c.meta(c.name()+"-"+name, role),
		Spec: appsv1.StatefulSetSpec{
			Replicas: new(int32(replicas)), Selector: selecting(c.selector(role)), Template: template,
			ServiceName: c.name() + "-" + name, PodManagementPolicy: appsv1.ParallelPodManagement,
		},
	}
}

func port(name string, number int) corev1.ContainerPort {
	return corev1.ContainerPort{Name: name, ContainerPort: int32(number), Protocol: corev1.ProtocolTCP}
}
