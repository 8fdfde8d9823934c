package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Cluster is what one of the masters says of all of them: the first that knows who leads, or if none does, any that
// answers.
func (c *connection) Cluster(ctx context.Context) (Cluster, error) {
	var mu sync.Mutex
	var any Cluster // said by one that knows no leader
	asking, enough := context.WithCancel(ctx)
	defer enough()
	cl, err := callAnyMaster(asking, c, "cluster", func(ctx context.Context, conn *grpc.ClientConn) (Cluster, error) {
		cl, err := askStatus(ctx, conn)
		if err == nil && c.isStray(cl.ID) {
			return Cluster{}, errLeaderless
		}
		if err == nil && cl.Leader == "" {
			mu.Lock()
			defer mu.Unlock()
			any, err = cl, errLeaderless
			time.AfterFunc(leaderlessWait, enough) // the others may be as silent as they like
		}
		return cl, err
	})
	mu.Lock()
	defer mu.Unlock()
	if err != nil && any.AnsweredBy != "" && ctx.Err() == nil {
		return any, nil
	}
	return cl, err
}

// leaderlessWait is how long the other masters are waited for once one has said that it knows no leader.
const leaderlessWait = 500 * time.Millisecond

var errLeaderless = status.Error(codes.Unavailable, "this master knows no leader")

// ClusterOf is what the given master, host:port, says.
func (c *connection) ClusterOf(ctx context.Context, master string) (Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	cl, err := callMaster(ctx, c.masters, master, askStatus)
	if err != nil {
		return Cluster{}, c.masters.noLeaderError("cluster", err)
	}
	return cl, nil
}

// Leader is the address, host:port, of the leading master. It waits for one for as long as the client may.
func (c *connection) Leader(ctx context.Context) (string, error) {
	for p := newLeaderSearch(c.cfg); ; {
		cl, err := c.Cluster(ctx)
		if err == nil && cl.Leader != "" {
			return cl.Leader, nil
		}
		if errors.Is(err, syscall.ENOKEY) {
			return "", err // waiting does not help
		}
		u, ok := err.(*unreachableError)
		if c.ctx.Err() != nil || !p.wait(ctx, ok && u.refused) {
			if err == nil || ctx.Err() != nil {
				err = c.masters.callError(ctx, "leader", "/", err)
			}
			return "", err
		}
	}
}

func askStatus(ctx context.Context, conn *grpc.ClientConn) (Cluster, error) {
	s, err := clusterpb.NewClusterClient(conn).Status(ctx, &clusterpb.StatusRequest{})
	if err != nil {
		return Cluster{}, err
	}
	return clusterOf(s), nil
}

func clusterOf(s *clusterpb.ClusterStatus) Cluster {
	c := Cluster{
		Leader: s.GetLeader(), Version: s.GetVersion(), AnsweredBy: s.GetAnsweredBy(),
		Started: millis(s.GetStartTimeMs()), Now: millis(s.GetNowMs()), Term: s.GetTerm(), Applied: s.GetApplied(),
		SafeMode: s.GetSafeMode(), Files: s.GetFiles(), Dirs: s.GetDirectories(), WebPort: int(s.GetWebPort()),
		ID: s.GetClusterId(), Problems: s.GetProblems(), Full: s.GetJournalFull(), Recovered: epochTime(s.GetEpoch()),
		Release: s.GetRelease(), Console: s.GetConsole(), Hints: s.GetHints(),
	}
	for _, m := range s.GetMasters() {
		c.Masters = append(c.Masters, Master{Address: m.GetAddress(), JournalAddress: m.GetJournalAddress(), Available: m.GetAvailable(), Leader: m.GetLeader(), Learner: m.GetLearner()})
	}
	return c
}

// Workers are all workers that report to the masters or did, by host.
func (c *connection) Workers(ctx context.Context) ([]Worker, error) {
	return callLeader(unordered(ctx), c, "workers", "/", askWorkers)
}

