package run

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// starterWithin is how long a server that ends waits for the task that has started it, to give it the result.
const starterWithin = 3 * time.Second

// Flush waits until what has been written so far is stored. say is for its progress.
type Flush func(say func(format string, args ...any)) error

// Host is the tasks of one server.
//
// Each change of their state happens under one lock, and is followed by what [state] decides. The task that stays last leaves with
// [Host.Finish]. When no task is left before that, and the last was not let go, the host is abandoned.
type Host struct {
	ctx       context.Context
	abandon   context.CancelFunc
	place     string
	endWithin time.Duration // the least time that a task waits for this server's end
	founding  *round
	releases  sync.WaitGroup

	mu struct {
		sync.Mutex
		state
		changed chan struct{} // closed at the next change
		files   []*os.File    // of the handover
		flush   Flush
		loss    string
		starter bool   // it has connected
		visited bool   // some task of its own has disconnected
		unsaid  string // a warning that no task could pass on
	}
}

// Serve accepts the tasks of a server that founder has started. place is what refusals call the mount point. The context ends when the host
// is abandoned.
func Serve(l net.Listener, founder Request, place string) (context.Context, *Host) {
	h := &Host{place: place, endWithin: 30 * time.Second, founding: newRound(founder.Size)}
	h.ctx, h.abandon = context.WithCancel(context.Background())
	h.mu.state = state{founder: founder, rounds: map[string]*round{founder.Job: h.founding}}
	h.mu.changed = make(chan struct{})
	go accept(l, h.serve, h.cannotAccept)
	return h.ctx, h
}

// Slots is for the founder's [Options].
func (h *Host) Slots() <-chan int { return h.founding.arrived }

// cannotAccept tells the user why a task has to wait.
func (h *Host) cannotAccept(err error) {
	h.Say("warning: a task waits, because it cannot be accepted: %v", err)
}

func (h *Host) serve(p *peer) {
	defer p.Close()
	if checkOwner(p.Conn) != nil {
		return
	}
	t := &task{peer: p}
	defer h.change(func() { h.remove(t) }) // also without a message: the task that started this server may have been killed already
	for {
		var m taskMessage
		if p.receive(&m) != nil {
			return
		}
		h.change(func() {
			t.progress, t.starter = m.Progress, t.starter || m.Starter
			if h.mu.starter = h.mu.starter || t.starter; m.Request != nil {
				t.Request, h.mu.tasks = *m.Request, append(h.mu.tasks, t)
				p.send(hostMessage{Server: os.Getpid()})
			}
		})
	}
}

func (h *Host) remove(t *task) {
	// A task that was never admitted may come and go before the starter's first message.
	h.mu.visited = h.mu.visited || t.round != nil || t.starter || t.Size == 0
	h.mu.tasks = slices.DeleteFunc(h.mu.tasks, func(other *task) bool { return other == t })
	if !t.Done && t.Group > 1 { // the task was killed, and the kernel has killed only the program itself
		syscall.Kill(-t.Group, syscall.SIGKILL)
	}
	if !h.mu.ofFounder(t) && !h.mu.any(func(other *task) bool { return other.Job == t.Job }) {
		delete(h.mu.rounds, t.Job)
	}
}

// change calls do under the lock, and then acts on the new state.
func (h *Host) change(do func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	do()
	for _, t := range h.mu.tasks {
		if t.stage == waiting {
			h.consider(t)
		}
		h.mu.failing = h.mu.failing || t.round == h.founding && t.endsJob()
		if t.stage == admitted && h.mu.offer != nil && t.round.met {
			t.stage, t.round.ranks[t.Rank] = serving, true
			offer := *h.mu.offer
			offer.Shared = !t.starter && (t.Job == "" || !h.mu.ofFounder(t))
			t.peer.send(hostMessage{Ready: &offer, Loss: &h.mu.loss}, h.mu.files...)
		}
	}
	h.releaseEnded()
	if h.mu.visited && !h.mu.lingers && !h.mu.any(func(t *task) bool { return t.stage != waiting }) {
		h.mu.closed = true
		h.abandon()
	}
	close(h.mu.changed)
	h.mu.changed = make(chan struct{})
}

