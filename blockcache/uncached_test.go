package blockcache

import (
	"slices"
	"testing"
)

// notingFile notes which way each call has taken.
type notingFile struct {
	diskFile
	ways []string
}

func (f *notingFile) note(way string, p []byte) (int, error) {
	f.ways = append(f.ways, way)
	return len(p), nil
}

func (f *notingFile) ReadAt(p []byte, _ int64) (int, error)        { return f.note("cached", p) }
func (f *notingFile) WriteAt(p []byte, _ int64) (int, error)       { return f.note("cached", p) }
func (f *notingFile) readUncached(p []byte, _ int64) (int, error)  { return f.note("uncached", p) }
func (f *notingFile) writeUncached(p []byte, _ int64) (int, error) { return f.note("uncached", p) }

func TestOnlyHotBlocksOfLargeFilesFillThePageCache(t *testing.T) {
	const blockSize = 2 * uncachedRead
	for length, want := range map[int64][]string{
		uncachedFrom - 1: {"cached", "cached", "cached", "cached", "cached"},
		uncachedFrom:     {"uncached", "cached", "uncached", "uncached", "cached"},
	} {
		k, f := &block{body: &body{entry: &entry{info: FileInfo{ID: 1, Length: length, BlockSize: blockSize}}}}, &notingFile{}
		p := make([]byte, blockSize)
		k.body.writeData(f, p, 0)
		k.readData(f, p[:ChunkSize], 0)
		for range coldPasses + 1 {
			k.readData(f, p, 0)
		}
		if !slices.Equal(f.ways, want) {
			t.Errorf("a file of %d bytes: %v, want %v", length, f.ways, want)
		}
	}
}
