package master

import (
	"context"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/core"
	"goosefs/roles/master/internal/sleep"
)

// Format is the newest format of journal and namespace that this program knows.
const Format = metastore.Format

// A cluster is upgraded host by host from the previous release only. So every leader can raise the journal to the format of that release
// before it serves, and no other code of the master asks for a format. A command of a later format may be proposed only after a second
// [metastore.RaiseFormat], once all members report that format in [clusterpb.Peer].
const (
	previousRelease = "0.7"
	previousFormat  = 16
)

// convertJournal brings a new journal, or one that an earlier release has stored, to the form that the rest of the master knows: the
// format of the previous release, with the write-back log open. It returns false if the leadership ended first.
func convertJournal(co *core.Core, t *core.Term, releases *releaseGate, program string) bool {
	for logged := ""; ; {
		err := raiseFormat(t.Ctx, co, releases, program)
		if err == nil {
			err = t.Writeback.Convert(t.Ctx)
		}
		if err == nil {
			return true
		}
		if t.Ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			co.Log.Warn("cannot convert the journal; will retry", "err", err)
		}
		if !sleep.For(t.Ctx, time.Second) {
			return false
		}
	}
}

// raiseFormat leaves the journal unchanged while a member runs that could not read it afterwards. That member gets the lead, so the
// cluster goes on serving, and this master can be downgraded again.
func raiseFormat(ctx context.Context, co *core.Core, releases *releaseGate, program string) error {
	if co.Store.Format() >= previousFormat {
		return nil
	}
	for _, p := range co.Quorum.MeetMembers(ctx) {
		if refusal := releases.checkMaster(p); refusal != nil {
			_ = co.Raft.TransferLeadership(ctx, p.GetMemberId()) // the next attempt repeats it
			return refusal
		}
	}
	raise := metastore.RaiseFormat{Header: co.Header(), Format: previousFormat, Program: program}
	answer, err := co.Raft.ProposeBarrier(ctx, raise.Encode())
	if refused, is := answer.(error); is {
		return refused
	}
	if err == nil {
		co.Log.Info("raised the journal's format", "format", previousFormat)
	}
	return err
}
