package wire

import "testing"

func TestBlockIDs(t *testing.T) {
	const file = 7<<24 | 0xFFFFFF
	for _, index := range []int64{0, 1, BlockMask - 1} {
		block := BlockID(file, index)
		if block != 7<<24+index || FileID(block) != file || BlockIndex(block) != index {
			t.Errorf("block %d of file %#x has the id %#x, which is block %d of file %#x", index, file, block, BlockIndex(block), FileID(block))
		}
	}
	if FileID(file) != file {
		t.Errorf("the file's own id %#x belongs to file %#x", file, FileID(file))
	}
}
