package history

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	askTimeout = 3 * time.Second
	verdictFor = 500 * time.Millisecond // at most one survey runs in this time
	silentFor  = 30 * time.Second       // a cluster that is silent for less may be restarting
)

// RosterAsk returns the id of the cluster that the master at an address belongs to, or "" if it does not tell.
type RosterAsk func(ctx context.Context, addr string) (cluster string)

// survey is the last time that all masters were asked for a cluster.
type survey struct {
	sync.Mutex
	cluster     string
	at          time.Time
	stays       bool
	silentSince time.Time
	warned      bool
}

// Stays reports whether a process has to stay with its cluster although a master of another one leads. It stays while any master answers
// for its cluster. If none does, it leaves at once when they have been replaced, and otherwise after they have been silent for a while.
func (r *Roster) Stays(ctx context.Context, cluster string, ask RosterAsk) bool {
	if cluster == "" {
		return false
	}
	s := &r.survey
	s.Lock()
	defer s.Unlock()
	switch age := time.Since(s.at); {
	case s.cluster != cluster, age > silentFor:
		s.cluster, s.silentSince, s.warned = cluster, time.Now(), false
	case age < verdictFor:
		return s.stays
	}
	own, foreign := r.Find(ctx, cluster, ask)
	if ctx.Err() != nil {
		return true
	}
	if s.at = time.Now(); own != "" {
		s.silentSince = s.at
	}
	s.stays = own != "" || !r.replaced(cluster, foreign) && s.at.Sub(s.silentSince) < silentFor
	if s.stays && !s.warned {
		s.warned = true
		r.log.Warn("the masters are not one cluster: staying with the present one; goosefs fsadmin doctor says how to mend that", "cluster", cluster)
	}
	return s.stays
}

// Find asks all masters at once, and returns the first that answers for a cluster. If none does, it returns those of other clusters.
func (r *Roster) Find(ctx context.Context, cluster string, ask RosterAsk) (own string, foreign []string) {
	type answer struct{ addr, cluster string }
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	addrs := r.Addresses()
	answers := make(chan answer, len(addrs))
	for _, addr := range addrs {
		asking.Go(func() { answers <- answer{addr, ask(ctx, addr)} })
	}
	for range addrs {
		switch a := <-answers; a.cluster {
		case "":
		case cluster:
			return a.addr, nil
		default:
			foreign = append(foreign, a.addr)
		}
	}
	return "", foreign
}

// replaced reports whether a silent cluster is not worth waiting for: its members are unknown, or other clusters have taken the addresses
// of so many that the rest are no majority, or all the configured ones.
func (r *Roster) replaced(cluster string, foreign []string) bool {
	left := func(addrs []string) int {
		return len(slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool { return slices.Contains(foreign, addr) }))
	}
	known := r.known()
	return known.Cluster != cluster || left(known.Masters) <= len(known.Masters)/2 || left(r.configured) == 0
}
