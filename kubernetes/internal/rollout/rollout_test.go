package rollout

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

func TestWait(t *testing.T) {
	var w Wait
	start := time.Now()
	for _, step := range []struct {
		at          time.Duration
		bytes       int64
		known, over bool
	}{
		{0, 5, true, false}, {Pause, 6, true, false}, {2 * Pause, 0, false, false}, {3 * Pause, 0, true, true},
		{4 * Pause, 1, true, false}, {LongestWait, 2, true, true},
	} {
		if w.Over(step.bytes, step.known, start.Add(step.at)) != step.over {
			t.Errorf("%+v", step)
		}
	}
	if !new(Wait).Over(0, true, start) {
		t.Error("the workers of a dataset that was never read wait")
	}
}

// A pod with the defaults of release 0.7 is updated in place, once its file of properties has been refreshed.
func TestEarlierDefaults(t *testing.T) {
	set := &appsv1.StatefulSet{Status: appsv1.StatefulSetStatus{UpdateRevision: "second"}}
	template := &set.Spec.Template
	template.Annotations = map[string]string{ConfigAnnotation: "closed", EarlierConfigAnnotation: "open"}
	template.Spec.Containers = []corev1.Container{{Image: "new"}}
	running := func(config, image string) *corev1.Pod {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Image: image}}}, Status: corev1.PodStatus{Phase: corev1.PodRunning}}
		pod.Labels, pod.Annotations = map[string]string{}, map[string]string{ConfigAnnotation: config}
		return pod
	}
	if Unedited(running("other", "old"), template) || Unedited(running("open", "new"), template) {
		t.Error("a pod with other properties counts as unedited")
	}
	pod := running("open", "old")
	for _, want := range []string{"old", "new"} {
		if UpdateInPlace(pod, set); !Unedited(pod, template) || pod.Spec.Containers[0].Image != want {
			t.Errorf("the pod has %v and the image %s, want %s", pod.Annotations, pod.Spec.Containers[0].Image, want)
		}
	}
}
