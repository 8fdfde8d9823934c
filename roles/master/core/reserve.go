package core

import (
	"context"
	"sort"
	"sync"
	"time"

	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

const (
	reserveStep = 64        // ids that one client gets at once
	reserveKept = time.Hour // how long this master hands out ids of one group: whoever gets one has time to use it
)

// reservations hands out file ids, of groups that the log reserved for this master.
type reservations struct {
	mu struct {
		sync.Mutex
		next  int64
		left  int
		since time.Time
		given []holding // by id; the oldest are forgotten
	}
}

// holding is the reserveStep ids from first on, which a user was given.
type holding struct {
	first int64
	user  string
}

const holdingsKept = 1 << 16

// holderOf is the user that was given an id; "" if nobody has got it yet. It is not known if another master gave it, or if the caller
// could have used any name.
func (r *reservations) holderOf(id int64) (user string, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	step := metastore.NextReserved(0)
	if id >= r.mu.next && id < r.mu.next+int64(r.mu.left)*step {
		return "", true
	}
	i := sort.Search(len(r.mu.given), func(i int) bool { return id < r.mu.given[i].first+reserveStep*step })
	if i == len(r.mu.given) || id < r.mu.given[i].first {
		return "", false
	}
	return r.mu.given[i].user, true
}

// Reserve gives a client ids for files that it will write.
func (co *Core) Reserve(ctx context.Context) (*clusterpb.ReservedIDs, error) {
	t, err := co.Leads()
	if err != nil {
		return nil, err
	}
	r := &co.reservations
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.left < reserveStep || time.Since(r.mu.since) > reserveKept {
		t.Keeper.Table.Record(ctx) // the next leader has to wait for these mounts
		result, err := co.Propose(ctx, metastore.ReserveIDs{Header: co.Header()})
		if err != nil {
			return nil, err
		}
		r.mu.next, r.mu.left, r.mu.since = result.Reserved, metastore.ReservedIDs, time.Now()
	}
	if id, _ := auth.Of(ctx); id.Verified() || id.Limited {
		r.mu.given = append(r.mu.given[max(0, len(r.mu.given)-holdingsKept):], holding{r.mu.next, id.User})
	}
	reply := &clusterpb.ReservedIDs{ClusterId: co.History.Cluster(), BlockSize: RoundBlockSize(0, co.Options.BlockSize)}
	for range reserveStep {
		reply.Ids = append(reply.Ids, r.mu.next)
		r.mu.next = metastore.NextReserved(r.mu.next)
	}
	r.mu.left -= reserveStep
	return reply, nil
}
