package master

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"sync"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/core"
	"goosefs/roles/master/internal/sessions"
	"goosefs/roles/master/internal/sleep"
	"goosefs/wire"
	"goosefs/wire/clusterpb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Format is the newest format of journal and namespace that this program knows.
const Format = metastore.Format

// A cluster is upgraded host by host from the previous release only. So every leader can raise the journal to the format of that release
// before it serves, and no other code of the master asks for a format. A command of a later format may be proposed only after a second
// [metastore.RaiseFormat], once all members report that format in [clusterpb.Peer].
const (
	previousRelease = "0.7"
	previousFormat  = 16
	// tooOldReleases matches what the releases before it call themselves.
	tooOldReleases = `^0\.[1-6]\.`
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

// releaseGate refuses the masters, workers and mounts of releases before the previous one, and logs each of them once.
type releaseGate struct {
	network wire.Network
	log     *slog.Logger
	refused sync.Map // the error, by what identifies a process: a mount's client id, a server's address
}

// refuse returns the error for a process that is too old. release is empty if the process does not tell it.
func (g *releaseGate) refuse(id, process, release string) error {
	refusal := fmt.Errorf("%s runs goosefs %s, which is too old: only %s runs beside this release. Stop all processes of the cluster, and upgrade them together",
		process, cmp.Or(release, "before "+previousRelease), previousRelease)
	if _, known := g.refused.Swap(id, refusal); !known {
		g.log.Error("refused a process", "reason", refusal)
	}
	return refusal
}

func (g *releaseGate) checkMaster(p *clusterpb.Peer) error {
	if p.GetFormat() >= previousFormat {
		return nil
	}
	return g.refuse(p.GetJournalAddress(), "master "+p.GetJournalAddress(), p.GetRelease())
}

// probeLimit is how long a worker may take to show its release.
const probeLimit = 2 * time.Second

// checkWorker checks the first report of a worker. Those of release 0.7 and before all lack the protocol number, but only 0.7 has the
// call CheckPorts. A worker that does not answer is admitted.
func (g *releaseGate) checkWorker(ctx context.Context, first *clusterpb.WorkerReport) error {
	if first.GetProtocol() != 0 {
		return nil
	}
	address := wire.HostPort(first.GetHost(), int(first.GetRpcPort()))
	conn, err := wire.Dial(g.network, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	if _, err := clusterpb.NewProcessClient(conn).CheckPorts(ctx, &clusterpb.CheckPortsRequest{}); status.Code(err) != codes.Unimplemented {
		return nil
	}
	return g.refuse(address, "worker "+address, "")
}

// gatedSession refuses the session of a mount that is too old. Only the first report names a release.
type gatedSession struct {
	sessions.Conn
	gate   *releaseGate
	client string
}

func (s gatedSession) Recv() (*clusterpb.SessionReport, error) {
	r, err := s.Conn.Recv()
	if r.GetRelease() == "" || !regexp.MustCompile(tooOldReleases).MatchString(r.GetRelease()) {
		return r, err
	}
	refusal := s.gate.refuse(mountKey(s.client), "the mount "+r.GetHost()+":"+r.GetPoint(), r.GetRelease())
	return nil, status.Error(codes.PermissionDenied, refusal.Error())
}

// mountKey cannot be an address.
func mountKey(client string) string { return "mount " + client }

// serverOption refuses the changes of a mount whose session was refused. Other clients could not see what it holds back.
func (g *releaseGate) serverOption() grpc.ServerOption {
	return grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		if client := wire.ClientOf(ctx); client != "" {
			if refusal, refused := g.refused.Load(mountKey(client)); refused {
				return nil, status.Error(codes.PermissionDenied, refusal.(error).Error())
			}
		}
		return handler(ctx, req)
	})
}
