package run

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

const (
	idleWithin      = 10 * time.Second // for leftovers that do not use the cache
	terminateWithin = 2 * time.Second  // between SIGTERM and SIGKILL, and after that
	scanEvery       = 100 * time.Millisecond
	reapEvery       = time.Second // at most
)

// adoptOrphans makes this process the parent of each descendant whose own parent ends. So none escapes [leftovers], whichever session it
// enters. Kernels without that ability leave it to the check of the covered folder.
func adoptOrphans() { unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// reapOrphans waits for the children that end, but for the program, until stop is called. It may take the exit code of a server.
func reapOrphans(program int) (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	go func() {
		defer signal.Stop(ended)
		for {
			for _, p := range proc.Processes() {
				if p.Zombie && p.Parent == os.Getpid() && p.PID != program {
					syscall.Wait4(p.PID, nil, syscall.WNOHANG, nil)
				}
			}
			time.Sleep(reapEvery)
			select {
			case <-ended:
			case <-ctx.Done():
				return
			}
		}
	}()
	return stop
}

// leftovers returns the processes that the program has left behind. goosefs's own servers end by themselves.
func leftovers() proc.ProcessTable {
	return proc.Processes().Descendants(os.Getpid(), proc.Process.IsServer)
}

// endLeftovers waits for the processes that the program has left behind, and then ends them: after the run they would write into the folder
// that a mount has covered. It fails if one was still at work.
func (r *run) endLeftovers(target Target, patience time.Duration, result *Result) error {
	succeeded := result.Code == 0
	atWork := func(left proc.ProcessTable) proc.ProcessTable {
		if succeeded && !r.stopping {
			return target.Using(left)
		}
		return target.Writing(left)
	}
	if !succeeded { // a launcher may be waiting to restart the job
		patience = min(patience, idleWithin)
	}
	left := r.awaitLeftovers(atWork, patience, result)
	if len(left) == 0 {
		return nil
	}
	cut := atWork(left)
	if !r.stopping {
		r.Say("warning: ending processes that the program has left behind: %s", left)
	}
	if signalLeftovers(syscall.SIGTERM); r.stopping { // they were to end, as the program was
		cut = atWork(leftovers())
	}
	if signalLeftovers(syscall.SIGKILL); len(cut) > 0 {
		return fmt.Errorf("processes that the program has left behind still used the cache, so their writes may be incomplete: %s", cut)
	}
	return nil
}

// awaitLeftovers returns those that do not end in time. They get [idleWithin] from the end of a program that has succeeded, and again from each
// moment at which one is seen at work, but no more than patience in all. After a signal to stop they get nothing.
func (r *run) awaitLeftovers(atWork func(proc.ProcessTable) proc.ProcessTable, patience time.Duration, result *Result) proc.ProcessTable {
	began := time.Now()
	until, said := began, false
	if result.Code == 0 {
		until = began.Add(idleWithin)
	}
	for {
		left := leftovers()
		if len(atWork(left)) > 0 {
			until = time.Now().Add(idleWithin)
		}
		if len(left) == 0 || r.stopping || time.Now().After(until) || time.Since(began) > patience {
			return left
		}
		if !said && time.Since(began) > time.Second {
			r.Say("waiting %s for processes that the program has left behind, and up to %s while they use the cache: %s", min(idleWithin, patience), patience, left)
			said = true
		}
		select {
		case which := <-r.signals:
			r.note(which.(syscall.Signal))
			result.Interrupted = result.Interrupted || which == syscall.SIGINT
		case <-time.After(scanEvery):
		}
	}
}

// signalLeftovers sends a signal to each once, also to those that start meanwhile, and waits a moment for their end.
func signalLeftovers(which syscall.Signal) {
	var sent []int
	for end := time.Now().Add(terminateWithin); time.Now().Before(end); time.Sleep(lookEvery) {
		left := leftovers()
		if len(left) == 0 {
			return
		}
		for _, p := range left {
			if !slices.Contains(sent, p.PID) {
				sent = append(sent, p.PID)
				syscall.Kill(p.PID, which)
			}
		}
	}
}

// AwaitWriters waits up to patience until no process has a file of a mount open for writing. It is for processes that no program has
// started, such as the other end of a pipe.
func AwaitWriters(ctx context.Context, point string, patience time.Duration, say func(string, ...any)) {
	writing := proc.Processes().Writing(point)
	defer Announce(say, "waiting up to %s for processes that are writing in %s: %s", patience, point, writing)()
	for end := time.Now().Add(patience); len(writing) > 0 && time.Now().Before(end) && ctx.Err() == nil; writing = writing.Writing(point) {
		time.Sleep(scanEvery)
	}
}
