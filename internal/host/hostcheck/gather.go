// Package hostcheck finds what is wrong with a host, as people meet it who start a cluster. [Gather] looks and changes
// nothing; [Facts.Findings] and [Clocks] decide and look at nothing.
package hostcheck

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host"

	"golang.org/x/sys/unix"
)

// Facts are what a process finds on its host. Processes send them to each other as JSON.
type Facts struct {
	Host      string   `json:"host"`      // the name under which others reach the process
	Names     []Name   `json:"names"`     // what names mean here: the process's own first, then the masters'
	TimeMs    int64    `json:"timeMs"`    // since 1970
	Kernel    string   `json:"kernel"`    // its release, such as 6.1.0-13-amd64
	Fuse      string   `json:"fuse"`      // why nothing can be mounted; empty: it can
	OpenFiles int64    `json:"openFiles"` // that a process may have
	Folders   []Folder `json:"folders"`

	Tiers []Finding `json:"tiers,omitempty"` // likely mistakes in a worker's configuration

	// Abilities has those of the kernel that the process could try, by their names.
	Abilities map[string]bool `json:"abilities"`

	TLS *Certificates `json:"tls,omitempty"` // nil: it is off
}

// Name is a host's name and what it leads to.
type Name struct {
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
	Error     string   `json:"error,omitempty"`
}

// Folder is where a process stores something. It need not exist yet.
type Folder struct {
	Property string `json:"property"` // that names it
	Path     string `json:"path"`
	Quota    int64  `json:"quota,omitempty"` // bytes; 0: none
	Disk     uint64 `json:"disk"`            // the same number means the same disk
	Size     int64  `json:"size"`            // bytes of the disk; 0: no limit
	Free     int64  `json:"free"`
	Error    string `json:"error,omitempty"` // why nothing can be stored there
}

// Finding is something that is wrong, and what to do about it.
type Finding struct {
	Host    string `json:"host"`
	Check   string `json:"check"` // one of the Check constants
	Problem string `json:"problem"`
	Remedy  string `json:"remedy"`
	Hint    bool   `json:"hint,omitempty"` // all works as it is, if slower
}

// What is checked.
const (
	CheckNames  = "names"
	CheckClock  = "clock"
	CheckDisk   = "disk"
	CheckFuse   = "fuse"
	CheckKernel = "kernel"
	CheckFiles  = "files"
	CheckTLS    = "tls"
)

// Answer is what a host said, and when it was asked, by the clock of the host that asked.
type Answer struct {
	Facts
	Sent, Received time.Time
}

// lookupTimeout is how long a name may take to resolve.
const lookupTimeout = 3 * time.Second

// Lookup finds the addresses of a host.
type Lookup func(ctx context.Context, host string) ([]string, error)

// Gather looks at this host for a process that others know as host. A nil lookup asks the system.
func Gather(ctx context.Context, c *conf.Conf, hostname string, lookup Lookup) Facts {
	if lookup == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	f := Facts{Host: hostname, TimeMs: time.Now().UnixMilli(), Fuse: fuse(), Folders: folders(c), TLS: certificates(c)}
	f.Abilities = host.ProbeKernel()
	var name unix.Utsname
	if unix.Uname(&name) == nil {
		f.Kernel = unix.ByteSliceToString(name.Release[:])
	}
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil {
		f.OpenFiles = int64(min(limit.Max, 1<<62))
	}
	f.Tiers = tierFindings(c, hostname)
	table := c.HostTable()
	seen := make(map[string]bool)
	for _, address := range append([]string{net.JoinHostPort(hostname, "0")}, c.MasterAddresses()...) {
		if h, _, err := net.SplitHostPort(address); err == nil && h != "" && !seen[h] {
			seen[h] = true
			f.Names = append(f.Names, resolve(ctx, h, table, lookup))
		}
	}
	return f
}

func resolve(ctx context.Context, host string, table map[string]string, lookup Lookup) Name {
	if address := table[host]; address != "" {
		return Name{Name: host, Addresses: []string{address}}
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	n := Name{Name: host}
	var err error
	if n.Addresses, err = lookup(ctx, host); err != nil {
		n.Error = err.Error()
	}
	return n
}

// fuse says why nothing can be mounted here.
func fuse() string {
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return err.Error()
	}
	device.Close()
	if _, err := exec.LookPath("fusermount3"); err != nil && os.Geteuid() != 0 {
		return "users other than root need fusermount3, which is not installed"
	}
	return ""
}

// folders are those of a worker's tiers and of a master's journal, as far as they are configured.
func folders(c *conf.Conf) (list []Folder) {
	if tiers, err := c.Tiers(); err == nil {
		for level, tier := range tiers {
			for _, d := range tier.Dirs {
				list = append(list, folder("goosefs.worker.tieredstore.level"+strconv.Itoa(level)+".dirs.quota", d.Path, d.Quota))
			}
		}
	}
	return list
}

// FolderOf is what there is to know of the folder that a property names.
func FolderOf(c *conf.Conf, property string) Folder { return folder(property, c.String(property), 0) }

// folder looks at the nearest folder that exists: the process makes the others.
func folder(property, path string, quota int64) Folder {
	f := Folder{Property: property, Path: path, Quota: quota}
	at := path
	for {
		if _, err := os.Stat(at); err == nil || at == filepath.Dir(at) {
			break
		}
		at = filepath.Dir(at)
	}
	if err := unix.Access(at, unix.W_OK|unix.X_OK); err != nil {
		f.Error = err.Error()
		return f
	}
	var stat unix.Stat_t
	if unix.Stat(at, &stat) == nil {
		f.Disk = uint64(stat.Dev)
	}
	var disk unix.Statfs_t
	if unix.Statfs(at, &disk) == nil {
		unit := max(disk.Frsize, 1)
		f.Size, f.Free = int64(disk.Blocks)*unit, int64(disk.Bavail)*unit
	}
	return f
}
