package draft

import (
	"bytes"
	"fmt"
	"syscall"

	"goosefs/internal/extent"
)

// overwritten is what a data file had where a write goes, by offset.
type overwritten map[int64][]byte

// copyOf reads written ranges before they are written again.
func (d *dataFile) copyOf(spans extent.Spans) (overwritten, error) {
	if len(spans) == 0 {
		return nil, nil
	}
	before := make(overwritten, len(spans))
	for _, s := range spans {
		before[s.From] = make([]byte, s.To-s.From)
		if _, err := d.ReadAt(before[s.From], s.From); err != nil {
			return nil, err
		}
	}
	return before, nil
}

// restore undoes a write that has failed. That takes no room, unless the file system copies on write. If it fails too, so do all reads
// and publications of the draft.
func (d *dataFile) restore(before overwritten) {
	for off, was := range before {
		_, err := d.WriteAt(was, off)
		if err == nil {
			continue
		}
		now := make([]byte, len(was))
		if _, unread := d.ReadAt(now, off); unread != nil || !bytes.Equal(now, was) {
			d.mu.Lock()
			d.torn = fmt.Errorf("a write to the mount's temporary file has failed halfway, and cannot be undone: %v: %w", err, syscall.EIO)
			d.mu.Unlock()
		}
	}
}
