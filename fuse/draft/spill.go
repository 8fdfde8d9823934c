package draft

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/ufs/uploads"

	"golang.org/x/sys/unix"
)

// A file may be larger than this host's folder for temporary files, and than the cache. One that is written in order goes through to its
// bucket (through.go). Of any other, what does not fit is published before its close, and the rest is added to that.
// A piece leaves the cache when the under file system has it.
const (
	spareRoom  = 64 << 20 // bytes that are left free in the folder, or a quarter of a small one
	leastPiece = 1 << 20
)

// space is what a file has found out about the room for it.
type space struct {
	cache    int64 // not 0: the workers have no room for it, and hold so many bytes
	piece    int64 // not 0: it is published in pieces of so many bytes
	looked   int64 // see [File.mayLook]
	withheld bool  // the cache has to keep all of its version until it is closed
}

// makeRoom is called before a write.
func (f *File) makeRoom() error {
	if err := f.awaitWorkers(); err != nil {
		f.space.cache = f.measureCache(context.Background())
		if f.space.cache == 0 || !f.stored() {
			return err
		}
		if f.transfer != nil && f.transfer.err != nil {
			f.endTransfer(nil) // its bytes wait here, for the close or for a whole piece
		}
	}
	f.beginPieces()
	if f.upload.GoesThrough() {
		return f.makeRoomThrough()
	}
	if err := f.lostParts(); err != nil {
		return err
	}
	crowded := f.mayLook() && measureFolder(f.files.opts.Dir).tight()
	if crowded && f.mayOutgrow() && f.beginThrough(f.outgrownCache()) {
		f.space.looked = 0
		return f.makeRoomThrough()
	}
	if (f.space.piece != 0 && f.unsent().Bytes() >= f.space.piece || crowded) && f.maySpill() {
		return f.spill()
	}
	return nil
}

// outgrows reports whether the bytes that a cache of a size would have to keep take much of it.
func (f *File) outgrows(cache int64) bool {
	unstored := f.unsent().Bytes()
	if f.space.withheld {
		unstored = max(unstored, f.size())
	}
	return unstored > cache/3
}

// mayOutgrow reports whether the file is written in order, perhaps for a bucket, and outgrows the smallest cache that it could go through.
func (f *File) mayOutgrow() bool {
	return f.inOrder() && f.space.piece == 0 && f.outgrows(2*uploads.MinPart) && !errors.Is(f.upload.Err(), errors.ErrUnsupported)
}

// outgrownCache returns the size of the cache if the file outgrows that, and otherwise 0. It gives up the lock meanwhile.
func (f *File) outgrownCache() int64 {
	if cache := f.measureCache(context.Background()); f.outgrows(cache) {
		return cache
	}
	return 0
}

// stored says whether an under file system is to get the file.
func (f *File) stored() bool { return f.info.Persistence != "NOT_PERSISTED" }

// maySpill says whether there is something to publish early.
func (f *File) maySpill() bool {
	return f.unsent().Bytes() >= leastPiece && f.stage != removed
}

func (f *File) spill() error { return f.publish(context.Background(), "", placing) }

// mayLook reports whether the folder is to be measured: once for each MiB that is written.
func (f *File) mayLook() bool {
	if f.held/leastPiece == f.space.looked || f.data == nil {
		return false
	}
	f.space.looked = f.held / leastPiece
	return true
}

// folder is the room in the folder of the drafts.
type folder struct{ free, size int64 }

// measureFolder takes a folder that tells no size for an endless one.
func measureFolder(dir string) folder {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil || st.Blocks == 0 {
		return folder{noEnd, noEnd}
	}
	return folder{int64(st.Bavail) * st.Bsize, int64(st.Blocks) * st.Bsize}
}

// tight reports whether the folder is nearly full.
func (f folder) tight() bool { return f.free < min(spareRoom, f.size/4) }

// beginPieces has a file go through, or else be published in pieces, if the workers have been full and it takes much of their room. A smaller one waits
// for room instead, and replaces its old version in one step.
func (f *File) beginPieces() bool {
	if f.space.piece != 0 || f.space.cache == 0 || !f.stored() || !f.outgrows(f.space.cache) || f.upload.GoesThrough() {
		return false
	}
	if !f.beginThrough(f.space.cache) {
		f.upload.End(errUploadDropped)
		f.space.piece = max(leastPiece, f.space.cache/4)
	}
	return true
}

// resortToPieces is for a smaller file that no wait helps: what fills the cache stays there, as pinned files do. It says whether the file is
// published in pieces from now on. One that changes published bytes is not, so that it fails as a whole.
func (f *File) resortToPieces() bool {
	unsent := f.unsent().Bytes()
	if f.space.piece != 0 || !f.stored() || unsent <= leastPiece || f.Edited && f.info.Length > 0 {
		return false
	}
	f.space.piece = max(leastPiece, unsent/2)
	return true
}

// shrinkPieces is for a piece that the workers have no room for. It says whether there are smaller ones.
func (f *File) shrinkPieces() bool {
	if f.space.piece <= max(leastPiece, f.space.cache/32) {
		return false
	}
	f.space.piece /= 2
	return true
}

// nextPiece is up to where the next patch reaches, if the changes reach up to an offset. It waits until the piece before has been stored.
func (f *File) nextPiece(ctx context.Context, upTo int64) (_ int64, err error) {
	if f.space.piece == 0 || f.unsent().Bytes() < leastPiece {
		return upTo, nil
	}
	if at := f.info.Path; f.info.Length > 0 {
		f.unlocked(func() {
			err = f.files.fs.Drain(ctx, at, wire.StorePatience, nil)
			time.Sleep(wire.EvictPause)
		})
	}
	if err != nil {
		f.space.piece = 0
		return 0, errors.Join(syscall.ENOSPC, fmt.Errorf("the file is larger than the cache, and the under file system does not take it: %v", err))
	}
	return min(upTo, f.pieceEnd(f.space.piece)), nil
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
