package draft

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"goosefs/client"

	"golang.org/x/sys/unix"
)

// A file that is written in order may be larger than this host's folder for temporary files, and than the cache. What does not fit is
// published before its close, and the rest is appended to that. A piece leaves the cache when the under file system has it.
const (
	spareRoom  = 64 << 20 // bytes that are left free in the folder, or a quarter of a small one
	leastPiece = 1 << 20
	evictPause = 100 * time.Millisecond // for workers to hear that they may evict a piece
)

// makeRoom is called before a write.
func (f *File) makeRoom() error {
	err := f.awaitWorkers()
	if err != nil && (!f.maySpill() || !f.shrinkPieces(context.Background())) {
		return err
	}
	run, _ := f.run()
	if err != nil || f.maySpill() && (f.piece != 0 && run.To-run.From >= f.piece || f.crowded()) {
		return f.spill()
	}
	return nil
}

// maySpill says whether there is something to publish early.
func (f *File) maySpill() bool {
	run, is := f.run()
	return is && run.To-run.From >= leastPiece && run.To == f.size() && f.stage != removed && !f.files.refusedLately()
}

func (f *File) spill() error { return f.publish(context.Background(), "", placing) }

// crowded says whether the folder is nearly full. It looks once for each MiB.
func (f *File) crowded() bool {
	if f.used/leastPiece == f.looked || f.data == nil {
		return false
	}
	f.looked = f.used / leastPiece
	return tight(f.data)
}

// tight says whether the folder of a data file is nearly full.
func tight(data *os.File) bool {
	var st unix.Statfs_t
	if unix.Fstatfs(int(data.Fd()), &st) != nil || st.Blocks == 0 {
		return false
	}
	return int64(st.Bavail)*st.Bsize < min(spareRoom, int64(st.Blocks)*st.Bsize/4)
}

// shrinkPieces is for bytes that the workers have no room for. It says whether smaller pieces may help: not if the cache is full of
// something else, or no under file system takes the file.
func (f *File) shrinkPieces(ctx context.Context) bool {
	var workers []client.Worker
	f.unlocked(func() { workers, _ = f.files.fs.Workers(ctx) }) // without an answer there is no room
	var room int64
	for _, w := range workers {
		for _, t := range w.Tiers {
			if w.Live {
				room += t.Quota
			}
		}
	}
	run, is := f.run()
	switch {
	case !is || room == 0 || f.info.Persistence == "NOT_PERSISTED":
		return false
	case f.piece == 0 && run.To-run.From > room/3:
		f.piece = max(leastPiece, room/4)
		return true
	case f.piece > max(leastPiece, room/32):
		f.piece /= 2
		return true
	}
	return false
}

// nextPiece is up to where the next patch reaches, if the changes reach up to an offset. It waits until the piece before has been stored.
func (f *File) nextPiece(ctx context.Context, upTo int64) (_ int64, err error) {
	run, is := f.run()
	if f.piece == 0 || !is || run.To-run.From < leastPiece {
		return upTo, nil
	}
	if at := f.info.Path; f.info.Length > 0 {
		f.unlocked(func() {
			err = f.files.fs.Flush(ctx, at, func(client.Backlog) {})
			time.Sleep(evictPause)
		})
	}
	if err != nil {
		f.piece = 0
		return 0, errors.Join(syscall.ENOSPC, fmt.Errorf("the file is larger than the cache, and the under file system does not take it: %v", err))
	}
	return min(upTo, run.From+f.piece), nil
}

// dropData gives back the room of the written bytes below an offset, which are published.
func (f *File) dropData(upTo int64) {
	switch {
	case f.data == nil:
	case len(f.Written) > 0:
		f.sums.forget(upTo)
		// If that fails, the room comes back at the close.
		_ = unix.Fallocate(int(f.data.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, upTo)
	default:
		f.sums.cut(0)
		if f.held >= leastPiece { // a new data file costs more than a few bytes in this one
			f.files.closeData(f.number, f.data, noEnd)
			f.data, f.used, f.held = nil, 0, 0
		}
	}
}
