package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A runner runs stages.
type runner struct {
	make, lacks string
	mu          sync.Mutex // guards out
	out         io.Writer
}

// run runs the steps until ctx ends, and returns the stages that it began.
func (r *runner) run(ctx context.Context, steps []string) (stages []*stage) {
	for _, step := range steps {
		if ctx.Err() != nil {
			break
		}
		var lanes sync.WaitGroup
		for lane := range strings.FieldsFuncSeq(step, func(c rune) bool { return c == '+' }) {
			first := len(stages)
			for name := range strings.FieldsFuncSeq(lane, func(c rune) bool { return c == ',' }) {
				stages = append(stages, newStage(name))
			}
			own := stages[first:]
			lanes.Go(func() {
				for _, s := range own {
					r.runStage(ctx, s)
				}
			})
		}
		lanes.Wait()
	}
	return stages
}

func (r *runner) runStage(ctx context.Context, s *stage) {
	lacking, err := exec.CommandContext(ctx, r.lacks, s.name).Output()
	if err != nil {
		s.err = fmt.Errorf("%s: %w", r.lacks, err)
		return
	}
	if s.lacks = strings.TrimSpace(string(lacking)); s.lacks != "" {
		return
	}
	r.print("== make " + s.name + "\n")
	began := time.Now()
	from, to := io.Pipe()
	cmd := exec.CommandContext(ctx, r.make, "--no-print-directory", "--silent", s.name, "TESTFLAGS=-json")
	cmd.Stdout, cmd.Stderr = to, to
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second // a server that the stage has left may hold its output open
	go func() {
		if s.err = cmd.Run(); errors.Is(s.err, exec.ErrWaitDelay) {
			s.err = nil
		}
		to.Close()
	}()
	for lines := bufio.NewReader(from); ; {
		line, err := lines.ReadString('\n')
		r.print(s.read(line))
		if err != nil {
			break
		}
	}
	s.end()
	s.took = time.Since(began)
	if ended := cmd.ProcessState; ended != nil {
		s.cpu = ended.UserTime() + ended.SystemTime()
	}
}

func (r *runner) print(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	io.WriteString(r.out, text)
}
