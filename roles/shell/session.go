package shell

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/proc"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

// session is one run of one command. It belongs to one goroutine.
type session struct {
	flags    *cli.Context // flags and arguments of this command alone
	out      *bufio.Writer
	errOut   io.Writer
	toPerson bool // a terminal reads standard output
	watched  bool // a terminal reads standard error
	env      env

	opened   cluster    // once asked for
	loaded   *conf.Conf // once asked for
	reported error      // the last failure that was reported

	mount HostMount // that the command was redirected to, if any
}

func newSession(flags *cli.Context, e env) *session {
	return &session{
		flags: flags, env: e,
		out: bufio.NewWriterSize(flags.App.Writer, 64<<10), errOut: flags.App.ErrWriter,
		toPerson: e.terminal(flags.App.Writer), watched: e.terminal(flags.App.ErrWriter),
	}
}

// close flushes the output and lets go of the cluster.
func (s *session) close() error {
	err := s.out.Flush()
	if s.opened != nil {
		s.opened.Close()
	}
	return err
}

// cluster opens the cluster at the first call.
func (s *session) cluster() (cluster, error) {
	if s.opened != nil {
		return s.opened, nil
	}
	opened, err := s.env.open(s.flags)
	if err != nil {
		return nil, err
	}
	s.opened = opened
	return opened, nil
}

// conf reads the configuration at the first call.
func (s *session) conf() (*conf.Conf, error) {
	if s.loaded != nil {
		return s.loaded, nil
	}
	loaded, err := s.env.conf(s.flags)
	if err != nil {
		return nil, err
	}
	s.loaded = loaded
	return loaded, nil
}

// fresh is how fresh the user wants what the masters know: as the sync interval says, or as a flag does.
func (s *session) fresh(force bool) (client.StatOptions, error) {
	c, err := s.conf()
	if err != nil {
		return client.StatOptions{}, err
	}
	age := c.Duration(syncProperty)
	if age < 0 && !c.FromCommandLine(syncProperty) { // the masters decide, by the path and its source
		return client.StatOptions{Sync: force}, nil
	}
	return client.StatOptions{Sync: force || age == 0, MaxAge: age}, nil
}

// arg is the i-th argument, "" if there are fewer.
func (s *session) arg(i int) string { return s.flags.Args().Get(i) }

// printf writes to standard output. An error means that nobody reads it any more, or that a disk is full: a command
// that prints much stops then. Others may ignore it, as close returns it again.
func (s *session) printf(format string, args ...any) error {
	_, err := fmt.Fprintf(s.out, format, args...)
	return err
}

// sayf is printf for what should be seen at once.
func (s *session) sayf(format string, args ...any) error {
	if err := s.printf(format, args...); err != nil {
		return err
	}
	return s.out.Flush()
}

// name is a path as it is printed.
func (s *session) name(path string) string {
	if s.toPerson {
		return cmdline.Shown(path)
	}
	return path
}

// report tells of a failure that the command survives; result makes it fail in the end.
func (s *session) report(err error) {
	s.out.Flush()
	fmt.Fprintln(s.errOut, safe(err))
	s.reported = err
}

// survive reports a failure, if err is one, and returns it only if it [stops] the command.
func (s *session) survive(err error) error {
	if stops(err) {
		return err
	}
	if err != nil {
		s.report(err)
	}
	return nil
}

// forAll runs do on each of some paths, goes on after failures, and returns the command's result.
func (s *session) forAll(paths []string, do func(path string) error) error {
	for _, path := range paths {
		if err := s.survive(do(path)); err != nil {
			return err
		}
	}
	return s.result()
}

// result is what a command returns that reported failures.
func (s *session) result() error {
	if s.reported == nil {
		return nil
	}
	return &reportedError{s.reported}
}

// reportedError has been printed already.
type reportedError struct{ err error }

func (e *reportedError) Error() string { return e.err.Error() }
func (e *reportedError) Unwrap() error { return e.err }

