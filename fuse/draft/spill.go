package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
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
	looked   int64 // see [sendingFile.mayLook]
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
func (f *sendingFile) outgrows(cache int64) bool {
	unstored := f.unsent().Bytes()
	if f.space.withheld {
		unstored = max(unstored, f.size())
	}
	return unstored > cache/3
}

// mayOutgrow reports whether the file is written in order, perhaps for a bucket, and outgrows the smallest cache that it could go through.
func (f *sendingFile) mayOutgrow() bool {
	return f.inOrder() && f.space.piece == 0 && f.outgrows(2*uploads.MinPart) && !errors.Is(f.upload.Err(), errors.ErrUnsupported)
}

// outgrownCache returns the size of the cache if the file outgrows that, and otherwise 0. It gives up the lock meanwhile.
func (f *sendingFile) outgrownCache() int64 {
	if cache := f.measureCache(context.Background()); f.outgrows(cache) {
		return cache
	}
	return 0
}

// stored says whether an under file system is to get the file.
func (f *localFile) stored() bool { return f.info.Persistence != "NOT_PERSISTED" }

// maySpill says whether there is something to publish early.
func (f *sendingFile) maySpill() bool {
	return f.unsent().Bytes() >= leastPiece && f.stage != removed
}

func (f *File) spill() error { return f.publish(context.Background(), "", placing) }

// mayLook reports whether the folder is to be measured: once for each MiB that is written.
func (f *sendingFile) mayLook() bool {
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
func (f *sendingFile) beginPieces() bool {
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
func (f *sendingFile) resortToPieces() bool {
	unsent := f.unsent().Bytes()
	if f.space.piece != 0 || !f.stored() || unsent <= leastPiece || f.Edited && f.info.Length > 0 {
		return false
	}
	f.space.piece = max(leastPiece, unsent/2)
	return true
}

// shrinkPieces is for a piece that the workers have no room for. It says whether there are smaller ones.
func (f *sendingFile) shrinkPieces() bool {
	if f.space.piece <= max(leastPiece, f.space.cache/32) {
		return false
	}
	f.space.piece /= 2
	return true
}

// nextPiece is up to where the next patch reaches, if the changes reach up to an offset. It waits until the piece before has been stored.
func (f *sendingFile) nextPiece(ctx context.Context, upTo int64) (_ int64, err error) {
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
func (f *localFile) dropData(upTo int64) {
	switch {
	case f.data == nil:
	case len(f.Written) > 0:
		f.sums.forget(0, upTo)
		f.data.release(0, upTo)
	default:
		f.sums.cut(0)
		if f.held >= leastPiece || f.data.frozen() { // a new data file costs more than a few bytes in this one
			f.data.Close()
			f.data, f.held = nil, 0
		}
	}
}

// filling is an id under which bytes go to workers. They keep those for a day, unless they are told otherwise. So the journal has the id
// from before its first byte until it is published or freed, and whoever finds the journal of a dead process frees the rest.
type filling struct {
	ID, BlockSize int64
	Size          int64  `json:",omitempty"` // 0: at most that of the file
	Cluster       string `json:",omitempty"` // whose id it is
}

type fillings []filling

func (all fillings) without(id int64) fillings {
	return slices.DeleteFunc(all, func(f filling) bool { return f.ID == id })
}

// fills notes a reserved id that gets so many bytes; 0 if that is not known. The caller does not hold the file's lock.
func (f *sendingFile) fills(reserved client.Info, size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	one := filling{reserved.ID, reserved.BlockSize, size, reserved.ClusterID}
	f.fillings = append(f.fillings, one)
	_ = f.files.journal.note(entry{File: f.number, Fills: &one}) // or it is freed only if this process lives
}

// unfill has the workers drop the bytes of such an id, of which there are so many; 0 if those that were noted. The caller does not hold
// the file's lock.
func (f *sendingFile) unfill(id, size int64) {
	f.mu.RLock()
	one := filling{ID: id, BlockSize: f.info.BlockSize} // an earlier process may have noted it
	if i := slices.IndexFunc(f.fillings, func(one filling) bool { return one.ID == id }); i >= 0 {
		one = f.fillings[i]
	}
	f.mu.RUnlock()
	one.Size = cmp.Or(size, one.Size)
	if f.files.free(one) != nil { // the masters do, a day later
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fillings = f.fillings.without(id)
	_ = f.files.journal.note(entry{File: f.number, Freed: id}) // or it is freed twice
}

func (x *Files) free(f filling) error {
	if f.Size == 0 {
		return nil
	}
	return x.fs.Discard(context.Background(), client.Info{ID: f.ID, BlockSize: f.BlockSize, Length: f.Size, ClusterID: f.Cluster})
}

// left returns the fillings of a file whose process has died. The next process repeats the patch that names those in doubt.
func (s *state) left() (unused, inDoubt fillings) {
	for _, f := range s.Fillings {
		f.Size = cmp.Or(f.Size, s.Length)
		if s.Doubt != nil && s.Doubt.Bytes.ID == f.ID {
			inDoubt = append(inDoubt, f)
		} else {
			unused = append(unused, f)
		}
	}
	return unused, inDoubt
}

// successorWithin is how soon the next process of a mount takes its folder, if there is one.
const successorWithin = 10 * time.Second

// FreeAbandoned gives back, in the background, the room in the cache that a mount has left which had no successor. dir is its folder of
// drafts, and stays as it is, unless it has saved drafts of this mount's point: then it is left to [Files.Recover]. Nothing happens if a
// process uses it, or if it is another user's.
func (x *Files) FreeAbandoned(dir string) {
	c, _ := readAbandoned(dir)
	for _, s := range c.saved() {
		if s.Origin.Point == x.origin().Point && abandon(dir) == nil {
			return
		}
	}
	for _, s := range c.files {
		unused, inDoubt := s.left()
		if len(unused)+len(inDoubt) == 0 {
			continue
		}
		go func() {
			x.freeAll(unused)
			if len(inDoubt) == 0 {
				return
			}
			time.Sleep(successorWithin)
			if _, inUse := readAbandoned(dir); !inUse {
				x.freeAll(inDoubt)
			}
		}()
	}
}

func (x *Files) freeAll(all fillings) {
	for _, f := range all {
		if f.Cluster != "" { // another cluster refuses it
			_ = x.free(f)
		}
	}
}
