package defaults

import "goosefs/kubernetes/internal/demand"

const (
	policyAnnotation = "goosefs.io/clean-policy"
	// Without completeAnnotation, the operator of release 0.7 would take the defaults from a runtime again, and replace its pods.
	completeAnnotation = "goosefs.io/defaults"
)

// MountAnnotations returns the annotations of a DaemonSet whose mounts follow a policy.
func MountAnnotations(policy demand.Policy) map[string]string {
	annotations := map[string]string{completeAnnotation: "true"}
	if policy != demand.Everywhere {
		annotations[policyAnnotation] = string(policy)
	}
	return annotations
}

// PolicyOf returns the policy that the mounts of a DaemonSet follow.
func PolicyOf(annotations map[string]string) demand.Policy {
	return demand.Policy(annotations[policyAnnotation])
}
