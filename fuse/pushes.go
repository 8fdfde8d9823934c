package fuse

import "sync"

// pushes has the moments of the last pushes about nodes that the kernel knows. What was asked before them is not to be believed.
type pushes struct {
	mu    sync.Mutex
	nodes map[uint64]push
}

type push struct {
	self  moment // about the node; for a directory also about something in it
	below moment // about all that is in the directory
	names moment // like self, but what is known of the directory itself holds: this mount has changed an entry of it
	pages int64  // the kernel has none of a file from before this revision; -1: it may have wrong ones
}

func (p *pushes) of(node uint64) push {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.nodes[node]
}

func (p *pushes) note(node uint64, at moment, below bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nodes == nil {
		p.nodes = make(map[uint64]push)
	}
	last := p.nodes[node]
	last.self = max(last.self, at)
	if below {
		last.below = max(last.below, at)
	}
	p.nodes[node] = last
}

func (p *pushes) noteNames(dir uint64, at moment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nodes == nil {
		p.nodes = make(map[uint64]push)
	}
	last := p.nodes[dir]
	last.names = max(last.names, at)
	p.nodes[dir] = last
}

func (p *pushes) notePages(node uint64, revision int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nodes == nil {
		p.nodes = make(map[uint64]push)
	}
	last := p.nodes[node]
	last.pages = revision
	p.nodes[node] = last
}

// entries is the moment of the last change of something in a directory.
func (p push) entries() moment { return max(p.self, p.names) }

func (p *pushes) drop(node uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.nodes, node)
}
