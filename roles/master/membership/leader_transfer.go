package membership

import (
	"context"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"
)

// slowDiskLimit is for how long each sync of a leader's journal has to be slow before another is to lead.
const slowDiskLimit = 10 * time.Second

// transferFromBadDisk lets another lead if this leader's disk is full or slow and the other's is not; and notes whether so many
// are full that nothing could be agreed on.
func (q *Quorum) transferFromBadDisk(ctx context.Context) {
	me := q.peer()
	met := map[uint64]*clusterpb.Peer{me.GetMemberId(): me}
	for _, p := range q.peers.recent(time.Now()) {
		met[p.GetMemberId()] = p
	}
	d := decideTransfer(q.raft.Status().Members, met, me, q.raft.Slow())
	q.disksFull.Store(d.disksFull)
	if d.target == 0 {
		return
	}
	q.log.Warn("transferring leadership to another master", "reason", d.reason, "master", q.JournalAddress(d.target))
	if err := q.raft.TransferLeadership(ctx, d.target); err != nil && ctx.Err() == nil {
		q.log.Warn("leadership transfer failed", "reason", err)
	}
}

// transferDecision is what decideYield decides.
type transferDecision struct {
	disksFull bool   // too many disks are full: nothing could be agreed on
	target    uint64 // who is to lead; 0: nobody else
	reason    string
}

// decideTransfer decides, from what the masters said last, whether the leader me does better to hand over. slow is for how
// long its disk has been so. A master that was not met may have space, and is no heir.
func decideTransfer(members []raftlog.MemberStatus, met map[uint64]*clusterpb.Peer, me *clusterpb.Peer, slow time.Duration) (d transferDecision) {
	voters, withSpace, fast := 0, 0, uint64(0)
	var target uint64
	for _, member := range members {
		if member.Learner {
			continue
		}
		voters++
		p := met[member.ID]
		if p.GetFull() {
			continue
		}
		withSpace++
		if p == nil || !member.Active || member.Leader {
			continue
		}
		target = member.ID
		if !p.GetSlow() {
			fast = member.ID
		}
	}
	d.disksFull = withSpace < voters/2+1
	switch {
	case d.disksFull:
	case me.GetFull() && target != 0:
		d.target, d.reason = target, "the disk is full"
		if fast != 0 {
			d.target = fast
		}
	case slow >= slowDiskLimit && fast != 0:
		d.target, d.reason = fast, "the disk is slow"
	}
	return d
}
