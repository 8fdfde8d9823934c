package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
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
		spares   map[int64]*os.File // by the number of the file that had them, see segments.go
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
// patch.go.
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

// NewFile says how a file is made.
type NewFile struct {
	Directory    int64 // id of the directory; 0: not known
	Mode         uint32
	Owner, Group string // if they are not those of the client; the masters may ignore them
	// Replace says that it is made to be written anew, as with O_TRUNC and without O_EXCL.
	Replace bool
}

// Create makes an empty file at a path, which must not exist, and opens it.
func (x *Files) Create(ctx context.Context, path string, mode uint32) (*File, error) {
	return x.CreateAs(ctx, path, NewFile{Mode: mode})
}

// CreateAs is Create with more to say.
func (x *Files) CreateAs(ctx context.Context, at string, as NewFile) (*File, error) {
	return x.CreateNumbered(ctx, at, as, func(int64) {})
}

// CreateNumbered is CreateAs that calls numbered with the file's number before any other client can find the file.
func (x *Files) CreateNumbered(ctx context.Context, at string, as NewFile, numbered func(number int64)) (*File, error) {
	id, err := x.fs.Reserve(ctx)
	if err != nil {
		return nil, err
	}
	numbered(id.ID)
	p := x.creation(at, id, as)
	p.Directory = as.Directory
	info, queued, err := x.enqueue(ctx, p)
	if !queued {
		info, err = x.fs.Publish(ctx, x.creation(at, client.Info{ID: id.ID}, as))
	}
	if err != nil {
		return nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	f := x.mu.numbers[info.ID] // a program may have found it already
	if f == nil {
		f = newFile(x, info)
		f.stage, f.Anew, f.rewriting, f.made = unfinished, as.Replace, &rewriting{}, true
		x.addLocked(f)
		f.noteIfPossible()
	}
	x.countLocked(f, 1)
	return f, nil
}

func (x *Files) creation(at string, id client.Info, as NewFile) client.Publication {
	return client.Publication{
		Path: at, Written: id, Mode: as.Mode, Owner: as.Owner, Group: as.Group,
		Default: x.opts.Type, Unfinished: true, Withholding: client.WithheldOpen, Quiet: true,
	}
}

// publishAfter is how long bytes that were appended to an open file stay on this host.
const publishAfter = 2 * time.Second

// Run publishes the open files that are appended to, every few seconds, and saves the others, until ctx ends. failed is told why one could not be.
func (x *Files) Run(ctx context.Context, failed func(path string, err error)) {
	var running sync.WaitGroup
	defer running.Wait()
	tick := time.NewTicker(publishAfter / 2)
	defer tick.Stop()
	aging := time.NewTicker(wire.SharedFor)
	defer aging.Stop()
	for {
		select {
		case <-tick.C:
		case <-aging.C:
			x.agePages()
		case <-ctx.Done():
			return
		}
		for _, f := range x.openFiles() {
			running.Go(func() {
				if err := cmp.Or(f.saveIfDue(), f.publishIfDue(ctx), f.reopenIfDue(ctx)); err != nil && ctx.Err() == nil && !errors.Is(err, errReplaced) {
					failed(f.Published().Path, err)
				}
			})
		}
	}
}

func (x *Files) openFiles() []*File {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Collect(maps.Keys(x.mu.open))
}

// isLog says whether the file has only new bytes at its end, which may be published though no program has asked for it.
func (f *File) isLog() bool {
	streaming := f.inOneGo() && (f.space.piece != 0 || time.Since(f.time) < publishAfter)
	uploading := f.upload.GoesThrough() || f.upload.Active() && f.Tail == nil
	return f.Dirty && !f.Edited && !uploading && !f.replaces(f.info) && !streaming && f.stage != removed
}

// inOneGo says whether a large file is being written, which is best published as a whole. Appended records never are, however many come.
func (f *File) inOneGo() bool {
	return f.Tail == nil && (f.transfer != nil || f.space.piece != 0 || f.upload.Active())
}

// WrittenWhole says whether the file is being written anew, or in one go. Only its writer can say when such a file is worth publishing.
func (f *File) WrittenWhole() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.replaces(f.info) || f.inOneGo()
}

func (f *File) publishIfDue(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	due := func() bool { return f.isLog() && time.Since(f.since) >= publishAfter && f.turn == nil }
	if !due() || f.uploadsInstead(ctx) || !due() {
		return nil
	}
	err := f.publish(ctx, "", timed)
	if err != nil {
		f.since = time.Now()
	}
	return err
}

// uploadsInstead begins the upload of a new file that outgrows the cache. Further versions would fill that, and the source would have to
// take the unfinished file. It reports whether the file waits. It gives up the lock meanwhile.
func (f *File) uploadsInstead(ctx context.Context) bool {
	if !f.space.withheld && f.kept(f.info.Length) > 0 || !f.mayOutgrow() {
		return false
	}
	cache := f.measureCache(ctx)
	return f.outgrows(cache) && f.awaitUpload(cache) != nil
}

// PublishOpen publishes what was written to the files that are still open, for a mount that ends. A file that is being written anew keeps
// the version that it has: failed is told of that, and of errors.
func (x *Files) PublishOpen(ctx context.Context, failed func(path string, err error)) {
	var files sync.WaitGroup
	defer files.Wait()
	for _, f := range x.openFiles() {
		files.Go(func() { // so one that waits holds up no other
			f.mu.Lock()
			err := errHalfWritten
			if f.awaitTurn(); !f.Dirty || !f.replaces(f.info) || f.stage == removed {
				f.rewriting = nil // its program has not closed it
				err = f.publish(ctx, "", closing)
			} else {
				f.reportPublication("", closing, err)
			}
			if f.Saved && f.save() == nil && err != nil {
				err = fmt.Errorf("%w; the next writable mount publishes its draft", err)
			}
			path := f.info.Path
			if f.mu.Unlock(); err != nil {
				failed(path, err)
			}
		})
	}
}

var errHalfWritten = errors.New("it is being written anew, and keeps the bytes that it had")
