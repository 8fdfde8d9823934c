package operator

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/sidecar"
	"goosefs/kubernetes/plan"
	"goosefs/ufs/frozen"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

// injects is the webhook that adds sidecars to the pods that ask for them: see package sidecar.
type injects struct{ *api }

// Handle implements [admission.Handler].
func (in *injects) Handle(ctx context.Context, r admission.Request) admission.Response {
	var pod corev1.Pod
	if err := json.Unmarshal(r.Object.Raw, &pod); err != nil {
		return admission.Errored(http.StatusBadRequest, err)
	}
	if pod.Namespace = r.Namespace; !sidecar.Wanted(&pod) {
		return admission.Allowed("")
	}
	var all []sidecar.Injection
	var warnings []string
	for i, v := range pod.Spec.Volumes {
		t, err := in.targetOf(ctx, &pod, v)
		if refused, ok := errors.AsType[refusal](err); ok {
			return admission.Denied(string(refused))
		}
		if err != nil {
			return admission.Errored(http.StatusInternalServerError, err)
		}
		if t == nil {
			continue
		}
		if why := in.whyNoSidecar(&pod, t); why != "" {
			warnings = append(warnings, fmt.Sprintf("the volume %s gets no sidecar, and needs the driver on the pod's node: %s", v.Name, why))
			continue
		}
		resources, err := in.sidecarResources(ctx, pod.Namespace, t.dataset)
		if err != nil {
			return admission.Errored(http.StatusInternalServerError, err)
		}
		all = append(all, sidecar.Injection{
			Volume: i, ID: strings.ToLower(rand.Text()), Folder: path.Join(path.Clean(in.Options.NodeFolder)+"-sidecars", pod.Namespace),
			Image: in.Options.Image, Pull: corev1.PullPolicy(in.Options.PullPolicy), Resources: resources,
		})
	}
	pullSecrets := strings.FieldsFunc(in.Options.PullSecrets, func(r rune) bool { return r == ',' })
	return admission.Patched("", sidecar.Patch(&pod, all, pullSecrets)...).WithWarnings(warnings...)
}

// whyNoSidecar returns why a pod cannot have a sidecar for a target, or "".
func (a *api) whyNoSidecar(pod *corev1.Pod, t *target) string {
	// This version came with Kubernetes 1.29. Earlier ones would take the sidecar for an init container that never ends.
	_, err := a.RESTMapper().RESTMapping(schema.GroupKind{Group: "flowcontrol.apiserver.k8s.io", Kind: "FlowSchema"}, "v1")
	switch {
	case meta.IsNoMatchError(err):
		return "native sidecars need Kubernetes 1.29"
	case pod.Spec.HostUsers != nil && !*pod.Spec.HostUsers:
		return "a pod with hostUsers: false cannot mount"
	case t.bucket == nil && t.dataset.Namespace != pod.Namespace: // the sidecar's certificate would allow everything there
		return "its Dataset is in another namespace"
	}
	return ""
}

// sidecarResources are those of the runtime's mounts, fitted into the pod's namespace.
func (i *injects) sidecarResources(ctx context.Context, namespace string, dataset client.ObjectKey) (corev1.ResourceRequirements, error) {
	var pods plan.Pods
	if runtime, _ := i.findObject(ctx, "GooseFSRuntime", dataset); runtime != nil {
		pods, _ = plan.PodsOf(runtime.Object["spec"], nil) // its status says what is wrong
	}
	e, err := i.environment(ctx, namespace)
	resources, _ := e.Resources(defaults.Mount, pods.Fuse.Resources, 0)
	return resources, err
}

// A target is what a volume of a pod shows.
type target struct {
	dataset  client.ObjectKey         // of a bucket it is only a hint
	bucket   *corev1.PersistentVolume // nil: the volume names no bucket
	path     string
	readOnly bool
	bound    bool // the pod has a right to it: its claim is bound to the volume, or it needs none
}

// targetOf returns nil for a volume that is not of goosefs. It refuses one of which that cannot be told yet.
func (a *api) targetOf(ctx context.Context, pod *corev1.Pod, v corev1.Volume) (*target, error) {
	if key := inlineDataset(pod, v); key.Name != "" {
		return withAttributes(&target{dataset: key, readOnly: v.CSI.ReadOnly != nil && *v.CSI.ReadOnly, bound: true}, v.CSI.VolumeAttributes)
	}
	if v.PersistentVolumeClaim == nil {
		return nil, nil
	}
	key := client.ObjectKey{Namespace: pod.Namespace, Name: v.PersistentVolumeClaim.ClaimName}
	early := refusal(fmt.Sprintf("the claim %s has no volume yet, so it is not known whether the pod needs a sidecar for it: create the pod when it has", key.Name))
	var claim corev1.PersistentVolumeClaim
	if err := a.Fresh.Get(ctx, key, &claim); apierrors.IsNotFound(err) { // that of a Dataset comes when it is bound
		dataset, err := a.findObject(ctx, "Dataset", key)
		switch {
		case err != nil:
			return nil, err
		case dataset == nil || servedByOthers(dataset) || plan.ReferenceURI(dataset) != "":
			return nil, early
		}
		return &target{dataset: key}, nil
	} else if err != nil {
		return nil, err
	}
	volume, err := a.volumeFor(ctx, &claim)
	switch {
	case err != nil:
		return nil, err
	case volume == nil && (claim.Spec.VolumeName != "" || plan.Wants(&claim)):
		return nil, early
	case volume == nil || volume.Spec.CSI == nil || volume.Spec.CSI.Driver != plan.Provisioner:
		return nil, nil
	}
	t := &target{
		dataset: a.datasetOf(volume), bound: volume.Spec.ClaimRef != nil && volume.Spec.ClaimRef.UID == claim.UID,
		readOnly: v.PersistentVolumeClaim.ReadOnly || volume.Spec.CSI.ReadOnly || slices.Contains(volume.Spec.MountOptions, "ro") || volume.Spec.CSI.VolumeAttributes["reference"] != "",
	}
	if namesBucket(volume) {
		t.bucket = volume
		return withAttributes(t, nil)
	}
	return withAttributes(t, volume.Spec.CSI.VolumeAttributes)
}

