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
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/host"
	"goosefs/internal/wire/history"
	"goosefs/roles/cmdline"
	"goosefs/ufs/frozen"

	"github.com/urfave/cli/v2"
)

func freezeVerb() verb {
	return verb{
		name: "freeze", args: "[--json] [<path> [name]] | --drop <name>",
		summary: "offer the present state of a directory tree as an image that mounts like a disk",
		about: "Many small files are read much faster from such an image: goosefs fuse --frozen <name> <directory> mounts it. " +
			"It refers to the files where they are, and needs no copy of them. What changes in the tree afterwards is not in the state: freeze the tree again, " +
			"under another name. A file that was changed or removed cannot be read from the old state any more, unless it is cached.\n\n" +
			"The name is that of the directory unless given. Without arguments it lists the frozen states.",
		examples: []string{"goosefs fs freeze /hbase/train", "goosefs fs freeze /hbase/train train-2", "goosefs fs freeze", "goosefs fs freeze --drop train"},
		flags: func() []cli.Flag {
			return []cli.Flag{jsonFlag(), &cli.StringFlag{Name: "drop", Usage: "remove the state `NAME`; the tree is not touched"}}
		},
		max: 2,
		run: runFreeze,
	}
}

func runFreeze(ctx context.Context, s *session) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	drop := s.flags.String("drop")
	switch {
	case drop != "" && s.flags.NArg() > 0:
		return usagef("--drop takes a name and no path")
	case drop != "":
		return dropState(ctx, s, c, drop)
	case s.flags.NArg() == 0:
		return listStates(ctx, s, c)
	}
	tree, err := cleanPath(s.arg(0))
	if err != nil {
		return err
	}
	name := s.arg(1)
	if name == "" {
		if name = path.Base(tree); tree == "/" {
			name = "root"
		}
	}
	at, err := statePath(name)
	if err != nil {
		return err
	}
	return freezeTree(ctx, s, c, tree, at, "--frozen "+s.name(name))
}

// statePath is where the state of a name is.
func statePath(name string) (string, error) {
	if name == "." || name == ".." || strings.ContainsAny(name, "/\x00\n") {
		return "", usagef("%q cannot be the name of a frozen state: it is one word without slashes", name)
	}
	return frozen.Dir + "/" + name, nil
}

// freezeTree makes a state of a tree at a path. flag is what mounts it.
func freezeTree(ctx context.Context, s *session, c cluster, tree, at, flag string) error {
	o, err := s.fresh(false)
	if err != nil {
		return err
	}
	top, err := c.Stat(ctx, tree, o)
	if err != nil {
		return err
	}
	ctx = history.Pin(ctx, top.ClusterID) // a state names its files by their ids
	entries, skipped, err := treeEntries(ctx, c, tree, top, o)
	if err != nil {
		return err
	}
	image, err := buildImage(entries)
	if err != nil {
		return err
	}
	defer image.Close()
	for _, file := range skipped {
		s.report(faultf("freeze", file, syscall.EBUSY, "%s is still being written: the frozen state does not have it", file))
	}
	old, found, err := stateAt(ctx, c, at)
	switch {
	case err != nil:
		return err
	case found && frozen.Tree(old.UFS) == tree && frozen.ImageOf(old.Options) == image.Sum:
		return s.sayf("%s has not changed since it was frozen as %s\n", s.name(tree), s.name(path.Base(at)))
	case found:
		return faultf("freeze", at, syscall.EEXIST, "%s is another state already, of %s. Choose another name, or first run: goosefs fs freeze --drop %s",
			path.Base(at), frozen.Tree(old.UFS), path.Base(at))
	}
	if err := image.Install(ctx, c, tree, at, func(p string, from io.Reader) error { return store(ctx, c, p, from) }); err != nil {
		return err
	}
	return s.sayf("Froze %s as %s: %d files and directories, %s. Mount it: goosefs fuse %s <directory>\n",
		s.name(tree), s.name(path.Base(at)), len(entries), cmdline.HumanSize(image.List.Length()), flag)
}

// FreezeForHost makes the frozen state of a tree at a path, for a mount without a cluster. All files in it belong to root, and
// other users may enter it only if it is public.
func FreezeForHost(ctx context.Context, f *client.FS, tree, at string, public bool) error {
	c := clientCluster{f}
	top, err := c.Stat(ctx, tree, client.StatOptions{})
	if err != nil {
		return err
	}
	entries := []frozen.Entry{frozenEntryOf(tree, top)}
	if !public {
		entries[0].Kind &^= 0o077
	}
	if err := visit(ctx, c, tree, client.StatOptions{}, func(i client.Info) { entries = append(entries, frozenEntryOf(tree, i)) }); err != nil {
		return err
	}
	image, err := buildImage(entries)
	if err != nil {
		return err
	}
	defer image.Close()
	return image.Install(ctx, c, tree, at, func(p string, from io.Reader) error { return store(ctx, c, p, from) })
}

