package prefetch

const (
	orderReaders = 16 // reads that are remembered: several programs may each read in order
	orderSlack   = 8  // places between two reads that are still neighbours: threads overtake each other
	orderSure    = 8  // the score from which reads are in order
)

// order tells reads in the order of the listings from others. The zero value has seen nothing.
type order struct {
	recent [orderReaders]struct {
		dir *dir
		at  int
	}
	turn  int
	score int // rises while more than two reads in three follow one of the recent ones
}

// note takes the read of a place in a listing.
func (o *order) note(d *dir, at int) {
	near := false
	for _, r := range o.recent {
		near = near || r.dir == d && r.at < at && at-r.at <= orderSlack
	}
	o.recent[o.turn].dir, o.recent[o.turn].at = d, at
	o.turn = (o.turn + 1) % orderReaders
	if near {
		o.score = min(o.score+1, 2*orderSure)
	} else {
		o.score = max(o.score-2, 0)
	}
}

// sure reports whether the recent reads were in order.
func (o *order) sure() bool { return o.score >= orderSure }
