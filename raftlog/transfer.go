package raftlog

import (
	"context"
	"slices"
	"syscall"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// TransferLeadership makes another member lead and returns when one does. to 0 means the one that has most of
// the log. Proposals are ErrBusy meanwhile. If the other does not take over within an election timeout
// this member goes on leading, and that is an error.
func (l *Log) TransferLeadership(ctx context.Context, to uint64) error {
	done := make(chan error, 1)
	l.post(func(r *replica) { r.startTransfer(to, done) })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-l.stop:
		return ErrClosed
	}
}

// transfer is a hand-over under way; the zero value is none.
type transfer struct {
	done chan error
}

func (r *replica) startTransfer(to uint64, done chan error) {
	r.observe()
	if r.leads == 0 {
		done <- ErrNotLeader
		return
	}
	progress := r.node.Status().Progress
	heir, possible := to, r.membership.votes(to)
	if to == 0 {
		heir, possible = r.bestFollower(progress), len(r.membership.voters) > 1
	}
	switch {
	case to == r.log.cfg.ID:
		done <- nil
	case r.transfer.done != nil:
		done <- ErrBusy
	case possible && heir != 0 && r.active(heir):
		r.transfer.done = done
		r.node.TransferLeader(heir)
	case possible && r.postpone(func(r *replica) { r.startTransfer(to, done) }):
	default:
		done <- because(syscall.EHOSTUNREACH, "no other member can become leader now")
	}
}

// bestFollower is the active member that has most of the log, and of these the one with the lowest id; 0: none.
func (r *replica) bestFollower(progress map[uint64]tracker.Progress) uint64 {
	var best uint64
	for id, p := range progress {
		if id == r.log.cfg.ID || p.IsLearner || !r.active(id) {
			continue
		}
		if best == 0 || p.Match > progress[best].Match || (p.Match == progress[best].Match && id < best) {
			best = id
		}
	}
	return best
}

// observe ends the hand-over when somebody else leads.
func (t *transfer) observe(self uint64, s raft.BasicStatus) {
	if s.Lead != self && s.Lead != raft.None {
		t.fail(nil)
	}
}

// tick ends it when raft has given up.
func (t *transfer) tick(s raft.BasicStatus) {
	if t.done != nil && s.RaftState == raft.StateLeader && s.LeadTransferee == raft.None {
		t.fail(because(syscall.ETIMEDOUT, "the other member did not become leader in time"))
	}
}

func (t *transfer) fail(err error) {
	if t.done != nil {
		t.done <- err
		t.done = nil
	}
}

// ReportGone tells that nobody listens at a member's address: its process has ended. A Transport that finds this out
// says so about ten times a second, for as long as it is so. It never blocks.
//
// If that member leads, as far as this one knows, it is forgotten, and another is elected without waiting for the
// election timeout. Nothing is risked by a wrong report: the others vote for nobody as long as they hear from the
// leader.
func (l *Log) ReportGone(id uint64) { l.post(func(r *replica) { r.gone.report(r, id) }) }

// gone is a leader that is no more.
type gone struct {
	leader  uint64
	reports int // since it was forgotten
}

func (g *gone) report(r *replica, id uint64) {
	delete(r.heard, id)
	s := r.node.BasicStatus()
	if s.RaftState == raft.StateFollower && s.Lead == id {
		_ = r.node.ForgetLeader() // an error is a dropped message, and there is none to drop
		*g = gone{leader: id}
		r.observe()
	} else if s.Lead != raft.None || g.leader != id || s.RaftState == raft.StateCandidate {
		return
	}
	if turn(r.membership.voters, r.log.cfg.ID, id, g.reports) {
		_ = r.node.Campaign()
	}
	g.reports++
}

// turnReports is for how many reports a member waits for the vote of the others before it is the next one's turn.
const turnReports = 2

// turn says whether a voter should stand for election after so many reports that the leader is gone. The voters take
// turns, for two that stand at the same time may both fail, and then wait for a whole timeout.
func turn(voters []uint64, self, gone uint64, reports int) bool {
	left := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return id == gone })
	place := slices.Index(left, self)
	return place >= 0 && reports%(turnReports*len(left)) == turnReports*place
}
