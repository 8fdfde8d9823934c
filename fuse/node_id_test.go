package fuse

import "testing"

func TestNodeIDs(t *testing.T) {
	seen := map[uint64]nodeID{}
	// Recoveries take the containers up to 2^39.
	for _, container := range []uint64{1, 2, 1<<32 - 1, 1 << 32, 1<<32 + 1, 1 << 38, 1<<39 - 1} {
		for _, generation := range []uint32{0, 1, generations - 1} {
			for _, history := range []uint32{0, 1, histories - 1} {
				id := nodeID{container<<24 | tagBits, generation, history}
				node := id.encode()
				if other, taken := seen[node]; taken || decodeNode(node) != id || node == ^uint64(0) {
					t.Errorf("%+v is node %x, which means %+v; before it: %+v", id, node, decodeNode(node), other)
				}
				seen[node] = id
			}
		}
	}
	// The process before a takeover has told the kernel such numbers.
	if got, want := decodeNode(3<<56|5<<24|tagBits), (nodeID{ino: 5<<24 | tagBits, generation: 3}); got != want {
		t.Errorf("the node means %+v, want %+v", got, want)
	}
}

func TestInheritedNodes(t *testing.T) {
	const ino, other = 5<<24 | tagBits, 6<<24 | tagBits
	s := &inodes{history: 1}
	old := nodeID{ino: ino}.encode()
	if s.number(old) != 0 || s.current(old) || s.identity(ino) == old || !s.current(rootIno) {
		t.Fatal("a node of an earlier history stands for a file")
	}
	s.adopt(old, other)
	s.adopt(old, ino)
	if s.number(old) != other || !s.current(old) || s.identity(other) != old || s.identity(ino) == old {
		t.Fatal("a directory does not stand for the first one at its path")
	}
	if s.forget(old); s.number(old) != 0 || s.identity(other) == old {
		t.Error("a forgotten directory stays adopted")
	}
}
