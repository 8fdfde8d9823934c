package defaults

import "goosefs/kubernetes/internal/demand"

// History is what a runtime keeps from an operator that had neither defaults nor mounts on demand. It is noted on the DaemonSet of the
// mounts, because that outlasts a new installation of the operator. The zero value is that of a new runtime.
type History struct {
	// Inherited is set if such an operator has started the runtime. Its nodes and its quota may be full, and a replaced pod that asks for more
	// would never come back. So its pods ask for no more than they did.
	Inherited bool
	// IgnoredPolicy is the cleanPolicy that it had then, without an effect. It keeps its mounts until that is edited.
	IgnoredPolicy demand.Policy
}

const (
	// Annotation is "true" on a DaemonSet that has all defaults. Users set it on a runtime to ask for them.
	Annotation = "goosefs.io/defaults"

	policyAnnotation  = "goosefs.io/clean-policy"
	ignoredAnnotation = "goosefs.io/ignored-clean-policy"
)

// HistoryOf reads the annotations of a DaemonSet that an operator has made. written is the cleanPolicy in the runtime.
func HistoryOf(annotations map[string]string, written demand.Policy) History {
	all, noted := annotations[Annotation]
	h := History{Inherited: all != "true"}
	if !noted || demand.Policy(annotations[ignoredAnnotation]) == written {
		h.IgnoredPolicy = written
	}
	return h
}

// Annotations returns those of the DaemonSet, whose mounts follow a policy.
func (h History) Annotations(policy demand.Policy) map[string]string {
	annotations := map[string]string{Annotation: "true"}
	if h.Inherited {
		annotations[Annotation] = "false"
	}
	if h.IgnoredPolicy != "" {
		annotations[ignoredAnnotation] = string(h.IgnoredPolicy)
	}
	if policy != demand.Everywhere {
		annotations[policyAnnotation] = string(policy)
	}
	return annotations
}

// PolicyOf returns the policy that the mounts of a DaemonSet follow.
func PolicyOf(annotations map[string]string) demand.Policy {
	return demand.Policy(annotations[policyAnnotation])
}
