package plan

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/nodelabel"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func (c Cluster) workerSet(p ports, config string) *appsv1.StatefulSet {
	container := corev1.Container{
		Args:           []string{"worker-only", "--no-format"},
		Env:            append([]corev1.EnvVar{fromPod("GOOSEFS_WORKER_HOSTNAME", "status.podIP"), fromPod("POD", "metadata.name")}, javaOptions("GOOSEFS_WORKER_JAVA_OPTS", manifest.Process{Properties: c.patientWorker()})...),
		Ports:          []corev1.ContainerPort{port("rpc", p.worker), port("web", p.workerWeb)},
		ReadinessProbe: readiness(p.workerWeb),
		VolumeMounts:   []corev1.VolumeMount{{Name: socketFolder, MountPath: path.Join(c.nodeFolder(), socketFolder)}},
	}
	// The last tier is the one that keeps most.
	volumes, claims, mounts := c.tierVolumes()
	state := mounts[len(mounts)-1]
	state.MountPath, state.SubPathExpr = workFolder, "$(POD)/state"
	container.VolumeMounts = append(append(container.VolumeMounts, mounts...), state)
	volumes = c.addSpool(&container, volumes)
	volumes = c.Native.add(&container, c.addHadoop(&container, append([]corev1.Volume{folderOnNode(socketFolder, path.Join(c.nodeFolder(), socketFolder))}, volumes...)))

	template := c.template(roleWorker, c.Pods.Worker, c.Runtime.Worker.Process, config, container, volumes...)
	template.Spec.SecurityContext = &corev1.PodSecurityContext{RunAsUser: new(int64(0)), RunAsGroup: new(int64(0))} // the folders are root's
	template.Spec.Tolerations = append(template.Spec.Tolerations, c.Pods.Dataset.Tolerations...)
	if template.Spec.Affinity == nil {
		template.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: c.apart(roleWorker)}
		if c.Pods.Dataset.Mode == exclusive {
			template.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution = c.alone()
		}
	}
	if at := c.Pods.Dataset.NodeAffinity; at != nil && at.Required != nil && template.Spec.Affinity.NodeAffinity == nil {
		template.Spec.Affinity.NodeAffinity = &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: at.Required}
	}
	if tiers, _, _ := c.tierVolumes(); len(hostPathsAmong(tiers)) > 0 || c.needsSpool() {
		nodelabel.PreferHomes(template.Spec.Affinity, c.key())
	}
	template.Spec.TerminationGracePeriodSeconds = new(int64(45)) // it lets writes end for 30 s
	c.addProxy(&template.Spec, p)
	set := c.statefulSet("worker", roleWorker, cmp.Or(c.Now.Workers, c.Runtime.Replicas), template)
	if len(claims) > 0 {
		set.Spec.VolumeClaimTemplates = claims
		set.Spec.PersistentVolumeClaimRetentionPolicy = deleteClaims()
	}
	c.holdWorkers(set)
	if c.Kept.Workers {
		partition(set, *set.Spec.Replicas)
	}
	return set
}

// tierVolumes are the volumes, or claims, that the folders of the tiers are on, and where the container has them: the last tier last.
// Each worker has a folder of its own there, because several may run on one node.
func (c Cluster) tierVolumes() (volumes []corev1.Volume, claims []corev1.PersistentVolumeClaim, mounts []corev1.VolumeMount) {
	left := c.Pods.Worker.Claims
	for _, l := range c.Runtime.Levels {
		for i, folder := range l.Paths {
			name := strings.ToLower(l.MediumType)
			if len(l.Paths) > 1 {
				name = fmt.Sprintf("%s-%d", name, i)
			}
			switch {
			case len(left) > 0:
				name = left[0].Name
				claims, left = append(claims, left[0]), left[1:]
			case c.onEmptyDir(l.MediumType):
				source := &corev1.EmptyDirVolumeSource{}
				if l.MediumType == "MEM" {
					source.Medium = corev1.StorageMediumMemory
				}
				volumes = append(volumes, corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{EmptyDir: source}})
			default:
				volumes = append(volumes, folderOnNode(name, c.cacheFolder(folder)))
			}
			mounts = append(mounts, corev1.VolumeMount{Name: name, MountPath: folder, SubPathExpr: "$(POD)/cache"})
		}
	}
	return volumes, claims, mounts
}

func (c Cluster) onEmptyDir(medium string) bool {
	for _, l := range c.Pods.Tiers.Levels {
		if l.Medium == medium {
			return l.Volume == "emptyDir"
		}
	}
	return false
}

// cacheFolder is what a cluster uses of a tier's folder on a node.
func (c Cluster) cacheFolder(tier string) string { return path.Join(tier, c.namespace(), c.name()) }

const exclusive = "Exclusive"

// alone allows only nodes on which no other dataset is cached.
func (c Cluster) alone() []corev1.PodAffinityTerm {
	others := selecting(map[string]string{"app": "goosefs", "role": roleWorker})
	others.MatchExpressions = []metav1.LabelSelectorRequirement{{Key: "release", Operator: metav1.LabelSelectorOpNotIn, Values: []string{c.name()}}}
	return []corev1.PodAffinityTerm{{TopologyKey: corev1.LabelHostname, LabelSelector: others, NamespaceSelector: &metav1.LabelSelector{}}}
}
