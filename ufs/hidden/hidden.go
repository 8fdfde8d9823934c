// Package hidden knows the files and folders of a host that no source may show or change: the state of its servers.
//
// A place is known by its device and inode, so no link, bind mount or path through /proc leads around it. It is also known by its name in
// the folder above, which covers one that is created or replaced later.
package hidden

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Place is a file or a folder that is hidden. It need not exist.
type Place struct {
	Path string `json:"path"` // absolute
	// Shared says that the folder may also hold a user's data. It is hidden from the sources above it, but a source may lie in it.
	Shared bool `json:"shared,omitempty"`
}

// Backups are hidden by their names, because an administrator can write them to any folder.
const (
	BackupPrefix = "goosefs-backup-"
	BackupSuffix = ".gz"
)

func isBackup(name string) bool {
	return strings.HasPrefix(name, BackupPrefix) && strings.HasSuffix(name, BackupSuffix) || strings.HasPrefix(name, "."+BackupPrefix)
}

const (
	viewLife = time.Second            // after which the places are looked up again
	viewWait = 100 * time.Millisecond // for that lookup: a disk of the state may hang while sources are well
)

// Set is the places of a process. A nil Set hides nothing.
type Set struct {
	places func() []Place

	mu struct {
		sync.Mutex
		view    *View
		taken   time.Time
		loading chan struct{} // closed when a lookup ends; nil: none runs
	}
}

// NewSet makes a set. It calls places again and again while it is in use, never twice at once.
func NewSet(places func() []Place) *Set { return &Set{places: places} }

// View returns the places as they were a moment ago.
func (s *Set) View() *View { return s.view(viewLife) }

// Now returns the places as they are.
func (s *Set) Now() *View { return s.view(0) }

func (s *Set) view(life time.Duration) *View {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	last, loading := s.mu.view, s.mu.loading
	if last != nil && (loading != nil || time.Since(s.mu.taken) < life) {
		s.mu.Unlock()
		return last
	}
	if loading == nil {
		loading = make(chan struct{})
		s.mu.loading = loading
		go s.load(loading)
	}
	s.mu.Unlock()
	var late <-chan time.Time
	if last != nil {
		late = time.After(viewWait)
	}
	select {
	case <-loading:
	case <-late:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.view
}

func (s *Set) load(done chan struct{}) {
	v := lookUp(s.places())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.view, s.mu.taken, s.mu.loading = v, time.Now(), nil
	close(done)
}

// identity names a file on this host.
type identity struct{ device, inode uint64 }

func identityOf(info fs.FileInfo) identity {
	s := info.Sys().(*syscall.Stat_t)
	return identity{uint64(s.Dev), s.Ino}
}

// entry is a name in a folder.
type entry struct {
	folder identity
	name   string
}

// View is where the places were at one moment. Inode numbers are used again, so it confirms each match. A nil View hides nothing.
type View struct {
	places  map[identity][]Place
	entries map[entry]string    // the path of the folder
	ways    map[identity]string // the folders and links that lead to a place, and their paths
}

func lookUp(places []Place) *View {
	v := &View{places: map[identity][]Place{}, entries: map[entry]string{}, ways: map[identity]string{}}
	passed := map[string]bool{}
	for _, p := range places {
		if above, err := os.Stat(filepath.Dir(p.Path)); err == nil {
			v.entries[entry{identityOf(above), filepath.Base(p.Path)}] = filepath.Dir(p.Path)
		}
		if info, err := os.Stat(p.Path); err == nil {
			v.places[identityOf(info)] = append(v.places[identityOf(info)], p)
			v.addWay(p.Path, passed)
		}
	}
	return v
}

// addWay notes all that the kernel passes when it resolves a path.
func (v *View) addWay(path string, passed map[string]bool) {
	for ; !passed[path]; path = filepath.Dir(path) {
		passed[path] = true
		info, err := os.Lstat(path)
		if err != nil {
			continue
		}
		v.ways[identityOf(info)] = path
		if info.Mode()&fs.ModeSymlink == 0 {
			continue
		}
		target, _ := os.Readlink(path)
		if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil && !filepath.IsAbs(target) {
			target = filepath.Join(dir, target)
		}
		if filepath.IsAbs(target) {
			v.addWay(filepath.Clean(target), passed)
		}
	}
}

// still reports whether a path may still be that of a file.
func still(stat func(string) (fs.FileInfo, error), path string, id identity) bool {
	info, err := stat(path)
	return err == nil && identityOf(info) == id || err != nil && !errors.Is(err, fs.ErrNotExist)
}

// placesAt returns the places that a file is.
func (v *View) placesAt(info fs.FileInfo) []Place {
	id := identityOf(info)
	return slices.DeleteFunc(slices.Clone(v.places[id]), func(p Place) bool { return !still(os.Stat, p.Path, id) })
}

// Hides reports whether an entry of a folder is hidden. found describes it, a link as such; nil if it does not exist.
func (v *View) Hides(folder fs.FileInfo, name string, found fs.FileInfo) bool {
	if v == nil {
		return false
	}
	if path, named := v.entries[entry{identityOf(folder), name}]; named && still(os.Stat, path, identityOf(folder)) {
		return true
	}
	return isBackup(name) || found != nil && len(v.placesAt(found)) > 0
}

// LeadsToPlace reports whether the path of a place goes through a folder or a link. If that moved, the place would lose its path.
func (v *View) LeadsToPlace(found fs.FileInfo) bool {
	if v == nil || found == nil {
		return false
	}
	path, is := v.ways[identityOf(found)]
	return is && still(os.Lstat, path, identityOf(found))
}

// Around returns the place that keeps an open folder from being a source: one that is not shared, and is the folder or above it.
func (v *View) Around(folder *os.File) (place string, found bool, err error) {
	if v == nil {
		return "", false, nil
	}
	var below fs.FileInfo
	for at := folder; ; {
		info, err := at.Stat()
		if err != nil || below != nil && os.SameFile(info, below) { // the top is its own parent
			return "", false, err
		}
		for _, p := range v.placesAt(info) {
			if !p.Shared {
				return p.Path, true, nil
			}
		}
		fd, err := unix.Openat(int(at.Fd()), "..", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err == unix.EACCES { // a server can search its own folders
			return "", false, nil
		} else if err != nil {
			return "", false, err
		}
		at, below = os.NewFile(uintptr(fd), ".."), info
		defer at.Close()
	}
}

// Is returns the place, shared or not, that a path leads to.
func (v *View) Is(path string) (place string, found bool) {
	if info, err := os.Stat(path); v != nil && err == nil {
		for _, p := range v.placesAt(info) {
			return p.Path, true
		}
	}
	return "", false
}

// Refusal says why a folder in a place cannot be a source.
func Refusal(place string) string {
	return place + " holds the state of goosefs's servers, which no source may show: choose another folder"
}
