package master

import "time"

// To persist a small file costs several times as much as to publish it. So those of a burst, such as an installation or a clone, wait for
// its end, and do not slow it down. They are durable meanwhile.

const (
	burstGap  = 200 * time.Millisecond // between two files of a burst, at most
	burstMost = 15 * time.Second
)

// burst is small files that come one right after the other.
type burst struct {
	first, last time.Time
	due         *time.Time // shared by its files
}

// with adds a file. full says that the masters have little room for more.
func (b burst) with(now time.Time, full bool) burst {
	if full || now.Sub(b.last) > burstGap || now.Sub(b.first) > burstMost {
		b = burst{first: now, due: new(time.Time)}
	}
	b.last, *b.due = now, now.Add(contentWait)
	return b
}

// delayInBurst has the first try of a small file wait for the end of its burst.
func (p *persister) delayInBurst(file int64) {
	full := p.store.ContentBytes() > p.options.ContentBytes/2
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.burst = p.mu.burst.with(p.now(), full)
	p.mu.waits[file] = p.mu.burst.due
}
