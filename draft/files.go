// Package draft holds the files that are written through a mount.
//
// A [File] is a version of a file that nobody else sees yet. Its bytes are in a folder of this host, and those that were not written are
// read from the version before. [File.Publish] sends it to workers and has the masters put it in the place of the version before, in one step:
// what others open is one or the other, whole. The workers get the start of a long file while the rest is written. A small
// file goes to the masters, with the call that publishes it.
//
// A file that is written anew has the same number all the time, whatever the ids of its versions are: its programs see one file.
package draft

import (
	"cmp"
	"os"
	"slices"
	"sync"
	"time"

	"goosefs/client"
)

// Options say how files are written.
type Options struct {
	Dir  string           // holds what is not published yet; the system's folder for temporary files by default
	Type client.WriteType // where bytes go if the namespace says nothing; [client.AsyncThrough] by default
}

// Files are the files that one mount writes, or has written.
type Files struct {
	fs      *client.FS
	opts    Options
	journal *journal // nil: files end with this process

	mu struct {
		sync.Mutex
		numbers  map[int64]*File // by the number that programs see
		versions map[int64]*File // by the id of the version that is published

		unannounced map[*File]string // and their names, see create.go
		announcing  bool             // a timer runs for them
		models      map[NewFile]client.Info
		spares      map[int64]*os.File // by the number of the file that had them, see data_file.go
		givable     map[ownership]bool // the masters have let this mount give files to them

		claiming
	}
}

// New makes a set of files, which is empty.
func New(fs *client.FS, o Options) *Files {
	if o.Dir == "" {
		o.Dir = os.TempDir()
	}
	if o.Type == 0 {
		o.Type = client.AsyncThrough
	}
	x := &Files{fs: fs, opts: o}
	x.mu.numbers, x.mu.versions = make(map[int64]*File), make(map[int64]*File)
	x.mu.unannounced, x.mu.models = make(map[*File]string), make(map[NewFile]client.Info)
	x.mu.spares = make(map[int64]*os.File)
	x.mu.givable = make(map[ownership]bool)
	x.mu.newTrees, x.mu.claims = make(map[string]time.Time), make(map[string]*claimed)
	return x
}

// Open opens the version of a file that info describes, by its id or by the number of the file that it is a version of.
func (x *Files) Open(info client.Info) *File {
	x.mu.Lock()
	defer x.mu.Unlock()
	f := cmp.Or(x.mu.versions[info.ID], x.mu.numbers[info.ID])
	if f == nil {
		f = newFile(x, info)
		x.addLocked(f)
		f.noteIfPossible()
	}
	x.countLocked(f, 1)
	return f
}

func (x *Files) addLocked(f *File) {
	x.mu.numbers[f.number], x.mu.versions[f.published] = f, f
	if f.Unannounced() {
		x.announceLaterLocked(f)
	}
}

// countLocked notes that a file is opened, or closed.
func (x *Files) countLocked(f *File, more int) {
	f.opens += more
	_ = x.journal.note(entry{File: f.number, Opens: &f.opens}) // or it is kept for too long
}

// Version is the file that a version belongs to, if this mount has written the file.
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
	defer x.mu.Unlock()
	if f := x.mu.numbers[number]; f != nil && f.opens == 0 {
		delete(x.mu.numbers, number)
		delete(x.mu.versions, f.published)
		f.closeBase()
		_ = x.journal.note(entry{File: number, Forgotten: true})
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

// republished notes that a file has another version now.
func (x *Files) republished(f *File, id int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.mu.versions, f.published)
	f.published = id
	x.mu.versions[id] = f
}

// close ends an opening, and says whether it was the last one.
func (x *Files) close(f *File) (last bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.countLocked(f, -1)
	return f.opens == 0
}