// consider admits or refuses a task that waits, or says why it has to go on waiting.
func (h *Host) consider(t *task) {
	switch wait, refusal := h.mu.admission(t, h.place); {
	case refusal != "":
		t.refuse(refusal)
	case wait == "":
		h.admit(t)
	case wait != t.said:
		if h.explain(t, wait); wait == serverEnds {
			limit := max(t.Timeout, h.endWithin)
			h.ifStillWaiting(t, limit, func() {
				t.refuse(fmt.Sprintf("an earlier run at %s has not ended within %s; --join-timeout waits longer", h.place, limit))
			})
		}
	}
}

func (t *task) refuse(reason string) {
	t.stage = released
	t.peer.send(hostMessage{End: true, Failure: reason})
	t.peer.Close()
}

func (h *Host) admit(t *task) {
	if t.Started { // it comes from this server's predecessor, and has met the other hosts there
		t.Placement = t.OnOneHost()
	}
	if t.round = h.mu.rounds[t.Job]; t.round == nil || h.mu.repeats(t) {
		t.round = newRound(t.Size)
		h.mu.rounds[t.Job] = t.round
		if !t.round.met {
			go h.answerBusy(t.Request, t.round, t.say)
		}
	}
	if !t.round.slots[t.Slot] && len(t.round.slots) < cap(t.round.arrived) {
		t.round.slots[t.Slot] = true
		t.round.arrived <- t.Slot
	}
	if t.stage = admitted; h.mu.unsaid != "" {
		t.say("%s", h.mu.unsaid)
		h.mu.unsaid = ""
	}
}

// answerBusy lets the other hosts of a job know that they need not wait for this one.
func (h *Host) answerBusy(r Request, of *round, say func(string, ...any)) {
	if g, err := Join(h.ctx, Options{Placement: r.Placement, Meeting: r.Meeting, Token: rand.Text(), Slots: of.arrived, Busy: true, Say: say}); err == nil {
		g.Close()
	}
	h.change(func() { of.met = true })
}

func (h *Host) releaseEnded() {
	keep, reason := h.mu.keeper()
	if keep != nil && reason != "" {
		h.explain(keep, reason)
	}
	for _, t := range h.mu.tasks {
		if t.stage != serving || !t.Done || t == keep {
			continue
		}
		t.stage, h.mu.lingers = released, keep == nil && !h.mu.any((*task).runs)
		flush := h.mu.flush
		h.releases.Go(func() {
			t.peer.send(hostMessage{End: true, Failure: textOf(flush(t.say))})
			t.peer.Close()
		})
	}
}

// explain says why a task waits, if that still holds after a moment.
func (h *Host) explain(t *task, reason string) {
	if t.said != reason {
		t.said = reason
		h.ifStillWaiting(t, time.Second, func() { t.say("%s", reason) })
	}
}

// ifStillWaiting calls do under the lock after a time, if a task then waits for the same as now.
func (h *Host) ifStillWaiting(t *task, after time.Duration, do func()) {
	stage, reason := t.stage, t.said
	time.AfterFunc(after, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if t.stage == stage && t.said == reason {
			do()
		}
	})
}

func (t *task) say(format string, args ...any) {
	t.peer.send(hostMessage{Say: fmt.Sprintf(format, args...)})
}

// Say passes a message to the user, through one of the tasks. If there is none, the next one says the latest message.
func (h *Host) Say(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var chosen *task
	for _, t := range slices.Backward(h.mu.tasks) {
		if (t.stage == admitted || t.stage == serving) && (chosen == nil || h.mu.ofFounder(t) || !h.mu.ofFounder(chosen)) {
			chosen = t
		}
	}
	if chosen == nil {
		h.mu.unsaid = fmt.Sprintf(format, args...)
		return
	}
	chosen.say(format, args...)
}

