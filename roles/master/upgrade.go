package master

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/core"
)

// Format is the newest format of journal and namespace that this program knows.
const Format = metastore.Format

// A cluster is upgraded host by host from the previous release only. So every leader can raise the journal to the format of that release
// before it serves. It raises the journal to [Format] once all members report that in [clusterpb.Peer] and none holds it back, and from then on no master can go
// back. A command or field of that format may be proposed only when [metastore.Store.Format] has reached it.
const (
	previousRelease = "0.7"
	previousFormat  = 16
)

// upgrader raises the journal's format on a leader.
type upgrader struct {
	core     *core.Core
	releases *releaseGate
	program  string
	held     func() bool // by this master: see [admission]
}

// convertJournal brings a new journal, or one that an earlier release has stored, to the form that the rest of the master knows: at least the
// format of the previous release, with the write-back log open. It returns false if the leadership ended first.
func (u upgrader) convertJournal(t *core.Term) bool {
	for logged := ""; ; {
		err := u.raiseFormat(t.Ctx)
		if err == nil {
			err = t.Writeback.Convert(t.Ctx)
		}
		if err == nil {
			return true
		}
		if t.Ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			u.core.Log.Warn("cannot convert the journal; will retry", "err", err)
		}
		if !retry.Sleep(t.Ctx, time.Second) {
			return false
		}
	}
}

// raiseFormat leaves the journal unchanged while a member runs that could not read it afterwards. That member gets the lead, so the
// cluster goes on serving, and this master can be downgraded again.
func (u upgrader) raiseFormat(ctx context.Context) error {
	co := u.core
	if co.Store.Format() >= previousFormat && len(co.Raft.Members()) > 1 {
		return nil // a silent member must not delay the new leader: finish does the rest
	}
	met := co.Quorum.MeetMembers(ctx)
	for _, p := range met {
		if refusal := u.releases.checkMaster(p); refusal != nil {
			_ = co.Raft.TransferLeadership(ctx, p.GetMemberId()) // the next attempt repeats it
			return refusal
		}
	}
	if err := u.raiseToCommonFormat(ctx, met); co.Store.Format() < previousFormat {
		return err
	}
	return nil // a master with a full disk still serves reads
}

// finish raises the journal to [Format] as soon as all members read it.
func (u upgrader) finish(ctx context.Context) {
	co := u.core
	for co.Store.Format() < Format {
		_ = u.raiseToCommonFormat(ctx, co.Quorum.MeetMembers(ctx)) // the next round repeats it
		if co.Store.Format() < Format && !retry.Sleep(ctx, time.Second) {
			return
		}
	}
}

// commonFormat is the newest format that all members read. met are those that have just answered. A silent one may run the previous release.
func commonFormat(self uint64, members []raftlog.Member, met []*clusterpb.Peer) int {
	for _, m := range members {
		if m.ID != self && !slices.ContainsFunc(met, func(p *clusterpb.Peer) bool { return allowsFormat(p, m) }) {
			return previousFormat
		}
	}
	return Format
}

// allowsFormat reports whether p is a member's word that the journal may be raised to [Format].
func allowsFormat(p *clusterpb.Peer, m raftlog.Member) bool {
	return p.GetMemberId() == m.ID && p.GetFormat() >= Format && !p.GetHoldsUpgrade()
}

func (u upgrader) raiseToCommonFormat(ctx context.Context, met []*clusterpb.Peer) error {
	co, format := u.core, previousFormat
	if !u.held() {
		format = commonFormat(co.Identity.ID, co.Raft.Members(), met)
	}
	if co.Store.Format() >= format {
		return nil
	}
	raise := metastore.RaiseFormat{Header: co.Header(), Format: format, Program: u.program}
	answer, err := co.Raft.ProposeBarrier(ctx, raise.Encode())
	if refused, is := answer.(error); is {
		return refused
	}
	if err == nil {
		co.Log.Info("raised the journal's format", "format", format)
	}
	return err
}

// admitMaster refuses a master that is too old for this release, or for the format that the journal has been raised to.
func admitMaster(co *core.Core, releases *releaseGate, p *clusterpb.Peer) error {
	if err := releases.checkMaster(p); err != nil {
		return err
	}
	if format := co.Store.Format(); format > previousFormat && int(p.GetFormat()) < format {
		return fmt.Errorf("%s runs goosefs %s, which cannot read this cluster's journal of format %d: upgrade it", p.GetJournalAddress(), p.GetRelease(), format)
	}
	return nil
}

// upgradeHints tell of an upgrade that is not complete.
func (m *Master) upgradeHints() []string {
	if !m.admission.upgrading.Load() {
		return nil
	}
	self := &clusterpb.Peer{MemberId: m.core.Identity.ID, Format: Format, HoldsUpgrade: m.admission.holdsUpgrade()}
	return []string{upgradeHint(m.admission.open(), m.core.Raft.Members(), append(m.core.Quorum.Known(), self))}
}

// upgradeHint names the members for which the end of an upgrade waits. open says that this master admits everybody, as each does that holds it back.
func upgradeHint(open bool, members []raftlog.Member, known []*clusterpb.Peer) string {
	var awaited []string
	for _, m := range members {
		if !slices.ContainsFunc(known, func(p *clusterpb.Peer) bool { return allowsFormat(p, m) }) {
			awaited = append(awaited, m.Address)
		}
	}
	slices.Sort(awaited)
	hint := "The upgrade from " + previousRelease + " is not complete"
	if open || slices.ContainsFunc(known, (*clusterpb.Peer).GetHoldsUpgrade) {
		hint = "The cluster is still open to every host, because its upgrade from " + previousRelease + " is not complete"
	}
	if len(awaited) > 0 {
		hint += ": it waits for " + strings.Join(awaited, ", ")
	}
	return hint + ". Each master must run this release, have a certificate, and not have goosefs.security.tls.mode=OPTIONAL: see docs/operate/upgrade.md."
}