// treeEntries are a tree and all that is in it, but for files that are still being written.
func treeEntries(ctx context.Context, c cluster, tree string, top client.Info, o client.StatOptions) (entries []frozen.Entry, skipped []string, err error) {
	if !top.Dir {
		return nil, nil, faultf("freeze", tree, syscall.ENOTDIR, "%s is not a directory: a single file needs no freezing", tree)
	}
	owners := accountNumbers{of: host.UserID, known: make(map[string]uint32)}
	groups := accountNumbers{of: host.GroupID, known: make(map[string]uint32)}
	add := func(i client.Info) {
		switch {
		case i.Path == frozen.Dir || strings.HasPrefix(i.Path, frozen.Dir+"/"), tree == "/" && strings.HasPrefix(i.Path+"/", frozen.SnapshotDir+"/"):
			return
		case !i.Dir && i.Symlink == "" && !i.Completed:
			skipped = append(skipped, i.Path)
			return
		}
		e := frozenEntryOf(tree, i)
		e.UID, e.GID = owners.number(i.Owner), groups.number(i.Group)
		entries = append(entries, e)
	}
	add(top)
	return entries, skipped, visit(ctx, c, tree, o, add)
}

// accountNumbers are those of users or groups on this host.
type accountNumbers struct {
	of    func(name string) (string, error)
	known map[string]uint32
}

func (n accountNumbers) number(name string) uint32 {
	id, known := n.known[name]
	if !known {
		id = host.AccountNumber(name, n.of)
		n.known[name] = id
	}
	return id
}

// copiesOfState is on how many hosts the cache keeps what describes a state, for nothing else has it.
const copiesOfState = 2

// store writes a file that only the cache has, and only its owner may read.
func store(ctx context.Context, c cluster, p string, from io.Reader) error {
	to, err := c.Create(ctx, p, client.CreateOptions{Type: client.MustCache, Copies: copiesOfState, Mode: 0o600})
	if err != nil {
		return err
	}
	if err := pour(to, from, 1<<20); err != nil {
		return errors.Join(err, to.Cancel())
	}
	return to.Close()
}

// stateAt is the mount of the state at a path.
func stateAt(ctx context.Context, c cluster, at string) (state client.MountPoint, found bool, err error) {
	mounts, err := c.Mounts(ctx)
	for _, m := range mounts {
		if m.Path == at {
			return m, true, nil
		}
	}
	return client.MountPoint{}, false, err
}

func dropState(ctx context.Context, s *session, c cluster, name string) error {
	at, err := statePath(name)
	if err != nil {
		return err
	}
	_, found, err := stateAt(ctx, c, at)
	switch {
	case err != nil:
		return err
	case !found:
		return faultf("drop", at, syscall.ENOENT, "There is no frozen state %s. goosefs fs freeze lists them", name)
	}
	if err := c.Unmount(ctx, at); err != nil {
		return err
	}
	return s.sayf("Dropped the frozen state %s\n", s.name(name))
}

// stateJSON is a frozen state as --json prints it.
type stateJSON struct {
	Name   string    `json:"name"`
	Path   string    `json:"path"` // of the tree
	Bytes  int64     `json:"bytes"`
	Frozen time.Time `json:"frozen"`
	Image  string    `json:"image"` // its checksum: two states that show the same have the same
}

func listStates(ctx context.Context, s *session, c cluster) error {
	clock, err := s.clock()
	if err != nil {
		return err
	}
	mounts, err := c.Mounts(ctx)
	if err != nil {
		return err
	}
	table := [][]string{{"name", "size", "frozen", "path"}}
	for _, m := range mounts {
		if !frozen.Is(m.UFS) || m.Path == frozen.Dir {
			continue
		}
		dir, err := c.Stat(ctx, m.Path, client.StatOptions{})
		if err != nil {
			return err
		}
		state := stateJSON{path.Base(m.Path), frozen.Tree(m.UFS), frozen.LengthOf(m.Options), dir.Created.UTC(), frozen.ImageOf(m.Options)}
		if s.wantsJSON() {
			if err := s.json(state); err != nil {
				return err
			}
			continue
		}
		table = append(table, []string{s.name(state.Name), cmdline.HumanSize(state.Bytes), clock(dir.Created), s.name(state.Path)})
	}
	switch {
	case s.wantsJSON():
		return nil
	case len(table) == 1:
		return s.printf("Nothing is frozen. Freeze a tree: goosefs fs freeze <path>\n")
	}
	return s.printColumns(table, []int{12, 10, 22, 0})
}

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

// frozenImage is the EROFS image of a tree, in a temporary file, until it is installed in a cluster as a frozen state.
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
