// Package memory turns one memory limit into the sizes of all large buffers.
//
// [Limit] finds the limit. [Divide] splits it into a [Share] for each role that runs under it, and a share is split among the consumers of
// its role (share.go). Both steps are pure. The split is static, so processes need not talk to each other and no consumer waits for
// another's memory. A child process gets its share as its limit.
package memory

const (
	kib = 1 << 10
	mib = 1 << 20
)

// The roles that buffer file data get three times as much as the others.
const (
	masterWeight = 1
	workerWeight = 3
	mountWeight  = 3
	proxyWeight  = 1

	minUnit = 16 * mib // for each unit of weight, beside the tiers
)

// Group is what runs under one limit, in one process or several.
type Group struct {
	Masters, Workers, Mounts, Proxies int

	Tiers int64 // bytes that all workers may cache in memory file systems, which the kernel cannot reclaim
}

// Shares are the share of one instance of each role.
type Shares struct {
	Master, Worker, Mount, Proxy Share

	// Overcommitted is true if full tiers would leave the processes too little. They share half of the limit then.
	Overcommitted bool
}

// Divide splits what the tiers leave of a limit among the roles of a group.
func Divide(limit int64, g Group) Shares {
	weights := int64(max(1, g.Masters*masterWeight+g.Workers*workerWeight+g.Mounts*mountWeight+g.Proxies*proxyWeight))
	rest := limit - g.Tiers
	over := g.Tiers > 0 && rest < weights*minUnit
	if over {
		rest = limit / 2
	}
	share := func(count int, weight int64) Share {
		if count == 0 {
			return 0
		}
		return Share(max(1, rest/weights*weight+rest%weights*weight/weights))
	}
	return Shares{share(g.Masters, masterWeight), share(g.Workers, workerWeight), share(g.Mounts, mountWeight), share(g.Proxies, proxyWeight), over}
}
