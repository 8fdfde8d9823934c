package plan

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/nodelabel"
	"goosefs/kubernetes/internal/rollout"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Pods are the fields of a GooseFSRuntime that only Kubernetes gives a meaning.
type Pods struct {
	Master  Pod                           `json:"master"`
	Worker  Pod                           `json:"worker"`
	Fuse    Pod                           `json:"fuse"`
	Proxy   Pod                           `json:"apiGateway"` // only its resources count
	Meta    Meta                          `json:"podMetadata"`
	Pull    []corev1.LocalObjectReference `json:"imagePullSecrets"`
	Volumes []corev1.Volume               `json:"volumes"`
	Hadoop  string                        `json:"hadoopConfig"`       // a ConfigMap with core-site.xml and hdfs-site.xml
	Account string                        `json:"serviceAccountName"` // of all roles that name none
	Tiers   Tiers                         `json:"tieredstore"`
	// Prometheus finds the masters by a label, unless this is set.
	Unmonitored bool      `json:"disablePrometheus"`
	Dataset     Placement `json:"-"`
}

// Tiers say what kind of volume the folders of a medium are on.
type Tiers struct {
	Levels []struct {
		Medium string `json:"mediumtype"`
		Volume string `json:"volumeType"` // hostPath or emptyDir
	} `json:"levels"`
}

// Pod are those of one role.
type Pod struct {
	Meta          Meta                          `json:"podMetadata"`
	Labels        map[string]string             `json:"labels"`
	Annotations   map[string]string             `json:"annotations"`
	NodeSelector  map[string]string             `json:"nodeSelector"`
	Tolerations   []corev1.Toleration           `json:"tolerations"`
	Affinity      *corev1.Affinity              `json:"affinity"`
	Resources     corev1.ResourceRequirements   `json:"resources"`
	PriorityClass string                        `json:"priorityClassName"`
	Scheduler     string                        `json:"schedulerName"`
	Account       string                        `json:"serviceAccountName"`
	VolumeMounts  []corev1.VolumeMount          `json:"volumeMounts"`
	Pull          []corev1.LocalObjectReference `json:"imagePullSecrets"`

	Claims []corev1.PersistentVolumeClaim `json:"volumeClaimTemplates"` // of masters: the first is for the journal; of workers: one for each folder

	CleanPolicy demand.Policy `json:"cleanPolicy,omitempty"` // of mounts
}

// Meta are labels and annotations for pods.
type Meta struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
}

// Placement is where a Dataset wants its data cached.
type Placement struct {
	Mode         string              `json:"placement"` // Exclusive: on nodes where nothing else is cached
	Tolerations  []corev1.Toleration `json:"tolerations"`
	NodeAffinity *struct {
		Required *corev1.NodeSelector `json:"required"`
	} `json:"nodeAffinity"`
}

// PodsOf reads them from the specs of a runtime and a dataset.
func PodsOf(runtime, dataset any) (p Pods, err error) {
	if err := decode(runtime, &p); err != nil {
		return p, fmt.Errorf("spec of the GooseFSRuntime: %w", err)
	}
	if err := decode(dataset, &p.Dataset); err != nil {
		return p, fmt.Errorf("spec of the Dataset: %w", err)
	}
	return p, nil
}

func decode(spec, into any) error {
	text, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// template makes the pods of a role.
func (c Cluster) template(role string, of Pod, process manifest.Process, config string, container corev1.Container, volumes ...corev1.Volume) corev1.PodTemplateSpec {
	container.Name, container.Image, container.ImagePullPolicy = role, c.Image, corev1.PullPolicy(c.PullPolicy)
	kind, tiers := c.defaultsOf(role)
	container.Resources, _ = c.Environment.Resources(kind, of.Resources, tiers)
	env := merged(process.Env, c.ModeVariables())
	for _, name := range slices.Sorted(maps.Keys(env)) {
		container.Env = append(container.Env, corev1.EnvVar{Name: name, Value: env[name]})
	}
	container.VolumeMounts = append(append(container.VolumeMounts, corev1.VolumeMount{Name: "config", MountPath: configFolder, ReadOnly: true}), of.VolumeMounts...)
	volumes = append(volumes, corev1.Volume{Name: "config", VolumeSource: corev1.VolumeSource{
		ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: c.name() + "-config"}},
	}})
	volumes = c.addCertificate(role, &container, volumes)
	template := corev1.PodTemplateSpec{Spec: corev1.PodSpec{
		Containers: []corev1.Container{container}, Volumes: append(volumes, c.Pods.Volumes...),
		NodeSelector: of.NodeSelector, Affinity: of.Affinity.DeepCopy(), Tolerations: of.Tolerations,
		PriorityClassName: c.Environment.Priority(of.PriorityClass), SchedulerName: of.Scheduler, ImagePullSecrets: c.pullSecrets(of.Pull),
		ServiceAccountName:           cmp.Or(of.Account, c.Pods.Account),
		AutomountServiceAccountToken: new(false), // the processes ask Kubernetes nothing; workload identity brings a token of its own
		EnableServiceLinks:           new(false),
	}}
	c.confine(&template.Spec)
	template.Labels = merged(c.Pods.Meta.Labels, of.Meta.Labels, of.Labels, c.labels(role))
	template.Annotations = merged(kind.Annotations(), c.Pods.Meta.Annotations, of.Meta.Annotations, of.Annotations,
		map[string]string{rollout.ConfigAnnotation: config, rollout.SpecAnnotation: c.specSum(role, of, process)})
	return template
}

