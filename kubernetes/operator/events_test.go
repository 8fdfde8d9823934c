package operator

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"
)

func TestAnEventIsMadeOnceUntilItIsForgotten(t *testing.T) {
	recorder, pod := record.NewFakeRecorder(10), &corev1.Pod{}
	e := &events{recorder: recorder}
	for want := 1; want <= 2; want++ {
		e.warn(pod, "Refused", "why")
		e.warn(pod, "Refused", "why")
		if got := len(recorder.Events); got != want {
			t.Fatalf("%d events, want %d", got, want)
		}
		e.forget(pod)
	}
}
