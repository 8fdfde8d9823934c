package shell

import (
	"context"
	"flag"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

// HostMount is a mount of goosefs on this host, or what is left of one.
type HostMount struct {
	Point, Source string
	ReadOnly      bool
	Cluster       bool   // its source is a directory of a cluster
	Mounted       bool   // the kernel has it at Point
	Folder        string // with its cache and pending changes; empty: unknown
	PID           int    // of the process of this user that has the folder; 0: none
}

// HostMounts is how commands reach the mounts that goosefs mount has made.
type HostMounts struct {
	List func() ([]HostMount, error)
	// Locate finds the mount of a source that a path of this host is in, and the path within it. The Point is empty if there is none.
	Locate func(path string) (m HostMount, inner string, err error)
	Open   func(folder string) (*client.FS, error)
	Conf   func(folder string) (*conf.Conf, error)
	// Serve runs a temporary cluster whose root is a source, until stop is called. Open and Conf take its folder.
	Serve func(ctx context.Context, source string) (folder string, stop func() error, err error)
	// Roots returns, for each mount point of a cluster on this host, the directory that it shows.
	Roots func(*conf.Conf) map[string]string
	// Job returns the folder of the goosefs run whose cluster commands are for, or "". Open and Conf take it.
	Job func() string
}

// inFolder returns an env whose cluster is the mount that runs in a folder.
func (e env) inFolder(folder string) env {
	e.conf = func(*cli.Context) (*conf.Conf, error) { return e.mounts.Conf(folder) }
	e.open = func(*cli.Context) (cluster, error) {
		f, err := e.mounts.Open(folder)
		if err != nil {
			return nil, err
		}
		return clientCluster{f}, nil
	}
	return e
}

// forJob returns an env whose cluster is that of the goosefs run that this process belongs to, or else e.
func (e env) forJob() env {
	if e.mounts.Job == nil {
		return e
	}
	if folder := e.mounts.Job(); folder != "" {
		e = e.inFolder(folder)
		e.inJob = true
	}
	return e
}

// pathArguments returns those of an fs or snapshot command's arguments that are paths of the namespace, as a part of args.
func pathArguments(command string, args []string) []string {
	switch command {
	case "help", "mount", "unmount", "updateMount", "import":
		return nil
	case "chmod", "chown", "chgrp", "copyFromLocal", "restore":
		return args[min(1, len(args)):]
	case "copyToLocal", "freeze", "pin", "setQuota", "setTtl", "create":
		return args[:min(1, len(args))]
	}
	return args
}

// targetFlag is the flag of a command whose value is a path of the namespace, or "".
func targetFlag(command string) string {
	return map[string]string{"decompress": "C", "restore": "to", "distributedLoad": "root"}[command]
}

// redirect lets a command take the paths of this host's mounts.
func (s *session) redirect(ctx context.Context, command string) error {
	if err := s.redirectToSource(ctx, command); err != nil || s.mount.Point != "" {
		return err
	}
	return s.translatePaths(ctx, command)
}

// redirectToSource turns the session to a mount of this host if the command's paths are in one, and rewrites them as paths within it.
//
// An absolute path could also be one of a cluster, and has always meant that. So the cluster takes precedence if the configuration names
// one, or if one runs at the default address and has the path of the mount point. In a job the mount does.
func (s *session) redirectToSource(ctx context.Context, command string) error {
	args := slices.Clone(s.flags.Args().Slice())
	paths := pathArguments(command, args)
	if command == "distributedLoad" && s.flags.Bool("index") { // the arguments are lists
		paths = []string{s.flags.String("root")}
	}
	if len(paths) == 0 || s.env.mounts.Locate == nil || strings.Contains(paths[0], "://") || paths[0] == "" {
		return nil
	}
	ambiguous := strings.HasPrefix(paths[0], "/") && !s.env.inJob
	if ambiguous && s.namesCluster() {
		return nil
	}
	m, _, err := s.env.mounts.Locate(paths[0])
	if err != nil || m.Point == "" || ambiguous && s.defaultClusterHas(ctx, m.Point) {
		return nil // without a table of mounts, as in a chroot, commands still reach their cluster
	}
	if m.PID == 0 {
		return faultf(command, paths[0], syscall.ENOTCONN, "No process of yours serves the mount at %s; see: goosefs status %[1]s", m.Point)
	}
	for i, p := range paths {
		if paths[i], err = s.pathWithin(m, p); err != nil {
			return err
		}
	}
	if target := targetFlag(command); target != "" && s.flags.IsSet(target) {
		into, err := s.pathWithin(m, s.flags.String(target))
		if err == nil {
			err = s.flags.Set(target, into)
		}
		if err != nil {
			return err
		}
	}
	s.env, s.loaded, s.mount = s.env.inFolder(m.Folder), nil, m
	return s.setArguments(command, args)
}

// setArguments replaces the command's arguments.
func (s *session) setArguments(command string, args []string) error {
	set := flag.NewFlagSet(command, flag.ContinueOnError)
	if err := set.Parse(append([]string{"--"}, args...)); err != nil {
		return err
	}
	rewritten := cli.NewContext(s.flags.App, set, s.flags) // flags are found in its parent
	rewritten.Command = s.flags.Command
	s.flags = rewritten
	return nil
}

func (s *session) pathWithin(m HostMount, path string) (string, error) {
	other, inner, err := s.env.mounts.Locate(path)
	if err == nil && other.Point != m.Point {
		err = usagef("%s is not in the mount at %s, as the first path is", cmdline.OneLine(path), cmdline.OneLine(m.Point))
	}
	return inner, err
}

// namesCluster reports whether the configuration says where masters are. One that cannot be read counts as such: the command reports it.
func (s *session) namesCluster() bool {
	c, err := s.conf()
	return err != nil || c.NamesCluster()
}

// defaultClusterHas reports whether a master listens at the default address, as that of goosefs local does, and may have a path.
func (s *session) defaultClusterHas(ctx context.Context, path string) bool {
	cfg, err := s.conf()
	if err != nil {
		return true
	}
	if cfg.IsDetected("goosefs.master.rpc.addresses") {
		return false
	}
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", cfg.MasterAddresses()[0])
	if err != nil {
		return false
	}
	conn.Close()
	c, err := s.env.open(s.flags)
	if err != nil {
		return true
	}
	defer c.Close()
	_, err = c.Stat(ctx, path, client.StatOptions{})
	return !isNotExist(err)
}
