package operator

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// These functions say in one line why a pod does not run, from what Kubernetes tells of the pod and its node.

// podProblem returns why a pod has no node, or one of its containers cannot run. It is empty while the pod runs, or is only starting.
func podProblem(pod *corev1.Pod) string {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable {
			return fmt.Sprintf("pod %s waits for a node: %s", pod.Name, c.Message)
		}
	}
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if why := containerProblem(s); why != "" {
			return fmt.Sprintf("pod %s: %s", pod.Name, why)
		}
	}
	if pod.Status.Phase == corev1.PodFailed {
		return fmt.Sprintf("pod %s has failed: %s", pod.Name, cmp.Or(pod.Status.Message, pod.Status.Reason))
	}
	return ""
}

// containerProblem returns why a container has failed, or cannot start.
func containerProblem(s corev1.ContainerStatus) string {
	ended, waiting := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated), s.State.Waiting
	switch {
	case s.Ready:
	case waiting != nil && !slices.Contains([]string{"", "ContainerCreating", "PodInitializing", "CrashLoopBackOff"}, waiting.Reason):
		return fmt.Sprintf("container %s cannot start: %s: %s", s.Name, waiting.Reason, waiting.Message)
	case ended != nil && ended.ExitCode != 0:
		said := strings.TrimSpace(ended.Message) // the end of its log, whose last line is the error
		return fmt.Sprintf("container %s has failed: %s", s.Name, cmp.Or(said[strings.LastIndexByte(said, '\n')+1:], fmt.Sprintf("%s, exit code %d", ended.Reason, ended.ExitCode)))
	}
	return ""
}

// userNamespaceProblem returns why a pod with hostUsers: false cannot use a FUSE mount on its node. The container runtime has the last word, since
// vendors add abilities to older kernels: a pod that it has started has no such problem.
func userNamespaceProblem(pod *corev1.Pod, node *corev1.Node) string {
	if pod.Spec.HostUsers == nil || *pod.Spec.HostUsers || pod.Status.Phase == corev1.PodRunning && !refusesIDMap(pod) {
		return ""
	}
	const remedy = "remove hostUsers: false, or choose another node"
	var major, minor int
	kernel := node.Status.NodeInfo.KernelVersion
	if _, err := fmt.Sscanf(kernel, "%d.%d", &major, &minor); err == nil && slices.Compare([]int{major, minor}, []int{6, 12}) < 0 {
		return fmt.Sprintf("a pod with hostUsers: false needs an id-mapped mount, which FUSE has from Linux 6.12, and node %s has %s: %s", node.Name, kernel, remedy)
	}
	if refusesIDMap(pod) {
		return fmt.Sprintf("the mount on node %s cannot be id-mapped: end the pods that use it there and delete the mount's pod, %s", node.Name, remedy)
	}
	return ""
}

func refusesIDMap(pod *corev1.Pod) bool {
	return slices.ContainsFunc(slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses), func(s corev1.ContainerStatus) bool {
		said := ""
		if ended := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated); ended != nil && ended.Reason == "StartError" {
			said = ended.Message
		}
		if s.State.Waiting != nil {
			said += s.State.Waiting.Message
		}
		return strings.Contains(strings.ToLower(said), "idmap") || strings.Contains(said, "mount_setattr")
	})
}
