// Package sidecar gives a pod its own mount of a dataset, so that its node needs no driver.
//
// It takes three steps:
//
//  1. The webhook changes the new pod ([Injection]). The volume becomes a folder of the node, a native sidecar is to mount there, and a
//     Secret that does not exist yet is to tell it how. The original volume stays under another name. No container mounts it, so the
//     kubelet leaves it alone, but the pod still waits for its claim and protects it.
//  2. The operator writes that Secret ([Settings]) once Kubernetes has admitted the privileged pod and the dataset can be used. Until then the
//     kubelet does not start the pod.
//  3. The sidecar mounts ([Run]). The other containers start when its probe finds the mount, and it is stopped after them.
//
// The mount point is no emptyDir: the kubelet removes the contents of those, and could not end a pod whose killed sidecar has left a mount there.
package sidecar

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"gomodules.xyz/jsonpatch/v2"
	corev1 "k8s.io/api/core/v1"
)

// Labels of pods, as in Fluid.
const (
	Label      = "serverless.fluid.io/inject"
	OlderLabel = "fuse.sidecar.fluid.io/inject"
	DoneLabel  = "done.sidecar.fluid.io/inject"
)

const (
	// prefix begins the name of a sidecar. The volume that it stands for has the same name.
	prefix = "goosefs-sidecar-"

	configFolder = "/etc/goosefs"
	draftsFolder = "/var/lib/goosefs-drafts"
	mountsFolder = "/mounts"
)

// Wanted reports whether a pod asks for sidecars, and has none yet.
func Wanted(pod *corev1.Pod) bool {
	return (pod.Labels[Label] == "true" || pod.Labels[OlderLabel] == "true") && !slices.ContainsFunc(pod.Spec.Volumes, Serves)
}

// Serves reports whether a sidecar stands for a claim or an inline volume.
func Serves(v corev1.Volume) bool {
	return strings.HasPrefix(v.Name, prefix) && (v.PersistentVolumeClaim != nil || v.CSI != nil)
}

// SecretOf returns the name of the Secret that the sidecar of a volume waits for. It is empty unless that sidecar is privileged: whoever may
// run such a pod can use the node's mounts anyway.
func SecretOf(pod *corev1.Pod, v corev1.Volume) string {
	privileged := slices.ContainsFunc(pod.Spec.InitContainers, func(c corev1.Container) bool {
		return c.Name == v.Name && c.SecurityContext != nil && c.SecurityContext.Privileged != nil && *c.SecurityContext.Privileged
	})
	for _, config := range pod.Spec.Volumes {
		if privileged && config.Name == v.Name+"-config" && config.Secret != nil && strings.HasPrefix(config.Secret.SecretName, prefix) {
			return config.Secret.SecretName
		}
	}
	return ""
}

// An Injection is the sidecar for one volume of a pod.
type Injection struct {
	Volume    int    // its index
	ID        string // unique, and fit for the name of an object
	Folder    string // of the node, in which the mount point is made
	Image     string
	Pull      corev1.PullPolicy
	Resources corev1.ResourceRequirements
}

// Patch adds the sidecars to a pod, and touches nothing else: the pod may have fields that this program does not know.
func Patch(pod *corev1.Pod, all []Injection, pullSecrets []string) (patch []jsonpatch.Operation) {
	if len(all) == 0 {
		return nil
	}
	add := func(path string, value any) { patch = append(patch, jsonpatch.NewOperation("add", path, value)) }
	if len(pod.Spec.InitContainers) == 0 {
		add("/spec/initContainers", []any{})
	}
	for n, in := range all {
		name, original := fmt.Sprint(prefix, n), pod.Spec.Volumes[in.Volume]
		patch = append(patch, jsonpatch.NewOperation("replace", fmt.Sprintf("/spec/volumes/%d/name", in.Volume), name))
		for _, v := range in.volumes(name, original.Name) {
			add("/spec/volumes/-", v)
		}
		add(fmt.Sprint("/spec/initContainers/", n), in.container(name)) // before the pod's own, which may use the volume
	}
	add("/metadata/labels/"+strings.ReplaceAll(DoneLabel, "/", "~1"), "true")
	if len(pod.Spec.ImagePullSecrets) == 0 && len(pullSecrets) > 0 {
		add("/spec/imagePullSecrets", []any{})
	}
	for _, name := range pullSecrets {
		if secret := (corev1.LocalObjectReference{Name: name}); !slices.Contains(pod.Spec.ImagePullSecrets, secret) {
			add("/spec/imagePullSecrets/-", secret)
		}
	}
	return patch
}

func (in Injection) volumes(name, original string) []corev1.Volume {
	type source = corev1.VolumeSource
	return []corev1.Volume{
		{Name: original, VolumeSource: source{HostPath: &corev1.HostPathVolumeSource{Path: path.Join(in.Folder, in.ID)}}}, // the sidecar makes it
		{Name: name + "-mounts", VolumeSource: source{HostPath: &corev1.HostPathVolumeSource{Path: in.Folder, Type: new(corev1.HostPathDirectoryOrCreate)}}},
		{Name: name + "-config", VolumeSource: source{Secret: &corev1.SecretVolumeSource{SecretName: prefix + in.ID}}},
		{Name: name + "-drafts", VolumeSource: source{EmptyDir: &corev1.EmptyDirVolumeSource{}}},
	}
}

func (in Injection) container(name string) corev1.Container {
	command := func(verb string) []string {
		return []string{"/usr/bin/goosefs-operator", Command, verb, path.Join(mountsFolder, in.ID)}
	}
	return corev1.Container{
		Name: name, Image: in.Image, ImagePullPolicy: in.Pull, Resources: in.Resources, Command: command("run"),
		RestartPolicy: new(corev1.ContainerRestartPolicyAlways), TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		SecurityContext: &corev1.SecurityContext{Privileged: new(true), RunAsUser: new(int64(0)), RunAsGroup: new(int64(0)), RunAsNonRoot: new(false)},
		StartupProbe: &corev1.Probe{
			ProbeHandler: corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: command("ready")}}, PeriodSeconds: 1, TimeoutSeconds: 20, FailureThreshold: 600,
		},
		VolumeMounts: []corev1.VolumeMount{
			{Name: name + "-mounts", MountPath: mountsFolder, MountPropagation: new(corev1.MountPropagationBidirectional)},
			{Name: name + "-config", MountPath: configFolder, ReadOnly: true},
			{Name: name + "-drafts", MountPath: draftsFolder},
		},
	}
}
