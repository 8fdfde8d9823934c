package draft

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"goosefs/client"
)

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
func (f *File) fills(reserved client.Info, size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	one := filling{reserved.ID, reserved.BlockSize, size, reserved.ClusterID}
	f.fillings = append(f.fillings, one)
	_ = f.files.journal.note(entry{File: f.number, Fills: &one}) // or it is freed only if this process lives
}

// unfill has the workers drop the bytes of such an id, of which there are so many; 0 if those that were noted. The caller does not hold
// the file's lock.
func (f *File) unfill(id, size int64) {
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
// drafts, and stays as it is. Nothing happens if a process uses that, or if it is another user's.
func (x *Files) FreeAbandoned(dir string) {
	files, _ := readAbandoned(dir)
	free := func(all fillings) {
		for _, f := range all {
			if f.Cluster != "" { // another cluster refuses it
				_ = x.free(f)
			}
		}
	}
	for _, s := range files {
		unused, inDoubt := s.left()
		if len(unused)+len(inDoubt) == 0 {
			continue
		}
		go func() {
			free(unused)
			if len(inDoubt) == 0 {
				return
			}
			time.Sleep(successorWithin)
			if _, inUse := readAbandoned(dir); !inUse {
				free(inDoubt)
			}
		}()
	}
}

// readAbandoned returns what the journal in a folder of this user says, unless that is in use.
func readAbandoned(dir string) (files map[int64]*state, inUse bool) {
	lock, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, !os.IsNotExist(err)
	}
	defer lock.Close()
	var st syscall.Stat_t
	if syscall.Fstat(int(lock.Fd()), &st) != nil || int(st.Uid) != os.Geteuid() || syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		return nil, true
	}
	text, _ := os.ReadFile(filepath.Join(dir, journalName)) // it has left nothing without one
	files = map[int64]*state{}
	for _, lines := range linesByFile(wholeLines(text)) {
		_ = replay(lines, files) // the other files may be readable
	}
	return files, false
}
