package draft

import (
	"cmp"
	"context"
	"slices"
	"time"

	"goosefs/internal/client"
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
