// Package rollout decides how pods follow an upgrade of the operator without disturbing the jobs that use them.
//
// The user's edits replace pods at once. An upgrade is told from an edit by [SpecAnnotation]. The StatefulSet is then kept from replacing
// these pods, and their containers get the new image in place:
//
//   - A single master with its journal in the pod would start empty in a new one. Open files would fail, and workers would drop their caches.
//   - A worker in a new pod would have another address, and mounts that know the old one would have its blocks fetched again. So is what they
//     read while it restarts. Workers therefore restart one at a time, after a limited [Wait] for a pause in reading.
package rollout

import (
	"cmp"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

const (
	// SpecAnnotation has a hash of all that the user has said about a pod.
	SpecAnnotation = "goosefs.io/spec"
	// ConfigAnnotation has a hash of the properties for which it has to restart.
	ConfigAnnotation = "goosefs.io/config"
	// EarlierConfigAnnotation, of a template, has the [ConfigAnnotation] that release 0.7 gave to pods of the same runtime. Its defaults differed.
	EarlierConfigAnnotation = "goosefs.io/earlier-config"
	// replacedAnnotation has the id of the container that the last update in place has ended.
	replacedAnnotation = "goosefs.io/replaced-container"
)

// Unedited reports whether a running pod differs from a template only by what the operator chooses. For a pod without
// [SpecAnnotation], see [Adopt].
func Unedited(pod *corev1.Pod, template *corev1.PodTemplateSpec) bool {
	spec, known := pod.Annotations[SpecAnnotation]
	return pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp.IsZero() &&
		(pod.Annotations[ConfigAnnotation] == template.Annotations[ConfigAnnotation] || hasEarlierDefaults(pod, template)) &&
		(!known || spec == template.Annotations[SpecAnnotation])
}

// hasEarlierDefaults reports whether a pod's properties differ from the template's only by defaults, which it gets with the new image.
func hasEarlierDefaults(pod *corev1.Pod, template *corev1.PodTemplateSpec) bool {
	earlier, known := template.Annotations[EarlierConfigAnnotation]
	return known && pod.Annotations[ConfigAnnotation] == earlier && earlier != template.Annotations[ConfigAnnotation] &&
		pod.Spec.Containers[0].Image != template.Spec.Containers[0].Image
}

// NeedsNewPod reports whether a template has what a running pod cannot get, and must not go without: a memory limit with room for its tiers,
// or the time to hand over.
func NeedsNewPod(pod *corev1.Pod, template *corev1.PodTemplateSpec) bool {
	limit, grace := template.Spec.Containers[0].Resources.Limits.Memory(), template.Spec.TerminationGracePeriodSeconds
	return limit.Cmp(*pod.Spec.Containers[0].Resources.Limits.Memory()) > 0 || grace != nil && *grace > *cmp.Or(pod.Spec.TerminationGracePeriodSeconds, grace)
}

// UpdateInPlace gives a pod the image of its StatefulSet, and marks it as up to date. Until Kubernetes has named the new revision, it does
// nothing. A pod with earlier defaults takes two calls: the first change has the kubelet refresh the file of properties, which the new
// container must find.
func UpdateInPlace(pod *corev1.Pod, set *appsv1.StatefulSet) {
	if set.Status.ObservedGeneration != set.Generation || set.Status.UpdateRevision == "" || !Unedited(pod, &set.Spec.Template) {
		return
	}
	if hasEarlierDefaults(pod, &set.Spec.Template) {
		pod.Annotations[ConfigAnnotation] = set.Spec.Template.Annotations[ConfigAnnotation]
		return
	}
	pod.Labels[appsv1.ControllerRevisionHashLabelKey] = set.Status.UpdateRevision
	if image := set.Spec.Template.Spec.Containers[0].Image; pod.Spec.Containers[0].Image != image {
		old := pod.Spec.Containers[0].Image
		for i := range pod.Spec.Containers {
			if c := &pod.Spec.Containers[i]; c.Image == old { // others have been injected
				c.Image = image
			}
		}
		pod.Annotations[replacedAnnotation] = statusOf(pod).ContainerID
	}
}

// Restarting reports whether a pod has been updated in place, and its new container is not ready.
func Restarting(pod *corev1.Pod) bool {
	old, updated := pod.Annotations[replacedAnnotation]
	status := statusOf(pod)
	return updated && (status.ContainerID == old || !status.Ready)
}

func statusOf(pod *corev1.Pod) corev1.ContainerStatus {
	for _, status := range pod.Status.ContainerStatuses {
		if status.Name == pod.Spec.Containers[0].Name {
			return status
		}
	}
	return corev1.ContainerStatus{}
}

const (
	// Pause is how long nothing must have been read. Mounts report their local reads every 10 s.
	Pause = 30 * time.Second
	// LongestWait is how long workers wait for such a pause.
	LongestWait = time.Hour
)

// A Wait is that of one runtime's workers for a pause. The zero value has not begun.
type Wait struct {
	began, lastRead time.Time
	bytes           int64
}

// Over takes the bytes that have been read so far, and reports whether the workers may restart. known is false if the masters do not tell.
func (w *Wait) Over(bytes int64, known bool, now time.Time) bool {
	if w.began.IsZero() {
		w.began = now
	}
	if !known || bytes > w.bytes { // it falls when a process restarts
		w.lastRead = now
	}
	w.bytes = bytes
	return now.Sub(w.lastRead) >= Pause || now.Sub(w.began) >= LongestWait
}

// Adopt gives a pod of those releases the annotations of a template that it lacks, such as those for autoscalers.
func Adopt(pod *corev1.Pod, template *corev1.PodTemplateSpec) {
	if _, known := pod.Annotations[SpecAnnotation]; known {
		return
	}
	if pod.Annotations == nil {
		pod.Annotations = map[string]string{}
	}
	for name, value := range template.Annotations {
		if _, has := pod.Annotations[name]; !has {
			pod.Annotations[name] = value
		}
	}
}
