package client

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"

	"google.golang.org/grpc"
)

// Bind returns a client whose calls reach only the history of b, and fail with ESTALE once that has ended. It is a client of its own to
// the masters, with its own reserved ids. It shares the connections of f, and ends with f.
func (f *FS) Bind(b *history.Binding) *FS {
	bound := &FS{
		cfg: f.cfg, id: rand.Text(), parent: f, binding: b, ctx: f.ctx,
		masters: f.masters, workers: f.workers, sockets: f.sockets, packs: f.packs, readers: f.readers,
	}
	bound.stats = &statBatcher{fs: bound}
	return bound
}

// History returns the history that the cluster is in. It waits for a leader.
func (f *FS) History(ctx context.Context) (history.Name, error) {
	return callLeader(unordered(ctx), f, "cluster", "/", func(ctx context.Context, conn *grpc.ClientConn) (history.Name, error) {
		s, err := clusterpb.NewClusterClient(conn).Status(ctx, &clusterpb.StatusRequest{})
		if err == nil && s.GetLeader() == "" {
			err = errLeaderless
		}
		f.learnMasters(clusterOf(s))
		return history.Of(s.GetClusterId(), s.GetEpoch()), err
	})
}

// ClusterID returns the value for [Config.ClusterID] that names this cluster. It waits for a leader.
func (f *FS) ClusterID(ctx context.Context) (string, error) {
	name, err := f.History(ctx)
	return name.Cluster(), err
}

// unbound returns the client that owns the connections.
func (f *FS) unbound() *FS {
	if f.binding != nil {
		return f.parent
	}
	return f
}

// pin restricts a call to the masters to the history that the client is bound to, if any.
func (f *FS) pin(ctx context.Context, op, path string) (context.Context, error) {
	ctx, err := f.binding.Pin(ctx)
	if err != nil {
		return ctx, &fs.PathError{Op: op, Path: path, Err: err}
	}
	return ctx, nil
}

// endedBy returns the error for a call that the leader has refused for its history, and nil for any other outcome. The client then gives
// up what it holds of that history.
func (f *FS) endedBy(op, path string, err error) error {
	if _, refused := history.Refused(err); !refused {
		return nil
	}
	f.binding.Observe(err)
	f.reserved.stale.Store(true)
	return &fs.PathError{Op: op, Path: path, Err: history.ErrEnded}
}

// checkWorkerRefusal examines the error of a call to a worker. foreign reports that the worker is in another history than the one that ctx
// is pinned to. Either of the two may be behind, so the leader decides: ended is nil if the worker is, or if no leader answers.
func (f *FS) checkWorkerRefusal(ctx context.Context, op, path string, err error) (foreign bool, ended error) {
	if _, foreign = history.Refused(err); !foreign {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listLimit)
	defer cancel()
	if _, err := callLeader(ctx, f, op, path, askWorkers); errors.Is(err, history.ErrEnded) {
		return true, err
	}
	return true, nil
}
