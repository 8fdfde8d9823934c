package mount

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/csi"
	"goosefs/roles/daemon"
)

// ownProgram is what this process runs. It is there, though its file may be gone.
const ownProgram = "/proc/self/exe"

// serverProgram chooses what the holder of a mount starts: the installed program, unless that very file has failed to serve.
type serverProgram struct {
	installed string      // the path where an upgrade puts the new one
	started   fs.FileInfo // the file that was there at the last start; nil: none
	unfit     fs.FileInfo // the file that failed; nil: none
}

// next is the path of the program to start now.
func (p *serverProgram) next() string {
	var err error
	if p.started, err = os.Stat(p.installed); err != nil || p.unfit != nil && sameProgram(p.started, p.unfit) {
		return ownProgram
	}
	return p.installed
}

// failed notes that the last process could not serve.
func (p *serverProgram) failed() { p.unfit = p.started }

// tryAgain gives the installed program another chance: what it lacked may be there by now.
func (p *serverProgram) tryAgain() { p.unfit = nil }

// sameProgram looks at more than the inode, whose number the next file may get.
func sameProgram(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.Mode() == b.Mode() && a.ModTime().Equal(b.ModTime())
}

// ConnectionStore keeps the connection of a mount, so that it outlives the process that holds it.
type ConnectionStore interface {
	Take(mountpoint string) *fuse.Connection // nil: there is none that can be served
	Put(*fuse.Connection) error
	Drop()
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

// Take gives the connection that a process of the same service left when it died, or nil. Files of other mounts are closed, which
// ends these.
func (s mountStore) Take(mountpoint string) *fuse.Connection {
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

func (s mountStore) Put(c *fuse.Connection) error {
	device, kept := s.names()
	return errors.Join(s.manager.Store(device, c.Device), s.manager.Store(kept, c.Kept))
}

func (s mountStore) Drop() {
	device, kept := s.names()
	s.manager.Drop(device)
	s.manager.Drop(kept)
}

// What the child has to know of a driver's mount.
const (
	heldDriver = "GOOSEFS_HELD_DRIVER" // the socket
	heldName   = "GOOSEFS_HELD_NAME"   // of the mount
)

// driversMount takes a mount of the driver that has its mounts in a folder. The driver keeps the mount while no process serves it.
func driversMount(folder, name, root string, raw []string) func(context.Context, *conf.Conf, *slog.Logger) (heldMount, error) {
	return func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (heldMount, error) {
		o, _, err := mountOptions(cfg, log, root, raw).WithDefaults()
		if err != nil {
			return heldMount{}, err
		}
		_, err = withClient(ctx, cfg, log, func(fs *client.FS) (any, error) {
			defer fs.Close()
			return nil, fuse.CheckRoot(ctx, fuse.FromClient(fs), o.Root)
		})
		if err != nil {
			return heldMount{}, err
		}
		socket := filepath.Join(folder, csi.Socket)
		holder, err := csi.Take(ctx, socket, &clusterpb.MountRequest{
			Name: name, Words: &clusterpb.MountWords{Path: o.Root, Options: raw},
			Source: o.FsName, Writable: o.Writable, NoExec: o.NoExec, AllowOther: o.AllowOther, MaxRead: int32(o.MaxRead), MaxReadAhead: int32(o.MaxReadAhead),
		}, log)
		if err != nil {
			return heldMount{}, err
		}
		return heldMount{Connection: holder.Connection, root: holder.Words.Path, raw: holder.Words.Options, stays: true, leave: holder.Leave,
			env: []string{heldDriver + "=" + socket, heldName + "=" + name}}, nil
	}
}
