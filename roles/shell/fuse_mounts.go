package shell

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/proc"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

// FuseProgram is the name of GooseFS's script for mounts. A link of this name to the program does what the script does.
const FuseProgram = "goosefs-fuse"

func fuseProgram(e env) *cli.Command {
	c := group(e, "goosefs", FuseProgram, "mount and unmount in the background, as GooseFS's script of this name does", []entry{
		fuseMountVerb(), fuseStatVerb(), fuseUnmountVerb(),
	}, "goosefs goosefs-fuse mount /mnt/people /people")
	c.Hidden = true
	return c
}

// fuseHost is the mounts of this host.
type fuseHost interface {
	// list gives those that a process serves.
	list() ([]fuseMount, error)
	// start begins to serve a mount in the background, and returns when it is there or the process has ended.
	start(ctx context.Context, m fuseMount, options []string, log string) (fuseMount, error)
	// signal tells a process something.
	signal(pid int, what syscall.Signal) error
	// users lists the programs that use a mount.
	users(mountPoint string) []proc.MountUser
	// detach removes a mount that nobody serves any more.
	detach(mountPoint string) error
}

// fuseMount is a mount, and the process that serves it.
type fuseMount struct {
	pid              int
	mountPoint, path string
	elsewhere        bool   // the mount point does not show this mount
	started          uint64 // when the process did, in clock ticks
}

// serverAt chooses the process whose mount is at a path. Where the kernel does not tell, that is the newest: the others' were detached.
func serverAt(list []fuseMount, at string) (server fuseMount, found bool) {
	for _, m := range list {
		if m.mountPoint == at && !m.elsewhere && m.started >= server.started {
			server, found = m, true
		}
	}
	return server, found
}

// mountPointOf returns a user's path as the table of mounts has it.
func mountPointOf(path string) (string, error) {
	abs, err := filepath.Abs(path)
	return proc.ResolvePoint(abs), err
}

func fuseMountVerb() verb {
	return verb{
		name: "mount", args: "[-o <options>] <mount point> [path]",
		summary:  "mount the namespace, or a part of it, in the background",
		about:    "goosefs fuse --help lists the options. The log goes to fuse.log in goosefs.logs.dir.",
		examples: []string{"goosefs goosefs-fuse mount /mnt/people /people"},
		flags:    func() []cli.Flag { return []cli.Flag{&cli.StringSliceFlag{Name: "o", Usage: "mount options"}} },
		min:      1, max: 2,
		run: func(ctx context.Context, s *session) error {
			c, err := s.conf()
			if err != nil {
				return err
			}
			at, err := mountPointOf(s.arg(0))
			if err != nil {
				return err
			}
			path := "/"
			if s.arg(1) != "" {
				if path, err = cleanPath(s.arg(1)); err != nil {
					return err
				}
			}
			log := filepath.Join(c.String("goosefs.logs.dir"), "fuse.log")
			s.sayf("Starting goosefs-fuse on local host.\n")
			if _, err := s.env.fuse.start(ctx, fuseMount{mountPoint: at, path: path}, s.flags.StringSlice("o"), log); err != nil {
				return err
			}
			return s.printf("goosefs-fuse mounted at %s. See %s for logs\n", s.name(at), s.name(log))
		},
	}
}

func fuseStatVerb() verb {
	return verb{
		name: "stat", summary: "list the mounts of this host that a process serves",
		examples: []string{"goosefs goosefs-fuse stat"},
		flags:    onlyJSON,
		run: func(_ context.Context, s *session) error {
			list, err := s.env.fuse.list()
			if err != nil {
				return err
			}
			if s.wantsJSON() {
				return objects(s, list, func(m fuseMount) map[string]any {
					return map[string]any{"pid": m.pid, "mountPoint": m.mountPoint, "path": m.path}
				})
			}
			s.printf("pid\tmount_point\tGooseFS_path\n")
			for _, m := range list {
				s.printf("%d\t%s\t%s\n", m.pid, s.name(m.mountPoint), s.name(m.path))
			}
			return nil
		},
	}
}

// How long a mount that is released may take, and how often its process is looked for.
const (
	unmountWithin = 2 * time.Minute
	unmountPoll   = 100 * time.Millisecond
)

func fuseUnmountVerb() verb {
	return verb{
		name: "umount", aliases: []string{"unmount"}, args: "[-s] <mount point>",
		summary: "unmount, and end the process that serves the mount",
		about: "Programs may finish with files that they have open, for two minutes at most. Then the process is killed, unless -s is given. " +
			"A mount that a process left behind is removed.",
		examples: []string{"goosefs goosefs-fuse umount /mnt/people"},
		flags:    func() []cli.Flag { return []cli.Flag{toggle("s", "never kill the process")} },
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			at, err := mountPointOf(s.arg(0))
			if err != nil {
				return err
			}
			list, err := s.env.fuse.list()
			if err != nil {
				return err
			}
			m, found := serverAt(list, at)
			if !found {
				if err := s.env.fuse.detach(at); err != nil {
					return fmt.Errorf("no goosefs-fuse serves %s: %w", at, err)
				}
				return s.printf("Unmount fuse at %s.\n", s.name(at))
			}
			users := s.env.fuse.users(at)
			s.sayf("Unmount fuse at %s (PID: %d).\n", s.name(at), m.pid)
			for _, u := range users {
				s.sayf("It ends when this program has closed its files: %s\n", u)
			}
			if err := s.env.fuse.signal(m.pid, syscall.SIGTERM); err != nil {
				return err
			}
			limit := time.NewTimer(unmountWithin)
			defer limit.Stop()
			for {
				list, err := s.env.fuse.list()
				if !slices.ContainsFunc(list, func(now fuseMount) bool { return now.pid == m.pid }) {
					return err
				}
				select {
				case <-time.After(unmountPoll):
				case <-limit.C:
					if s.flags.Bool("s") {
						return fmt.Errorf("programs still use files of %s; process %d goes on until they are closed", at, m.pid)
					}
					return s.env.fuse.signal(m.pid, syscall.SIGKILL)
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		},
	}
}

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
	args, _ = cmdline.SplitProperties(args)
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