// each runs do on every path that the arguments from first on stand for, and goes on after failures.
func (s *session) each(ctx context.Context, first int, do func(path string) error) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	for _, arg := range s.flags.Args().Slice()[first:] {
		paths, err := expand(ctx, c, arg)
		if err != nil {
			if err := s.survive(err); err != nil {
				return err
			}
			continue
		}
		for _, path := range paths {
			if err := s.survive(do(path)); err != nil {
				return err
			}
		}
	}
	return s.result()
}

// mostThreads is how many files a command copies at a time at most.
const mostThreads = 256

// threads reads a flag, written with its dashes, that says how many things to do at a time.
func (s *session) threads(flag string) (int, error) {
	n := s.flags.Int(strings.TrimLeft(flag, "-"))
	if n < 1 || n > mostThreads {
		return 0, usagef("%s: %d is not between 1 and %d", flag, n, mostThreads)
	}
	return n, nil
}

// number reads a flag that is not below least.
func (s *session) number(name string, least int) (int, error) {
	n := s.flags.Int(name)
	if n < least || n > 1<<20 {
		return n, usagef("--%s: %d is not between %d and %d", name, n, least, 1<<20)
	}
	return n, nil
}

// reportAll reports each of several failures.
func (s *session) reportAll(failures []error) {
	for _, err := range failures {
		s.report(err)
	}
}

// surroundings are the host that a command runs on. Tests have others.
type surroundings struct {
	load      func(conf.Role) (*conf.Conf, []conf.Warning, error) // the configuration that a process here would have
	host      func(ctx context.Context, c *conf.Conf, name string) hostcheck.Facts
	hostname  func() (string, error)
	listen    func(addr string) error // whether a process could listen there
	journal   func(ctx context.Context) ([]byte, error)
	pages     string // the file that has the kernel drop its pages
	now       func() time.Time
	fuse      fuseHost
	fallbacks func() []proc.Fallback     // nil: the mounts of this host are of no interest
	isHere    func(host string) bool     // whether an address is one of this host
	resolve   func(host string) []string // nil: names are not resolved
	listens   func(addr string) bool     // whether a connection to it succeeds; nil: none does
}

func thisHost(properties []string) surroundings {
	return surroundings{
		load: func(role conf.Role) (*conf.Conf, []conf.Warning, error) {
			return conf.Load(conf.Input{Args: properties, Role: role})
		},
		host: func(ctx context.Context, c *conf.Conf, name string) hostcheck.Facts {
			return hostcheck.Gather(ctx, c, name, nil)
		},
		hostname: os.Hostname,
		listen: func(addr string) error {
			l, err := net.Listen("tcp", addr)
			if err == nil {
				err = l.Close()
			}
			return err
		},
		journal:   systemdJournal,
		pages:     "/proc/sys/vm/drop_caches",
		now:       time.Now,
		fuse:      realFuseHost(properties),
		fallbacks: proc.Fallbacks,
		isHere:    isHere,
		resolve:   resolve,
		listens: func(addr string) bool {
			conn, err := net.DialTimeout("tcp", addr, time.Second)
			if err == nil {
				conn.Close()
			}
			return err == nil
		},
	}
}

// systemdJournal is what the units of goosefs logged during the last day; nothing where there is no journal.
func systemdJournal(ctx context.Context) ([]byte, error) {
	out, err := exec.CommandContext(ctx, "journalctl", "--no-pager", "--quiet", "--since=-1d", "--unit=goosefs*").Output()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, nil
	}
	if failed := (*exec.ExitError)(nil); errors.As(err, &failed) { // which it does without a word if there is no journal
		err = nil
		if said := strings.TrimSpace(string(failed.Stderr)); said != "" {
			err = errors.New(said)
		}
	}
	return out, err
}

// isHere knows addresses only: names are compared with this host's own.
func isHere(host string) bool {
	ip := net.ParseIP(host)
	if ip == nil || ip.IsLoopback() {
		return ip != nil
	}
	addresses, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(addresses, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}
