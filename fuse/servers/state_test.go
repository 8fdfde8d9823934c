package servers

import (
	"os"
	"testing"
)

func TestThreadStatus(t *testing.T) {
	for _, c := range []struct {
		text, state string
		killed      bool
	}{
		{"Name:\tgoosefs\nState:\tD (disk sleep)\nVmSize:\t4 kB\nSigPnd:\t0000000000000100\n", "D", true},
		{"Name:\tgoosefs\nState:\tD (disk sleep)\nVmSize:\t4 kB\nSigPnd:\t0000000000004000\n", "D", false}, // it was told to end, and lives
		{"Name:\tgoosefs\nState:\tD (disk sleep)\nSigPnd:\t0000000000000000\n", "D", true},                 // it is closing its files
		{"Name:\tgoosefs\nState:\tZ (zombie)\nSigPnd:\t0000000000000000\n", "Z", false},
	} {
		if state, killed := threadStatus(c.text); state != c.state || killed != c.killed {
			t.Errorf("%q: %s, %v", c.text, state, killed)
		}
	}
	if stuckInDeath(os.Getpid()) {
		t.Error("this process lives")
	}
}
