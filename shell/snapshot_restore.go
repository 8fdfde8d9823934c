package shell

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/client"

	"github.com/urfave/cli/v2"
)

func snapshotRestoreVerb() verb {
	return verb{
		name: "restore", args: "[--overwrite] [--to <path>] <name> <path>",
		summary: "bring back a file or a directory as a snapshot has it",
		about: "The path is the snapshot's directory, or one in it. Any other path gets a copy of the whole snapshot. " +
			"Files that the snapshot does not have stay, and files that differ are reported. Within one bucket, the store copies the bytes for a superuser.",
		examples: []string{
			"goosefs snapshot restore v3 /data/train/labels.csv", "goosefs snapshot restore --overwrite v3 /data/train",
			"goosefs snapshot restore --to /data/old-labels.csv v3 /data/train/labels.csv",
		},
		flags: func() []cli.Flag {
			return []cli.Flag{toggle("overwrite", "replace files that differ"), &cli.StringFlag{Name: "to", Usage: "write to this `path` instead"}}
		},
		min: 2, max: 2,
		run: withSnapshot(restoreSnapshot),
	}
}

// restoration copies a part of a snapshot to a path.
type restoration struct {
	c         clientCluster
	from, to  string
	overwrite bool
}

// errUnchanged says that a file needs no restoring.
var errUnchanged = errors.New("it is as the snapshot has it")

func restoreSnapshot(ctx context.Context, s *session, c clientCluster, one snapshot) error {
	named, err := cleanPath(s.arg(1))
	if err != nil {
		return err
	}
	r := restoration{c: c, from: one.At, overwrite: s.flags.Bool("overwrite")}
	if rel, inside := strings.CutPrefix(named+"/", strings.TrimSuffix(one.Tree, "/")+"/"); inside {
		r.from = path.Join(one.At, rel)
	} else if s.flags.IsSet("to") {
		return usagef("%s is not in %s, which %s is of", named, one.Tree, one.Name)
	}
	if r.to, err = cleanPath(cmp.Or(s.flags.String("to"), named)); err != nil {
		return err
	}
	top, err := c.Stat(ctx, r.from, client.StatOptions{})
	if err != nil {
		return err
	}
	made, err := r.makeDirectories(ctx, top)
	if err == nil { // the store copies only where nothing is pending
		_, err = s.drain(ctx, c, r.to, s.env.failingFor)
	}
	if err != nil {
		return err
	}
	var restored, unchanged int
	err = inParallel(ctx, tree(ctx, c, r.from, client.StatOptions{}), r.file, func(i client.Info, err error) error {
		switch {
		case i.Dir:
		case err == nil:
			restored++
		case err == errUnchanged:
			unchanged++
		case stops(err):
			return err
		default:
			s.report(err)
		}
		return nil
	})
	for _, dir := range slices.Backward(made) {
		if err == nil {
			err = r.giveRights(ctx, dir, r.target(dir))
		}
	}
	if err == nil {
		_, err = s.drain(ctx, c, r.to, s.env.failingFor)
	}
	if err != nil {
		return err
	}
	s.printf("Restored %d file(s) of %s to %s; %d were unchanged\n", restored, one.Name, s.name(r.to), unchanged)
	return s.result()
}

func (r restoration) target(i client.Info) string { return path.Join(r.to, i.Path[len(r.from):]) }

// compareTarget compares all at and below the target with its source, so that no file is taken for unchanged that is not.
func (r restoration) compareTarget(ctx context.Context) error {
	now := client.StatOptions{Sync: true}
	there, err := r.c.Stat(ctx, r.to, now)
	if err != nil || !there.Dir {
		return err
	}
	return visit(ctx, r.c, r.to, now, func(client.Info) {})
}

// makeDirectories makes those that are missing, writable for now, and returns them.
func (r restoration) makeDirectories(ctx context.Context, top client.Info) (made []client.Info, err error) {
	if err := r.c.Mkdir(ctx, path.Dir(r.to), client.MkdirOptions{Recursive: true, AllowExists: true}); err != nil {
		return nil, err
	}
	if err := r.compareTarget(ctx); err != nil && !isNotExist(err) {
		return nil, err
	}
	if !top.Dir {
		return nil, nil
	}
	dirs := []client.Info{top}
	for i, err := range tree(ctx, r.c, r.from, client.StatOptions{}) {
		if err != nil {
			return nil, err
		}
		if i.Dir {
			dirs = append(dirs, i)
		}
	}
	for _, dir := range dirs {
		there, err := r.c.Stat(ctx, r.target(dir), client.StatOptions{})
		switch {
		case isNotExist(err):
			made, err = append(made, dir), r.c.Mkdir(ctx, r.target(dir), client.MkdirOptions{Mode: dir.Mode | 0o700})
		case err == nil && !there.Dir:
			err = faultf("restore", there.Path, syscall.ENOTDIR, "%s is a directory in the snapshot, and none now: remove or rename it", there.Path)
		}
		if err != nil {
			return nil, err
		}
	}
	return made, nil
}

