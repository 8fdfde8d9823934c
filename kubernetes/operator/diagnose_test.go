package operator

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func parsePod(t *testing.T, text string) *corev1.Pod {
	pod := &corev1.Pod{}
	if err := yaml.UnmarshalStrict([]byte(text), pod); err != nil {
		t.Fatal(err)
	}
	return pod
}

func checkProblem(t *testing.T, what, got, want string) {
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestPodProblem(t *testing.T) {
	for status, want := range map[string]string{
		`containerStatuses: [{state: {waiting: {reason: ContainerCreating}}}]`:                                                             "",
		`containerStatuses: [{ready: true, lastState: {terminated: {exitCode: 1}}}]`:                                                       "",
		`initContainerStatuses: [{state: {terminated: {exitCode: 0}}}]`:                                                                    "",
		`containerStatuses: [{state: {waiting: {reason: ImagePullBackOff, message: "no image"}}}]`:                                         "ImagePullBackOff: no image",
		`containerStatuses: [{state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 137, reason: OOMKilled}}}]`: "OOMKilled, exit code 137",
		`phase: Failed, reason: Evicted`: "Evicted",
	} {
		checkProblem(t, status, podProblem(parsePod(t, "status: {"+status+"}")), want)
	}
}

func TestUserNamespace(t *testing.T) {
	const refused = `status: {phase: Running, containerStatuses: [{lastState: {terminated: {reason: StartError, message: "failed to set MOUNT_ATTR_IDMAP"}}}]}`
	for _, c := range []struct{ kernel, pod, want string }{
		{"6.8.0-45-generic", "spec: {hostUsers: false}", "from Linux 6.12"},
		{"6.8.0-45-generic", "spec: {}", ""},
		{"5.14.0-backported", "{spec: {hostUsers: false}, status: {phase: Running}}", ""},
		{"6.12.1", "spec: {hostUsers: false}", ""},
		{"7.0", "{spec: {hostUsers: false}, " + refused + "}", "delete the mount's pod"},
	} {
		node := &corev1.Node{}
		node.Status.NodeInfo.KernelVersion = c.kernel
		checkProblem(t, c.kernel+" "+c.pod, userNamespaceProblem(parsePod(t, c.pod), node), c.want)
	}
}
