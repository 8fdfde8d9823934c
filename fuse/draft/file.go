package draft

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/client"
)

// File is a file that is written, or was: a published version, and the changes that this mount has made to it since. Its methods are for
// any number of goroutines.
//
// It has three layers, and each calls only those below it: a [localFile] has the bytes, a [sendingFile] brings them to the workers and
// the bucket, and the File decides when they are published and follows the versions of others. They share one lock.
//
// Locks are taken in this order: mu, that of the upload or the data, that of the set, that of the journal, the checksums, or the shared or cached pages.
// No call that changes something in the cluster is made with mu held: such calls take a [turn] instead.
type File struct {
	sendingFile

	resumed bool // see [File.Resumed]
	made    bool // by this process

	// Guarded by the lock of the set.
	identity identity
	opens    int

	closedAt        time.Time // of a close that keeps the file's place, see publish.go; zero: none does
	withholdingSent bool      // a call of [File.sendWithholding] is under way

	copied    storedCopy // by the last [File.CopyFrom]
	followers int        // reads during which nothing is appended, see read.go
}

// sendingFile is a [localFile] with what is on its way to the cluster. It notes both in the journal, for the next process.
type sendingFile struct {
	localFile

	share func() // has the file published, for an upload that another change waits for

	turn  *turn  // under way; nil: none
	doubt *doubt // see patch.go; nil: none
	sent  int64  // id that was to be published, if it is not known whether that was done; 0: none

	transfer  *transfer    // to the cache, under way; nil: none
	finishing uploadSource // of a transfer that a turn has taken over; the upload goes on with it
	upload    *upload      // to the bucket; nil: none has begun since the last version
	fillings  fillings
	space     space
	lacksCopy atomic.Bool // some bytes do, so the next close or sync waits for the under file system; see [client.Writer.LacksCopy]

	saving bool   // see save.go
	pledge pledge // of the last state in the journal
}

// localFile is a file as the programs of this host see it: a version, and the bytes that they have written over it. It changes nothing in
// the cluster.
type localFile struct {
	files  *Files
	number int64

	mu      sync.RWMutex
	changed *sync.Cond // with the lock for writing: bytes were written or sent, or a turn or a transfer has ended
	stage   stage

	info    client.Info         // of the published version
	base    func() *client.File // reads it
	endBase func()
	newer   *client.Info // a later version, which cannot be used yet; nil: none
	foreign int64        // see [File.Foreign]
	cuts    uint32       // see [File.Cuts]
	whole   bool         // nothing of what others wrote is in it

	changes
	data      *dataFile  // what was written; nil: nothing
	held      int64      // bytes that were written to it
	sums      checksums  // of data
	time      time.Time  // of the last change
	status    time.Time  // the same as st_ctime: it only rises, and also when a program sets the time
	lastWrite time.Time  // the same, whatever time a program has set
	since     time.Time  // of the first change that is not published
	mapped    bool       // pages of a mapping were written, see [File.Mapped]
	appended  uint64     // the last request that has appended, see [File.Append]
	rewriting *rewriting // see rival.go; nil: no program writes all of the file

	cached   cached
	given    given       // of the pages that other hosts write too
	dropped  bool        // some of them were not published, see shared_pages.go
	mappable atomic.Bool // see [File.MayBeMapped]; changed with mu held, at least for reading
}

func newFile(x *Files, info client.Info) *File {
	f := &File{files: x, number: info.FileNumber(), identity: identityOf(info), stage: finished, whole: info.Length == 0, foreign: info.Revision, time: info.Modified}
	f.changed = sync.NewCond(&f.mu)
	f.share = func() { _ = f.Share(context.Background(), "") } // the leader asks again if that fails
	f.useVersion(info)
	return f
}

// useVersion has the unchanged bytes read from a version.
func (f *localFile) useVersion(info client.Info) {
	if f.endBase != nil {
		f.endBase()
	}
	var open atomic.Pointer[client.File]
	f.info = info
	f.base = sync.OnceValue(func() *client.File {
		open.Store(f.files.fs.OpenChecked(info))
		return open.Load()
	})
	f.endBase = func() {
		if file := open.Load(); file != nil {
			file.Close()
		}
	}
}

func (f *localFile) size() int64 { return f.length(f.info.Length) }

// Number is by what the programs of this mount know the file.
func (f *localFile) Number() int64 { return f.number }

