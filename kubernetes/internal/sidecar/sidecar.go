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
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/conf"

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

// settingsFile lies in the sidecar's Secret, beside the properties and the certificate of the runtime's mounts.
const settingsFile = "mount.json"

// Settings say what a sidecar mounts, and how.
type Settings struct {
	Path       string            `json:"path"` // in the dataset
	Options    []string          `json:"options"`
	Properties map[string]string `json:"properties,omitempty"` // they win over the runtime's
	Env        map[string]string `json:"env,omitempty"`
	Flush      bool              `json:"flush,omitempty"` // at its end it waits until the source has the pending changes
}

// WriteTypeProperty is left alone by [Settings.For] if Properties has it.
const WriteTypeProperty = "goosefs.user.file.writetype.default"

// For returns the settings of a runtime's mounts as they have to be in a pod. namespace is the runtime's.
//
// A pod that ends by itself, as that of a Job, writes through. Kubernetes ignores the exit code of a sidecar and kills it after the grace
// period, so only the program's own calls can hold the pod up, or make it fail.
func (s Settings) For(pod *corev1.Pod, namespace string, writable bool) Settings {
	own := map[string]string{
		"goosefs.security.tls.folder": configFolder, "goosefs.fuse.drafts.folder": draftsFolder, "goosefs.network.domain": namespace + ".svc",
		"goosefs.fuse.web.port":       "0",  // the pod's ports are its own
		"goosefs.fuse.umount.timeout": "2s", // the programs have ended, but the kubelet keeps its mounts of subPaths
	}
	s.Options = slices.Clone(s.Options)
	if !writable {
		s.Options = append(s.Options, "ro")
	}
	if all := pod.Spec.SecurityContext; writable && all != nil && all.FSGroup != nil {
		s.Options = append(s.Options, fmt.Sprint("writer_group=", *all.FSGroup))
	}
	s.Flush = writable && pod.Spec.RestartPolicy != corev1.RestartPolicyAlways
	if s.Flush && s.Properties[WriteTypeProperty] == "" {
		own[WriteTypeProperty] = "CACHE_THROUGH"
	}
	if s.Flush {
		s.Options = append(s.Options, "await_source")
	}
	given := s.Properties
	s.Properties = map[string]string{}
	maps.Copy(s.Properties, given)
	maps.Copy(s.Properties, own)
	return s
}

// Files returns the contents of the Secret. site is the runtime's file of properties, and certificate the Secret of its mounts.
func (s Settings) Files(site string, certificate map[string][]byte) map[string][]byte {
	text, _ := json.Marshal(s) // strings cannot fail
	files := map[string][]byte{settingsFile: text, conf.SiteFile: []byte(site)}
	maps.Copy(files, certificate)
	return files
}

// Command is the subcommand of the operator's program that runs in a sidecar.
const Command = "sidecar"

// Run is the process of a sidecar, or its probe. args are "run" or "ready", and the mount point.
func Run(ctx context.Context, args []string) error {
	if len(args) == 2 && args[0] == "ready" {
		return checkMounted(args[1])
	}
	if len(args) != 2 || args[0] != "run" {
		return fmt.Errorf("%q is not a command as the operator writes it", args)
	}
	var s Settings
	text, err := os.ReadFile(filepath.Join(configFolder, settingsFile))
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	return s.serve(ctx, args[1])
}

// serve mounts until ctx ends.
func (s Settings) serve(ctx context.Context, point string) error {
	mount := s.goosefs(ctx, "fuse", "-o", strings.Join(s.Options, ","), point, s.Path)
	mount.Cancel = func() error { return mount.Process.Signal(syscall.SIGTERM) }
	err := mount.Run()
	if ctx.Err() == nil { // the kubelet starts the sidecar again, and shows the mount's last words
		if err == nil {
			err = errors.New("somebody has unmounted " + point)
		}
		return err
	}
	if errors.Is(err, context.Canceled) {
		err = nil
	}
	_ = os.Remove(point) // it is empty, and a restart of the node removes it otherwise
	if s.Flush {
		err = errors.Join(err, s.goosefs(context.WithoutCancel(ctx), "fs", "flush", s.Path).Run())
	}
	return err
}

func (s Settings) goosefs(ctx context.Context, args ...string) *exec.Cmd {
	for name, value := range s.Properties {
		args = append(args, "-D"+name+"="+value)
	}
	c := exec.CommandContext(ctx, "goosefs", args...)
	c.Stdout, c.Stderr, c.Env = os.Stdout, os.Stderr, os.Environ()
	for name, value := range s.Env {
		c.Env = append(c.Env, name+"="+value)
	}
	return c
}

// checkMounted fails unless a FUSE mount at a path answers.
func checkMounted(point string) error {
	const fuse = 0x65735546
	var st syscall.Statfs_t
	if err := syscall.Statfs(point, &st); err != nil || st.Type != fuse {
		return errors.New("the dataset is not mounted yet")
	}
	return nil
}
