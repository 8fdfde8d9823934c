package writeback

import (
	"context"
	"slices"
	"time"

	"goosefs/internal/wire"
	"goosefs/metastore"
)

// This file converts data that earlier releases have stored into records of the write-back log.

const (
	convertBatch  = 1000             // files or links in one command
	oldLinksPause = 10 * time.Second // between two looks for links that could not be logged yet
)

// Convert opens the write-back log of a new journal, or of one that has never had it. Pending files and directory changes of journal
// formats up to 7 become records. It must succeed before the leader serves, and may be repeated after a failure.
func (l *Log) Convert(ctx context.Context) error {
	open, restored := l.Store.LogState()
	if open {
		return nil
	}
	files, err := l.Store.Unfinished(ctx)
	for last := false; err == nil && !last; {
		n := min(len(files), convertBatch)
		last = n == len(files)
		_, err = l.Leader.ProposeReserved(ctx, metastore.OpenLog{Header: l.Leader.Header(), Files: files[:n], Last: last, Restored: restored})
		files = files[n:]
	}
	return err
}

// persistOldLinks logs the links that journal formats before 12 kept in the namespace alone, as soon as their sources take changes.
func (l *Log) persistOldLinks() {
	for {
		left, err := l.logOldLinks(l.ctx)
		if err == nil && !left {
			return
		}
		select {
		case <-time.After(oldLinksPause):
		case <-l.ctx.Done():
			return
		}
	}
}

// logOldLinks makes one attempt, and reports whether links are left that a bucket could take later.
func (l *Log) logOldLinks(ctx context.Context) (left bool, err error) {
	var links []int64
	keeps := map[int64]bool{} // by mount
	err = l.Store.OldLinks(ctx, func(n *metastore.Inode, path string) bool {
		m := l.Store.MountAt(path)
		if _, known := keeps[m.ID]; !known {
			_ = l.use(m, func(s store) error { // a flush asks again if it cannot be opened
				keeps[m.ID] = s.keeper() != nil
				return nil
			})
		}
		switch {
		case !keeps[m.ID] || wire.IsSpecial(n.Symlink):
		case stopped(m) != nil:
			left = true
		default:
			links = append(links, n.ID)
		}
		return true
	})
	if err != nil {
		return left, err
	}
	for batch := range slices.Chunk(links, convertBatch) {
		if _, err := l.Leader.ProposeReserved(ctx, metastore.PersistLinks{Header: l.Leader.Header(), Links: batch}); err != nil {
			return true, err
		}
	}
	return left, nil
}
