package shell

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/ufs/frozen"
)

// FORMERLY Package freeze makes the image of a tree, and installs it in a cluster as a frozen state.

// frozenEntryOf returns the entry of a path in a tree. It belongs to root, and has no ACL.
func frozenEntryOf(tree string, i client.Info) frozen.Entry {
	e := frozen.Entry{
		Path: strings.TrimPrefix(strings.TrimPrefix(i.Path, tree), "/"), ID: i.ID, Length: i.Length, Kind: fs.FileMode(i.Rights().ModeWithoutACL()).Perm(),
		Modified: i.Modified, Target: i.Symlink,
	}
	switch {
	case i.Dir:
		e.Kind |= fs.ModeDir
	case i.Symlink != "":
		e.Kind |= fs.ModeSymlink
	}
	return e
}

// frozenImage is an EROFS image in a temporary file.
type frozenImage struct {
	List frozen.List
	Sum  string // equal for images that show the same
	file *os.File
}

// buildImage makes the image of some entries. The caller closes it.
func buildImage(entries []frozen.Entry) (*frozenImage, error) {
	file, err := os.CreateTemp("", "goosefs-freeze-*")
	if err != nil {
		return nil, err
	}
	image, sum := &frozenImage{file: file}, sha256.New()
	if err = os.Remove(file.Name()); err == nil { // it lasts as long as it is open
		image.List, err = frozen.WriteImage(file, entries)
	}
	if err == nil {
		_, err = io.Copy(sum, image.reader())
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	image.Sum = hex.EncodeToString(sum.Sum(nil)[:16])
	return image, nil
}

func (i *frozenImage) reader() io.Reader { return io.NewSectionReader(i.file, 0, math.MaxInt64) }

// Close removes the temporary file.
func (i *frozenImage) Close() error { return i.file.Close() }

// frozenCluster is the part of a [client.FS] that mounts a state.
type frozenCluster interface {
	Mounts(ctx context.Context) ([]client.MountPoint, error)
	Mount(ctx context.Context, path, uri string, o client.MountOptions) error
	Unmount(ctx context.Context, path string) error
	SetAttributes(ctx context.Context, path string, a client.Attributes) error
}

// Install mounts the state of a tree at a path, and has store write the list and the image there. If that fails nothing is left of it.
func (i *frozenImage) Install(ctx context.Context, c frozenCluster, tree, at string, store func(path string, from io.Reader) error) error {
	mounts, err := c.Mounts(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(mounts, func(m client.MountPoint) bool { return m.Path == frozen.Dir }) {
		if err := c.Mount(ctx, frozen.Dir, frozen.DirURI, client.MountOptions{Shared: true}); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		// Whoever reads a state reads all files of its tree, whatever their modes.
		if err := c.SetAttributes(ctx, frozen.Dir, client.Attributes{Mode: new(uint32(0o700))}); err != nil {
			return err
		}
	}
	list := at + "/" + frozen.ListFile
	if err := c.Mount(ctx, at, frozen.URI(tree), client.MountOptions{Shared: true, Options: frozen.Options(i.List, i.Sum, list)}); err != nil {
		return err
	}
	if err = store(list, bytes.NewReader(i.List.Encode())); err == nil {
		err = store(at+"/"+frozen.ImageFile, i.reader())
	}
	if err != nil {
		return errors.Join(err, c.Unmount(context.WithoutCancel(ctx), at))
	}
	return nil
}
