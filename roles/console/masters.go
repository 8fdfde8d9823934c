package console

import (
	"context"
	"maps"
	"slices"
	"time"

	"goosefs/internal/client"
)

// quorum is what the masters say of themselves.
type quorum struct {
	Self      string
	Leader    string // that answers; empty: none does
	Masters   []masterRow
	Answering int // masters with a vote
	Voters    int

	state client.Cluster // by the leader, or else by the master that knows most
}

type masterRow struct {
	Address string
	Role    string // leader, follower, learner; empty: it does not answer
	Said    bool   // it has answered this console, so what follows is known
	Lag     int64  // journal entries that the leader has applied and this master has not
	Release string
	Console string
	Up      time.Duration
}

// Needed is how many masters make a majority.
func (q quorum) Needed() int { return q.Voters/2 + 1 }

// Silent are the addresses of the masters that do not answer.
func (q quorum) Silent() (addresses []string) {
	for _, m := range q.Masters {
		if m.Role == "" {
			addresses = append(addresses, m.Address)
		}
	}
	return addresses
}

// Others are the other masters that serve a console.
func (q quorum) Others() []masterRow {
	return slices.DeleteFunc(slices.Clone(q.Masters), func(m masterRow) bool { return m.Address == q.Self || m.Console == "" })
}

// followersWithin is how long the other masters are waited for once the leader has answered.
const followersWithin = 500 * time.Millisecond

// askMasters asks all masters at once.
func askMasters(ctx context.Context, f *client.FS) quorum {
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	known := f.Masters()
	answers := make(chan client.Cluster, len(known))
	for _, addr := range known {
		go func() {
			said, _ := f.ClusterOf(ctx, addr) // zero: it does not answer
			answers <- said
		}()
	}
	said := make(map[string]client.Cluster)
	for range known {
		if one := <-answers; one.AnsweredBy != "" {
			if said[one.AnsweredBy] = one; leads(one) {
				defer time.AfterFunc(followersWithin, enough).Stop()
			}
		}
	}
	return quorumOf(known, said)
}

func leads(c client.Cluster) bool { return c.Leader != "" && c.Leader == c.AnsweredBy && !c.SafeMode }

// quorumOf puts the answers of masters together. The first known master is this one.
func quorumOf(known []string, said map[string]client.Cluster) quorum {
	q := quorum{Self: known[0]}
	for _, addr := range slices.Sorted(maps.Keys(said)) { // a master that is cut off may have a later term than the leader of the others
		if c := said[addr]; q.state.AnsweredBy == "" || leads(c) && !leads(q.state) || leads(c) == leads(q.state) && c.Term > q.state.Term {
			q.state = c
		}
	}
	if leads(q.state) {
		q.Leader = q.state.Leader
	}
	members := q.state.Masters
	if len(members) == 0 { // there is no cluster yet
		for _, addr := range slices.Sorted(slices.Values(known)) {
			members = append(members, client.Master{Address: addr})
		}
	}
	for _, m := range members {
		row := rowOf(m, said[m.Address], q)
		if q.Masters = append(q.Masters, row); !m.Learner {
			if q.Voters++; row.Role != "" {
				q.Answering++
			}
		}
	}
	return q
}

func rowOf(m client.Master, said client.Cluster, q quorum) masterRow {
	row := masterRow{Address: m.Address, Said: said.AnsweredBy != "", Release: said.Release, Console: said.Console, Up: said.Now.Sub(said.Started)}
	switch {
	case m.Address == q.Leader:
		row.Role = "leader"
	case !row.Said && (q.Leader == "" || !m.Available):
	case m.Learner:
		row.Role = "learner"
	default:
		row.Role = "follower"
	}
	row.Lag = max(0, int64(q.state.Applied)-int64(said.Applied))
	return row
}
