package released_test

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/need"
)

const insideVariable = "GOOSEFS_TEST_OWN_NETWORK"

// inOwnNetwork runs a subtest in a process whose network has no way out, and in which all of 192.0.2.0/24 is local.
func inOwnNetwork(t *testing.T, name string, test func(t *testing.T)) {
	need.Root(t)
	need.Installed(t, "ip")
	t.Run(name, func(t *testing.T) {
		if os.Getenv(insideVariable) == t.Name() {
			if out, err := exec.Command("sh", "-ec", "ip link set lo up; ip address add 192.0.2.100/24 dev lo").CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			test(t)
			return
		}
		cmd := exec.Command("/proc/self/exe", "-test.v", "-test.timeout=10m", "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
		cmd.Env = append(os.Environ(), insideVariable+"="+t.Name())
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
		out, err := cmd.CombinedOutput()
		quoted := "| " + strings.ReplaceAll(string(out), "\n", "\n| ") // so that go test does not take the lines for results
		switch {
		case err != nil:
			t.Errorf("%v\n%s", err, quoted)
		case !strings.Contains(string(out), "--- PASS: "+t.Name()+" "):
			t.Skip(quoted)
		}
	})
}
