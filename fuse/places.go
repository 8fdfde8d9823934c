package fuse

import (
	"sync/atomic"

	"goosefs/fuse/names"
)

// placesAt is where the journal of places is in the shared memory.
const placesAt = ringAt + ringSize

// dirPlaces is the mount's journal of places. What earlier processes have left in it stays while one of their directories is open, so the
// shared memory counts open directories. If a process dies in between, the count is too high, which only keeps the journal.
type dirPlaces struct {
	*names.TrailJournal
	m         *Mounted
	process   uint64       // the first number that this process has given to handles
	inherited atomic.Int64 // open directories of earlier processes
}

func newDirPlaces(m *Mounted, process uint32) *dirPlaces {
	p := &dirPlaces{m: m, process: uint64(process)}
	p.TrailJournal = names.OpenTrail(m.nodes.file, placesAt, m.opts.Memory/placesShare, p)
	p.inherited.Store(m.kept.openDirs.Load())
	if p.inherited.Load() == 0 {
		p.Disown()
	}
	return p
}

// opened counts a directory that is opened with [handleCounted].
func (p *dirPlaces) opened() { p.m.kept.openDirs.Add(1) }

// released is called at most once for a handle of any process.
func (p *dirPlaces) released(handle uint64) {
	if handle&handleCounted == 0 {
		return
	}
	p.m.kept.openDirs.Add(-1)
	if handle>>handleProcess < p.process && p.inherited.Add(-1) == 0 {
		p.Disown()
	}
}

// Needed implements [names.TrailUsers].
func (p *dirPlaces) Needed(dir uint64) bool {
	v := p.m.view()
	return v.handles.hasDir(node{v, dir}) || v.listings.mayShow(dir, v.nameTimeout())
}

// Lost implements [names.TrailUsers].
func (p *dirPlaces) Lost(dirs map[uint64]bool) { p.m.view().listings.forgotten(dirs) }
