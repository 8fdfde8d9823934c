package fuse

// nodeID is what the number of a node says. The kernel calls an inode by that number, so any process of the mount can tell what it means.
//
// Mostly the number is that of the file, with the generation in bits that small file numbers leave free. Other nodes have the highest bit
// set, and carry generation and history in the low bits, which are all ones in every number that the masters give out.
type nodeID struct {
	ino        uint64 // the file's number
	generation uint32 // counts the file's inodes that were given up, see [inodes]
	history    uint32 // counts the histories that have ended in this mount, see [view]
}

const (
	generations     = 1 << 6
	generationShift = 56
	generationBits  = (generations - 1) << generationShift

	histories = 1 << 17 // one bit less than there is room for: go-fuse reserves the number that is all ones
	taggedBit = 1 << 63
	tagBits   = 1<<24 - 1
)

func (id nodeID) encode() uint64 {
	generation := uint64(id.generation % generations)
	if id.history == 0 && id.ino&generationBits == 0 {
		return id.ino | generation<<generationShift
	}
	return taggedBit | id.ino&^tagBits | uint64(id.history)*generations | generation
}

func decodeNode(node uint64) nodeID {
	if node&taggedBit == 0 {
		return nodeID{ino: node &^ generationBits, generation: uint32(node >> generationShift % generations)}
	}
	tag := uint32(node & tagBits)
	return nodeID{ino: node&^taggedBit | tagBits, generation: tag % generations, history: tag / generations}
}
