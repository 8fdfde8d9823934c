package raftlog

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// membership is who keeps the log, as of some entry. It is never changed: with returns another one.
//
// raft itself knows ids only. The addresses are kept here, of everybody who ever was a member: who is in the book
// and neither voter nor learner was removed, and must not be listened to any more.
type membership struct {
	voters   []uint64 // sorted
	learners []uint64 // sorted; they get every entry and have no vote
	book     []Member // in the order in which they came
}

// changeKind says what a change does; the numbers are raft's, and are kept for ever.
type changeKind = raftpb.ConfChangeType

const (
	addVoter   = raftpb.ConfChangeAddNode // also: a learner becomes a voter
	remove     = raftpb.ConfChangeRemoveNode
	readdress  = raftpb.ConfChangeUpdateNode
	addLearner = raftpb.ConfChangeAddLearnerNode
)

// memberChange is one entry of the log that changes the membership.
type memberChange struct {
	kind   changeKind
	member Member // only its ID counts when it is removed
}

// founded is the membership of a new cluster.
func founded(first []Member) membership {
	m := membership{book: slices.Clone(first)}
	for _, p := range first {
		m.voters = append(m.voters, p.ID)
	}
	slices.Sort(m.voters)
	return m
}

// membershipOf joins what raft knows to the addresses.
func membershipOf(conf *raftpb.ConfState, book []Member) membership {
	m := membership{voters: slices.Clone(conf.GetVoters()), learners: slices.Clone(conf.GetLearners()), book: book}
	slices.Sort(m.voters)
	slices.Sort(m.learners)
	return m
}

func (m membership) conf() *raftpb.ConfState {
	return &raftpb.ConfState{Voters: slices.Clone(m.voters), Learners: slices.Clone(m.learners)}
}

func (m membership) votes(id uint64) bool  { return slices.Contains(m.voters, id) }
func (m membership) learns(id uint64) bool { return slices.Contains(m.learners, id) }

// member returns what the book has of id.
func (m membership) member(id uint64) (Member, bool) {
	i := slices.IndexFunc(m.book, func(p Member) bool { return p.ID == id })
	if i < 0 {
		return Member{}, false
	}
	return m.book[i], true
}

// removed reports whether id was a member and is none any more. One that is not in the book may be one whose coming
// this member has not heard of yet.
func (m membership) removed(id uint64) bool {
	_, known := m.member(id)
	return known && !m.votes(id) && !m.learns(id)
}

// present are the voters and the learners, in the order in which they came.
func (m membership) present() []Member {
	return slices.DeleteFunc(slices.Clone(m.book), func(p Member) bool { return m.removed(p.ID) })
}

// unknown returns an id of which the address is not known; 0 if there is none.
func (m membership) unknown() uint64 {
	for _, id := range append(slices.Clone(m.voters), m.learners...) {
		if _, ok := m.member(id); !ok {
			return id
		}
	}
	return 0
}

// with is the membership after a change.
func (m membership) with(c memberChange) membership {
	id := c.member.ID
	drop := func(ids []uint64) []uint64 {
		return slices.DeleteFunc(slices.Clone(ids), func(other uint64) bool { return other == id })
	}
	next := membership{voters: m.voters, learners: m.learners, book: slices.Clone(m.book)}
	if c.kind != readdress {
		next.voters, next.learners = drop(m.voters), drop(m.learners)
	}
	switch c.kind {
	case addVoter:
		next.voters = append(next.voters, id)
		slices.Sort(next.voters)
	case addLearner:
		next.learners = append(next.learners, id)
		slices.Sort(next.learners)
	case remove:
		return next
	}
	if i := slices.IndexFunc(next.book, func(p Member) bool { return p.ID == id }); i >= 0 {
		next.book[i] = c.member
	} else {
		next.book = append(next.book, c.member)
	}
	return next
}

// encodeChange makes a change raft's, carrying whose proposal it is (see entryHeader) and the member.
func encodeChange(c memberChange, life, number uint64) *raftpb.ConfChange {
	about := append(make([]byte, 0, 256), entryVersion)
	about = binary.BigEndian.AppendUint64(about, life)
	about = binary.BigEndian.AppendUint64(about, number)
	text, err := json.Marshal(c.member)
	if err != nil {
		panic(err) // a number and strings only
	}
	return &raftpb.ConfChange{Type: c.kind.Enum(), NodeId: new(c.member.ID), Context: append(about, text...)}
}

