package proc

import (
	"os"
	"testing"
)

func TestParseThread(t *testing.T) {
	for _, c := range []struct {
		text, state string
		killed      bool
	}{
		{"Name:\tgoosefs\nState:\tD (disk sleep)\nVmSize:\t4 kB\nSigPnd:\t0000000000000100\n", "D", true},
		{"Name:\tgoosefs\nState:\tD (disk sleep)\nVmSize:\t4 kB\nSigPnd:\t0000000000004000\n", "D", false}, // it was told to end, and lives
		{"Name:\tgoosefs\nState:\tD (disk sleep)\nSigPnd:\t0000000000000000\n", "D", true},                 // it is closing its files
		{"Name:\tgoosefs\nState:\tZ (zombie)\nSigPnd:\t0000000000000000\n", "Z", false},
	} {
		if got := parseThread(c.text); got != (thread{c.state, c.killed}) {
			t.Errorf("%q: %+v", c.text, got)
		}
	}
}

func TestStateOfThreads(t *testing.T) {
	waits, stopped, dies, gone, sleeps := thread{state: "D"}, thread{state: "T"}, thread{"D", true}, thread{state: "Z"}, thread{state: "S"}
	for _, c := range []struct {
		threads []thread
		want    ServerState
	}{
		{nil, Runs},
		{[]thread{gone}, Runs},
		{[]thread{waits, sleeps}, Runs},
		{[]thread{waits, stopped, stopped}, Stopped},
		{[]thread{gone, waits, stopped}, Stopped},
		{[]thread{gone, dies}, Stuck},
		{[]thread{dies, sleeps}, Runs},
	} {
		if got := stateOf(c.threads); got != c.want {
			t.Errorf("%+v: %d, want %d", c.threads, got, c.want)
		}
	}
	if own := threadsOf(os.Getpid()); len(own) < 2 || stateOf(own) != Runs {
		t.Errorf("this process: %+v", own)
	}
}
