package systemd

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"goosefs/fuse"
	"goosefs/internal/proc"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

// The guard keeps writes out of a mount point while its mount is away. They would fill the host's disk, and never reach the cluster.
//
// The folder gets the immutable flag, which binds root too, and lasts through a reboot. Where that is not enough, an empty read-only file
// system covers the folder until the next boot, and the mount goes on top of it. Nothing in the folder is ever changed.

const (
	coverSource = "goosefs-guard" // proves that a cover is ours
)

// GuardedHost is the guards of a host. Its methods need root.
type GuardedHost struct {
	Records string // a folder, with a file for each flag that goosefs has set
}

// ThisHost has its records beside the configuration, where only root writes.
func ThisHost() GuardedHost { return GuardedHost{Records: "/etc/goosefs/guarded"} }

// stack is what is mounted at a mount point, the lowest first.
type stack []proc.Mount

func stackAt(point string) (stack, error) {
	all, err := proc.Mounts()
	return slices.DeleteFunc(all, func(m proc.Mount) bool { return m.Point != point }), err
}

func isCover(m proc.Mount) bool   { return m.Type == "tmpfs" && m.Source == coverSource }
func isMount(m proc.Mount) bool   { return m.Type == fuse.Type }
func isForeign(m proc.Mount) bool { return !isCover(m) && !isMount(m) }

func (s stack) onTop(is func(proc.Mount) bool) bool { return len(s) > 0 && is(s[len(s)-1]) }

// needsCover decides whether to cover a folder now. The flag protects neither what is in the folder nor another file system that is mounted on it.
// A folder below a mount of goosefs is covered when that has ended.
func needsCover(s stack, flagged, holdsFiles bool) bool {
	if len(s) > 0 {
		return s.onTop(isForeign)
	}
	return !flagged || holdsFiles
}

// Set guards a mount point, which it makes if it is missing. It may be repeated, and never touches a mount of goosefs, which may hang.
// The notice, unless it is empty, is for the operator.
func (h GuardedHost) Set(point string) (notice string, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("cannot keep writes out of %s while its mount is away: %w", point, err)
		}
	}()
	point = proc.ResolvePoint(point)
	if !filepath.IsAbs(point) || point == "/" {
		return "", errors.New("name a folder such as /mnt/goosefs")
	}
	mounted, err := stackAt(point)
	if err == nil && len(mounted) == 0 {
		err = os.MkdirAll(point, 0o755)
	}
	if err != nil {
		return "", err
	}
	folder, err := openFolder(point, mounted)
	if errors.Is(err, errOutOfReach) {
		folder = nil
	} else if err != nil {
		return "", err
	}
	var noFlag error
	holdsFiles := false
	if folder != nil {
		defer folder.Close()
		noFlag = h.setFlag(point, folder) // first, so that nothing lands after the look
		holdsFiles = hasEntries(folder)
	}
	if needsCover(mounted, noFlag == nil, holdsFiles) {
		if err := unix.Mount(coverSource, point, "tmpfs", unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "size=4k,mode=755"); err != nil {
			return "", fmt.Errorf("mount a read-only cover: %w", err)
		}
	}
	switch {
	case holdsFiles:
		return fmt.Sprintf("%s holds files on this host's disk, which are not in the cluster. They stay there, hidden. To reach them, stop the mount, "+
			"and run: goosefs systemd guard --release %[1]s", point), nil
	case mounted.onTop(isForeign):
		return fmt.Sprintf("Another file system is mounted at %s. It stays there, hidden.", point), nil
	case noFlag != nil:
		return fmt.Sprintf("%s cannot be made immutable (%v), so a read-only file system covers it while its mount is away.", point, noFlag), nil
	}
	return "", nil
}

// Release gives a folder back as it was before [GuardedHost.Set]. It removes a dead mount of goosefs, too.
func (h GuardedHost) Release(point string) error {
	point = proc.ResolvePoint(point)
	mounted, err := uncover(point)
	if err == nil {
		err = h.clearFlag(point, mounted)
	}
	if err == nil && slices.ContainsFunc(mounted, isCover) {
		err = errors.New("it is still mounted")
	}
	if err != nil {
		return fmt.Errorf("cannot make %s writable again: %w; end what is mounted there, and run as root: goosefs systemd guard --release %[1]s", point, err)
	}
	return nil
}

// ReleaseAll releases every folder that is guarded.
func (h GuardedHost) ReleaseAll() error {
	points, err := h.recorded()
	all, unread := proc.Mounts()
	for _, m := range all {
		if isCover(m) {
			points = append(points, m.Point)
		}
	}
	slices.Sort(points)
	for _, point := range slices.Compact(points) {
		err = errors.Join(err, h.Release(point))
	}
	return errors.Join(err, unread)
}

// HidesFiles reports whether a mount at a folder would hide files. A folder that has a mount or a guard of goosefs hides no more than it does already.
func HidesFiles(point string) bool {
	if mounted, _ := stackAt(point); len(mounted) > 0 && !mounted.onTop(isForeign) {
		return false
	}
	folder, err := os.OpenFile(point, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return false
	}
	defer folder.Close()
	return hasEntries(folder)
}

func hasEntries(folder *os.File) bool {
	_, err := folder.Readdirnames(1)
	return err != io.EOF
}

