package master

import (
	"slices"
	"time"

	"goosefs/wire/clusterpb"
)

// silentElections is for how many election timeouts a majority with empty folders waits for the other masters before it founds a cluster.
const silentElections = 5

// search is what a master with an empty folder has learned so far. A silent master may be the only one with the journal, and workers
// drop their caches when a new cluster leads. So one unanswered call must not be enough to found a cluster.
type search struct {
	holders map[string]bool // by journal address: the master had a journal when it last answered
	able    time.Time       // since when a cluster could be founded; zero: it cannot
}

func (s *search) note(p *clusterpb.Peer) {
	if s.holders == nil {
		s.holders = make(map[string]bool)
	}
	s.holders[p.GetJournalAddress()] = p.GetClusterId() != 0
}

// restrain puts off founding a cluster while one of the others is silent: for ever if it had a journal, else for grace.
func (s *search) restrain(b bootstrapStep, others []string, answered []*clusterpb.Peer, now time.Time, grace time.Duration) bootstrapStep {
	for _, p := range answered {
		s.note(p)
	}
	if b.mode != createCluster {
		s.able = time.Time{}
		return b
	}
	if s.able.IsZero() {
		s.able = now
	}
	for _, addr := range others {
		switch {
		case slices.ContainsFunc(answered, func(p *clusterpb.Peer) bool { return p.GetJournalAddress() == addr }):
		case s.holders[addr]:
			return bootstrapStep{waitingFor: addr + ", which has the journal of a cluster. If that is lost too, restart this master to create a new cluster"}
		case now.Sub(s.able) < grace:
			b = bootstrapStep{waitingFor: addr + ", which may have the journal of a cluster"}
		}
	}
	return b
}
