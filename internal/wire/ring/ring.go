// Package ring decides which worker gets a block, by the consistent hashing of GooseFS. Masters and clients compute it
// alike from the list of workers.
//
// # Which worker gets a block
//
//   - A block that is read: the masters name the workers that have it cached, then its owner on the ring ([Ring.Pick]) or, of
//     several workers on the owner's host, the one that gets all of the file (roles/master/workers/owners.go). The client asks
//     them in that order, and the first that it reaches fetches the block if it is not cached. Official clients compute the
//     owner on the ring themselves.
//   - A block that is written: the client takes the first worker by [Rank] (internal/client/write_stream.go).
//
// # The ring
//
// Each worker has many positions on a ring of 64-bit numbers; the masters give a smaller worker fewer.
// A block belongs to the worker at the first position at or
// after the block's own. When a worker comes or goes, only the blocks near its positions move. The hash and the order are
// those of Tencent's Java and Rust clients (MurmurHash3 x64 128 over id and attempt, first half, signed).
package ring

import (
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/spaolacci/murmur3"
)

// VirtualNodes is how many positions a worker has by default.
const VirtualNodes = 5000

// attempts is how many positions are tried for one block.
const attempts = 100

// Node is a worker on the ring. Copies of a block go to different hosts, because the workers of a host fail together.
type Node struct {
	ID           int64
	Host         string
	VirtualNodes int // 0: the default
}

// Ring is immutable.
type Ring struct {
	nodes  []Node
	hosts  int
	places []place // by position
}

type place struct {
	position int64
	node     int // index in nodes; where two meet, the later node stays
}

// New returns the ring of the nodes.
func New(nodes []Node) *Ring {
	r := &Ring{nodes: slices.Clone(nodes)}
	hosts := make(map[string]bool)
	for i, n := range nodes {
		hosts[n.Host] = true
		count := n.VirtualNodes
		if count == 0 {
			count = VirtualNodes
		}
		for v := range count {
			r.places = append(r.places, place{Hash(n.ID, int32(v)), i})
		}
	}
	r.hosts = len(hosts)
	slices.SortStableFunc(r.places, func(a, b place) int {
		switch {
		case a.position < b.position:
			return -1
		case a.position > b.position:
			return 1
		}
		return a.node - b.node
	})
	kept := r.places[:0]
	for i, p := range r.places {
		if i+1 < len(r.places) && r.places[i+1].position == p.position {
			continue
		}
		kept = append(kept, p)
	}
	r.places = kept
	return r
}

// Pick returns up to n nodes for a block, all on different hosts. The first one is the owner.
func (r *Ring) Pick(block int64, n int) []Node {
	var picked []Node
	if len(r.places) == 0 {
		return nil
	}
	n = min(n, r.hosts)
	for a := int32(0); a < attempts && len(picked) < n; a++ {
		h := Hash(block, a)
		i := sort.Search(len(r.places), func(i int) bool { return r.places[i].position >= h })
		node := r.nodes[r.places[i%len(r.places)].node]
		if !slices.ContainsFunc(picked, func(p Node) bool { return p.Host == node.Host }) {
			picked = append(picked, node)
		}
	}
	return picked
}

// Hash returns the position of a worker's virtual node, or of an attempt for a block.
func Hash(key int64, index int32) int64 {
	var b [12]byte
	binary.LittleEndian.PutUint64(b[:8], uint64(key))
	binary.LittleEndian.PutUint32(b[8:], uint32(index))
	h, _ := murmur3.Sum128(b[:])
	return int64(h)
}

// Rank orders workers for a key, the least first: each key has an order of its own, which changes little when workers come and
// go.
func Rank(worker, key int64) int64 { return Hash(worker^key, int32(key&math.MaxInt32)) }
