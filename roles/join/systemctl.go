package join

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// run runs a program of the host, and returns what it prints.
func run(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return strings.TrimSpace(string(out)), nil
}

func systemctl(args ...string) error {
	_, err := run("systemctl", args...)
	return err
}

// unitState is what systemd says of a unit.
type unitState struct {
	active, sub string
	status      string // what its process last said of itself
	busy        bool   // a job for it is queued or running
	pid         int
	restarts    int
}

func show(unit string) (s unitState, err error) {
	out, err := run("systemctl", "show", "--property=ActiveState,SubState,StatusText,Job,MainPID,NRestarts", "--", unit)
	values := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		values[name] = value
	}
	s = unitState{active: values["ActiveState"], sub: values["SubState"], status: values["StatusText"], busy: values["Job"] != "" && values["Job"] != "0"}
	s.pid, _ = strconv.Atoi(values["MainPID"])
	s.restarts, _ = strconv.Atoi(values["NRestarts"])
	return s, err
}

func (s unitState) ready() bool { return s.active == "active" && !s.busy }

// lastWarning returns the last warning or error that a unit's process has logged since a time.
func lastWarning(unit string, since time.Time) string {
	run("journalctl", "--sync") // the process may have ended before the journal has read its last line
	// With --since, --lines counts from the first line in some versions of systemd.
	out, _ := run("journalctl", "--quiet", "--no-pager", "--output=cat", "--priority=warning", fmt.Sprintf("--since=@%d", since.Unix()), "_SYSTEMD_UNIT="+unit)
	return out[strings.LastIndexByte(out, '\n')+1:]
}
