package e2e_test

import (
	"bytes"
	"context"
	"errors"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// result is what became of a command.
type result struct {
	stdout, stderr string
	code           int // -1: killed, as it took longer than patience
	took           time.Duration
}

// patience is how long any command of a user may take. Hanging is worse than failing.
const patience = 60 * time.Second

// run runs a command to its end.
func run(t testing.TB, cmd *exec.Cmd) result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
	cmd.WaitDelay = time.Second
	began := time.Now()
	must(t, cmd.Start())
	timer := time.AfterFunc(patience, func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	defer timer.Stop()
	err := cmd.Wait()
	if _, ok := errors.AsType[*exec.ExitError](err); err != nil && !ok {
		t.Fatalf("%s: %v", cmd, err)
	}
	return result{stdout: stdout.String(), stderr: stderr.String(), code: cmd.ProcessState.ExitCode(), took: time.Since(began)}
}

// within runs f, which may hang in the kernel, and fails the test if it does.
func within[T any](t testing.TB, limit time.Duration, what string, f func() (T, error)) (T, error) {
	t.Helper()
	type answer struct {
		value T
		err   error
	}
	answers := make(chan answer, 1)
	go func() {
		value, err := f()
		answers <- answer{value, err}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	select {
	case a := <-answers:
		return a.value, a.err
	case <-ctx.Done():
		t.Fatalf("hangs for more than %s: %s", limit, what)
		panic("unreachable")
	}
}