// volumeFor returns the volume that a claim names, or that is reserved for it; nil if there is none.
func (a *api) volumeFor(ctx context.Context, claim *corev1.PersistentVolumeClaim) (*corev1.PersistentVolume, error) {
	if claim.Spec.VolumeName != "" {
		volume := volumeNamed(claim.Spec.VolumeName)
		if err := a.Fresh.Get(ctx, client.ObjectKeyFromObject(volume), volume); err != nil {
			return nil, client.IgnoreNotFound(err)
		}
		return volume, nil
	}
	var all corev1.PersistentVolumeList
	err := a.List(ctx, &all, client.UnsafeDisableDeepCopy)
	for _, volume := range all.Items {
		if ref := volume.Spec.ClaimRef; ref != nil && ref.Namespace == claim.Namespace && ref.Name == claim.Name && (ref.UID == "" || ref.UID == claim.UID) {
			return volume.DeepCopy(), nil
		}
	}
	return nil, err
}

// withAttributes narrows a target to the path or the snapshot that a volume names.
func withAttributes(t *target, attributes map[string]string) (*target, error) {
	t.path = path.Clean("/" + attributes["path"])
	if name, named := attributes["snapshot"]; named {
		at, err := frozen.SnapshotPath(name)
		if err != nil {
			return nil, refusal(err.Error())
		}
		t.path, t.readOnly = path.Join(at, t.path), true
	}
	return t, nil
}

// sidecars writes the Secrets that the sidecars of a pod wait for, and renews the certificates in them. They go with the pod.
type sidecars struct {
	*api
	events   *events
	clusters *clusters
	applier  *applier
	buckets  *buckets
}

const (
	// runtimeOfSecret, of such a Secret, has the name of the runtime that it was made for.
	runtimeOfSecret = "goosefs.io/runtime"
	renewEvery      = 10 * time.Minute
)

func hasSidecars(object client.Object) bool {
	return slices.ContainsFunc(object.(*corev1.Pod).Spec.Volumes, sidecar.Serves)
}

// Reconcile supplies the sidecars of one pod.
func (s *sidecars) Reconcile(ctx context.Context, r ctrl.Request) (ctrl.Result, error) {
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
			s.events.warn(&pod, "NoMount", "%s", refused)
		}
		if !supplied {
			next = soon
		}
	}
	return ctrl.Result{RequeueAfter: next}, nil
}

// supply writes the Secret of one sidecar, and reports whether it is there. The reports of its dataset say what it waits for otherwise.
func (s *sidecars) supply(ctx context.Context, pod *corev1.Pod, v corev1.Volume, name string) (bool, error) {
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: name}}
	if err := s.Fresh.Get(ctx, client.ObjectKeyFromObject(secret), secret); client.IgnoreNotFound(err) != nil {
		return false, err
	}
	if secret.UID != "" && !metav1.IsControlledBy(secret, pod) {
		return false, refusal("the Secret " + name + " is another pod's: create this pod from its template, not as a copy of one that has a sidecar")
	}
	if lacksCertificate(secret) { // its sidecar would not use one, and [runtimes.findUncertified] has to know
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
	c, err := s.clusters.read(ctx, runtime, dataset)
	if err != nil {
		return false, refusal(err.Error())
	}
	if _, c.Record, err = s.findRecord(ctx, runtime); err != nil {
		return false, err
	}
	if c.Uncertified = c.Record.TLS == plan.TLSOptional; c.Record.Isolated && runtime.GetNamespace() != pod.Namespace {
		if _, err := s.applier.put(ctx, runtime, c.SidecarPolicy(pod.Namespace)); err != nil {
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
func (s *sidecars) runtimeFor(ctx context.Context, t *target, secret *corev1.Secret) (*unstructured.Unstructured, error) {
	if t.bucket == nil {
		if secret.UID == "" && !s.hasSource(ctx, t.dataset) {
			return nil, nil
		}
		return s.findObject(ctx, "GooseFSRuntime", t.dataset)
	}
	name, version := secret.Annotations[runtimeOfSecret], ""
	if name == "" {
		r, err := s.buckets.request(ctx, t.bucket)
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
func (s *sidecars) filesFor(ctx context.Context, runtime client.Object, c plan.Cluster, settings sidecar.Settings) (map[string][]byte, error) {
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
