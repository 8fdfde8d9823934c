package plan

import (
	"path"
	"strings"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/nodelabel"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The driver of the nodes, goosefs csi, mounts datasets and shows them to pods. See package roles/csi of goosefs.
const (
	driverName   = "csi.goosefs.io"
	driverFolder = ".driver" // of its socket, in the node's folder
)

// mountSet serves the mount of the dataset on every node, or on those with its label. The driver keeps the mount while a pod is replaced.
func (c Cluster) mountSet(p ports, config string) *appsv1.DaemonSet {
	driver := path.Join(c.NodeFolder, driverFolder)
	container := corev1.Container{
		Command: []string{
			"goosefs", "fuse", "--driver", c.NodeFolder, "-o", strings.Join(manifest.FuseOptions(c.Dataset, c.Runtime, true), ","), c.namespace() + "/" + c.name(),
		},
		Env:            javaOptions("GOOSEFS_FUSE_JAVA_OPTS", c.Runtime.Fuse.Process),
		Ports:          []corev1.ContainerPort{port("web", p.mountWeb)},
		ReadinessProbe: readiness(p.mountWeb), TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		VolumeMounts: []corev1.VolumeMount{
			{Name: "node", MountPath: c.nodeFolder(), MountPropagation: new(corev1.MountPropagationHostToContainer)},
			{Name: "driver", MountPath: driver},
		},
		// The sockets of driver and workers are root's, and nothing else is needed.
		SecurityContext: &corev1.SecurityContext{
			RunAsUser: new(int64(0)), RunAsGroup: new(int64(0)), AllowPrivilegeEscalation: new(false),
			Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
		},
	}
	volumes := c.addDrafts(&container, []corev1.Volume{folderOnNode("node", c.nodeFolder()), folderOnNode("driver", driver)})
	template := c.template(roleFuse, c.Pods.Fuse, c.Runtime.Fuse.Process, config, container, volumes...)
	if len(template.Spec.Tolerations) == 0 {
		template.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}} // programs may run on any node
	}
	if c.Pods.Fuse.CleanPolicy != demand.Everywhere {
		template.Spec.NodeSelector = merged(template.Spec.NodeSelector, map[string]string{nodelabel.Mount(c.key()): "true"})
	}
	meta := c.meta(c.name()+"-fuse", roleFuse)
	meta.Annotations = defaults.MountAnnotations(c.Pods.Fuse.CleanPolicy)
	return &appsv1.DaemonSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "DaemonSet"},
		ObjectMeta: meta,
		Spec: appsv1.DaemonSetSpec{
			Selector: selecting(c.selector(roleFuse)), Template: template,
			// Before Linux 6.9 a new pod takes the mount away from running programs, so when is for people to say.
			UpdateStrategy: appsv1.DaemonSetUpdateStrategy{Type: appsv1.OnDeleteDaemonSetStrategyType},
		},
	}
}