// defaultsOf returns the row of a role in the table of defaults, and the bytes that its pods cache in memory.
func (c Cluster) defaultsOf(role string) (kind defaults.Role, tiers int64) {
	switch {
	case role == roleMaster:
		return defaults.Master, 0
	case role == roleWorker:
		return defaults.Worker, c.memoryTiers()
	case c.Pods.Fuse.CleanPolicy == demand.Everywhere:
		return defaults.Mount, 0
	}
	return defaults.MountOnDemand, 0
}

// specSum is the value of [rollout.SpecAnnotation]. It leaves out what the pods follow without a restart.
func (c Cluster) specSum(role string, of Pod, process manifest.Process) string {
	of.Claims = nil
	said := []any{of, process, c.Pods.Meta, c.Pods.Pull, c.Pods.Volumes, c.Pods.Account, c.Pods.Hadoop, role == roleMaster && c.OldMaster}
	if role != roleFuse {
		said = append(said, c.Native)
	}
	if role == roleWorker {
		volumes, _, mounts := c.tierVolumes()
		said = append(said, volumes, mounts, c.Pods.Dataset, c.Runtime.Proxy, c.Pods.Proxy.Resources)
	}
	text, _ := json.Marshal(said) // it was read from JSON
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// pullSecrets are those of a role, of the runtime, and of the installation.
func (c Cluster) pullSecrets(ofRole []corev1.LocalObjectReference) (all []corev1.LocalObjectReference) {
	named := slices.Concat(ofRole, c.Pods.Pull)
	for name := range strings.SplitSeq(c.PullSecrets, ",") {
		named = append(named, corev1.LocalObjectReference{Name: name})
	}
	for _, secret := range named {
		if secret.Name != "" && !slices.Contains(all, secret) {
			all = append(all, secret)
		}
	}
	return all
}

func merged(all ...map[string]string) map[string]string {
	into := map[string]string{}
	for _, m := range all {
		maps.Copy(into, m)
	}
	return into
}

// apart prefers nodes on which no other pod of the role is.
func (c Cluster) apart(role string) *corev1.PodAntiAffinity {
	return &corev1.PodAntiAffinity{PreferredDuringSchedulingIgnoredDuringExecution: []corev1.WeightedPodAffinityTerm{{
		Weight:          100,
		PodAffinityTerm: corev1.PodAffinityTerm{TopologyKey: corev1.LabelHostname, LabelSelector: selecting(c.selector(role))},
	}}}
}

// fromPod is a variable with a field of the pod.
func fromPod(name, field string) corev1.EnvVar {
	return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{APIVersion: "v1", FieldPath: field}}}
}

// folderOnNode is a folder of the node, which is made if need be.
func folderOnNode(name, path string) corev1.Volume {
	return corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{
		HostPath: &corev1.HostPathVolumeSource{Path: path, Type: new(corev1.HostPathDirectoryOrCreate)},
	}}
}

// A node has a label for each dataset that is cached there. Pods that use the dataset prefer such nodes.

const preferWeight = 50 // of 100

// CacheLabel is the label of nodes that cache a dataset.
func CacheLabel(namespace, dataset string) string {
	return nodelabel.Cache(types.NamespacedName{Namespace: namespace, Name: dataset})
}

// Prefer has a pod prefer the nodes that cache datasets, given by their labels. It says whether that is new to the pod.
func Prefer(pod *corev1.Pod, labels []string) (changed bool) {
	for _, label := range labels {
		term := corev1.PreferredSchedulingTerm{Weight: preferWeight, Preference: corev1.NodeSelectorTerm{
			MatchExpressions: []corev1.NodeSelectorRequirement{{Key: label, Operator: corev1.NodeSelectorOpExists}},
		}}
		if pod.Spec.Affinity == nil {
			pod.Spec.Affinity = &corev1.Affinity{}
		}
		if pod.Spec.Affinity.NodeAffinity == nil {
			pod.Spec.Affinity.NodeAffinity = &corev1.NodeAffinity{}
		}
		at := &pod.Spec.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution
		if !slices.ContainsFunc(*at, func(t corev1.PreferredSchedulingTerm) bool {
			return slices.ContainsFunc(t.Preference.MatchExpressions, func(r corev1.NodeSelectorRequirement) bool { return r.Key == label })
		}) {
			*at, changed = append(*at, term), true
		}
	}
	return changed
}

// DatasetOf is the dataset that a volume shows.
func DatasetOf(volume *corev1.PersistentVolume) (namespace, dataset string, ok bool) {
	if s := volume.Spec.CSI; s != nil && s.Driver == Provisioner {
		return s.VolumeAttributes["namespace"], s.VolumeAttributes["dataset"], s.VolumeAttributes["dataset"] != ""
	}
	return "", "", false
}
