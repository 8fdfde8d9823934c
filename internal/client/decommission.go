package client

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
)

// Decommission has the worker at addr, host:port, leave the cluster, or stay after all. [FS.Workers] tells how far it is. A worker or
// proxy that is lost is no longer listed afterwards.
func (f *FS) Decommission(ctx context.Context, addr string, stay bool) error {
	call := func(ctx context.Context, conn *grpc.ClientConn) (*clusterpb.DecommissionReply, error) {
		return clusterpb.NewAdminClient(conn).Decommission(ctx, &clusterpb.DecommissionRequest{Worker: addr, Stay: stay})
	}
	if _, err := f.Workers(ctx); err != nil { // this finds the leader: a standby may have lost a worker that the leader has not
		return err
	}
	reply, err := callLeader(ctx, f, "decommission", addr, call)
	if reply.GetForgotten() {
		f.callAllMasters(ctx, func(ctx context.Context, conn *grpc.ClientConn) { _, _ = call(ctx, conn) })
	}
	return err
}

// HandOver has another worker than the given one copy a block that only that has.
func (f *FS) HandOver(ctx context.Context, from, block int64) error {
	err := unreachable("hand over", "", syscall.ENOENT, "no other worker is there to take what only this one has")
	f.workers.expireOlder(time.Second) // one may just have been started for it
	for at := range f.workers.candidatesFor(ctx, byRank(f.workers.list(ctx), block), 0) {
		if at.WorkerID == from {
			continue
		}
		conn, failed := f.workers.conn(at)
		if failed == nil {
			failed = auth.LimitWait(ctx, f.cfg.Log, func() error {
				_, err := clusterpb.NewPeersClient(conn).TakeBlock(ctx, &clusterpb.TakeBlockRequest{BlockId: block})
				return err
			})
		}
		if failed == nil || ctx.Err() != nil {
			return failed
		}
		if wire.Unreached(failed) {
			f.workers.markFailed(at)
		}
		err = fmt.Errorf("worker %s cannot take it: %w", at.address(), wire.FromStatus("copy", fmt.Sprint("block ", block), failed))
	}
	return err
}
