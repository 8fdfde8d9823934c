package shell

import (
	"cmp"
	"context"
	"errors"
	"path"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/secrets"
	"goosefs/ufs/frozen"
)

// snapshotPath is the path that a snapshot command is about. Without a cluster, the command uses the private one of the mount that the
// path is in, or a temporary one for a URI. The snapshot then is its stored list, and that cluster has it only while the command runs.
type snapshotPath struct {
	path   string
	source string // the root of such a private cluster; empty in a real one
}

func (p snapshotPath) shown(inner string) string {
	if p.source == "" {
		return inner
	}
	return strings.TrimSuffix(strings.TrimSuffix(p.source, "/")+inner, "/")
}

// atSnapshotPath runs do in the cluster of the argument with an index. The command's other argument is a snapshot's name.
func (s *session) atSnapshotPath(ctx context.Context, command string, index int, do func(cluster, snapshotPath) error) (err error) {
	at, err := frozen.SnapshotPath(s.arg(1 - index))
	if err != nil {
		return usagef("%v", err)
	}
	if err := s.redirect(ctx, command); err != nil {
		return err
	}
	p := snapshotPath{source: s.mount.Source}
	p.path, err = cleanPath(s.arg(index))
	byURI := err != nil && strings.Contains(s.arg(index), "://") && command != "import" && s.env.mounts.Serve != nil
	switch {
	case (byURI || p.source != "") && (s.flags.Bool("pin") || s.flags.Bool("image")):
		return usagef("--pin and --image need a cluster")
	case byURI && s.flags.IsSet("to"):
		return usagef("--to needs a cluster or a mount")
	case byURI:
		folder, stop, failed := s.env.mounts.Serve(ctx, s.arg(index))
		if failed != nil {
			return failed
		}
		defer func() { err = cmp.Or(err, stop()) }()
		s.env, s.loaded, p = s.env.inFolder(folder), nil, snapshotPath{"/", secrets.MaskURI(s.arg(index))}
	case err != nil:
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if s.mount.Point == "" {
		return do(c, p)
	}
	return s.inMount(ctx, c, command, at, func() error { return do(c, p) })
}

// inMount runs a command in the cluster of a mount, and leaves that as it was. at is where the command's snapshot appears.
func (s *session) inMount(ctx context.Context, c cluster, command, at string, do func() error) (err error) {
	tidying := context.WithoutCancel(ctx)
	if s.mount.ReadOnly {
		shown, failed := snapshotsOf(ctx, c)
		switch {
		case failed != nil:
			return failed
		case len(shown) > 0:
			return faultf(command, s.mount.Point, syscall.EINVAL, "%s shows a snapshot: name the source, or a mount of it", s.mount.Point)
		case command == "restore":
			return faultf(command, s.mount.Point, syscall.EROFS, "%s is read-only: name the source, or mount it with -o rw", s.mount.Point)
		}
		// The list has to be written. The kernel goes on refusing the writes of programs.
		if err := c.UpdateMount(ctx, "/", client.MountOptions{}); err != nil {
			return err
		}
		defer func() { err = cmp.Or(err, c.UpdateMount(tidying, "/", client.MountOptions{ReadOnly: true})) }()
	}
	if err := dropSnapshot(ctx, c, at); err != nil { // of a command that was killed
		return err
	}
	return cmp.Or(do(), dropSnapshot(tidying, c, at))
}

// dropSnapshot removes a snapshot if it is there, and their directory if it was the last.
func dropSnapshot(ctx context.Context, c cluster, at string) error {
	for _, p := range []string{at, frozen.SnapshotDir} {
		_, found, err := stateAt(ctx, c, p)
		if found {
			err = c.Unmount(ctx, p)
		}
		if err != nil && !errors.Is(err, syscall.EBUSY) {
			return err
		}
	}
	return nil
}

// importNearest imports the list of a name from the nearest directory, at or above a path, that has one.
func importNearest(ctx context.Context, c clientCluster, p, name string) error {
	for ; ; p = path.Dir(p) {
		_, err := c.CreateSnapshot(ctx, p, name, client.SnapshotOptions{Stored: true})
		if p == "/" || !isNotExist(err) && !errors.Is(err, syscall.ENOTDIR) {
			return err
		}
	}
}
