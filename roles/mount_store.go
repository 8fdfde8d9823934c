package roles

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"

	"goosefs/fuse"
	"goosefs/roles/daemon"
)

// connectionStore keeps the connection of a mount, so that it outlives the process that holds it.
type connectionStore interface {
	take(mountpoint string) *fuse.Connection // nil: there is none that can be served
	put(*fuse.Connection) error
	drop()
}

// mountStore keeps a connection with the service manager.
type mountStore struct {
	manager daemon.Manager
	mount   string // says what is mounted where, and how
}

// names are those of the two files of a connection. A mount of something else has others.
func (s mountStore) names() (device, kept string) {
	h := fnv.New64a()
	h.Write([]byte(s.mount))
	return fmt.Sprintf("device-%x", h.Sum64()), fmt.Sprintf("kept-%x", h.Sum64())
}

// take gives the connection that a process of the same service left when it died, or nil. Files of other mounts are closed, which
// ends these.
func (s mountStore) take(mountpoint string) *fuse.Connection {
	files := daemon.StoredFiles(os.Getenv, os.Getpid())
	device, kept := s.names()
	c := &fuse.Connection{Point: mountpoint, Device: files[device], Kept: files[kept]}
	if c.Device != nil && c.Kept != nil && c.Alive() {
		if c.Resumable() {
			return c
		}
		c.Abort()
	}
	for name, file := range files {
		file.Close()
		s.manager.Drop(name)
	}
	return nil
}

func (s mountStore) put(c *fuse.Connection) error {
	device, kept := s.names()
	return errors.Join(s.manager.Store(device, c.Device), s.manager.Store(kept, c.Kept))
}

func (s mountStore) drop() {
	device, kept := s.names()
	s.manager.Drop(device)
	s.manager.Drop(kept)
}
