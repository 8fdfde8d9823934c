package workers

import (
	"math"

	"goosefs/internal/wire/ring"
)

// fullBelow is the room in bytes below which a worker counts as full, unless its cache is tiny.
const fullBelow = 1 << 20

// quota is how many bytes a worker can hold.
func (w *worker) quota() (bytes int64) {
	for _, t := range w.tiers {
		bytes += t.GetQuota()
	}
	return bytes
}

// holdable is how many bytes a worker can hold without evicting any.
func (w *worker) holdable() (bytes int64) {
	for _, t := range w.tiers {
		bytes += int64(t.GetHigh() * float64(t.GetQuota()))
	}
	return bytes
}

// full reports whether a worker cannot cache new data, even by evicting: its disks have failed or are full, or all that it holds
// must stay.
func (w *worker) full() bool {
	var room int64
	for _, t := range w.tiers {
		room += t.GetRoom()
	}
	return len(w.tiers) > 0 && room <= min(fullBelow, w.quota()/16)
}

// places is how many positions a worker has on the ring, if the largest worker has most.
func (w *worker) places(most int, largest int64) int {
	if most == 0 {
		most = ring.VirtualNodes
	}
	if largest == 0 || len(w.tiers) == 0 {
		return most
	}
	return max(1, int(math.Round(float64(most)*float64(w.quota())/float64(largest))))
}

// rank orders workers for a file, the least first. Each is the first for a share of all files that is in proportion to its
// quota. Workers of one size are in the order of [ring.Rank].
func (w *worker) rank(file int64) float64 {
	uniform := float64(ring.Rank(w.id, file))/(1<<64) + 0.5
	return -math.Log1p(-uniform) / float64(max(1, w.quota()))
}
