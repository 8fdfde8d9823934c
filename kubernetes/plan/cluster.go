// Package plan decides what a Dataset and its GooseFSRuntime mean in Kubernetes: objects go in, objects come out, and nobody is
// asked. The names, labels and ports are those that Fluid gave them, so that what people wrote around them goes on working.
//
// # What runs where
//
// For a runtime named hbase:
//
//   - StatefulSet hbase-master, services hbase-master-0 …: the masters. The journal of a writable Dataset is on a claim. Otherwise it is in
//     the pod, and a new pod gets it from the other masters.
//   - StatefulSet hbase-worker: the workers, as root, with their cache in the nodes' folders of tieredstore.
//   - DaemonSet hbase-fuse: serves the FUSE mount on each node, or on those that need it, without privileges.
//   - DaemonSet goosefs-csi, in the operator's namespace: the driver csi.goosefs.io, which mounts below /run/goosefs and shows the mounts
//     to pods; privileged.
//   - ConfigMap hbase-config: the properties. Masters and workers restart, one after the other, when one of their properties changes.
//   - Secrets hbase-goosefs-master-tls, -worker-tls and -fuse-tls: the certificates of the pods.
//   - Secret hbase-secrets-key: the key that encrypts credentials in the masters' journal.
//   - NetworkPolicy hbase-goosefs: who reaches the masters, workers and mounts.
//   - NetworkPolicy hbase-sidecars, only of a volume that names a bucket: admits the sidecars in the namespace of its claim.
//   - PersistentVolume default.hbase, claim hbase: what pods mount. A volume that Fluid or an earlier operator named default-hbase keeps
//     that name.
//   - ConfigMap runtime-UID, in the operator's namespace: the operator's record of the runtime: its volume, and its folders on the nodes.
//   - Secret runtime-UID, in the operator's namespace: the operator's copy of the masters' certificate and authority.
//   - DaemonSet cleaner-UID, in the operator's namespace: removes the workers' folders from the nodes when the runtime or its namespace is
//     deleted.
//   - Pods cleaner-UID-…, in the operator's namespace: remove the folders that a worker has left on a node for good.
package plan

