package draft

import (
	"cmp"
	"os"
	"slices"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

// Options say how files are written.
type Options struct {
	Dir  string           // holds what is not published yet; see [Folder] for the default
	Type client.WriteType // where bytes go if the namespace says nothing; [client.AsyncThrough] by default

	Origin func() Origin // nil: not known

	Queue Queue // nil: each new file and each publication is a call

	// LockLease returns the lease under which a file is locked on this host, or 0. It may be nil.
	LockLease func(number int64) uint64
}

// Files are the files that one mount writes, or has written.
type Files struct {
	fs        *client.FS
	opts      Options
	published func(*File) // see [Files.OnPublished]; nil: nobody is told
	session   Session     // see [Files.UseSession]; nil: none
	journal   *journal    // nil: files end with this process
	shared    sharedPages

	mu struct {
		sync.Mutex
		numbers  map[int64]*File // by the number that programs see
		versions map[int64]*File // by both parts of their identity
		open     map[*File]bool
		spares   map[int64]*os.File // by the number of the file that had them, see data_file.go
	}
}

// New makes a set of files, which is empty.
func New(fs *client.FS, o Options) *Files {
	o.Dir = Folder(o.Dir)
	if o.Type == 0 {
		o.Type = client.AsyncThrough
	}
	x := &Files{fs: fs, opts: o}
	x.mu.numbers, x.mu.versions = make(map[int64]*File), make(map[int64]*File)
	x.mu.open = make(map[*File]bool)
	x.mu.spares = make(map[int64]*os.File)
	return x
}

// OnPublished has tell called for each file that gets another version from here, without the file's lock. It is called before any file is opened.
func (x *Files) OnPublished(tell func(*File)) { x.published = tell }

// Session is what files need of a [client.Session].
type Session interface {
	LeasedSince(time.Time) bool
	Dropped() *wire.DroppedLedger
}

// UseSession names the session by which the leader demands what is held back here. It is called before any file is opened.
func (x *Files) UseSession(s Session) { x.session = s }

// Open opens the file that info describes.
func (x *Files) Open(info client.Info) *File {
	f := x.open(info)
	f.Cooperate() // this program did not empty the file, or has yet to
	return f
}

func (x *Files) open(info client.Info) *File {
	x.mu.Lock()
	defer x.mu.Unlock()
	f := cmp.Or(x.mu.versions[info.FileNumber()], x.mu.numbers[info.FileNumber()])
	if f == nil {
		f = newFile(x, info)
		x.addLocked(f)
		f.noteIfPossible()
	}
	x.countLocked(f, 1)
	return f
}

func (x *Files) addLocked(f *File) {
	x.mu.numbers[f.number] = f
	x.knowLocked(f)
}

// countLocked notes that a file is opened, or closed.
func (x *Files) countLocked(f *File, more int) {
	if f.opens += more; f.opens > 0 {
		x.mu.open[f] = true
	} else {
		delete(x.mu.open, f)
	}
	_ = x.journal.note(entry{File: f.number, Opens: &f.opens}) // or it is kept for too long
}

// Version is the file that the masters know by a number, or by the id of its version, if this mount has written the file.
func (x *Files) Version(id int64) *File {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.mu.versions[id]
}

// Number is the file with a number, if this mount has written it.
func (x *Files) Number(number int64) *File {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.mu.numbers[number]
}

// Forget forgets a file that no program knows any more.
func (x *Files) Forget(number int64) {
	x.mu.Lock()
	f := x.mu.numbers[number]
	unused := f != nil && f.opens == 0
	if unused {
		delete(x.mu.numbers, number)
		x.unknowLocked(f)
		_ = x.journal.note(entry{File: number, Forgotten: true})
	}
	if x.mu.Unlock(); unused {
		f.forgotten()
	}
}

// Excess are the numbers of the oldest closed files, if more than so many files are known: without them a quarter of that is free.
func (x *Files) Excess(most int) (numbers []int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.mu.numbers) <= most {
		return nil
	}
	for number, f := range x.mu.numbers {
		if f.opens == 0 {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers[:min(len(numbers), len(x.mu.numbers)-most*3/4)]
}

// identity is what the masters know a file by. The number differs from the one that programs see if the file has replaced another, see
// replace.go.
type identity struct{ number, version int64 }

func identityOf(info client.Info) identity { return identity{info.FileNumber(), info.ID} }

func (x *Files) knowLocked(f *File) {
	x.mu.versions[f.identity.number], x.mu.versions[f.identity.version] = f, f
}

func (x *Files) unknowLocked(f *File) {
	for _, id := range []int64{f.identity.number, f.identity.version} {
		if x.mu.versions[id] == f {
			delete(x.mu.versions, id)
		}
	}
}

// identified notes what the masters know a file by. If two drafts stand for it, it is the one that has the version.
func (x *Files) identified(f *File, now identity) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if f.identity != now && x.mu.numbers[f.number] == f && cmp.Or(x.mu.versions[now.version], f) == f {
		x.unknowLocked(f)
		f.identity = now
		x.knowLocked(f)
	}
}

// close ends an opening, and says whether it was the last one.
func (x *Files) close(f *File) (last bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.countLocked(f, -1)
	return f.opens == 0
}
