package rollout

// Releases up to 0.5 stored only [ConfigAnnotation] in their pods. Such a pod may have the only journal, so it is not taken for edited.

import corev1 "k8s.io/api/core/v1"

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
