package mount

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"goosefs/fuse"
	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// Unmount unmounts any mount of goosefs. Unless flags has MNT_DETACH, it then waits until the process of `goosefs mount` has ended,
// and fails if changes stay pending or writes were dropped. It also waits for a mount that others have unmounted. flags are those of umount2(2).
// flush waits for the pending changes of the process with a folder; it is called if that one goes on serving the mount elsewhere.
func Unmount(ctx context.Context, point string, flags int, flush func(dir string) error, say func(format string, args ...any)) error {
	at, mounted, err := proc.MountAt(point)
	if err != nil {
		return err
	}
	image, _ := fuse.IsImage(at)
	if mounted && at.Type != fuse.Type && !image {
		return fmt.Errorf("%s is no mount of goosefs, but of type %s; run: umount %s", point, at.Type, point)
	}
	servers := serversOf(point, at.Dev)
	if !mounted && len(servers) == 0 {
		return fmt.Errorf("nothing is mounted at %s", point)
	}
	if mounted {
		if err := detach(ctx, point, flags); err != nil {
			return err
		}
	}
	served := slices.ContainsFunc(servers, func(c candidate) bool { return c.shows(at.Dev) })
	if !served && ofSource(at.Source) && !at.ReadOnly {
		return fmt.Errorf("%s is unmounted, but no process of yours served it, so changes may not have reached %s.\n"+
			"Keep its folder in the cache. If its process has died, mount the source at this point again: that sends them", point, at.Source)
	}
	if flags&unix.MNT_DETACH != 0 {
		return nil
	}
	for _, server := range servers {
		err = errors.Join(err, finish(ctx, server, flush, say))
	}
	return err
}

// finish waits for the pending changes of a process whose mount is unmounted.
func finish(ctx context.Context, server candidate, flush func(dir string) error, say func(format string, args ...any)) error {
	if livesOn(ctx, server) {
		say("process %d still serves the mount, for a bind mount, a container or open files", server.PID)
		if !server.Pending {
			return nil
		}
		if err := flush(server.dir); err == nil || serves(server) { // otherwise it has ended meanwhile
			return err
		}
	}
	last, err := await(ctx, server.dir, server.Record, say)
	switch {
	case err != nil:
		return fmt.Errorf("%s is unmounted; process %d goes on with its pending changes", server.Point, server.PID)
	case last.Pending:
		return fmt.Errorf("%s is unmounted, but %s", server.Point, last.Left(server.dir))
	case last.Unstored != "":
		say("%s", last.Unstored)
	}
	if last.Failure != "" {
		return fmt.Errorf("%s is unmounted, but %s", server.Point, last.Failure)
	}
	return nil
}

// ofSource says whether the first column of a mount is that of a source, and not that of a cluster.
func ofSource(name string) bool {
	_, _, cluster := Request{Source: name}.Cluster()
	return !cluster && (strings.HasPrefix(name, "/") || strings.Contains(name, "://"))
}

// Left says what stays in the folder dir, and what to do about it.
func (r Record) Left(dir string) string {
	why := "its process has ended early"
	if r.Failure != "" {
		why = r.Failure
	}
	return fmt.Sprintf("changes may not have reached %s: %s\nKeep %s: the next mount of this source at %s goes on with them", r.Source, why, dir, r.Point)
}

// livesOnAfter is longer than a mount takes to end.
const livesOnAfter = 10 * time.Second

// livesOn says whether a process goes on serving a mount that was unmounted here.
func livesOn(ctx context.Context, server candidate) bool {
	for patience := time.Now().Add(livesOnAfter); serves(server) && pause(ctx) == nil; {
		if time.Now().After(patience) {
			return true
		}
	}
	return false
}

func serves(server candidate) bool {
	now := readRecord(server.dir)
	return inUse(server.dir) && now.PID == server.PID && !now.Stopping
}

// shows says whether the folder's process serves the mount with a device number.
func (c candidate) shows(dev string) bool { return dev != "" && c.Dev == dev && !c.Stopping }

// serversOf finds the folders of this user's processes that serve the mount dev at point, or have served an earlier mount there.
func serversOf(point, dev string) []candidate {
	return slices.DeleteFunc(servers(), func(c candidate) bool { return c.Point != point || !c.shows(dev) && !c.here })
}

func detach(ctx context.Context, point string, flags int) error {
	err := unix.Unmount(point, flags|unix.UMOUNT_NOFOLLOW)
	if err == unix.EPERM && os.Geteuid() != 0 {
		err = detachByHelper(ctx, point, flags&unix.MNT_DETACH != 0)
	}
	switch {
	case errors.Is(err, unix.EBUSY):
		by := ""
		for _, u := range proc.MountUsers(point) {
			by += "\n  " + u.String()
		}
		if by == "" {
			by = "\n  no program that you can see: it may be another user's, or a call that still waits for the source"
		}
		return fmt.Errorf("%s is in use; end the programs that use it, or unmount with --lazy%s", point, by)
	case err != nil:
		return fmt.Errorf("cannot unmount %s: %w", point, err)
	}
	return nil
}

func detachByHelper(ctx context.Context, point string, lazy bool) error {
	args := []string{"-u", "--", point}
	if lazy {
		args = append([]string{"-z"}, args...)
	}
	for _, name := range []string{"fusermount3", "fusermount", "/usr/bin/fusermount3", "/bin/fusermount3", "/bin/fusermount"} { // umount(8) sets no PATH
		if _, err := exec.LookPath(name); err != nil {
			continue
		}
		out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
		switch {
		case err == nil:
			return nil
		case bytes.Contains(out, []byte("busy")):
			return unix.EBUSY
		}
		return fmt.Errorf("%s (%w)", strings.TrimSpace(string(out)), err)
	}
	return errors.New("only root can unmount without fusermount3; install it (Debian: apt install fuse3)")
}
