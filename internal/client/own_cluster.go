package client

import (
	"context"

	"goosefs/internal/wire"
	"goosefs/internal/wire/history"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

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
func (f *FS) ownCluster() string {
	if f.cfg.Cluster != nil {
		return f.cfg.Cluster()
	}
	return f.binding.Name().Cluster()
}

// isStray reports whether the masters of a cluster are to be passed over, because the client stays with another one.
func (f *FS) isStray(cluster string) bool {
	own := f.ownCluster()
	return cluster != "" && cluster != own && f.masters.roster.Stays(f.ctx, own, f.clusterAt)
}

// passOverStray turns a stray leader's refusal of the client's history, which would end that history, into the answer of a standby.
func (f *FS) passOverStray(err error) error {
	if server, refused := history.Refused(err); refused && f.isStray(server.Cluster()) {
		return wire.NotLeader("")
	}
	return err
}

// clusterAt returns the cluster of the master at an address, or "" if it does not tell.
func (f *FS) clusterAt(ctx context.Context, addr string) string {
	c, _ := callMaster(history.Unpinned(ctx), f.masters, addr, askStatus)
	return c.ID
}

// learnMasters notes the members of the client's cluster. A master without a leader may know only some.
func (f *FS) learnMasters(c Cluster) {
	if own := f.ownCluster(); c.Leader == "" || own != "" && own != c.ID {
		return
	}
	var members []string
	for _, m := range c.Masters {
		members = append(members, m.Address)
	}
	f.masters.roster.Learn(c.ID, members)
}

// FollowMasters is for a client that runs long. It directs the first calls to the remembered cluster, if that answers, and keeps the list
// of masters current until the client is closed, also while it is idle.
func (f *FS) FollowMasters(ctx context.Context) {
	known := f.masters.roster
	if cluster := known.Cluster(); cluster != "" {
		addr, _ := known.Find(ctx, cluster, f.clusterAt)
		f.masters.setLeader(addr)
	} else {
		_ = f.LearnMasters(ctx) // before the only known master can fail; if none answers yet, [FS.History] learns them
	}
	f.background(func(ctx context.Context) {
		for sleep(ctx, refreshMastersEvery); ctx.Err() == nil; sleep(ctx, refreshMastersEvery) {
			if c, err := f.Cluster(history.Pin(ctx, known.Cluster())); err == nil {
				f.learnMasters(c)
			}
		}
	})
}

// RememberMasters has the client keep the cluster's masters in a file in dir, and use them beside the configured ones from its start.
func (c *Config) RememberMasters(dir string) {
	c.Roster = history.NewRoster(c.Masters, dir, c.WithDefaults().Log)
}