// await returns when holds does, which it calls under the lock, or when ctx ends.
func (h *Host) await(ctx context.Context, holds func() bool) {
	for ctx.Err() == nil {
		h.mu.Lock()
		done, changed := holds(), h.mu.changed
		h.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// AwaitStarter returns when the task that has started the server is connected, so that it gets the first messages.
func (h *Host) AwaitStarter() {
	ctx, cancel := context.WithTimeout(h.ctx, starterWithin)
	defer cancel()
	h.await(ctx, func() bool { return h.mu.starter })
}

// AwaitStopping returns when a signal has asked the program of some task to end, and that task has not left.
func (h *Host) AwaitStopping(ctx context.Context) {
	h.await(ctx, func() bool { return h.mu.any(func(t *task) bool { return t.Stopping }) })
}

// ReportLoss tells all tasks of lost writes that only this server knows of; nil: there are none. A task fails with the latest report if the
// server dies.
func (h *Host) ReportLoss(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if loss := textOf(err); loss != h.mu.loss {
		h.mu.loss = loss
		for _, t := range h.mu.tasks {
			t.peer.send(hostMessage{Loss: &loss})
		}
	}
}

// Finish gives the result to the remaining tasks. They exit when this process does. If the cache has not started, the tasks of other jobs
// get no result, and try for themselves.
func (h *Host) Finish(result error) {
	h.change(func() {
		h.mu.closed = true
		for _, t := range h.mu.tasks {
			if t.stage == serving || t.stage == admitted && (h.mu.ofFounder(t) || t.Started) {
				t.stage = released
				t.peer.send(hostMessage{End: true, Last: true, Failure: textOf(result)})
			}
		}
	})
}

// signalSkew is how much later than this host the others may get the signal that ends a whole job.
const signalSkew = 2 * time.Second

// Service is a cache that is ready for programs.
type Service struct {
	Offer
	Files []*os.File // of the handover
	// Flush is called before a task leaves, and not after [Host.Run] has returned.
	Flush Flush
	// Settle is called whenever no program runs on this host. It stores what has been written.
	Settle func()
}

// Run lets the programs start. It returns when they have ended on all hosts of the group, or when the host is abandoned. Until then further
// tasks may come. From then on none is admitted.
//
// The hosts agree on the end in three exchanges, and begin again if a task has come meanwhile:
//
//  1. Every program has ended, or has got a signal to. If that takes long, the job goes on elsewhere, and a failed task may leave: its launcher
//     is to end the others. Otherwise it stays, so that the other hosts can still store their last files.
//  2. Every host has settled.
//  3. Every host has closed.
func (h *Host) Run(g *Group, s Service) {
	h.change(func() {
		h.founding.met, h.mu.spans = true, len(g.Hosts) > 1
		h.mu.offer, h.mu.files, h.mu.flush = &s.Offer, s.Files, s.Flush
	})
	go func() {
		if h.await(h.ctx, func() bool { return h.mu.failing }); h.ctx.Err() == nil {
			g.NoteFailing()
		}
	}()
	var warn sync.Once
	exchange := func(open bool) (anyOpen bool) {
		all, err := Exchange(h.ctx, g, open, nil)
		if err != nil && h.ctx.Err() == nil {
			warn.Do(func() { h.Say("warning: %v", err) })
		}
		return open || slices.Contains(all, true)
	}
	for ended := false; !ended && h.ctx.Err() == nil; {
		h.await(h.ctx, func() bool { return !h.mu.any(func(t *task) bool { return t.runs() && !t.Stopping }) })
		h.whileOthersRun(func() { exchange(false) })
		h.await(h.ctx, func() bool { return !h.mu.any((*task).runs) })
		s.Settle()
		stop := Announce(h.Say, "waiting until the other hosts have ended and stored their changes")
		exchange(false)
		stop()
		h.change(func() { h.mu.closed = !h.mu.any((*task).runs) })
		if ended = !exchange(!h.isClosed()); !ended {
			h.change(func() { h.mu.closed = false })
		}
	}
	h.change(func() { h.mu.closed = true })
	h.releases.Wait()
}

func (h *Host) isClosed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.closed
}

// whileOthersRun calls wait, and notes in the state if that takes long.
func (h *Host) whileOthersRun(wait func()) {
	waiting := true // guarded by the lock
	late := time.AfterFunc(signalSkew, func() { h.change(func() { h.mu.othersRun = waiting }) })
	stop := Announce(h.Say, "this host's programs have ended; it stays until those of the other hosts have")
	wait()
	stop()
	late.Stop()
	h.change(func() { waiting, h.mu.othersRun = false, false })
}
