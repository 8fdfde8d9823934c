package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"

	"google.golang.org/grpc"
)

// statusTimeout is how long the worker waits for a master to name its cluster.
const statusTimeout = 3 * time.Second

// membership is the cluster that the worker's ids belong to. The worker serves no call for another cluster, and pins its own calls to
// this one. It serves no cluster while it changes over.
type membership struct {
	// switching is held during a change, and for reading by requests on the socket, which hand out and take in whole files.
	switching sync.RWMutex
	id        atomic.Pointer[string]
	leaving   atomic.Bool

	roster   *history.Roster
	deciding sync.Mutex // held from the decision to change until the change is made; taken before switching
}

// cluster returns the id that the worker's own calls are pinned to.
func (m *membership) cluster() string {
	if id := m.id.Load(); id != nil {
		return *id
	}
	return ""
}

// served returns the history that calls to the worker must match.
func (m *membership) served() history.Name {
	if m.leaving.Load() {
		return ""
	}
	return history.Name(m.cluster())
}

// leaveFor stops serving the present cluster, unless the next one is the same.
func (m *membership) leaveFor(next string) { m.leaving.Store(next != m.cluster()) }

func (m *membership) join(cluster string) {
	m.id.Store(&cluster)
	m.leaving.Store(false)
}

// checkCluster asks a master for its cluster before the worker reports to it: file ids are valid in one cluster only. It also learns the
// other masters, so that the worker never depends on this one alone.
func (w *Worker) checkCluster(ctx context.Context, conn *grpc.ClientConn) (cluster string, epoch uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	s, err := clusterpb.NewClusterClient(conn).Status(ctx, &clusterpb.StatusRequest{})
	if err != nil {
		return "", 0, err
	}
	cluster, epoch = s.GetClusterId(), s.GetEpoch()
	w.epochs.note(cluster, epoch)
	if cluster != "" && !w.inCluster(cluster) {
		if err := w.follow(s); err != nil {
			return "", 0, err
		}
	}
	if s.GetLeader() != "" {
		var members []string
		for _, m := range s.GetMasters() {
			members = append(members, m.GetAddress())
		}
		w.membership.roster.Learn(cluster, members)
		if len(members) > 1 {
			w.reports.reportTo(w.masters.Masters())
		}
	}
	return cluster, epoch, nil
}

// follow switches to a master's cluster if that has a leader, and the worker's own cluster is gone. Otherwise the master is a stray.
func (w *Worker) follow(s *clusterpb.ClusterStatus) error {
	m, next := &w.membership, s.GetClusterId()
	if s.GetLeader() == "" {
		return fmt.Errorf("the master belongs to cluster %s, which has no leader; this worker belongs to another cluster", next)
	}
	m.deciding.Lock()
	defer m.deciding.Unlock()
	own := cmp.Or(m.cluster(), m.roster.Cluster()) // a cache in memory forgets its cluster at a reboot
	if own != next && m.roster.Stays(w.ctx, own, w.clusterAt) {
		return fmt.Errorf("the master belongs to cluster %s; this worker stays with cluster %s", next, own)
	}
	return w.switchCluster(next)
}

// clusterAt returns the cluster of the master at an address, or "" if it does not tell.
func (w *Worker) clusterAt(ctx context.Context, addr string) string {
	c, _ := w.masters.ClusterOf(history.Unpinned(ctx), addr)
	return c.ID
}

// inCluster reports whether the worker serves a cluster, with all its directories.
func (w *Worker) inCluster(cluster string) bool {
	return w.membership.served() == history.Name(cluster) && w.cache.InCluster(cluster)
}

// switchCluster makes the worker join a cluster. It stops all fetches, then drops the data of the old cluster, so that no old
// data enters the new cache.
func (w *Worker) switchCluster(cluster string) error {
	w.membership.switching.Lock()
	defer w.membership.switching.Unlock()
	if w.cache.InCluster(cluster) {
		w.membership.join(cluster)
		return nil
	}
	w.membership.leaveFor(cluster)
	var dropped int64
	err := w.fills.Restart(w.ctx, func() (err error) {
		w.sources.forgetAll()
		dropped, err = w.cache.SetCluster(cluster)
		w.writtenBlocks.find(w.cache) // those that were set aside for this cluster
		return err
	})
	if err == nil {
		w.membership.join(cluster)
		w.log.Info("joined a cluster", "cluster", cluster, "dropped", dropped)
	}
	return err
}

// knownAddresses are those of the masters and workers. Without a leader it knows only the masters.
func (w *Worker) knownAddresses(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, askWorkersWithin)
	defer cancel()
	addrs := slices.Clone(w.masters.Masters())
	workers, _ := w.masters.Workers(ctx)
	for _, other := range workers {
		addrs = append(addrs, wire.HostPort(other.Host, other.Port))
	}
	return addrs
}

// askWorkersWithin leaves the time to check the ports before doctor gives up.
const askWorkersWithin = time.Second
