package plan

import (
	"fmt"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// fluidCache is the folder of a tier in which the workers of Fluid's image cache.
const fluidCache = "goosefsworker"

// Cleaner removes what the cluster has cached from the disks of all nodes, once no worker runs any more. A pod of it is ready when it is done.
// It runs in the operator's namespace.
func (c Cluster) Cleaner() *appsv1.DaemonSet {
	const role = "goosefs-cleaner"
	var script []string
	container := corev1.Container{Name: role, Image: c.Image, ImagePullPolicy: corev1.PullPolicy(c.PullPolicy)}
	var volumes []corev1.Volume
	mount := func(folder, at string) {
		name := fmt.Sprintf("folder-%d", len(volumes))
		volumes = append(volumes, folderOnNode(name, folder))
		container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: at})
	}
	add := func(folder, command string) {
		at := fmt.Sprintf("/folder-%d", len(volumes))
		mount(folder, at)
		script = append(script, "cd "+at, command)
	}
	namespace, own := c.namespace(), path.Join(c.namespace(), c.name())
	for _, folder := range c.Recorded().Caches { // each worker has a folder of its pod's name; others may keep files beside them
		if bound := c.boundOf(c.cacheFolder(folder)); bound != "" && bound != "/" && bound != c.cacheFolder(folder) && folder != spoolOnNodes {
			// The bound has its path of the node, so that links within it lead to the same places. Others lead out of it.
			if !slices.ContainsFunc(container.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == bound }) {
				mount(bound, bound)
			}
			script = append(script, fmt.Sprintf(`cd -P %s && case $PWD in %s/*) rm -rf %s-worker-[0-9]* %s; cd .. && rmdir %[3]s && cd .. && rmdir %[5]s;; esac`,
				quoted(c.cacheFolder(folder)), quoted(bound), c.name(), fluidCache, namespace))
			continue
		}
		written := ""
		if folder == spoolOnNodes {
			written = fmt.Sprintf("rm -rf %s %s; ", path.Join(own, journalsFolder), path.Join(own, draftsFolder))
		}
		add(folder, written+fmt.Sprintf("rm -rf %s/%s-worker-[0-9]* %s/%s; rmdir %s %s", own, c.name(), own, fluidCache, own, namespace))
	}
	// If the driver does not answer, the dataset is still mounted. So only sockets and what is empty go.
	add(c.NodeFolder, fmt.Sprintf("goosefs csi end --mounts . %[1]s; rm -f %[2]s/* %[3]s/*; rmdir %[2]s %[3]s %[4]s %[1]s %[5]s",
		own, path.Join(own, socketFolder), path.Join(own, groupFolder), path.Join(own, mountFolder), namespace))
	container.VolumeMounts[len(container.VolumeMounts)-1].MountPropagation = new(corev1.MountPropagationHostToContainer)
	container.Command = []string{"sh", "-c", strings.Join(script, "\n") + "\ntouch /done\nexec sleep 3600"}
	container.ReadinessProbe = &corev1.Probe{ProbeHandler: running("test -e /done"), PeriodSeconds: 1}
	container.SecurityContext = &corev1.SecurityContext{RunAsUser: new(int64(0)), RunAsGroup: new(int64(0))}
	labels := map[string]string{"role": role, ManagedBy: operatorName, runtimeLabel: string(c.Owner.UID)}
	return &appsv1.DaemonSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "DaemonSet"},
		ObjectMeta: metav1.ObjectMeta{Name: "cleaner-" + string(c.Owner.UID), Namespace: c.installedIn(), Labels: labels},
		Spec: appsv1.DaemonSetSpec{Selector: selecting(labels), Template: corev1.PodTemplateSpec{
			ObjectMeta: metav1.ObjectMeta{Labels: labels},
			Spec: corev1.PodSpec{
				Containers: []corev1.Container{container}, Volumes: volumes, Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
				TerminationGracePeriodSeconds: new(int64(0)), AutomountServiceAccountToken: new(false), ImagePullSecrets: c.Pods.Pull,
			},
		}},
	}
}

// quoted is a text as one word of a container's shell script.
func quoted(text string) string { return "'" + unexpanded(strings.ReplaceAll(text, "'", `'\''`)) + "'" }
