package master

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/raftlog"
)

// Masters of different versions work together while a cluster is upgraded. Each tells the others which format it reads. The leader
// uses newer commands only when all masters know them. From the first one on, older programs are refused: see
// [metastore.RaiseFormat]. Until then every master can go back to the version that it had.

// Format is the newest that this program knows of journal and namespace.
const Format = metastore.Format

// raisable is the first format that can be raised to. Programs of the one before know each other by what they say alone.
const raisable = 3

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
	refusal string // not empty: why the command must not
	unheard bool   // of the master that the refusal is about: it may know the format
}

// decideFormat decides whether a command that needs a format may enter the log, of which a reader must know format logged.
func decideFormat(wanted, logged int, members []memberFormat) formatStep {
	if wanted <= 1 || logged >= max(wanted, raisable) {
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
			return formatStep{refusal: fmt.Sprintf("master %s runs %s, which does not know this: upgrade it first", m.address, release)}
		case !m.heard:
			step = formatStep{unheard: true, refusal: fmt.Sprintf("master %s is down, and may run a version that does not know this: start it, or remove it from the masters", m.address)}
		}
		lowest = min(lowest, m.format)
	}
	if step.refusal == "" && lowest >= raisable {
		step.raise = max(wanted, raisable)
		if wanted == metastore.LogFormat { // no release has only the one of the two
			step.raise = min(lowest, metastore.FilesFormat)
		}
	}
	return step
}

func (m *Master) formatStep(wanted int) formatStep {
	known := map[uint64]memberFormat{m.identity.ID: {heard: true, format: m.options.Format}}
	for _, p := range m.quorum.Known() {
		known[p.GetMemberId()] = memberFormat{heard: true, format: int(max(1, p.GetFormat())), release: p.GetRelease()}
	}
	var members []memberFormat
	for _, member := range m.raft.Members() {
		f := known[member.ID]
		f.address = member.Address
		members = append(members, f)
	}
	return decideFormat(wanted, m.store.Format(), members)
}

// knowFormat says whether all masters are known to know a format.
func (m *Master) knowFormat(format int) bool { return m.formatStep(format).refusal == "" }

// peersMeet is how long a master that has just started waits for what the others know.
const peersMeet = 5 * time.Second

// meetFormat is formatStep, but gives the other masters time to say what they know. On a busy host one that runs may take long.
func (m *Master) meetFormat(ctx context.Context, format int) formatStep {
	for asked := time.Now(); ; {
		step := m.formatStep(format)
		if !step.unheard {
			return step
		}
		running := !slices.ContainsFunc(m.raft.Status().Members, func(s raftlog.MemberStatus) bool { return !s.Active && !s.Leader })
		if time.Since(m.started) > peersMeet && (!running || time.Since(asked) > 2*peersMeet) || !pause(ctx, m.options.Heartbeat) {
			return step
		}
	}
}

// wantFormat is nil when a command that needs a format may enter the log.
func (m *Master) wantFormat(ctx context.Context, format int) error {
	switch step := m.meetFormat(ctx, format); {
	case step.refusal != "":
		return &metastore.Error{Text: "Not possible yet: " + step.refusal, Err: pathErr("upgrade", "", syscall.ENOTSUP)}
	case step.raise != 0:
		return m.raiseFormat(ctx, step.raise)
	}
	return nil
}

// raiseFormat says in the log that all masters know a format.
func (m *Master) raiseFormat(ctx context.Context, format int) error {
	raise := metastore.RaiseFormat{Header: m.head(nil), Format: format, Program: m.options.Release}
	v, err := m.raft.ProposeBarrier(ctx, raise.Encode())
	if err != nil {
		return m.notLeading(err)
	}
	if err, failed := v.(error); failed {
		return err
	}
	m.log.Info("all masters know the new format: older versions cannot open their folders any more", "format", format)
	return nil
}

// wantReader is nil if a master that says this of its program can read what this cluster has.
func (m *Master) wantReader(address string, format uint32, release string) error {
	if needed := m.store.Format(); needed >= raisable && int(format) < needed {
		return fmt.Errorf("%s runs goosefs %s, and the journal needs format %d: install the version of the other masters there (%s)",
			address, cmp.Or(release, "of an older version"), needed, m.options.Release)
	}
	return nil
}

// nanos is what the journal can have of the nanoseconds of a time.
func (m *Master) nanos(n int32) int64 {
	if n <= 0 || n >= 1e6 || !m.knowFormat(metastore.FilesFormat) {
		return 0
	}
	return int64(n)
}
