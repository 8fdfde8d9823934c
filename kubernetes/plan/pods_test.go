package plan

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

func TestCacheLabel(t *testing.T) {
	long := strings.Repeat("n", 63)
	for _, name := range []string{"d", long} {
		label := CacheLabel("default", name)
		if wrong := validation.IsQualifiedName(label); len(wrong) > 0 {
			t.Errorf("%s: %v", label, wrong)
		}
	}
	if CacheLabel(long, "a") == CacheLabel(long, "b") {
		t.Error("two datasets have one label")
	}
}

// A preference is added once, beside those that the pod has, and never becomes a must.
func TestPrefer(t *testing.T) {
	pod := &corev1.Pod{}
	pod.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution:  &corev1.NodeSelector{},
		PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{{Weight: 1}},
	}}
	if !Prefer(pod, []string{"a", "b"}) || Prefer(pod, []string{"b"}) {
		t.Error("a preference is missing, or there twice")
	}
	at := pod.Spec.Affinity.NodeAffinity
	if len(at.PreferredDuringSchedulingIgnoredDuringExecution) != 3 || len(at.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms) != 0 {
		t.Errorf("got %+v", at)
	}
	if Prefer(&corev1.Pod{}, nil) {
		t.Error("a pod without datasets changes")
	}
}
