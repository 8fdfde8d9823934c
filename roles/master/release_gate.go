package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/master/sessions"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// releaseGate refuses the masters, workers and mounts of releases before the previous one. Such a process tries again every few seconds,
// so a refusal is remembered only for a while. It is logged once, and doctor shows it. The lock is a leaf.
type releaseGate struct {
	network wire.Network
	log     *slog.Logger

	mu      sync.RWMutex
	refused map[string]refusal // by text
}

type refusal struct {
	at   time.Time
	conn *peer.Peer // of a mount; gRPC has one for each connection
}

const (
	refusalKept    = 10 * time.Second
	tooOldReleases = `^0\.[1-6]\.[\w.+-]{0,64}` // as they call themselves
)

// refuse returns the error for a process that is too old. release is empty if the process does not tell it.
func (g *releaseGate) refuse(process, release string, conn *peer.Peer) error {
	text := fmt.Sprintf("The %s runs goosefs %s, which is too old: only %s runs beside this release. Upgrade it. An older cluster is upgraded with all processes stopped",
		process, cmp.Or(release, "before "+previousRelease), previousRelease)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forgetLocked()
	if _, known := g.refused[text]; !known {
		g.log.Error("refused a process", "reason", text)
	}
	if g.refused == nil {
		g.refused = map[string]refusal{}
	}
	g.refused[text] = refusal{time.Now(), conn}
	return errors.New(text)
}

func (g *releaseGate) forgetLocked() {
	maps.DeleteFunc(g.refused, func(_ string, r refusal) bool { return time.Since(r.at) > refusalKept })
}

// problems returns the recent refusals, for doctor.
func (g *releaseGate) problems() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forgetLocked()
	return slices.Sorted(maps.Keys(g.refused))
}

func (g *releaseGate) checkMaster(p *clusterpb.Peer) error {
	if p.GetFormat() >= previousFormat {
		return nil
	}
	return g.refuse("master "+p.GetJournalAddress(), p.GetRelease(), nil)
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
	return g.refuse("worker "+address, "", nil)
}

// gatedSession refuses the session of a mount that is too old. Only the first report names a release.
type gatedSession struct {
	sessions.Conn
	gate *releaseGate
	conn *peer.Peer
}

func (s gatedSession) Recv() (*clusterpb.SessionReport, error) {
	r, err := s.Conn.Recv()
	if r.GetRelease() == "" {
		return r, err
	}
	release := regexp.MustCompile(tooOldReleases).FindString(r.GetRelease())
	if release == "" {
		return r, nil
	}
	refusal := s.gate.refuse(fmt.Sprintf("mount %.256q", r.GetHost()+":"+r.GetPoint()), release, s.conn)
	return nil, status.Error(codes.PermissionDenied, refusal.Error())
}

// serverOptions refuse the further calls of a mount whose session was refused, so no program can open a file there.
func (g *releaseGate) serverOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			if err := g.checkCall(ctx, info.FullMethod); err != nil {
				return nil, err
			}
			return handler(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			if err := g.checkCall(stream.Context(), info.FullMethod); err != nil {
				return err
			}
			return handler(srv, stream)
		}),
	}
}

func (g *releaseGate) checkCall(ctx context.Context, method string) error {
	g.mu.RLock()
	defer g.mu.RUnlock()
	for text, r := range g.refused {
		if conn, _ := peer.FromContext(ctx); r.conn != nil && r.conn == conn && !servesOpenFiles(method) {
			return status.Error(codes.PermissionDenied, text)
		}
	}
	return nil
}

// servesOpenFiles reports whether a mount needs a call to publish the files that are open already. Their writes would be lost without it.
func servesOpenFiles(method string) bool {
	switch method {
	case clusterpb.Writes_Reserve_FullMethodName, clusterpb.Writes_Publish_FullMethodName, clusterpb.Writes_PublishContent_FullMethodName:
		return true
	}
	return strings.HasPrefix(method, "/"+clusterpb.Files_ServiceDesc.ServiceName+"/") || strings.HasPrefix(method, "/"+clusterpb.Cluster_ServiceDesc.ServiceName+"/")
}