// decodeChange is the inverse, of an entry. ok is false for what this version does not know to the last field: a
// member that skipped it would have other members than the rest.
func decodeChange(e *raftpb.Entry) (change *raftpb.ConfChange, c memberChange, ok bool) {
	change = &raftpb.ConfChange{}
	if e.GetType() != raftpb.EntryConfChange || proto.Unmarshal(e.GetData(), change) != nil || len(change.ProtoReflect().GetUnknown()) > 0 {
		return nil, c, false
	}
	_, _, text, ok := decodeEntry(change.GetContext())
	if !ok {
		return nil, c, false
	}
	strict := json.NewDecoder(bytes.NewReader(text))
	strict.DisallowUnknownFields()
	c.kind = change.GetType()
	if strict.Decode(&c.member) != nil || c.member.ID == 0 || c.member.ID != change.GetNodeId() {
		return nil, c, false
	}
	return change, c, true
}

// understood says whether decodeChange is.
func understood(e *raftpb.Entry) bool {
	_, _, ok := decodeChange(e)
	return ok
}

// notUnderstood is the error of an entry that a newer program wrote.
func notUnderstood(dir string, index uint64) error {
	return fault("apply", dir, because(syscall.EPROTONOSUPPORT,
		"entry %d was written by a newer version of goosefs; run that version", index))
}

// maxLag is how many entries a learner may lack and still become a voter: it will have them at once.
const maxLag = 1000

// AddLearner lets a new member have the log. It gets every entry and has no vote: a member that is far behind, or
// that never comes, holds nobody up. Its id must be new: that of a member which lost its disk is never used again, as
// nobody knows any more what it promised.
//
// This and the other methods that change the members are for the leader, and return when a majority of the new
// members will remember the change after a crash. One change at a time is on its way; another one meanwhile is ErrBusy.
func (l *Log) AddLearner(ctx context.Context, m Member) error {
	return l.change(ctx, memberChange{addLearner, m})
}

// Promote makes a learner a voter, if it has nearly all of the log.
func (l *Log) Promote(ctx context.Context, id uint64) error {
	return l.change(ctx, memberChange{addVoter, Member{ID: id}})
}

// Remove takes a member away for good. It is refused if those that are left could not agree on anything now, and of
// the leader itself: that has to hand over first.
func (l *Log) Remove(ctx context.Context, id uint64) error {
	return l.change(ctx, memberChange{remove, Member{ID: id}})
}

// Readdress changes what is carried about a member.
func (l *Log) Readdress(ctx context.Context, m Member) error {
	return l.change(ctx, memberChange{readdress, m})
}

func (l *Log) change(ctx context.Context, c memberChange) error {
	p := l.waiting.add(entryVersion, nil)
	defer l.waiting.remove(p.number)
	l.post(func(r *replica) { r.change(c, p) })
	select {
	case o := <-p.done:
		return o.err
	case <-ctx.Done():
		return ctx.Err()
	case <-l.done:
		return ErrUnknown
	}
}

// change proposes a change of the members.
func (r *replica) change(c memberChange, p *proposal) {
	r.observe()
	status := r.status()
	switch {
	case r.leads == 0:
		p.done <- outcome{err: ErrNotLeader}
		return
	case !r.ready || r.changing != 0 || r.confirming: // raft would take it for an empty entry, and nobody would ever hear of it
		p.done <- outcome{err: ErrBusy}
		return
	}
	asked := c
	c, err := decideChange(status, r.membership, c)
	if c.kind == remove && c.member.ID != r.log.cfg.ID && errors.Is(err, syscall.EBUSY) {
		if r.postpone(func(r *replica) { r.change(asked, p) }) {
			return // who seems to be away may just not have been heard of yet
		}
	}
	if err == nil {
		r.log.waiting.accept(p)
		r.changing = p.number
		err = r.node.ProposeConfChange(encodeChange(c, r.log.waiting.life, p.number))
		if err == nil {
			return
		}
		r.changing = 0
		r.log.waiting.remove(p.number)
		err = ErrBusy
	}
	p.done <- outcome{err: err}
}

