package plan

import (
	"fmt"
	"path"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Cleaner removes what the cluster has cached from the disks of all nodes, once no worker runs any more. A pod of it is ready when it is done.
func (c Cluster) Cleaner() *appsv1.DaemonSet {
	const role = "goosefs-cleaner"
	var script []string
	container := corev1.Container{Name: role, Image: c.Image, ImagePullPolicy: corev1.PullPolicy(c.PullPolicy)}
	var volumes []corev1.Volume
	add := func(folder, command string) {
		name := fmt.Sprintf("folder-%d", len(volumes))
		volumes = append(volumes, folderOnNode(name, folder))
		container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: "/" + name})
		script = append(script, "cd /"+name, command)
	}
	namespace, own := c.namespace(), path.Join(c.namespace(), c.name())
	for _, l := range c.Runtime.Levels {
		for _, folder := range l.Paths {
			add(folder, "rm -rf "+own+"; rmdir "+namespace)
		}
	}
	if c.needsSpool() {
		add(spoolOnNodes, "rm -rf "+own+"; rmdir "+namespace)
	}
	// If the driver does not answer, the dataset is still mounted. So only sockets and what is empty go.
	add(c.NodeFolder, fmt.Sprintf("goosefs csi end --mounts . %s; rm -f %s/*; rmdir %s %s %s %s",
		own, path.Join(own, socketFolder), path.Join(own, socketFolder), path.Join(own, mountFolder), own, namespace))
	container.VolumeMounts[len(container.VolumeMounts)-1].MountPropagation = new(corev1.MountPropagationHostToContainer)
	container.Command = []string{"sh", "-c", strings.Join(script, "\n") + "\ntouch /tmp/done\nexec sleep 3600"}
	container.ReadinessProbe = &corev1.Probe{ProbeHandler: running("test -e /tmp/done"), PeriodSeconds: 1}
	container.SecurityContext = &corev1.SecurityContext{RunAsUser: new(int64(0)), RunAsGroup: new(int64(0))}
	return &appsv1.DaemonSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "DaemonSet"},
		ObjectMeta: c.meta(c.name()+"-cleaner", role),
		Spec: appsv1.DaemonSetSpec{Selector: selecting(c.selector(role)), Template: corev1.PodTemplateSpec{
			ObjectMeta: metav1.ObjectMeta{Labels: c.labels(role)},
			Spec: corev1.PodSpec{
				Containers: []corev1.Container{container}, Volumes: volumes, Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
				TerminationGracePeriodSeconds: new(int64(0)), AutomountServiceAccountToken: new(false), ImagePullSecrets: c.Pods.Pull,
			},
		}},
	}
}
