package plan

import (
	"cmp"
	"slices"

	"goosefs/kubernetes/internal/rollout"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
)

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
