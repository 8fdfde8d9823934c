package main

import (
	"bufio"
	"context"
	"encoding/json"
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
	results     results
	expected    []expectation
	record      *record    // nil: nothing is recorded
	reuse       bool       // a stage that is in the record does not run
	packages    int        // that will end; 0: not known
	mu          sync.Mutex // guards ended and out
	ended       int
	out         io.Writer
}

// run runs the steps until ctx ends, and updates the record. It appends the stages that it began to those of an earlier run.
func (r *runner) run(ctx context.Context, stages []*stage, steps []string) []*stage {
	if r.reuse && r.record != nil {
		r.print(r.record.unknownFiles())
	}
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
					if err := r.runStage(ctx, s); err != nil {
						s.err = errors.Join(s.err, err)
					}
				}
			})
		}
		lanes.Wait()
	}
	if r.record != nil {
		if err := r.record.update(stages, r.expected, r.results); err != nil {
			r.print(fmt.Sprintln("== the record is not up to date:", err))
		}
	}
	return stages
}

// runStage runs or reuses a stage unless the machine lacks something for it, and saves its results. A failure of the stage itself is in s.
func (r *runner) runStage(ctx context.Context, s *stage) error {
	lacking, err := exec.CommandContext(ctx, r.lacks, s.name).Output()
	if err != nil {
		return fmt.Errorf("%s: %w", r.lacks, err)
	}
	if s.lacks = strings.TrimSpace(string(lacking)); s.lacks != "" {
		return nil
	}
	file, err := r.results.begin(s.name)
	if err != nil {
		return err
	}
	s.key, _ = r.keyOf(s)
	if log := r.reusable(s); log != nil {
		r.print("== reusing " + s.name + "\n")
		s.replay(log)
		_, err = file.Write(log)
	} else {
		err = r.execute(ctx, s, file)
		r.checkInputs(s)
	}
	return errors.Join(err, file.Close(), r.results.writeSkipped(s, r.expected))
}

// keyOf is [record.key]. The key is empty for a stage that cannot be recorded, which then simply runs.
func (r *runner) keyOf(s *stage) (key string, atRest bool) {
	if r.record == nil || !r.record.table.names(s.name) {
		return "", false
	}
	key, atRest, err := r.record.key(s.name)
	if err != nil {
		r.print(fmt.Sprintf("== %s is not recorded: %v\n", s.name, err))
	}
	return key, atRest
}

// reusable returns the log that takes the place of running the stage, or nil.
func (r *runner) reusable(s *stage) (log []byte) {
	if r.reuse && s.key != "" {
		log, s.reused = r.record.lookUp(s)
	}
	return log
}

// checkInputs keeps a stage that has just run out of the record if it is not known which version of its inputs it has tested.
func (r *runner) checkInputs(s *stage) {
	if s.key == "" {
		return
	}
	if key, atRest := r.keyOf(s); key != s.key || !atRest {
		r.print("== " + s.name + " is not recorded: its inputs have changed during the run\n")
		s.key = ""
	}
}

// execute runs a stage, and writes its log to file.
func (r *runner) execute(ctx context.Context, s *stage, file io.Writer) error {
	r.print("== stage " + s.name + "\n")
	log := bufio.NewWriter(file)
	from, to := io.Pipe()
	go func() {
		last, err := json.Marshal(r.runMake(ctx, s.name, to))
		fmt.Fprintf(to, "\n%s\n", last) // the output may have ended within a line
		to.CloseWithError(err)
	}()
	for lines := bufio.NewReader(from); ; {
		line, err := lines.ReadString('\n')
		log.WriteString(line)
		if line != "\n" {
			r.print(s.read(line))
		}
		if err != nil {
			break
		}
	}
	s.end()
	return log.Flush()
}

func makeArguments(target string) []string {
	return []string{"--no-print-directory", "--silent", target, "TESTFLAGS=-json"}
}

// runMake runs a target, and returns the event of its end.
func (r *runner) runMake(ctx context.Context, target string, out io.Writer) event {
	began := time.Now()
	cmd := exec.CommandContext(ctx, r.make, makeArguments(target)...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second // a server that the stage has left may hold its output open
	end := event{Action: stageEnd}
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		end.Output = err.Error()
	}
	if cause := context.Cause(ctx); cause != nil { // whatever its commands have made of the signal
		end.Output = "interrupted: " + cause.Error()
	}
	end.Elapsed = time.Since(began).Seconds()
	if ended := cmd.ProcessState; ended != nil {
		end.CPU = (ended.UserTime() + ended.SystemTime()).Seconds()
	}
	return end
}

func (r *runner) print(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.packages > 0 && endsPackage(text) {
		r.ended++
		fmt.Fprintf(r.out, "%3d/%d ", r.ended, r.packages)
	}
	io.WriteString(r.out, text)
}
