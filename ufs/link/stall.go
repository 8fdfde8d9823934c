package link

import "time"

const (
	defaultSilence = 20 * time.Second

	readSilence    = time.Second     // the least after which a read has stalled
	lookupSilence  = 5 * time.Second // the same for a lookup, and for a read that cannot be compared with others
	unusualGaps    = 3               // times the longest recent silence
	pageFactor     = 2               // times the longest silence, for a page of a listing
	assembleFactor = 30              // times the longest silence, while the source copies
	maxDoublings   = 8               // of the limit, which is then beyond any longest silence
	trickle        = 1 << 10         // fewer bytes are no sign of life
	trickleStalls  = 2               // of a call, after which it takes whatever comes
)

// gaps remembers how long a source has lately kept requests of one kind waiting.
type gaps struct {
	longest time.Duration
	known   bool
}

func (g *gaps) observe(wait time.Duration) { g.longest, g.known = max(g.longest, wait), true }

// age follows each request that has ended well.
func (g *gaps) age() { g.longest -= g.longest / 16 }

func (g gaps) unusual(silence time.Duration) bool { return g.known && silence > unusualGaps*g.longest }

// limit returns the silence after which a request has stalled. What is cheap to repeat is given up as soon as its silence is unusual.
// Each stall of a call doubles that, up to longest, so a source that has become slow is still heard. A silence that many requests share is not
// isolated: the source or the line has paused, and new connections would only add to its load.
func (g gaps) limit(k Kind, stalls int, isolated bool, longest time.Duration) time.Duration {
	least := lookupSilence
	switch {
	case k == Assemble:
		return assembleFactor * longest
	case k >= Stream, k == Page && stalls > 0: // the source would begin each attempt at a page anew, so the second gets all the time
		return longest
	case k == Read && g.known && isolated:
		least = readSilence
	}
	return min(longest, max(least, unusualGaps*g.longest)<<min(stalls, maxDoublings))
}
