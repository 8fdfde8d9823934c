package wire

// BlockMask covers the bits of a block's id that hold its index within the file. The other bits are those of the file's
// id, which has ones in place of the index.
const BlockMask = 1<<24 - 1

// FileID returns the id of the file that a block belongs to.
func FileID(block int64) int64 { return block | BlockMask }

// BlockID returns the id of the block with the given index in a file.
func BlockID(file, index int64) int64 { return file&^BlockMask | index }

// BlockIndex returns the index of a block within its file.
func BlockIndex(block int64) int64 { return block & BlockMask }
