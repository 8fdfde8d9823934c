package draft

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/room"

	"golang.org/x/sys/unix"
)

// A file may be larger than this host's folder for temporary files, and than the cache. One that is written in order goes through to its
// bucket (through.go). Of any other, what does not fit is published before its close, and the rest is added to that.
// A piece leaves the cache when the under file system has it.
const (
	spareRoom  = 64 << 20 // bytes that are left free in the folder, or a quarter of a small one
	leastPiece = 1 << 20
)

// makeRoom is called before a write.
func (f *File) makeRoom() error {
	if err := f.awaitWorkers(); err != nil {
		_ = f.announceAlone(context.Background()) // or its publication does
		if f.measureCache(context.Background()); f.cache == 0 || !f.stored() {
			return err
		}
		if f.upload != nil && f.upload.err != nil {
			f.endUpload(nil) // its bytes wait here, for the close or for a whole piece
		}
	}
	if f.beginPieces(); f.goesThrough() {
		return f.makeRoomThrough()
	}
	if err := f.lostParts(); err != nil {
		return err
	}
	if (f.piece != 0 && f.unsent().Bytes() >= f.piece || f.crowded()) && f.maySpill() {
		return f.spill()
	}
	return nil
}

// stored says whether an under file system is to get the file.
func (f *File) stored() bool { return f.info.Persistence != "NOT_PERSISTED" }

// maySpill says whether there is something to publish early.
func (f *File) maySpill() bool {
	return f.unsent().Bytes() >= leastPiece && f.stage != removed && !f.files.refusedLately()
}

func (f *File) spill() error { return f.publish(context.Background(), "", placing) }

// crowded says whether the folder is nearly full. It looks once for each MiB.
func (f *File) crowded() bool {
	if f.held/leastPiece == f.looked || f.data == nil {
		return false
	}
	f.looked = f.held / leastPiece
	return tight(f.files.opts.Dir)
}

// tight says whether a folder is nearly full.
func tight(dir string) bool {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil || st.Blocks == 0 {
		return false
	}
	return int64(st.Bavail)*st.Bsize < min(spareRoom, int64(st.Blocks)*st.Bsize/4)
}

// beginPieces has a file go through, or else be published in pieces, if the workers have been full and it takes much of their room. A smaller one waits
// for room instead, and replaces its old version in one step.
func (f *File) beginPieces() bool {
	if f.piece != 0 || f.cache == 0 || !f.stored() || f.unsent().Bytes() <= f.cache/3 || f.goesThrough() {
		return false
	}
	if !f.beginThrough() {
		f.piece = max(leastPiece, f.cache/4)
	}
	return true
}

// resortToPieces is for a smaller file that no wait helps: what fills the cache stays there, as pinned files do. It says whether the file is
// published in pieces from now on. One that changes published bytes is not, so that it fails as a whole.
func (f *File) resortToPieces() bool {
	unsent := f.unsent().Bytes()
	if f.piece != 0 || !f.stored() || unsent <= leastPiece || f.Edited && f.info.Length > 0 {
		return false
	}
	f.piece = max(leastPiece, unsent/2)
	return true
}

// shrinkPieces is for a piece that the workers have no room for. It says whether there are smaller ones.
func (f *File) shrinkPieces() bool {
	if f.piece <= max(leastPiece, f.cache/32) {
		return false
	}
	f.piece /= 2
	return true
}

// nextPiece is up to where the next patch reaches, if the changes reach up to an offset. It waits until the piece before has been stored.
func (f *File) nextPiece(ctx context.Context, upTo int64) (_ int64, err error) {
	if f.piece == 0 || f.unsent().Bytes() < leastPiece {
		return upTo, nil
	}
	if at := f.info.Path; f.info.Length > 0 {
		f.unlocked(func() {
			err = f.files.fs.Drain(ctx, at, room.StorePatience, nil)
			time.Sleep(room.EvictPause)
		})
	}
	if err != nil {
		f.piece = 0
		return 0, errors.Join(syscall.ENOSPC, fmt.Errorf("the file is larger than the cache, and the under file system does not take it: %v", err))
	}
	return min(upTo, f.pieceEnd(f.piece)), nil
}

// dropData gives back the room of the written bytes below an offset, which are published.
func (f *File) dropData(upTo int64) {
	switch {
	case f.data == nil:
	case len(f.Written) > 0:
		f.sums.forget(upTo)
		f.data.release(0, upTo)
	default:
		f.sums.cut(0)
		if f.held >= leastPiece || f.data.frozen() { // a new data file costs more than a few bytes in this one
			f.data.Close()
			f.data, f.held = nil, 0
		}
	}
}
