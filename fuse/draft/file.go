package draft

import (
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/client"
)

// File is a file that is written, or was: a published version, and the changes that this mount has made to it since. Its methods are for
// any number of goroutines.
//
// Locks are taken in this order: mu, that of the upload or the data, that of the set, that of the journal, the checksums, or the shared or cached pages.
// No call that changes something in the cluster is made with mu held: such calls take a [turn] instead.
type File struct {
	files   *Files
	number  int64
	resumed bool // see [File.Resumed]
	made    bool // by this process

	lacksCopy atomic.Bool // some bytes do, so the next close or sync waits for the under file system; see [client.Writer.LacksCopy]

	// Guarded by the lock of the set.
	identity identity
	opens    int

	mu      sync.RWMutex
	changed *sync.Cond // with the lock for writing: bytes were written or sent, or a turn or a transfer has ended
	stage   stage
	turn    *turn  // under way; nil: none
	doubt   *doubt // see patch.go; nil: none

	closedAt        time.Time // of a close that keeps the file's place, see withhold.go; zero: none does
	withholdingSent bool      // a call of [File.sendWithholding] is under way

	info    client.Info         // of the published version
	base    func() *client.File // reads it
	endBase func()
	newer   *client.Info // a later version, which cannot be used yet; nil: none
	foreign int64        // see [File.Foreign]
	cuts    uint32       // see [File.Cuts]

	changes
	data      *dataFile // what was written; nil: nothing
	held      int64     // bytes that were written to it
	sums      checksums // of data
	time      time.Time // of the last change
	status    time.Time // the same as st_ctime: it only rises, and also when a program sets the time
	lastWrite time.Time // the same, whatever time a program has set
	since     time.Time // of the first change that is not published
	mapped    bool      // pages of a mapping were written, see [File.Mapped]
	appended  uint64    // the last request that has appended, see [File.Append]

	saving bool   // see save.go
	pledge pledge // of the last state in the journal

	cached   cached
	given    given       // of the pages that other hosts write too
	dropped  bool        // some of them were not published, see unclear.go
	mappable atomic.Bool // see [File.MayBeMapped]; changed with mu held, at least for reading

	rewriting *rewriting // see rival.go; nil: no program writes all of the file

	copied storedCopy // by the last [File.CopyFrom]

	followers int // reads during which nothing is appended, see read_placed.go

	transfer *transfer // to the cache, under way; nil: none
	upload   *upload   // to the bucket; nil: none has begun since the last version
	fillings fillings
	space    space

	// See replace.go.
	whole bool  // nothing of what others wrote is in it
	sent  int64 // id that was to be published, if it is not known whether that was done; 0: none
}

func newFile(x *Files, info client.Info) *File {
	f := &File{files: x, number: info.FileNumber(), identity: identityOf(info), stage: finished, whole: info.Length == 0, foreign: info.Revision, time: info.Modified}
	f.changed = sync.NewCond(&f.mu)
	f.useVersion(info)
	return f
}

// useVersion has the unchanged bytes read from a version.
func (f *File) useVersion(info client.Info) {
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

func (f *File) size() int64 { return f.length(f.info.Length) }

// Number is by what the programs of this mount know the file.
func (f *File) Number() int64 { return f.number }

// Stat gives what the masters say of the file, or said last, with its bytes as they are here.
func (f *File) Stat(info client.Info) client.Info {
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
func (f *File) Published() client.Info {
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
func (f *File) Info() client.Info {
	f.mu.RLock()
	defer f.mu.RUnlock()
	info := f.info
	info.Length, info.Modified, info.Number = f.size(), f.time, f.number
	f.showStatus(&info)
	return info
}

// showStatus gives what the masters have said of any version the status time of the bytes here.
func (f *File) showStatus(info *client.Info) {
	if f.info.Changed.After(info.Changed) {
		info.Changed = f.info.Changed
	}
	if f.Dirty || f.stage == removed && !f.status.IsZero() {
		info.StampBytes(f.status)
	}
}