// file restores a file or a link.
func (r restoration) file(ctx context.Context, i client.Info) error {
	if i.Dir {
		return nil
	}
	to := r.target(i)
	old, err := r.c.Stat(ctx, to, client.StatOptions{})
	exists := err == nil
	switch {
	case !exists && !isNotExist(err):
		return err
	case !exists:
	case contentOf(old) == contentOf(i):
		return errUnchanged
	case old.Dir:
		return faultf("restore", to, syscall.EISDIR, "%s is a directory now: remove or rename it", to)
	case !r.overwrite:
		return faultf("restore", to, syscall.EEXIST, "%s is another version, and stays: --overwrite replaces it", to)
	}
	if i.Symlink != "" {
		return viaHiddenName(ctx, r.c, to, exists, func(hidden string) error { return r.c.Symlink(ctx, i.Symlink, hidden, client.SymlinkOptions{}) })
	}
	if err = r.c.RestoreFile(ctx, i.Path, to, old.ID); isUnknownCall(err) || errors.Is(err, fs.ErrPermission) {
		from := r.c.OpenChecked(i)
		defer from.Close()
		err = writeWhole(ctx, r.c, to, client.CreateOptions{Default: client.AsyncThrough, Mode: i.Mode&0o700 | 0o600}, exists, func(w newFile) error {
			return copyRange(ctx, w, from, 0, i.Length, 1<<20)
		})
	}
	if errors.Is(err, fs.ErrExist) { // perhaps by a try whose answer was lost
		if now, failed := r.c.Stat(ctx, to, client.StatOptions{Sync: true}); failed == nil && contentOf(now) == contentOf(i) {
			err = nil
		}
	}
	if err != nil {
		return faultf("restore", to, errnoOf(err), "%s was not restored: %v", to, err)
	}
	return r.giveRights(ctx, i, to)
}

// giveRights gives a copy the mode and the access control list of an entry, and its owner and group if the user may.
func (r restoration) giveRights(ctx context.Context, like client.Info, to string) error {
	is, err := r.c.Stat(ctx, to, client.StatOptions{})
	if err == nil && (is.Owner != like.Owner || is.Group != like.Group) {
		if err = r.c.SetAttributes(ctx, to, client.Attributes{Owner: &like.Owner, Group: &like.Group}); errors.Is(err, fs.ErrPermission) {
			err = nil
		}
	}
	if err == nil && len(like.ACL) > 0 {
		err = r.c.SetACL(ctx, to, client.ACLReplace, like.ACL, false)
	}
	if err == nil && is.Mode != like.Mode {
		err = r.c.SetAttributes(ctx, to, client.Attributes{Mode: &like.Mode})
	}
	return err
}

// writeWhole writes a file that appears at its path only when it is complete.
func writeWhole(ctx context.Context, c clientCluster, p string, o client.CreateOptions, replace bool, fill func(newFile) error) error {
	return viaHiddenName(ctx, c, p, replace, func(hidden string) error {
		w, err := c.Create(ctx, hidden, o)
		if err != nil {
			return err
		}
		if err := fill(w); err != nil {
			return errors.Join(err, w.Cancel())
		}
		return w.Close()
	})
}

// viaHiddenName has an entry made beside a path, and renames it to that path.
func viaHiddenName(ctx context.Context, c clientCluster, p string, replace bool, create func(hidden string) error) error {
	hidden := path.Join(path.Dir(p), ".goosefs-new-"+rand.Text())
	err := create(hidden)
	if err == nil {
		_, err = c.RenameFile(ctx, hidden, p, replace)
	}
	if err != nil {
		_ = c.Remove(context.WithoutCancel(ctx), hidden, client.RemoveOptions{}) // it may never have been made
	}
	return err
}
