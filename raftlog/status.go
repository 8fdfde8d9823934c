package raftlog

import (
	"slices"
	"sync"
	"time"

	"goosefs/internal/meter"

	"go.etcd.io/raft/v3"
)

// Status describes the log as one member sees it.
type Status struct {
	ClusterID uint64
	ID        uint64 // this member
	Leader    uint64 // 0: unknown
	Term      uint64
	Commit    uint64   // the last entry a majority is known to have
	Applied   uint64   // the last entry this member's state machine has
	Last      Position // the end of this member's journal
	Members   []MemberStatus
	Removed   bool // this member is none any more: it has to be wiped to come back
	Full      bool // this member's disk: no commands are taken
}

// MemberStatus describes one member. Only the leader knows of others what they have; elsewhere it is known of this
// member and, as to Active, of the leader.
type MemberStatus struct {
	Member
	Match   uint64 // the last entry the member is known to have on disk
	Active  bool   // heard of within about an election timeout
	Leader  bool
	Learner bool // it has no vote
}

// Status returns the present state; after the end of the log the last one. The caller may change it.
func (l *Log) Status() Status {
	answer := make(chan Status, 1)
	l.post(func(r *replica) { answer <- r.status() })
	select {
	case s := <-answer:
		return s
	case <-l.done:
		l.mu.Lock()
		defer l.mu.Unlock()
		last := l.mu.status
		last.Members = slices.Clone(last.Members)
		return last
	}
}

func (r *replica) status() Status {
	s := r.node.Status()
	status := Status{
		ClusterID: r.log.cfg.ClusterID, ID: s.ID, Leader: s.Lead, Term: s.GetTerm(), Commit: s.GetCommit(), Applied: r.applied,
		Removed: r.membership.removed(s.ID), Full: r.log.full.Load(),
	}
	status.Last.Index, _ = r.storage.LastIndex()            // never fails
	status.Last.Term, _ = r.storage.Term(status.Last.Index) // 0 if the journal was replaced in between
	for _, m := range r.membership.present() {
		self, leader := m.ID == s.ID, m.ID == s.Lead
		ms := MemberStatus{Member: m, Active: self || leader, Leader: leader, Learner: r.membership.learns(m.ID)}
		if s.RaftState == raft.StateLeader {
			p := s.Progress[m.ID]
			ms.Match, ms.Active = p.Match, r.active(m.ID)
		} else if self {
			ms.Match = r.applied
		}
		status.Members = append(status.Members, ms)
	}
	return status
}

// Role is a member's place among the others.
type Role struct {
	Leader  uint64 // who leads as far as this member knows; 0: nobody
	Term    uint64 // the raft term in which this was so
	Leading bool   // this member leads, and everything of earlier terms is applied here
	Ended   bool   // the log is closed or has failed; nothing changes any more
	Changes uint64 // of the members, in this process: Members tells who they are now
}

// Watch returns the present role and a channel that is closed when it changes. Changes may be skipped, the
// last one never is; Leading in another Term is another leadership, even if nothing was seen between.
//
//	for {
//		role, changed := log.Watch()
//		... act on role, until role.Ended ...
//		<-changed
//	}
func (l *Log) Watch() (Role, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.role, l.mu.changed
}

func (l *Log) setRole(role Role) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.role == role {
		return
	}
	l.mu.role = role
	close(l.mu.changed)
	l.mu.changed = make(chan struct{})
}

func (r *replica) publish() {
	r.log.setRole(Role{Leader: r.leader, Term: r.term, Leading: r.leads != 0 && r.ready, Changes: r.changes})
}

func (r *replica) publishEnd() {
	status := r.status()
	status.Leader = 0
	r.log.mu.Lock()
	r.log.mu.status = status
	r.log.mu.Unlock()
	r.log.setRole(Role{Term: status.Term, Ended: true, Changes: r.changes})
}

// AlwaysAlone reports whether the log has only ever had one member, as far as it is applied.
func (l *Log) AlwaysAlone() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.membership.book) == 1
}

// latencies are how long the log takes.
type latencies struct {
	sync   meter.Histogram // of a batch to the disk
	commit meter.Histogram // from a proposal to its result
}

// SyncLatency is how long it took to write a batch of the journal to the disk.
func (l *Log) SyncLatency() meter.Distribution { return l.latencies.sync.Read() }

// CommitLatency is how long commands took that this member proposed, until they were applied here.
func (l *Log) CommitLatency() meter.Distribution { return l.latencies.commit.Read() }

// slowSync is how long a sync of the journal takes at most on a disk that is well.
const slowSync = time.Second

// slowness knows since when every sync of the journal has been slow. The journal goroutine tells it, anybody asks.
type slowness struct {
	mu struct {
		sync.Mutex
		began time.Time // of the sync under way; zero: there is none
		since time.Time // when the first of the slow syncs in a row began; zero: the last one was not slow
	}
}

func (s *slowness) begin(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.began = now
}

func (s *slowness) end(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case now.Sub(s.mu.began) <= slowSync:
		s.mu.since = time.Time{}
	case s.mu.since.IsZero():
		s.mu.since = s.mu.began
	}
	s.mu.began = time.Time{}
}

// lasts is for how long syncs have been slow; 0: the last one was not. One that is under way counts once it is slow.
func (s *slowness) lasts(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	since := s.mu.since
	if since.IsZero() && !s.mu.began.IsZero() && now.Sub(s.mu.began) > slowSync {
		since = s.mu.began
	}
	if since.IsZero() {
		return 0
	}
	return now.Sub(since)
}

// Slow is for how long each sync of this member's journal has taken more than a second; 0 if the last did not. A leader
// like that does better to let another one lead.
func (l *Log) Slow() time.Duration { return l.slow.lasts(time.Now()) }
