package shell

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/proc"
)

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
