package core

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/internal/fserr"
	"goosefs/roles/master/internal/sleep"
)

// Masters of different versions work together while a cluster is upgraded. Each tells the others which format it reads. The leader
// uses newer commands only when all masters know them. From the first one on, older programs are refused: see
// [metastore.RaiseFormat]. Until then every master can go back to the version that it had.

// Raisable is the first format that can be raised to. Programs of the one before know each other by what they say alone.
const Raisable = 3

// memberFormat is what is known of a master's program.
type memberFormat struct {
	address string
	heard   bool // of it, since this master started
	format  int
	release string // empty: one of the first
}

// formatStep is what to do before a command may enter the log.
type formatStep struct {
	raise   int    // not 0: the log has to say that all know this format
	Refusal string // not empty: why the command must not
	unheard bool   // of the master that the refusal is about: it may know the format
}

// decideFormat decides whether a command that needs a format may enter the log, of which a reader must know format logged.
func decideFormat(wanted, logged int, members []memberFormat) formatStep {
	if wanted <= 1 || logged >= max(wanted, Raisable) {
		return formatStep{}
	}
	lowest, step := metastore.Format, formatStep{}
	for _, m := range members {
		switch {
		case m.heard && m.format < wanted:
			release := "an older version of goosefs"
			if m.release != "" {
				release = "goosefs " + m.release
			}
			return formatStep{Refusal: fmt.Sprintf("master %s runs %s, which does not know this: upgrade it first", m.address, release)}
		case !m.heard:
			step = formatStep{unheard: true, Refusal: fmt.Sprintf("master %s is down, and may run a version that does not know this: start it, or remove it from the masters", m.address)}
		}
		lowest = min(lowest, m.format)
	}
	if step.Refusal == "" && lowest >= Raisable {
		step.raise = max(wanted, Raisable)
		if wanted == metastore.LogFormat { // no release has only the one of the two
			step.raise = min(lowest, metastore.FilesFormat)
		}
	}
	return step
}

func (co *Core) formatStep(wanted int) formatStep {
	known := map[uint64]memberFormat{co.Identity.ID: {heard: true, format: co.Options.Format}}
	for _, p := range co.Quorum.Known() {
		known[p.GetMemberId()] = memberFormat{heard: true, format: int(max(1, p.GetFormat())), release: p.GetRelease()}
	}
	var members []memberFormat
	for _, member := range co.Raft.Members() {
		f := known[member.ID]
		f.address = member.Address
		members = append(members, f)
	}
	return decideFormat(wanted, co.Store.Format(), members)
}

// KnowsFormat says whether all masters are known to know a format.
func (co *Core) KnowsFormat(format int) bool { return co.formatStep(format).Refusal == "" }

// peersMeet is how long a master that has just started waits for what the others know.
const peersMeet = 5 * time.Second

// MeetFormat is formatStep, but gives the other masters time to say what they know. On a busy host one that runs may take long.
func (co *Core) MeetFormat(ctx context.Context, format int) formatStep {
	for asked := time.Now(); ; {
		step := co.formatStep(format)
		if !step.unheard {
			return step
		}
		running := !slices.ContainsFunc(co.Raft.Status().Members, func(s raftlog.MemberStatus) bool { return !s.Active && !s.Leader })
		if time.Since(co.Started) > peersMeet && (!running || time.Since(asked) > 2*peersMeet) || !sleep.For(ctx, co.Options.Heartbeat) {
			return step
		}
	}
}

// WantFormat is nil when a command that needs a format may enter the log.
func (co *Core) WantFormat(ctx context.Context, format int) error {
	switch step := co.MeetFormat(ctx, format); {
	case step.Refusal != "":
		return &metastore.Error{Text: "Not possible yet: " + step.Refusal, Err: fserr.Path("upgrade", "", syscall.ENOTSUP)}
	case step.raise != 0:
		return co.raiseFormat(ctx, step.raise)
	}
	return nil
}

// raiseFormat says in the log that all masters know a format.
func (co *Core) raiseFormat(ctx context.Context, format int) error {
	raise := metastore.RaiseFormat{Header: co.Header(), Format: format, Program: co.Options.Release}
	v, err := co.Raft.ProposeBarrier(ctx, raise.Encode())
	if err != nil {
		return co.Redirect(err)
	}
	if err, failed := v.(error); failed {
		return err
	}
	co.Log.Info("all masters know the new format: older versions cannot open their folders any more", "format", format)
	return nil
}

// AwaitFormat is [Core.KnowsFormat] after the other masters had time to say what they know.
func (co *Core) AwaitFormat(ctx context.Context, format int) bool {
	return co.MeetFormat(ctx, format).Refusal == ""
}

// TryFormat raises the journal to a format that all masters know, and reports whether it has that format.
func (co *Core) TryFormat(ctx context.Context, format int) bool {
	return co.Store.Format() >= format || co.CheckDiskSpace() == nil && co.KnowsFormat(format) && co.WantFormat(ctx, format) == nil
}
