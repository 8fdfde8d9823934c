package bench

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
)

// reportPage is how many blocks one report of a simulated worker names.
const reportPage = 10_000

// simulatedWorker reports files to one master as cached, and drops those that it is told to. It has no bytes and serves nobody.
type simulatedWorker struct {
	id      int64
	cluster string
	files   []int64
}

// report runs until the stream ends. It calls heard when the master has all files.
func (w simulatedWorker) report(ctx context.Context, conn *grpc.ClientConn, heard func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := clusterpb.NewWorkersClient(conn).Report(ctx)
	if err != nil {
		return err
	}
	var sending sync.Mutex
	send := func(r *clusterpb.WorkerReport, files []int64, bytes int64) {
		r.WorkerId, r.ClusterId, r.Host, r.RpcPort = w.id, w.cluster, fmt.Sprintf("simulated-%d.invalid", w.id), 1
		r.Assembles, r.ReadsContent, r.Uploads = true, true, true
		for _, id := range files {
			r.Changes = append(r.Changes, &clusterpb.BlockChange{BlockId: wire.BlockID(id, 0), Bytes: bytes})
		}
		sending.Lock()
		defer sending.Unlock()
		_ = stream.Send(r) // Recv has the error
	}
	go func() {
		send(&clusterpb.WorkerReport{Reset_: true}, nil, 0)
		for page := range slices.Chunk(w.files, reportPage) {
			send(&clusterpb.WorkerReport{}, page, 1)
		}
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			send(&clusterpb.WorkerReport{Ticket: 1}, nil, 0)
		}
	}()
	for {
		orders, err := stream.Recv()
		if err != nil {
			return err
		}
		if orders.GetTold() > 0 {
			heard()
		}
		if orders.GetNumber() > 0 {
			send(&clusterpb.WorkerReport{Obeyed: orders.GetNumber()}, orders.GetFreeFiles(), 0)
		}
	}
}

// reportTo has all workers report to a master until ctx ends, and returns when that master has their files.
func (m *masters) reportTo(ctx context.Context, h *masterHost, workers []simulatedWorker) error {
	conn, err := auth.Self().Dial(m.network(), wire.HostPort(h.name, h.rpc))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	for _, w := range workers {
		result := make(chan error, 2)
		go func() { result <- w.report(ctx, conn, sync.OnceFunc(func() { result <- nil })) }()
		if err := <-result; err != nil {
			return fmt.Errorf("a simulated worker cannot report to %s: %w", h.name, err)
		}
	}
	return nil
}
