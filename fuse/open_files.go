package fuse

import "sync"

// openFiles are the files that are open in the mount, whichever process opened them.
type openFiles struct {
	mu    sync.Mutex
	kept  *kept  // nil: the mount has ended
	reach uint64 // each file is in one of so many slots from its first, so a search ends there
}

// newOpenFiles goes on with the files that earlier processes have noted.
func newOpenFiles(k *kept, process uint64) *openFiles {
	o := &openFiles{kept: k}
	if process > 1 {
		o.reach = openProbes
	}
	return o
}

func (o *openFiles) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept.unmap()
	o.kept = nil
}

// slotLocked finds the file of a node, or with add a place for it. nil: there is none.
func (o *openFiles) slotLocked(node uint64, add bool) *keptFile {
	if o.kept == nil {
		return nil
	}
	slot := func(i uint64) *keptFile { return &o.kept.open[(node*golden>>32+i)%openSlots] }
	for i := range o.reach {
		if s := slot(i); s.node.Load() == node {
			return s
		}
	}
	for i := uint64(0); add && i < openProbes; i++ {
		if s := slot(i); s.node.Load() == 0 {
			*s, o.reach = keptFile{}, max(o.reach, i+1)
			s.node.Store(node)
			return s
		}
	}
	return nil
}

// opened notes a handle. backing is what the kernel calls the worker's file that it reads itself, or 0: that is so for all who have
// the file open, or for none. So pass, which gives the kernel such a file, is called for the first of them only. noted is false if
// there are too many open files: then pass may not be called for this one until it is closed.
func (o *openFiles) opened(node, request uint64, pass func() int32) (backing int32, noted bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.slotLocked(node, true)
	if s == nil {
		return 0, false
	}
	if o.kept.carriedOut(request) {
		return s.backing, true
	}
	if s.backing == 0 && s.streams == 0 {
		s.backing = pass()
	}
	if s.backing != 0 {
		s.passed++
	} else {
		s.streams++
	}
	o.kept.carryOut(request)
	return s.backing, true
}

// nodes lists those that are open.
func (o *openFiles) nodes() (nodes []uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range o.kept.open {
		if node := o.kept.open[i].node.Load(); node != 0 {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// has says whether a node is open for reading.
func (o *openFiles) has(node uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.slotLocked(node, false) != nil
}

// passed says whether the kernel reads a worker's file for a node.
func (o *openFiles) passed(node uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.slotLocked(node, false)
	return s != nil && s.backing != 0
}

// released notes the end of a handle. unused is the kernel's number of a worker's file that nobody reads any more, or 0.
func (o *openFiles) released(node, request uint64, passed bool) (unused int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.slotLocked(node, false)
	if s == nil || o.kept.carriedOut(request) {
		return 0
	}
	if passed {
		if s.passed--; s.passed <= 0 {
			unused, s.backing = s.backing, 0
		}
	} else {
		s.streams--
	}
	if s.passed <= 0 && s.streams <= 0 {
		s.node.Store(0)
	}
	o.kept.carryOut(request)
	return unused
}

// forgotten notes that the kernel has no inode of a node any more, so that nobody has it open. Usually that is known: unused is as
// in released if processes that died left more.
func (o *openFiles) forgotten(node uint64) (unused int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.slotLocked(node, false)
	if s == nil {
		return 0
	}
	unused = s.backing
	s.node.Store(0)
	return unused
}
