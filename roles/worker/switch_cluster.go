package worker

import (
	"context"
	"fmt"
	"time"

	"goosefs/wire/clusterpb"

	"google.golang.org/grpc"
)

// statusTimeout is how long the worker waits for a master to name its cluster.
const statusTimeout = 3 * time.Second

// checkCluster asks a master for its cluster before the worker reports to it: file ids are valid in one cluster only. If the
// master belongs to another cluster that has a leader, the worker switches to that cluster. If that cluster has no leader,
// the master may be left over from an old installation, and the worker does not report to it.
func (w *Worker) checkCluster(ctx context.Context, conn *grpc.ClientConn) (cluster string, epoch uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	s, err := clusterpb.NewClusterClient(conn).Status(ctx, &clusterpb.StatusRequest{})
	if err != nil {
		return "", 0, err
	}
	w.epochs.note(s.GetClusterId(), s.GetEpoch())
	switch id := s.GetClusterId(); {
	case id == "" || w.cache.InCluster(id):
		return id, s.GetEpoch(), nil
	case s.GetLeader() == "":
		return "", 0, fmt.Errorf("the master belongs to cluster %s, which has no leader; this worker belongs to another cluster", id)
	default:
		return id, s.GetEpoch(), w.switchCluster(id)
	}
}

// switchCluster makes the worker join a cluster. It stops all fetches, then drops the data of the old cluster, so that no old
// data enters the new cache.
func (w *Worker) switchCluster(cluster string) error {
	w.switching.Lock()
	defer w.switching.Unlock()
	if w.cache.InCluster(cluster) {
		return nil
	}
	var dropped int64
	err := w.fills.restart(w.ctx, func() (err error) {
		w.sources.forgetAll()
		dropped, err = w.cache.SetCluster(cluster)
		w.writtenBlocks.find(w.cache) // those that were set aside for this cluster
		return err
	})
	if err == nil {
		w.log.Info("joined a cluster", "cluster", cluster, "dropped", dropped)
	}
	return err
}