import (
	"cmp"
	"fmt"
	"net"
	"path"
	"slices"
	"strconv"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/backupfile"
	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/rollout"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// Options are the same for all clusters.
type Options struct {
	Image      string // of goosefs
	PullPolicy string // of the image; empty: as Kubernetes thinks best
	NodeFolder string // where mounts appear on nodes. It has to be gone after a restart of the node, like all in /run
	Namespace  string // the operator's own; goosefs-system by default
	// HostPaths are the folders of nodes below which runtimes may choose theirs; {namespace} stands for the runtime's. nil allows all.
	// It is a pointer so that options can be compared.
	HostPaths *[]string
	// PullSecrets are the names of Secrets for the image, with commas between them. Pods look for them in their own namespace.
	PullSecrets string
}

// A Cluster is a dataset, and the processes that serve it.
type Cluster struct {
	Dataset     manifest.Dataset
	Runtime     manifest.Runtime
	Pods        Pods
	Native      Native
	Record      Record
	Durable     *Durable             // nil: it is read-only, or ran without before
	Restore     *backupfile.Location // that the masters begin with; nil: none
	Holds       Holds
	BetaBudgets bool                  // Kubernetes is older than 1.21, and has disruption budgets only in policy/v1beta1
	Now         Sets                  // 0: as many as the runtime says
	Owner       metav1.OwnerReference // the GooseFSRuntime
	Options

	// Isolated gives the cluster a NetworkPolicy, and read-only masters if pods cannot write. A new runtime is isolated; one that ran
	// without has to ask for it, because its clients may depend on that.
	Isolated bool
	// UnlabelledOperator says that the operator's namespace lacks the label with its name, as before Kubernetes 1.21.
	UnlabelledOperator bool
	// Uncertified says that pods still run which an earlier operator has made without certificates.
	Uncertified bool
	// PlainMasters says that masters are among them. The operator has to reach these until they are gone, whatever the mode of new pods.
	PlainMasters bool
	// Environment is what the defaults of the pods have to fit into.
	Environment defaults.Environment
	// Kept says whose pods the StatefulSets must not replace now, because an upgrade would disturb jobs.
	Kept struct{ Masters, Workers bool }
	// OldMaster gives the masters the hash of their spec that releases 0.6 and 0.7 stored in the pods of a runtime without defaults.
	OldMaster bool
}

// Ports of the processes. A property in the runtime may change them.
const (
	masterPort    = 26000
	masterWebPort = 26001
	journalPort   = 26002
	workerPort    = 26003
	workerWebPort = 26004
	mountWebPort  = 26005
	proxyPort     = 9211
	proxyWebPort  = 26007
)

// Roles of pods, as their label role says.
const (
	roleMaster = "goosefs-master"
	roleWorker = "goosefs-worker"
	roleFuse   = "goosefs-fuse"
)

func (c Cluster) name() string      { return c.Runtime.Name }
func (c Cluster) namespace() string { return c.Runtime.Namespace }

func (c Cluster) key() types.NamespacedName {
	return types.NamespacedName{Namespace: c.namespace(), Name: c.name()}
}

// MasterName is the name of a master's pod, and of the service that leads to it.
func MasterName(runtime string, i int) string { return fmt.Sprintf("%s-master-%d", runtime, i) }

func (c Cluster) masters(port int) []string {
	var all []string
	for i := range c.Runtime.Master.Replicas {
		all = append(all, net.JoinHostPort(MasterName(c.name(), i), strconv.Itoa(port)))
	}
	return all
}

// Masters are the addresses that clients within the namespace use.
func (c Cluster) Masters() ([]string, error) {
	ports, err := c.ports()
	return c.masters(ports.master), err
}

// ManagedBy is the label that tells the operator's objects from those of others.
const ManagedBy = "app.kubernetes.io/managed-by"

// labels are those of all objects of a role, "" for those of no role.
func (c Cluster) labels(role string) map[string]string {
	labels := map[string]string{"app": "goosefs", "release": c.name(), ManagedBy: operatorName}
	if role != "" {
		labels["role"] = role
	}
	return labels
}

// selector picks the pods of a role.
func (c Cluster) selector(role string) map[string]string {
	return map[string]string{"app": "goosefs", "release": c.name(), "role": role}
}

func (c Cluster) meta(name, role string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, Namespace: c.namespace(), Labels: c.labels(role), OwnerReferences: []metav1.OwnerReference{c.Owner}}
}

// nodeFolder is what the pods of the cluster on a node share: the mount, and the sockets of workers.
func (c Cluster) nodeFolder() string { return path.Join(c.NodeFolder, c.namespace(), c.name()) }

const (
	mountFolder  = "goosefs-fuse" // the mount point
	socketFolder = "sockets"
	groupFolder  = "groups" // where the driver notes the fsGroups of pods
)

// longestName leaves room, in a label of 63 characters, for "-master" and the revision that a StatefulSet adds to its name.
const longestName = 45

// CheckName refuses a runtime for which Kubernetes could make no services or no pods.
func CheckName(name string) error {
	switch {
	case name[0] < 'a' || name[0] > 'z':
		return fmt.Errorf("the name %s does not begin with a letter, as the names of the masters' services must: give the Dataset and the GooseFSRuntime another name, such as data-%s", name, name)
	case len(name) > longestName:
		return fmt.Errorf("the name %s is too long for the labels of its pods: give the Dataset and the GooseFSRuntime a name of at most %d characters", name, longestName)
	}
	return nil
}

// VolumeName is the name that Fluid and earlier operators gave to the volume of a dataset. Namespace a-b with dataset c, and namespace a
// with dataset b-c, get the same one.
func VolumeName(namespace, name string) string { return namespace + "-" + name }

// UniqueVolumeName is the name of the volume of a new dataset. Neither part can contain a dot.
func UniqueVolumeName(namespace, name string) string { return namespace + "." + name }

// An Object is one of Kubernetes.
type Object interface {
	metav1.Object
	runtime.Object
}

