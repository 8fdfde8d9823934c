package operator

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/sidecar"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// sidecars writes the Secrets that the sidecars of a pod wait for, and renews the certificates in them. They go with the pod.
type sidecars struct{ *Operator }

const (
	// runtimeOfSecret, of such a Secret, has the name of the runtime that it was made for.
	runtimeOfSecret = "goosefs.io/runtime"
	renewEvery      = 10 * time.Minute
)

func hasSidecars(object client.Object) bool {
	return slices.ContainsFunc(object.(*corev1.Pod).Spec.Volumes, sidecar.Serves)
}

// Reconcile supplies the sidecars of one pod.
func (s sidecars) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
	var pod corev1.Pod
	if err := s.Fresh.Get(ctx, r.NamespacedName, &pod); err != nil || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	next := renewEvery
	for _, v := range pod.Spec.Volumes {
		name := sidecar.SecretOf(&pod, v)
		if !sidecar.Serves(v) || name == "" {
			continue
		}
		supplied, err := s.supply(ctx, &pod, v, name)
		refused, ok := errors.AsType[refusal](err)
		if !ok && err != nil {
			return ctrl.Result{}, err
		}
		if ok && pod.Spec.NodeName != "" { // until then it waits for its claim
			s.warn(&pod, "NoMount", "%s", refused)
		}
		if !supplied {
			next = soon
		}
	}
	return ctrl.Result{RequeueAfter: next}, nil
}

// supply writes the Secret of one sidecar, and reports whether it is there. The reports of its dataset say what it waits for otherwise.
func (s sidecars) supply(ctx context.Context, pod *corev1.Pod, v corev1.Volume, name string) (bool, error) {
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: name}}
	if err := s.Fresh.Get(ctx, client.ObjectKeyFromObject(secret), secret); client.IgnoreNotFound(err) != nil {
		return false, err
	}
	if secret.UID != "" && !metav1.IsControlledBy(secret, pod) {
		return false, refusal("the Secret " + name + " is another pod's: create this pod from its template, not as a copy of one that has a sidecar")
	}
	if lacksCertificate(secret) { // its sidecar would not use one, and [Operator.findUncertified] has to know
		return true, nil
	}
	t, err := s.targetOf(ctx, pod, v)
	if t == nil || !t.bound {
		return false, err
	}
	if why := s.whyNoSidecar(pod, t); why != "" {
		return false, refusal(why)
	}
	runtime, err := s.runtimeFor(ctx, t, secret)
	if runtime == nil {
		return false, err
	}
	dataset, err := s.findObject(ctx, "Dataset", client.ObjectKeyFromObject(runtime))
	if dataset == nil {
		return false, err
	}
	c, err := s.read(ctx, runtime, dataset)
	if err != nil {
		return false, refusal(err.Error())
	}
	if _, c.Record, err = s.findRecord(ctx, runtime); err != nil {
		return false, err
	}
	if c.Uncertified = c.Record.TLS == plan.TLSOptional; c.Record.Isolated && runtime.GetNamespace() != pod.Namespace {
		if _, err := s.put(ctx, runtime, c.SidecarPolicy(pod.Namespace)); err != nil {
			return false, err
		}
	}
	files, err := s.filesFor(ctx, runtime, c, settingsOf(c, t.path).For(pod, runtime.GetNamespace(), c.Writable() && !t.readOnly))
	if files == nil {
		return false, err
	}
	if secret.UID == "" {
		secret.Labels, secret.Annotations = map[string]string{plan.ManagedBy: owner}, map[string]string{runtimeOfSecret: runtime.GetName()}
		secret.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID, Controller: new(true)}}
	}
	err = refusedBy(secret, s.writeSecret(ctx, secret, files))
	return err == nil, err
}

// runtimeFor returns the runtime of a sidecar, or nil while there is none that it may use. It keeps the one that it was given.
func (s sidecars) runtimeFor(ctx context.Context, t *target, secret *corev1.Secret) (*unstructured.Unstructured, error) {
	if t.bucket == nil {
		if secret.UID == "" && !s.hasSource(ctx, t.dataset) {
			return nil, nil
		}
		return s.findObject(ctx, "GooseFSRuntime", t.dataset)
	}
	name, version := secret.Annotations[runtimeOfSecret], ""
	if name == "" {
		r, err := buckets(s).request(ctx, t.bucket)
		if _, refused := err.(refusal); refused {
			return nil, nil // the volume's round reports it
		} else if err != nil {
			return nil, err
		}
		name, version = r.Dataset, r.version
	}
	runtime, err := s.findObject(ctx, "GooseFSRuntime", client.ObjectKey{Namespace: s.namespace(), Name: name})
	if runtime == nil || s.bucketOf(runtime) != t.bucket.Name || version != "" && !accepts(runtime, version) { // a tenant can edit its Secret
		return nil, err
	}
	return runtime, nil
}

// settingsOf are those of the mounts of a cluster.
func settingsOf(c plan.Cluster, path string) sidecar.Settings {
	s := sidecar.Settings{Path: path, Options: manifest.FuseOptions(c.Dataset, c.Runtime, true), Env: map[string]string{}, Properties: map[string]string{}}
	if chosen := c.Runtime.Properties[sidecar.WriteTypeProperty]; strings.TrimSpace(chosen) != "" {
		s.Properties[sidecar.WriteTypeProperty] = chosen
	}
	maps.Copy(s.Properties, c.Runtime.Fuse.Properties)
	maps.Copy(s.Env, c.Runtime.Fuse.Env)
	maps.Copy(s.Env, c.ModeVariables())
	return s
}

// filesFor returns the contents of a sidecar's Secret, or nil while the runtime lacks its configuration.
func (s sidecars) filesFor(ctx context.Context, runtime client.Object, c plan.Cluster, settings sidecar.Settings) (map[string][]byte, error) {
	config, err := s.findOwn(ctx, runtime, c.ConfigMapName())
	if config == nil {
		return nil, err
	}
	holders := c.Holders()
	certificate := holders[len(holders)-1].Secret
	if err := s.Fresh.Get(ctx, client.ObjectKeyFromObject(certificate), certificate); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return settings.Files(config.(*corev1.ConfigMap).Data[conf.SiteFile], certificate.Data), nil
}
