package writeback

import (
	"math/rand/v2"
	"time"

	"goosefs/internal/client"
)

// plan is what a seed decides before the run. Most runs have few kinds of trouble, so that one kind does not excuse what another does.
type plan struct {
	Seed    uint64
	Masters int
	Workers int
	Bucket  bool
	Profile string             // of a bucket that is reached by HTTP; "": an ideal store
	Types   []client.WriteType // of each client
	Steps   int                // of each client; 0: a directed test
	Latency time.Duration      // the longest of a request to the store
	Pause   time.Duration      // the longest between two calls of a client

	Outsider bool
	Inbox    bool // slow writers, and a consumer of their files
	Lost     bool // answers of the store
	Hiccups  bool // requests that fail and may be repeated
	Refusals bool
	Deaths   int
	Drop     bool // refused changes are dropped at the end, not carried out

	Uploads bool // most files need a worker, and some are uploaded while they are written
	Streams bool // one file is larger than the cache and its mount's folder
	Crashes bool // of the store during a completion, whose repetition it then confirms falsely
	Faults  []fault
}

func planOf(seed uint64) plan {
	r := random(seed, 0)
	p := plan{
		Seed: seed, Masters: oneOf(r, 1, 1, 1, 1, 1, 1, 1, 3), Workers: oneOf(r, 1, 1, 1, 2), Bucket: chance(r, 2), Steps: oneOf(r, 5, 8, 13),
		Latency: oneOf[time.Duration](r, 2, 40, 40, 600) * time.Millisecond, Pause: oneOf[time.Duration](r, 20, 400, 2500) * time.Millisecond,
		Outsider: chance(r, 2), Lost: chance(r, 3), Hiccups: chance(r, 4), Refusals: chance(r, 4), Drop: chance(r, 3),
	}
	if p.Masters > 1 || chance(r, 3) {
		p.Deaths = 1 + r.IntN(2)
	}
	through := oneOf(r, 0, 0, 1, 1, 3) // of three clients
	for range 2 + r.IntN(2) {
		kind := client.AsyncThrough
		if r.IntN(3) < through {
			kind = oneOf(r, client.CacheThrough, client.CacheThrough, client.Through)
		}
		p.Types = append(p.Types, kind)
	}
	p.Inbox = chance(r, 4) && !p.Refusals
	return p
}

// troubled says whether a call that waits for the store may fail.
func (p plan) troubled() bool {
	return p.Outsider || p.Lost || p.Hiccups || p.Refusals || p.Crashes || p.Steps == 0 || len(p.Faults) > 0
}

// lasts is about how long the clients work.
func (p plan) lasts() time.Duration { return time.Duration(p.Steps) * (p.Pause/2 + p.Latency) }

// random gives each actor of a run its own numbers.
func random(seed uint64, actor int) *rand.Rand { return rand.New(rand.NewPCG(seed, uint64(actor))) }

func chance(r *rand.Rand, oneIn int) bool { return r.IntN(oneIn) == 0 }

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func upTo(r *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(most)))
}
