// Package workload is a program that writes through a mount as editors, loggers and trainings do, and knows what it must have left.
//
// It runs as a process of its own. A process that a test starts would otherwise inherit the open files of the mount, and close them:
// that publishes half a file, or hangs while the mount is down.
package workload

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"

	"goosefs/test/program"
)

const variable = "GOOSEFS_TEST_WORKLOAD"

// Main makes the test's binary be the program, if [Start] has started it. Call it first in TestMain.
func Main() {
	if os.Getenv(variable) == "" {
		return
	}
	seed, _ := strconv.ParseUint(os.Args[2], 10, 64)
	w, stop := newWriter(os.Args[1], seed), make(chan struct{})
	go func() {
		for orders := bufio.NewScanner(os.Stdin); orders.Scan(); {
			switch orders.Text() {
			case "checkpoints":
				w.mayCheckpoint.Store(true)
			case "large":
				w.mayWriteLarge.Store(true)
			case "huge":
				w.mayWriteHuge.Store(true)
			}
		}
		close(stop)
	}()
	if err := w.run(stop, json.NewEncoder(os.Stdout)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// Report is how far a program has come.
type Report struct {
	Steps   int
	Large   int    // files, see [Program.WriteLarge]
	Failed  int    // calls, which it has made again
	Failure string // of the last of them
	Left    Tree   // what its directory must have; only in the last report
}

// Program is a running program.
type Program struct {
	cmd   *exec.Cmd
	stop  io.WriteCloser
	said  program.Output
	ended chan struct{}

	mu     sync.Mutex
	report Report
}

// Start starts a program that makes a directory and works in it. The seed decides what it does.
func Start(dir string, seed uint64) (*Program, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &Program{cmd: exec.Command(self, dir, fmt.Sprint(seed)), ended: make(chan struct{})}
	p.cmd.Env, p.cmd.Stderr = append(os.Environ(), variable+"=1"), &p.said
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if p.stop, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	go p.listen(out)
	return p, nil
}

func (p *Program) listen(out io.Reader) {
	defer close(p.ended)
	for reports := json.NewDecoder(bufio.NewReader(out)); ; {
		var r Report
		if reports.Decode(&r) != nil {
			return
		}
		p.mu.Lock()
		p.report = r
		p.mu.Unlock()
	}
}

// WriteCheckpoints has the program also write directories under a temporary name, rename them, and remove the older ones.
func (p *Program) WriteCheckpoints() error {
	_, err := fmt.Fprintln(p.stop, "checkpoints")
	return err
}

// WriteLarge has the program also write files of several parts slowly, and change, sync, rename or remove some before their close.
func (p *Program) WriteLarge() error {
	_, err := fmt.Fprintln(p.stop, "large")
	return err
}

// WriteHuge has the program also write files of 96 MiB, and pause, sync, rename, link or remove them or their folders in the middle.
func (p *Program) WriteHuge() error {
	_, err := fmt.Fprintln(p.stop, "huge")
	return err
}

// Report is the latest report. The error says that the program has given up.
func (p *Program) Report() (Report, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.ended:
		if p.report.Left == nil {
			return p.report, errors.New("the program has given up: " + p.said.String())
		}
	default:
	}
	return p.report, nil
}

// Stop lets the program end its step, and returns its last report.
func (p *Program) Stop() (Report, error) {
	p.stop.Close()
	<-p.ended
	p.cmd.Wait()
	return p.Report()
}
