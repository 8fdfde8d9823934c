package plan

import (
	"maps"
	"slices"
	"strconv"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/defaults"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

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
