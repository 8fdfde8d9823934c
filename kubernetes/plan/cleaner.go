package plan

import (
	"crypto/sha256"
	"fmt"
	"path"
	"slices"

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/podtask"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

const (
	roleCleaner = "goosefs-cleaner"
	// fluidCache is the folder of a tier in which the workers of Fluid's image cache.
	fluidCache = "goosefsworker"
)

// Cleaner removes what the cluster has cached from the disks of all nodes, once no worker runs any more. A pod of it is ready when it is done.
// It runs in the operator's namespace.
func (c Cluster) Cleaner() *appsv1.DaemonSet {
	pod, clean := c.cleanerPod([]string{c.name() + "-worker-[0-9]*", fluidCache}, journalsFolder, draftsFolder)
	clean.Mount, clean.Mounts = path.Join(c.namespace(), c.name()), mountFromNode(&pod, c.NodeFolder, "")
	clean.Folders = append(clean.Folders, podtask.Folder{
		Root: clean.Mounts, Path: path.Join(clean.Mounts, clean.Mount), Remove: []string{socketFolder, groupFolder}, Empty: []string{mountFolder},
	})
	container := &pod.Containers[0]
	container.VolumeMounts[len(container.VolumeMounts)-1].MountPropagation = new(corev1.MountPropagationHostToContainer)
	container.Command = podtask.Task{Clean: &clean, Stay: true}.CommandLine()
	container.ReadinessProbe = &corev1.Probe{
		ProbeHandler: corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt(podtask.ReadyPort)}}, PeriodSeconds: 1,
	}
	labels := map[string]string{"role": roleCleaner, ManagedBy: operatorName, runtimeLabel: string(c.Owner.UID)}
	return &appsv1.DaemonSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "DaemonSet"},
		ObjectMeta: metav1.ObjectMeta{Name: "cleaner-" + string(c.Owner.UID), Namespace: c.installedIn(), Labels: labels},
		Spec:       appsv1.DaemonSetSpec{Selector: selecting(labels), Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: pod}},
	}
}

// WorkerCleaner removes the folders that worker n has left on a node, and ends. It runs in the operator's namespace. The scheduler keeps it
// and that worker apart, so it never removes the folders of a worker that has come back.
func (c Cluster) WorkerCleaner(node string, n int) *corev1.Pod {
	worker := fmt.Sprintf("%s-worker-%d", c.name(), n)
	pod, clean := c.cleanerPod([]string{worker})
	pod.Containers[0].Command = podtask.Task{Clean: &clean}.CommandLine()
	pod.RestartPolicy = corev1.RestartPolicyOnFailure
	pod.TerminationGracePeriodSeconds = new(int64(1)) // with 0 the pod would be gone before its process
	pod.Affinity = &corev1.Affinity{
		NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
			MatchFields: []corev1.NodeSelectorRequirement{{Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}},
		}}}},
		PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{
			TopologyKey: corev1.LabelHostname, Namespaces: []string{c.namespace()}, LabelSelector: selecting(map[string]string{appsv1.StatefulSetPodNameLabel: worker}),
		}}},
	}
	sum := sha256.Sum256([]byte(node))
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name: fmt.Sprintf("cleaner-%s-%d-%x", c.Owner.UID, n, sum[:4]), Namespace: c.installedIn(),
			Labels: map[string]string{"role": "goosefs-worker-cleaner", ManagedBy: operatorName, runtimeLabel: string(c.Owner.UID)},
		},
		Spec: pod,
	}
}

// cleanerPod returns a pod, still without a command, that has all folders in which workers have cached, and the task to remove some
// entries of them. ofSpool are more entries of the folder in [spoolOnNodes]. Others may keep files beside these.
func (c Cluster) cleanerPod(entries []string, ofSpool ...string) (pod corev1.PodSpec, clean podtask.Clean) {
	resources, _ := c.Environment.Resources(defaults.Cleaner, corev1.ResourceRequirements{}, 0)
	pod = corev1.PodSpec{
		Containers: []corev1.Container{{
			Name: roleCleaner, Image: c.Image, ImagePullPolicy: corev1.PullPolicy(c.PullPolicy), Resources: resources,
			SecurityContext: &corev1.SecurityContext{RunAsUser: new(int64(0)), RunAsGroup: new(int64(0))},
		}},
		Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}}, PriorityClassName: c.Environment.Priority(""),
		TerminationGracePeriodSeconds: new(int64(0)), AutomountServiceAccountToken: new(false), ImagePullSecrets: c.pullSecrets(nil),
	}
	for _, tier := range c.Recorded().Caches {
		folder := podtask.Folder{Path: c.cacheFolder(tier), Remove: entries}
		if bound := c.boundOf(folder.Path); bound != "" && bound != "/" && bound != folder.Path && tier != spoolOnNodes {
			folder.Root = mountFromNode(&pod, bound, bound) // at its path on the node, so that links within it lead to the same places
		} else {
			folder.Root = mountFromNode(&pod, tier, "")
			folder.Path = c.cacheFolder(folder.Root)
		}
		if tier == spoolOnNodes {
			folder.Remove = slices.Concat(entries, ofSpool)
		}
		clean.Folders = append(clean.Folders, folder)
	}
	return pod, clean
}

// mountFromNode gives the container of a pod a folder of the node, and returns where. With an empty at, it chooses a path.
func mountFromNode(pod *corev1.PodSpec, folder, at string) string {
	name, mounts := fmt.Sprintf("folder-%d", len(pod.Volumes)), &pod.Containers[0].VolumeMounts
	if at == "" {
		at = "/" + name
	}
	if !slices.ContainsFunc(*mounts, func(m corev1.VolumeMount) bool { return m.MountPath == at }) {
		pod.Volumes, *mounts = append(pod.Volumes, folderOnNode(name, folder)), append(*mounts, corev1.VolumeMount{Name: name, MountPath: at})
	}
	return at
}
