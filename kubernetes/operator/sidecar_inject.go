package operator

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"goosefs/kubernetes/internal/defaults"
	"goosefs/kubernetes/internal/sidecar"
	"goosefs/kubernetes/plan"
	"goosefs/ufs/frozen"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

// injects is the webhook that adds sidecars to the pods that ask for them: see package sidecar.
type injects struct{ *Operator }

// Handle implements [admission.Handler].
func (in injects) Handle(ctx context.Context, r admission.Request) admission.Response {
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
func (o *Operator) whyNoSidecar(pod *corev1.Pod, t *target) string {
	// This version came with Kubernetes 1.29. Earlier ones would take the sidecar for an init container that never ends.
	_, err := o.RESTMapper().RESTMapping(schema.GroupKind{Group: "flowcontrol.apiserver.k8s.io", Kind: "FlowSchema"}, "v1")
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
func (o *Operator) sidecarResources(ctx context.Context, namespace string, dataset client.ObjectKey) (corev1.ResourceRequirements, error) {
	var pods plan.Pods
	if runtime, _ := o.findObject(ctx, "GooseFSRuntime", dataset); runtime != nil {
		pods, _ = plan.PodsOf(runtime.Object["spec"], nil) // its status says what is wrong
	}
	e, err := o.environment(ctx, namespace)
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
func (o *Operator) targetOf(ctx context.Context, pod *corev1.Pod, v corev1.Volume) (*target, error) {
	if key := inlineDataset(pod, v); key.Name != "" {
		return withAttributes(&target{dataset: key, readOnly: v.CSI.ReadOnly != nil && *v.CSI.ReadOnly, bound: true}, v.CSI.VolumeAttributes)
	}
	if v.PersistentVolumeClaim == nil {
		return nil, nil
	}
	key := client.ObjectKey{Namespace: pod.Namespace, Name: v.PersistentVolumeClaim.ClaimName}
	early := refusal(fmt.Sprintf("the claim %s has no volume yet, so it is not known whether the pod needs a sidecar for it: create the pod when it has", key.Name))
	var claim corev1.PersistentVolumeClaim
	if err := o.Fresh.Get(ctx, key, &claim); apierrors.IsNotFound(err) { // that of a Dataset comes when it is bound
		dataset, err := o.findObject(ctx, "Dataset", key)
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
	volume, err := o.volumeFor(ctx, &claim)
	switch {
	case err != nil:
		return nil, err
	case volume == nil && (claim.Spec.VolumeName != "" || plan.Wants(&claim)):
		return nil, early
	case volume == nil || volume.Spec.CSI == nil || volume.Spec.CSI.Driver != plan.Provisioner:
		return nil, nil
	}
	t := &target{
		dataset: o.datasetOf(volume), bound: volume.Spec.ClaimRef != nil && volume.Spec.ClaimRef.UID == claim.UID,
		readOnly: v.PersistentVolumeClaim.ReadOnly || volume.Spec.CSI.ReadOnly || slices.Contains(volume.Spec.MountOptions, "ro") || volume.Spec.CSI.VolumeAttributes["reference"] != "",
	}
	if namesBucket(volume) {
		t.bucket = volume
		return withAttributes(t, nil)
	}
	return withAttributes(t, volume.Spec.CSI.VolumeAttributes)
}

// volumeFor returns the volume that a claim names, or that is reserved for it; nil if there is none.
func (o *Operator) volumeFor(ctx context.Context, claim *corev1.PersistentVolumeClaim) (*corev1.PersistentVolume, error) {
	if claim.Spec.VolumeName != "" {
		volume := volumeNamed(claim.Spec.VolumeName)
		if err := o.Fresh.Get(ctx, client.ObjectKeyFromObject(volume), volume); err != nil {
			return nil, client.IgnoreNotFound(err)
		}
		return volume, nil
	}
	var all corev1.PersistentVolumeList
	err := o.List(ctx, &all, client.UnsafeDisableDeepCopy)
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