// uncover unmounts covers and dead mounts from the top, and returns what is left.
func uncover(point string) (stack, error) {
	for {
		mounted, err := stackAt(point)
		dead := mounted.onTop(isMount) && unix.Statfs(point, new(unix.Statfs_t)) == unix.ENOTCONN
		if err != nil || !dead && !mounted.onTop(isCover) {
			return mounted, err
		}
		if err := unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
			return mounted, err
		}
	}
}

var errOutOfReach = errors.New("the folder is hidden by a mount, and this kernel offers no way around that")

// openFolder opens the folder itself, whatever is mounted on it.
func openFolder(point string, mounted stack) (*os.File, error) {
	at, name := unix.AT_FDCWD, point
	if len(mounted) > 0 { // a copy of the parent's mount has none below it
		parent, err := unix.OpenTree(unix.AT_FDCWD, filepath.Dir(point), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
		if err != nil {
			return nil, fmt.Errorf("%w (%v)", errOutOfReach, err)
		}
		defer unix.Close(parent)
		at, name = parent, filepath.Base(point)
	}
	fd, err := unix.Openat(at, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), point), nil
}

// Only a flag that has a record is cleared: any other is the operator's. So the record is on the disk before the flag, and goes after it.

// immutable is FS_IMMUTABLE_FL of linux/fs.h, which chattr +i sets.
const immutable = 0x10

func (h GuardedHost) recordOf(point string) string {
	return filepath.Join(h.Records, fmt.Sprintf("%x", sha256.Sum256([]byte(point)))[:32])
}

// recorded returns the mount points that have a record.
func (h GuardedHost) recorded() (points []string, err error) {
	entries, err := os.ReadDir(h.Records)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		path := filepath.Join(h.Records, e.Name())
		point, unread := os.ReadFile(path)
		if err = errors.Join(err, unread); h.recordOf(string(point)) == path {
			points = append(points, string(point))
		}
	}
	return points, err
}

func (h GuardedHost) record(point string) error {
	if err := os.MkdirAll(h.Records, 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(h.recordOf(point), os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(point)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	dir, err := os.Open(h.Records)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

func (h GuardedHost) forget(point string) error {
	err := os.Remove(h.recordOf(point))
	os.Remove(h.Records) // fails while it has others
	return err
}

// setFlag makes a folder immutable, unless it is.
func (h GuardedHost) setFlag(point string, folder *os.File) error {
	flags, err := unix.IoctlGetUint32(int(folder.Fd()), unix.FS_IOC_GETFLAGS)
	if err != nil || flags&immutable != 0 {
		return err
	}
	if err := h.record(point); err != nil {
		return err
	}
	if err := unix.IoctlSetPointerInt(int(folder.Fd()), unix.FS_IOC_SETFLAGS, int(flags|immutable)); err != nil {
		return errors.Join(err, h.forget(point))
	}
	folder.Sync() // if a power cut loses the flag, the next boot sets it again
	return nil
}

// clearFlag undoes setFlag.
func (h GuardedHost) clearFlag(point string, mounted stack) error {
	if _, err := os.Lstat(h.recordOf(point)); errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	folder, err := openFolder(point, mounted)
	if errors.Is(err, fs.ErrNotExist) {
		return h.forget(point)
	}
	if err != nil {
		return err
	}
	defer folder.Close()
	if flags, err := unix.IoctlGetUint32(int(folder.Fd()), unix.FS_IOC_GETFLAGS); err == nil && flags&immutable != 0 {
		if err := unix.IoctlSetPointerInt(int(folder.Fd()), unix.FS_IOC_SETFLAGS, int(flags&^immutable)); err != nil {
			return err
		}
	}
	return h.forget(point)
}

func guardCommand() *cli.Command {
	const usage = "goosefs systemd guard [--release] MOUNTPOINT | --release-all"
	return &cli.Command{
		Name:      "guard",
		Usage:     "make writes to a mount point fail while its mount is away",
		UsageText: usage,
		Description: "The units of mounts run it as root. It makes the folder immutable, as chattr +i does. If the folder holds files, or its file system\n" +
			"lacks that flag, it also covers the folder with an empty read-only file system, until the next boot. No file is changed.\n\n" +
			"Examples:\n  goosefs systemd guard /mnt/goosefs\n  goosefs systemd guard --release /mnt/goosefs",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "release", DisableDefaultText: true, Usage: "give the folder back as it was"},
			&cli.BoolFlag{Name: "release-all", DisableDefaultText: true, Usage: "do that for all guarded folders of this host"},
		},
		Action: func(c *cli.Context) error {
			all := c.Bool("release-all")
			if all && c.NArg() != 0 || !all && (c.NArg() != 1 || c.Args().First() == "") {
				return cli.Exit("usage: "+usage, 2)
			}
			notice := ""
			point, err := filepath.Abs(c.Args().First())
			switch host := ThisHost(); {
			case all:
				err = host.ReleaseAll()
			case err != nil:
			case c.Bool("release"):
				err = host.Release(point)
			default:
				notice, err = host.Set(point)
			}
			if err != nil {
				return cli.Exit("error: "+err.Error(), 1)
			}
			if notice != "" {
				fmt.Fprintln(c.App.ErrWriter, "warning:", notice)
			}
			return nil
		},
	}
}
