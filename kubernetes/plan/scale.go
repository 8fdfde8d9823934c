package plan

import (
	"fmt"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Sets are how many masters and workers run now, by the sizes of their sets; 0: none do yet.
type Sets struct{ Masters, Workers int }

// A Member is a master that takes part in the journal.
type Member struct {
	Number int // of its pod
	Leads  bool
}

// MasterStep is what to do next about the number of masters.
type MasterStep struct {
	Size                int // of their set
	Add, Remove, Depose int // pod to take into the journal or out of it, or whose leadership another one takes over first; -1: none
}

// NextMasters decides how many masters run now, on the way to as many as are wanted. Nobody knows the members while none leads. New
// ones start first and join then; old ones leave first and stop then.
func NextMasters(wanted, running int, members []Member) MasterStep {
	step := MasterStep{Size: max(wanted, running), Add: -1, Remove: -1, Depose: -1}
	if running == 0 || len(members) == 0 {
		return step
	}
	last := slices.MaxFunc(members, func(a, b Member) int { return a.Number - b.Number })
	if last.Number >= wanted {
		if last.Leads {
			step.Depose = last.Number
		} else {
			step.Remove = last.Number
		}
		return step
	}
	if running > wanted {
		step.Size = wanted
		return step
	}
	for i := range running {
		if !slices.ContainsFunc(members, func(m Member) bool { return m.Number == i }) {
			step.Add = i
			break
		}
	}
	return step
}

// A Leaver is how far a worker is that may have to leave.
type Leaver struct {
	Lives  bool // it reports to the masters
	Leaves bool // it was told to leave
	Left   bool // it may be stopped
}

// WorkerStep is what to do next about the number of workers.
type WorkerStep struct {
	Size          int   // of their set
	Dismiss, Keep []int // pods to be told to leave, or to stay after all
}

// NextWorkers decides how many workers run now. Those that are too many hand on first what only they have. One that does not live can
// hand on nothing.
func NextWorkers(wanted, running int, workers map[int]Leaver) WorkerStep {
	step := WorkerStep{Size: max(wanted, running)}
	busy := false
	for i := range running {
		w := workers[i]
		switch {
		case i < wanted && w.Leaves:
			step.Keep = append(step.Keep, i)
		case i < wanted || !w.Lives || w.Left:
		case !w.Leaves:
			step.Dismiss, busy = append(step.Dismiss, i), true
		default:
			busy = true
		}
	}
	if !busy {
		step.Size = wanted
	}
	return step
}

// WithoutZeroReplicas returns the spec of a GooseFSRuntime without replicas: 0, and reports whether it had that. Only the operator can
// bring workers back, so manifests refuse it.
func WithoutZeroReplicas(spec any) (rest any, zero bool) {
	fields, _ := spec.(map[string]any)
	if fields["replicas"] != int64(0) {
		return spec, false
	}
	fields = maps.Clone(fields)
	delete(fields, "replicas")
	return fields, true
}

// PodName is the name that a StatefulSet gives to one of its pods.
func PodName(set *appsv1.StatefulSet, i int) string { return fmt.Sprintf("%s-%d", set.Name, i) }

// ClaimName is the name that a StatefulSet gives to a claim of one of its pods.
func ClaimName(set *appsv1.StatefulSet, template string, i int) string {
	return template + "-" + PodName(set, i)
}

// Resized says whether the claim templates of a StatefulSet change, and only in size, labels or annotations. Kubernetes keeps them
// fixed, but a new StatefulSet can go on with the same pods and claims.
func Resized(old, wanted *appsv1.StatefulSet) bool {
	a, b := old.Spec.VolumeClaimTemplates, wanted.Spec.VolumeClaimTemplates
	rest := func(claim corev1.PersistentVolumeClaim) corev1.PersistentVolumeClaimSpec {
		spec := claim.Spec.DeepCopy()
		delete(spec.Resources.Requests, corev1.ResourceStorage)
		if spec.VolumeMode == nil {
			spec.VolumeMode = new(corev1.PersistentVolumeFilesystem)
		}
		return *spec
	}
	return slices.EqualFunc(a, b, func(a, b corev1.PersistentVolumeClaim) bool {
		return a.Name == b.Name && equality.Semantic.DeepEqual(rest(a), rest(b))
	}) && !slices.EqualFunc(a, b, func(a, b corev1.PersistentVolumeClaim) bool {
		return a.Spec.Resources.Requests.Storage().Equal(*b.Spec.Resources.Requests.Storage()) &&
			maps.Equal(a.Labels, b.Labels) && maps.Equal(a.Annotations, b.Annotations)
	})
}

// TemplateOf is the pod template of a StatefulSet or a DaemonSet, and nil for other objects.
func TemplateOf(object metav1.Object) *corev1.PodTemplateSpec {
	switch o := object.(type) {
	case *appsv1.StatefulSet:
		return &o.Spec.Template
	case *appsv1.DaemonSet:
		return &o.Spec.Template
	}
	return nil
}

// SamplePod is a pod as a StatefulSet or a DaemonSet would make it, for the API server to judge.
func SamplePod(object metav1.Object) *corev1.Pod {
	template := TemplateOf(object).DeepCopy()
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Name, pod.Namespace = object.GetName()+"-dry-run", object.GetNamespace()
	if set, ok := object.(*appsv1.StatefulSet); ok {
		for _, claim := range set.Spec.VolumeClaimTemplates {
			pod.Spec.Volumes = slices.DeleteFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == claim.Name })
			pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: claim.Name, VolumeSource: corev1.VolumeSource{
				PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: ClaimName(set, claim.Name, 0)},
			}})
		}
	}
	return pod
}
