package blockcache

import "goosefs/internal/pagecache"

// The page cache is for what is read again and again. The bytes of a large file pass it by when they are fetched, and on the block's first
// two passes: that of the reader who had it fetched, and one more. Otherwise each epoch over a large dataset would displace all that is hot,
// and a mount on this host would hold each byte twice.

const (
	uncachedFrom = 16 << 20  // bytes of a file
	uncachedRead = 256 << 10 // a shorter read gains from the kernel's read-ahead
	coldPasses   = 2
)

// uncached is the ability of a diskFile to leave its bytes out of the page cache.
type uncached interface {
	readUncached(p []byte, off int64) (int, error)
	writeUncached(p []byte, off int64) (int, error)
}

func (f osFile) readUncached(p []byte, off int64) (int, error) {
	r := pagecache.NewReader(f.File)
	defer r.Close()
	return r.ReadAt(p, off)
}

func (f osFile) writeUncached(p []byte, off int64) (int, error) {
	return pagecache.WriteAt(f.File, p, off)
}

// readData reads from the data file of a pinned block.
func (k *block) readData(data diskFile, p []byte, off int64) (int, error) {
	info := k.body.entry.info
	file, able := data.(uncached)
	if !able || info.Length < uncachedFrom || len(p) < uncachedRead {
		return data.ReadAt(p, off)
	}
	if k.streamed.Add(int64(len(p))) > coldPasses*min(info.BlockSize, info.Length-k.index*info.BlockSize) {
		return data.ReadAt(p, off)
	}
	return file.readUncached(p, off)
}

// writeData writes fetched bytes to the data file.
func (b *body) writeData(data diskFile, p []byte, off int64) (int, error) {
	if file, able := data.(uncached); able && b.entry.info.Length >= uncachedFrom {
		return file.writeUncached(p, off)
	}
	return data.WriteAt(p, off)
}
