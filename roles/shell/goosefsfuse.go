package shell

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/proc"

	"github.com/urfave/cli/v2"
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