// Processes are the objects that run the cluster, in the order in which they are to be made.
func (c Cluster) Processes() ([]Object, error) {
	p, err := c.ports()
	if err != nil {
		return nil, err
	}
	if err := c.Pods.Fuse.CleanPolicy.Check(); err != nil {
		return nil, err
	}
	site, err := c.site(p)
	if err != nil {
		return nil, err
	}
	objects := []Object{c.configMap(site)}
	if c.Isolated { // before any pod
		objects = append(objects, c.networkPolicy())
	}
	for i := range max(c.Now.Masters, c.Runtime.Master.Replicas) {
		objects = append(objects, c.service(i, p))
	}
	if c.Runtime.Proxy.Enabled {
		objects = append(objects, c.proxyService(p))
	}
	ofMasters := func(site map[string]string) string {
		return sumOf(site, "goosefs.worker.", "goosefs.fuse.") + c.rootSum()
	}
	ofWorkers := func(site map[string]string) string { return sumOf(site, "goosefs.fuse.") }
	masters, workers := c.withRestore().masterSet(p, ofMasters(site)), c.workerSet(p, ofWorkers(site))
	if !c.Uncertified { // else they need new pods, for the variables
		masters.Spec.Template.Annotations[rollout.EarlierConfigAnnotation] = ofMasters(c.earlierSite(site))
		workers.Spec.Template.Annotations[rollout.EarlierConfigAnnotation] = ofWorkers(c.earlierSite(site))
	}
	return append(append(objects, c.Budgets()...), sparingSources(masters), workers, c.mountSet(p, sumOf(site))), nil
}

// service gives a master its name.
func (c Cluster) service(i int, p ports) *corev1.Service {
	name := MasterName(c.name(), i)
	service := &corev1.Service{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Service"},
		ObjectMeta: c.meta(name, roleMaster),
		Spec: corev1.ServiceSpec{
			ClusterIP: corev1.ClusterIPNone, PublishNotReadyAddresses: true, // masters find each other before they are ready
			Selector: merged(c.selector(roleMaster), map[string]string{"statefulset.kubernetes.io/pod-name": name}),
		},
	}
	if !c.Pods.Unmonitored {
		service.Labels["monitor"] = "goosefs_runtime_metrics" // Fluid's configuration of Prometheus selects it
	}
	for _, of := range []struct {
		name string
		port int
	}{{"rpc", p.master}, {"web", p.masterWeb}, {"embedded", p.journal}} {
		service.Spec.Ports = append(service.Spec.Ports, corev1.ServicePort{
			Name: of.name, Port: int32(of.port), TargetPort: intstr.FromInt(of.port), Protocol: corev1.ProtocolTCP,
		})
	}
	return service
}

const (
	storageClass = "fluid"
	capacity     = "100Pi" // it has no meaning, and Kubernetes wants one
)

// Volume shows the dataset to pods: the volume, and the claim that they name.
func (c Cluster) Volume() (*corev1.PersistentVolume, *corev1.PersistentVolumeClaim) {
	var modes []corev1.PersistentVolumeAccessMode
	for _, mode := range slices.Sorted(slices.Values(c.Dataset.AccessModes)) {
		modes = append(modes, corev1.PersistentVolumeAccessMode(mode))
	}
	name := cmp.Or(c.Record.Volume, UniqueVolumeName(c.namespace(), c.name()))
	volume, claim := boundPair(name, c.key(), modes, map[string]string{"namespace": c.namespace(), "dataset": c.name()})
	volume.Labels, claim.ObjectMeta = c.labels(""), c.meta(c.name(), "")
	return volume, claim
}

// boundPair returns a volume of the driver, and the only claim that can be bound to it.
func boundPair(name string, claimKey types.NamespacedName, modes []corev1.PersistentVolumeAccessMode, attributes map[string]string) (*corev1.PersistentVolume, *corev1.PersistentVolumeClaim) {
	size := corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(capacity)}
	volume := &corev1.PersistentVolume{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "PersistentVolume"},
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: size, AccessModes: modes, StorageClassName: storageClass, PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain,
			ClaimRef: &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: claimKey.Namespace, Name: claimKey.Name},
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{
				Driver: driverName, VolumeHandle: name, VolumeAttributes: attributes,
			}},
		},
	}
	claim := &corev1.PersistentVolumeClaim{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "PersistentVolumeClaim"},
		ObjectMeta: metav1.ObjectMeta{Namespace: claimKey.Namespace, Name: claimKey.Name},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: modes, StorageClassName: new(storageClass), VolumeName: name, Resources: corev1.VolumeResourceRequirements{Requests: size},
		},
	}
	return volume, claim
}
