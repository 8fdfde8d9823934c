package fuse

import (
	"sync"
	"sync/atomic"
)

// inodes says which node stands for which file in one history. A node's number says that by itself (see [nodeID]), with two exceptions:
//
//   - An inode that is given up is followed by another generation for the same file. There are few of them.
//   - A directory that the kernel knows from an earlier history is adopted: it stands for the first directory that is found at its path. So
//     working directories and bind mounts stay usable. Files of earlier histories stand for nothing.
type inodes struct {
	history uint32

	givenUp     atomic.Int64
	generations sync.Map // the present one, by the file's number

	adoptedNodes   sync.Map // by the directory's number
	adoptedNumbers sync.Map // by node
}

// inherited reports whether a node is of an earlier history. The root is of none.
func (s *inodes) inherited(node uint64) bool {
	return node != rootIno && decodeNode(node).history != s.history
}

// number returns the number of the file that a node stands for, or 0.
func (s *inodes) number(node uint64) uint64 {
	if !s.inherited(node) {
		return decodeNode(node).ino
	}
	if number, ok := s.adoptedNumbers.Load(node); ok {
		return number.(uint64)
	}
	return 0
}

// identity returns the present node of a file.
func (s *inodes) identity(ino uint64) (node uint64) {
	if node, ok := s.adoptedNodes.Load(ino); ok {
		return node.(uint64)
	}
	id := nodeID{ino: ino, history: s.history}
	if generation, ok := s.generations.Load(ino); ok {
		id.generation = generation.(uint32)
	}
	return id.encode()
}

// current reports whether a node is the present one of its file.
func (s *inodes) current(node uint64) bool {
	return node == rootIno || s.number(node) != 0 && s.identity(s.number(node)) == node
}

// adopt has an inherited directory stand for the directory with a number, unless either is taken.
func (s *inodes) adopt(node, ino uint64) {
	if !s.inherited(node) || s.number(node) != 0 {
		return
	}
	if adopter, _ := s.adoptedNodes.LoadOrStore(ino, node); adopter == node {
		s.adoptedNumbers.Store(node, ino)
	}
}

// forget ends the adoption of a node that the kernel has forgotten.
func (s *inodes) forget(node uint64) {
	if ino, ok := s.adoptedNumbers.LoadAndDelete(node); ok {
		s.adoptedNodes.Delete(ino)
	}
}

// remember takes note of an inode that another process told the kernel of: those before it were given up.
func (s *inodes) remember(node uint64) {
	id := decodeNode(node)
	if id.generation == 0 || s.inherited(node) {
		return
	}
	if known, ok := s.generations.Load(id.ino); !ok || known.(uint32) < id.generation {
		s.generations.Store(id.ino, id.generation)
	}
}

// giveUp gives an inode up. The kernel is to be told ESTALE when it opens it: then it looks the name up.
func (s *inodes) giveUp(node uint64) {
	ino := s.number(node)
	generation, known := s.generations.LoadOrStore(ino, uint32(1))
	if known && (!s.current(node) || !s.generations.CompareAndSwap(ino, generation, generation.(uint32)+1)) {
		return
	}
	s.givenUp.Add(1)
}