// decideChange refuses a change that makes no sense, or that would leave members that cannot agree on anything. It
// fills in what the members know already.
func decideChange(s Status, members membership, c memberChange) (memberChange, error) {
	id := c.member.ID
	refused := func(errno syscall.Errno, format string, args ...any) (memberChange, error) {
		return c, &ChangeError{because(errno, format, args...)}
	}
	known, ever := members.member(id)
	switch c.kind {
	case addLearner:
		if id == 0 || ever {
			return refused(syscall.EEXIST, "member id %x is or was in use", id)
		}
		for _, p := range members.present() {
			if p.Address == c.member.Address {
				return refused(syscall.EEXIST, "a member already has the address %s; remove that member first", p.Address)
			}
		}
		return c, nil
	case readdress:
		if !ever || members.removed(id) {
			return refused(syscall.ENOENT, "member %x does not exist", id)
		}
		return c, nil
	}
	if !ever || members.removed(id) {
		return refused(syscall.ENOENT, "member %x does not exist", id)
	}
	c.member = known
	voters, active := 0, 0
	for _, m := range s.Members {
		if m.ID == id {
			switch {
			case c.kind == remove && m.Leader:
				return refused(syscall.EBUSY, "%s is the leader; transfer leadership first", m.Address)
			case c.kind == addVoter && !m.Learner:
				return refused(syscall.EEXIST, "%s is already a voting member", m.Address)
			case c.kind == addVoter && (!m.Active || m.Match == 0 || m.Match+maxLag < s.Commit):
				return refused(syscall.EAGAIN, "%s does not have the log yet (%d of %d entries)", m.Address, m.Match, s.Commit)
			}
		}
		if m.ID == id && c.kind == remove || m.Learner && m.ID != id {
			continue // has no say afterwards
		}
		voters++
		if m.Active {
			active++
		}
	}
	if members.learns(id) && c.kind == remove {
		return c, nil
	}
	if active < voters/2+1 {
		return refused(syscall.EBUSY, "of the %d masters with a vote afterwards only %d answer: the quorum would be lost", voters, active)
	}
	return c, nil
}

// ChangeError is why a change of the members was refused. Nothing happened.
type ChangeError struct{ reason *reason }

func (e *ChangeError) Error() string { return e.reason.Error() }
func (e *ChangeError) Unwrap() error { return e.reason }

// changed takes in changes that were applied.
//
// A change takes effect on a member when that knows it to be committed, and a commit index reaches the disk only with the next entry.
// So the leader appends an empty one, and answers when that is applied. Otherwise a majority could restart with the old members,
// and wait for one that is gone.
func (r *replica) changed(a applied) {
	if a.empty && r.confirming {
		r.log.waiting.answer(r.log.waiting.life, r.changing, nil)
		r.changing, r.confirming = 0, false
	}
	if len(a.changes) == 0 {
		return
	}
	if a.index > r.image { // else raft has the image's members, which are later
		for _, c := range a.changes {
			r.node.ApplyConfChange(c)
		}
	}
	r.setMembership(a.membership)
	r.log.cfg.Log.Info("changed the members", "members", describe(a.membership))
	if r.confirming = r.node.Propose(nil) == nil; !r.confirming { // this member follows, or is handing over
		if p := r.log.waiting.remove(r.changing); p != nil {
			p.done <- outcome{err: ErrUnknown}
		}
		r.changing = 0
	}
}

// setMembership is called when a change was applied or an image installed.
func (r *replica) setMembership(m membership) {
	r.membership = m
	r.changes++
	r.log.mu.Lock()
	r.log.mu.membership = m
	r.log.mu.Unlock()
	r.publish()
}

func describe(m membership) (list []string) {
	for _, p := range m.present() {
		word := ""
		if m.learns(p.ID) {
			word = " (learner)"
		}
		list = append(list, fmt.Sprintf("%x at %s%s", p.ID, p.Address, word))
	}
	return list
}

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
