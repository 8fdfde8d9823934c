package shell

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// thisFuseHost starts this program again for each mount, and finds its processes by their command lines.
type thisFuseHost struct{ properties []string }

func realFuseHost(properties []string) fuseHost { return thisFuseHost{properties} }

func (h thisFuseHost) list() (list []fuseMount, err error) {
	found, err := host.FindIn("/proc", "[0-9]*/cmdline")
	if err != nil {
		return nil, err
	}
	for _, file := range found {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // it has just ended
		}
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		dir, _ := os.Readlink(filepath.Join(filepath.Dir(file), "cwd"))
		if m, ok := fuseMountOf(strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00"), dir); ok {
			m.mountPoint = proc.ResolvePoint(m.mountPoint)
			m.pid, m.elsewhere = pid, servesElsewhere(pid, m.mountPoint)
			m.started, _, _ = proc.ProcessStat(pid)
			list = append(list, m)
		}
	}
	return list, nil
}

// servesElsewhere says whether the mount point of a process does not show its mount: that is in a container, covered or replaced.
func servesElsewhere(pid int, point string) bool {
	top, mounted, _ := proc.MountAt(point)
	return proc.Differs(pid, point) || mounted && (!isOurs(top) || top.Type == fuseType && !proc.MayServe(pid, top))
}

// fuseMountOf reads the command line of goosefs fuse, which was run in dir.
func fuseMountOf(args []string, dir string) (fuseMount, bool) {
	args, _ = SplitProperties(args)
	name := filepath.Base(args[0])
	if len(args) < 3 || name != "goosefs" && name != "exe" || args[1] != "fuse" {
		return fuseMount{}, false
	}
	var words []string
	for i := 2; i < len(args); i++ {
		switch {
		case args[i] == "-o" || args[i] == "--o":
			i++
		case args[i] == "--" || strings.HasPrefix(args[i], "-"):
		default:
			words = append(words, args[i])
		}
	}
	if len(words) == 0 {
		return fuseMount{}, false
	}
	m := fuseMount{mountPoint: words[0], path: "/"}
	if !filepath.IsAbs(m.mountPoint) {
		m.mountPoint = filepath.Join(dir, m.mountPoint)
	}
	if len(words) > 1 {
		m.path = words[1]
	}
	return m, true
}

// mountPoll is how often it is looked whether a mount is there.
const mountPoll = 100 * time.Millisecond

func (h thisFuseHost) start(ctx context.Context, m fuseMount, options []string, log string) (fuseMount, error) {
	if top, mounted, _ := proc.MountAt(m.mountPoint); mounted && top.Type != fuseType { // goosefs fuse tells a dead mount from a live one
		return m, fmt.Errorf("something is mounted at %s already, of type %s; unmount it, or choose another mount point", m.mountPoint, top.Type)
	}
	if err := os.MkdirAll(filepath.Dir(log), 0o755); err != nil {
		return m, err
	}
	out, err := os.OpenFile(log, os.O_APPEND|os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return m, err
	}
	defer out.Close()
	before, err := out.Seek(0, 2)
	if err != nil {
		return m, err
	}
	program, err := os.Executable()
	if err != nil {
		return m, err
	}
	args := append([]string{"fuse"}, h.properties...)
	for _, o := range options {
		args = append(args, "-o", o)
	}
	child := exec.Command(program, append(args, m.mountPoint, m.path)...)
	child.Args[0] = "goosefs"
	child.Stdout, child.Stderr, child.SysProcAttr = out, out, &syscall.SysProcAttr{Setsid: true}
	if err := child.Start(); err != nil {
		return m, err
	}
	m.pid = child.Process.Pid
	ended := make(chan error, 1)
	go func() { ended <- child.Wait() }()
	for seen := false; ; {
		// One look can mislead: the process opens /dev/fuse for its check, and hides its files when it ends.
		shown := showsMountOf(m.pid, m.mountPoint)
		if shown && seen {
			return m, nil
		}
		seen = shown
		select {
		case err := <-ended:
			said := make([]byte, 4096)
			n, _ := out.ReadAt(said, before)
			return m, fmt.Errorf("goosefs fuse ended: %v: %s", err, bytes.TrimSpace(said[:n]))
		case <-time.After(mountPoll):
		case <-ctx.Done():
			return m, errors.Join(ctx.Err(), child.Process.Signal(syscall.SIGTERM))
		}
	}
}

// showsMountOf says whether a mount point shows the mount of a process.
func showsMountOf(pid int, point string) bool {
	top, mounted, _ := proc.MountAt(point)
	return mounted && top.Type == fuseType && proc.MayServe(pid, top)
}

const fuseType = "fuse.goosefs-fuse"

// isOurs says whether goosefs has made a mount: through FUSE, or as the image of a frozen state.
func isOurs(m proc.Mount) bool {
	return m.Type == fuseType || m.Type == "erofs" && strings.Contains(m.Source, "/goosefs-frozen-")
}

func (h thisFuseHost) signal(pid int, what syscall.Signal) error { return syscall.Kill(pid, what) }

func (h thisFuseHost) users(mountPoint string) []proc.MountUser { return proc.MountUsers(mountPoint) }

func (h thisFuseHost) detach(mountPoint string) error {
	m, mounted, err := proc.MountAt(mountPoint)
	switch {
	case err != nil:
		return err
	case !mounted:
		return errors.New("nothing is mounted there")
	case !isOurs(m):
		return fmt.Errorf("the mount there has type %s and is not from goosefs", m.Type)
	}
	proc.AbortUnserved(m) // or programs that wait for it would wait for ever
	err = unix.Unmount(mountPoint, unix.MNT_DETACH)
	if errors.Is(err, syscall.EPERM) {
		err = exec.Command("fusermount3", "-u", "-z", mountPoint).Run()
	}
	return err
}
