package test

import (
	"fmt"
	"path"
	"strings"
)

// strangers starts pods that have the program, but no claim, Secret or token: one as an ordinary user, and one as root in its node's network.
// The nodes enforce no NetworkPolicy.
func (n node) strangers() node {
	n.t.Helper()
	n = n.in("strangers-" + strings.ToLower(path.Base(n.t.Name())))
	for name, spec := range map[string]string{"user": "securityContext: {runAsUser: 4321}", "root": "securityContext: {runAsUser: 0}, hostNetwork: true"} {
		n.apply(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s}, spec: {%s, terminationGracePeriodSeconds: 0, automountServiceAccountToken: false,
  containers: [{name: c, image: "localhost/goosefs:first", command: [sleep, "100000"]}]}}`, name, spec))
	}
	return n
}

// wantRefused has the strangers run commands against the masters that have these labels.
func (n node) wantRefused(namespace, labels string, commands ...string) {
	n.t.Helper()
	n.kubectl("wait", "--for=condition=Ready", "pod/user", "pod/root", "--timeout=300s")
	masters := strings.Fields(n.kubectl("get", "pods", "-n", namespace, "-l", "role=goosefs-master,"+labels, "-o", "jsonpath={range .items[*]}{.status.podIP}:26000 {end}"))
	for _, pod := range []string{"user", "root"} {
		for _, command := range commands {
			said := n.says(append([]string{"exec", pod, "--", "goosefs"}, strings.Fields(command+" --masters "+strings.Join(masters, ","))...)...)
			if !strings.Contains(said, "this cluster admits only its own hosts") {
				n.t.Errorf("the pod %s is not refused: goosefs %s\n%s", pod, command, said)
			}
		}
	}
}