// Stat gives what the masters say of the file, or said last, with its bytes as they are here.
func (f *localFile) Stat(info client.Info) client.Info {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.Dirty || f.stage == removed || info.Length != f.size() || info.Revision != f.info.Revision {
		info.Length, info.Modified = f.size(), f.time
		f.showStatus(&info)
	}
	if info.ID != f.info.ID {
		info.ID, info.Revision, info.Patched, info.BlockSize, info.Blocks = f.info.ID, f.info.Revision, f.info.Patched, f.info.BlockSize, f.info.Blocks
	}
	info.Number = f.number
	return info
}

// Published is the version that others see.
func (f *localFile) Published() client.Info {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.info
}

// IsOpen says whether the file is open.
func (f *File) IsOpen() bool { return f.openings() > 0 }

func (f *File) openings() int {
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	return f.opens
}

// Info is the file as it is now.
func (f *localFile) Info() client.Info {
	f.mu.RLock()
	defer f.mu.RUnlock()
	info := f.info
	info.Length, info.Modified, info.Number = f.size(), f.time, f.number
	f.showStatus(&info)
	return info
}

// showStatus gives what the masters have said of any version the status time of the bytes here.
func (f *localFile) showStatus(info *client.Info) {
	if f.info.Changed.After(info.Changed) {
		info.Changed = f.info.Changed
	}
	if f.Dirty || f.stage == removed && !f.status.IsZero() {
		info.StampBytes(f.status)
	}
}

// stage is how far the under file system is with a file.
type stage uint8

const (
	unfinished stage = iota // the under file system waits for another version, or to hear that none follows
	finished                // it goes to the under file system as it is published
	removed                 // no path leads to it: what is written stays on this host
)

// event is what moves a file to another stage.
type event uint8

const (
	publishedOpen event = iota // the masters have a version, and expect another
	publishedLast              // they have a version, and expect none
	lostName
)

// after is the table of transitions.
func (s stage) after(e event) stage {
	return [...][3]stage{
		// publishedOpen, publishedLast, lostName
		unfinished: {unfinished, finished, removed},
		finished:   {unfinished, finished, removed},
		removed:    {removed, removed, removed},
	}[s][e]
}

// step moves the file on. The caller holds its lock, and notes the change in the journal.
func (f *sendingFile) step(e event) {
	if e == lostName {
		f.endUpload()
	}
	f.stage = f.stage.after(e)
}

// Close ends an opening of the file. The last one frees what this host holds of it.
func (f *File) Close() {
	if f.files.close(f) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.free(nil)
	}
}

// Release is Close for an opening that a program closed a while ago. It first publishes what is left, as [File.Publish] does, and then
// calls closing. If another program has the file open, what is left is its unfinished work: that waits, unless mapped pages were written.
func (f *File) Release(ctx context.Context, path string, closing func()) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.publishLeft(ctx, path)
	closing()
	if f.files.close(f) {
		f.free(err)
	}
	return err
}

func (f *File) publishLeft(ctx context.Context, path string) error {
	f.awaitTurn()
	if closed := !f.closedAt.IsZero() && !f.Dirty && f.size() > 0; f.openings() > 1 && !f.mapped && !closed {
		return nil
	}
	if err := f.publish(ctx, path, closing); f.Dirty {
		return err
	}
	return nil // the masters have it, and say so if the under file system does not take it
}

// Mapped notes that pages of a mapping were written, which no close of a program may follow.
func (f *localFile) Mapped() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mapped = f.Dirty
}

// free drops what is not published, unless the file has been opened again. cause is why, if that is known.
func (f *File) free(cause error) {
	if f.awaitTurn(); f.IsOpen() {
		return
	}
	defer f.takeTurn(false)()
	if f.endTransfer(nil); f.IsOpen() {
		return
	}
	f.reportDrop(cause)
	refused := f.refusal() != nil && f.info.ID == f.number // the masters have never had it
	switch {
	case f.stage == removed: // no version has what was written, and programs may still read it
		return
	case refused:
		f.step(lostName)
		f.forgetRefusal()
	}
	f.dropChanges()
	f.noteIfPossible()
}

func (f *sendingFile) dropChanges() {
	f.endUpload()
	data := f.data
	f.changes, f.rewriting, f.doubt, f.time = changes{}, nil, nil, f.info.Modified
	f.data, f.held, f.space, f.sent, f.mapped, f.dropped = nil, 0, space{}, 0, false, false
	f.mappable.Store(false)
	f.given.keep(nil)
	f.sums.cut(0)
	f.useVersion(f.info) // which ends its reading
	if data != nil {
		data.Close()
	}
}

// forgotten frees all that is left of a file.
func (f *sendingFile) forgotten() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.awaitTurn()
	f.dropChanges()
}
