package plan

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/nodelabel"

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

// user is that of the image.
const user = 1000

func (c Cluster) masterSet(p ports, config string) *appsv1.StatefulSet {
	container := corev1.Container{
		Args:           []string{"master-only", "--no-format"},
		Env:            append([]corev1.EnvVar{fromPod("GOOSEFS_MASTER_HOSTNAME", "metadata.name")}, javaOptions("GOOSEFS_MASTER_JAVA_OPTS", c.Runtime.Master.Process)...),
		Ports:          []corev1.ContainerPort{port("rpc", p.master), port("web", p.masterWeb), port("embedded", p.journal)},
		ReadinessProbe: readiness(p.masterWeb),
	}
	if c.Restore != nil { // a backup that cannot be read ends the master, and the status shows why
		container.TerminationMessagePolicy = corev1.TerminationMessageFallbackToLogsOnError
	}
	var volumes []corev1.Volume
	journal, claims := journalName, c.journalClaims()
	if len(claims) > 0 {
		journal = claims[0].Name
	} else {
		volumes = append(volumes, corev1.Volume{Name: journal, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
	}
	container.VolumeMounts = []corev1.VolumeMount{{Name: journal, MountPath: workFolder}}
	volumes = c.Native.add(&container, c.addHadoop(&container, c.addKey(&container, volumes)))
	template := c.template(roleMaster, c.Pods.Master, c.Runtime.Master.Process, config, container, volumes...)
	template.Spec.SecurityContext = &corev1.PodSecurityContext{
		RunAsNonRoot: new(true), RunAsUser: new(int64(user)), RunAsGroup: new(int64(user)), FSGroup: new(int64(user)),
	}
	if template.Spec.Affinity == nil {
		template.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: c.apart(roleMaster)}
	}
	c.ownJournal(&template.Spec)
	template.Labels["name"] = c.name() + "-master"
	set := c.statefulSet("master", roleMaster, cmp.Or(c.Now.Masters, c.Runtime.Master.Replicas), template)
	set.Spec.MinReadySeconds = 10 // a new member has to get its vote back before the next one may go
	if len(claims) > 0 {
		set.Spec.VolumeClaimTemplates = claims
		set.Spec.PersistentVolumeClaimRetentionPolicy = deleteClaims()
	}
	c.holdMasters(set, p)
	if c.Kept.Masters {
		partition(set, *set.Spec.Replicas)
	}
	return set
}

// deleteClaims has claims go with their pods, when these go for good.
func deleteClaims() *appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy {
	const gone = appsv1.DeletePersistentVolumeClaimRetentionPolicyType
	return &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{WhenDeleted: gone, WhenScaled: gone}
}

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

// ProxyName is the name of the service that leads to a runtime's S3 proxies.
func ProxyName(runtime string) string { return runtime + "-proxy" }

// addProxy puts an S3 proxy beside the worker of a pod. It has the worker's volumes, and so its certificate and its socket.
func (c Cluster) addProxy(pod *corev1.PodSpec, p ports) {
	if !c.Runtime.Proxy.Enabled {
		return
	}
	own := merged(c.Runtime.Proxy.Properties, map[string]string{"goosefs.proxy.metrics.port": strconv.Itoa(p.proxyWeb)})
	worker := pod.Containers[0]
	proxy := corev1.Container{
		Name: "goosefs-proxy", Image: worker.Image, ImagePullPolicy: worker.ImagePullPolicy, Args: []string{"proxy"},
		Env:            slices.Concat(worker.Env, javaOptions("GOOSEFS_PROXY_JAVA_OPTS", manifest.Process{Properties: own})),
		Ports:          []corev1.ContainerPort{port("s3", p.proxy), port("proxy-web", p.proxyWeb)},
		ReadinessProbe: readiness(p.proxyWeb),
		VolumeMounts:   slices.Clone(worker.VolumeMounts),
	}
	proxy.Resources, _ = c.Environment.Resources(defaults.Proxy, c.Pods.Proxy.Resources, 0)
	for _, name := range slices.Sorted(maps.Keys(c.Runtime.Proxy.Env)) {
		proxy.Env = append(proxy.Env, corev1.EnvVar{Name: name, Value: c.Runtime.Proxy.Env[name]})
	}
	pod.Containers = append(pod.Containers, proxy)
}

// proxyService leads to the pods that have a proxy: others lack a port of that name.
func (c Cluster) proxyService(p ports) *corev1.Service {
	return &corev1.Service{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Service"},
		ObjectMeta: c.meta(ProxyName(c.name()), roleWorker),
		Spec: corev1.ServiceSpec{
			Selector: c.selector(roleWorker),
			Ports:    []corev1.ServicePort{{Name: "s3", Port: int32(p.proxy), TargetPort: intstr.FromString("s3"), Protocol: corev1.ProtocolTCP}},
		},
	}
}

// hadoopFolder is where masters and workers find Hadoop's configuration, if the runtime names a ConfigMap with it.
const hadoopFolder = "/hdfs-config"

func (c Cluster) addHadoop(to *corev1.Container, volumes []corev1.Volume) []corev1.Volume {
	if c.Pods.Hadoop == "" {
		return volumes
	}
	to.VolumeMounts = append(to.VolumeMounts, corev1.VolumeMount{Name: "hadoop", MountPath: hadoopFolder, ReadOnly: true})
	return append(volumes, corev1.Volume{Name: "hadoop", VolumeSource: corev1.VolumeSource{
		ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: c.Pods.Hadoop}},
	}})
}
