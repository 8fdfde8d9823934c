package client

import (
	"context"
	"sync/atomic"
	"time"

	"goosefs/internal/wire"

	"google.golang.org/grpc"
)

const (
	// readThroughAfter is how long a read looks for a worker before it turns to the leader: a worker may just be restarting.
	readThroughAfter = 3 * time.Second
	// readThroughFor is how long after such a read the next one does not wait for workers that are suspects.
	readThroughFor = 10 * time.Second
)

// readThrough remembers when the leader last served a read in the place of a worker.
type readThrough struct{ last atomic.Int64 } // Unix nanoseconds

func (r *readThrough) recent() bool {
	last := r.last.Load()
	return last != 0 && time.Since(time.Unix(0, last)) < readThroughFor
}

// callMasterInstead sends a read to the leader, which serves it from the source. served is false if the leader cannot: none answers, it is
// configured not to, or only workers have the bytes.
func (x *File) callMasterInstead(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) (served bool, err error) {
	f := x.fs
	leader := f.masters.leader()
	if leader == "" {
		return false, nil
	}
	_, err = callMaster(ctx, f.masters, leader, func(ctx context.Context, conn *grpc.ClientConn) (struct{}, error) {
		return struct{}{}, call(ctx, conn)
	})
	if err = f.passOverStray(err); err == nil {
		if !f.workers.through.recent() {
			f.cfg.Log.Warn("no worker answers: reading from the source by way of the leading master", "path", x.info.Path, "master", leader)
		}
		f.workers.through.last.Store(time.Now().UnixNano())
		return true, nil
	}
	if ended := f.endedBy("read", x.info.Path, err); ended != nil {
		return true, ended
	}
	if ctx.Err() != nil || tryNextMaster(err) {
		return false, nil
	}
	answer := wire.FromStatus("read", x.info.Path, err)
	if !final(answer) {
		return false, nil
	}
	return true, x.nameFile("read", answer)
}

// noneLeft reports whether no worker is worth asking.
func (w *workers) noneLeft(ctx context.Context, block Block) bool {
	for at := range w.candidatesFor(ctx, block.Locations, block.ID) {
		return w.suspects.has(at.address())
	}
	return true
}
