package health

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/internal/wire/clusterpb"
)

const (
	proxyDeadAfter = 20 * time.Second // without a heartbeat; they come every 5 s
	proxyKeptFor   = time.Hour        // its address may have gone with its pod
)

// proxies has the last heartbeat of each proxy. It is soft state: a master that has started since a proxy died does not miss it.
type proxies struct {
	mu    sync.Mutex
	heard map[string]heartbeat // by address
}

type heartbeat struct {
	at     time.Time
	faults []*clusterpb.Fault
}

func (p *proxies) note(r *clusterpb.ProxyReport, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.heard, func(_ string, h heartbeat) bool { return now.Sub(h.at) > proxyKeptFor })
	if r.GetStopping() || r.GetAddress() == "" {
		delete(p.heard, r.GetAddress())
		return
	}
	if p.heard == nil {
		p.heard = make(map[string]heartbeat)
	}
	p.heard[r.GetAddress()] = heartbeat{now, r.GetFaults()}
}

func (p *proxies) dismiss(address string, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	h, known := p.heard[address]
	dead := known && now.Sub(h.at) > proxyDeadAfter
	if dead {
		delete(p.heard, address)
	}
	return dead
}

func (p *proxies) faults(now time.Time) (faults []*clusterpb.Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, at := range slices.Sorted(maps.Keys(p.heard)) {
		switch h := p.heard[at]; {
		case now.Sub(h.at) > proxyKeptFor:
		case now.Sub(h.at) > proxyDeadAfter:
			faults = append(faults, &clusterpb.Fault{
				Kind: proxy, Subject: at, Problem: fmt.Sprintf("Proxy %s is lost: its last report came %s ago.", at, now.Sub(h.at).Round(time.Second)),
				Remedy: "Start it on its host (goosefs proxy). If it is gone for good: goosefs fsadmin decommission " + at,
			})
		default:
			for _, f := range h.faults {
				faults = append(faults, &clusterpb.Fault{Kind: proxy, Subject: at, Problem: "Proxy " + at + ": " + f.GetProblem(), Remedy: f.GetRemedy()})
			}
		}
	}
	return faults
}