func askWorkers(ctx context.Context, conn *grpc.ClientConn) ([]Worker, error) {
	list, err := clusterpb.NewClusterClient(conn).ListWorkers(ctx, &clusterpb.ListWorkersRequest{})
	if err != nil {
		return nil, err
	}
	var workers []Worker
	for _, w := range list.GetWorkers() {
		worker := Worker{
			ID: w.GetWorkerId(), Host: w.GetHost(), Port: int(w.GetRpcPort()), Live: w.GetLive(),
			LastContact: time.Duration(w.GetLastContactMs()) * time.Millisecond, Started: millis(w.GetStartTimeMs()), Blocks: w.GetBlocks(),
			Node: w.GetNode(), Socket: w.GetSocket(),
			Leaves: w.GetDeparture() != nil, Left: w.GetDeparture().GetDone(), OnlyHere: w.GetDeparture().GetBlocks(), Stuck: w.GetDeparture().GetProblem(),
			FromCache: w.GetCounters().GetBytesFromCache(), FromUFS: w.GetCounters().GetBytesFromUfs(),
			Evicted: w.GetCounters().GetBlocksEvicted(), Damaged: w.GetCounters().GetChunksDamaged(),
			Since: millis(max(w.GetStartTimeMs(), w.GetCounters().GetSinceMs())),

			Silent: w.GetSilent(), Unfit: w.GetHealth().GetUnfit(), Written: w.GetCounters().GetBytesWritten(),
			Failed: w.GetCounters().GetStreamsFailed(), Reads: w.GetCounters().GetReads(), ReadTime: time.Duration(w.GetCounters().GetReadNanos()),
		}
		c := w.GetCounters()
		worker.Traffic = wire.HitsOfWorker(c)
		worker.Fetches, worker.Disks = c.GetFetches(), w.GetHealth().GetDisks()
		for _, t := range w.GetTiers() {
			worker.Tiers = append(worker.Tiers, Tier{Alias: t.GetAlias(), Quota: t.GetQuota(), Used: t.GetUsed(), Evictable: t.GetEvictable(), Failed: t.GetFailed(), High: t.GetHigh(), Low: t.GetLow()})
		}
		for _, u := range w.GetCounters().GetShares() {
			worker.Shares = append(worker.Shares, shareUsageOf(u))
		}
		workers = append(workers, worker)
	}
	slices.SortFunc(workers, func(a, b Worker) int { return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.ID, b.ID)) })
	return workers, nil
}

// otherCluster returns the error for a call that the leader at addr has refused because it does not belong to [Config.ClusterID], and nil
// for any other outcome. No other master is asked after that error.
func (c *Config) otherCluster(addr string, err error) error {
	server, refused := history.Refused(err)
	if !refused || c.ClusterID == "" || server.Cluster() == c.ClusterID {
		return nil
	}
	return status.Errorf(codes.Unauthenticated, "another cluster answers at %s: its id is %s, not %s; stop it and start the configured one, or use its own configuration",
		addr, server.Cluster(), c.ClusterID)
}

// ownCluster returns the cluster that a mount's or a worker's client is tied to, and "" for other clients.
func (c *connection) ownCluster() string {
	if c.cfg.Cluster != nil {
		return c.cfg.Cluster()
	}
	return c.binding.Name().Cluster()
}

// isStray reports whether the masters of a cluster are to be passed over, because the client stays with another one.
func (c *connection) isStray(cluster string) bool {
	own := c.ownCluster()
	return cluster != "" && cluster != own && c.masters.roster.Stays(c.ctx, own, c.clusterAt)
}

// passOverStray turns a stray leader's refusal of the client's history, which would end that history, into the answer of a standby.
func (c *connection) passOverStray(err error) error {
	if server, refused := history.Refused(err); refused && c.isStray(server.Cluster()) {
		return wire.NotLeader("")
	}
	return err
}

// clusterAt returns the cluster of the master at an address, or "" if it does not tell.
func (c *connection) clusterAt(ctx context.Context, addr string) string {
	cl, _ := callMaster(history.Unpinned(ctx), c.masters, addr, askStatus)
	return cl.ID
}

// learnMasters notes the members of the client's cluster. A master without a leader may know only some.
func (c *connection) learnMasters(cl Cluster) {
	if own := c.ownCluster(); cl.Leader == "" || own != "" && own != cl.ID {
		return
	}
	var members []string
	for _, m := range cl.Masters {
		members = append(members, m.Address)
	}
	c.masters.roster.Learn(cl.ID, members)
}

// FollowMasters is for a client that runs long. It directs the first calls to the remembered cluster, if that answers, and keeps the list
// of masters current until the client is closed, also while it is idle.
func (c *connection) FollowMasters(ctx context.Context) {
	known := c.masters.roster
	if cluster := known.Cluster(); cluster != "" {
		addr, _ := known.Find(ctx, cluster, c.clusterAt)
		c.masters.setLeader(addr)
	} else {
		_ = c.LearnMasters(ctx) // before the only known master can fail; if none answers yet, [FS.History] learns them
	}
	c.background(func(ctx context.Context) {
		for retry.Sleep(ctx, refreshMastersEvery); ctx.Err() == nil; retry.Sleep(ctx, refreshMastersEvery) {
			if cl, err := c.Cluster(history.Pin(ctx, known.Cluster())); err == nil {
				c.learnMasters(cl)
			}
		}
	})
}

// RememberMasters has the client keep the cluster's masters in a file in dir, and use them beside the configured ones from its start.
func (c *Config) RememberMasters(dir string) {
	c.Roster = history.NewRoster(c.Masters, dir, c.WithDefaults().Log)
}

// Source tells a worker where the bytes of a file id come from: the under file system, the object's name in it, and
// the version of it that the id stands for.
func (c *connection) Source(ctx context.Context, file int64) (*clusterpb.FileSource, error) {
	return clusterpb.NewWorkersClient(c.toLeader("source", fmt.Sprint(file))).Source(ctx, &clusterpb.SourceRequest{FileId: file})
}
