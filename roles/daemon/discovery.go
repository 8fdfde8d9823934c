package daemon

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/wire/auth"
	"goosefs/ufs/hidden"
)

// FORMERLY Package discovery lets a command without configuration find the cluster of the processes that run on its host.
//
// A process serves its [Record] on an abstract Unix socket. Such a socket needs no writable folder, disappears with its process, and is
// visible exactly in the network namespace in which the record's addresses are valid. The kernel tells a command which user listens, so
// nothing is read from a user whom the command does not trust. A record holds no secrets.

// A Record says how a process reaches its cluster.
type Record struct {
	Role       string            `json:"role"`
	Masters    []string          `json:"masters"`
	Hosts      map[string]string `json:"hosts,omitempty"`      // addresses that take precedence over DNS
	Properties map[string]string `json:"properties,omitempty"` // what else a client needs
	File       string            `json:"file,omitempty"`       // its properties file; for goosefs up, that of its clients
	Folder     string            `json:"folder,omitempty"`     // a master's journal, or a worker's own folder
	State      []hidden.Place    `json:"state,omitempty"`      // what a master or a worker keeps on this host
	PID        int               `json:"-"`                    // as the kernel says; only in what [Registry.List] returns
	OwnerOnly  bool              `json:"-"`                    // only root and the user of its process get it

	// Only a record of [MountRegistry] has these.
	Point string `json:"point,omitempty"`
	Root  string `json:"root,omitempty"` // the directory that it shows

	// Only goosefs up has these.
	StateDir string `json:"stateDir,omitempty"`
	WorkDir  string `json:"workDir,omitempty"`
}

// A Registry is the prefix of the sockets' names. A full name is PREFIX/CHECKSUM OF THE MASTERS/RANDOM.
type Registry string

// HostRegistry is the registry of all goosefs processes.
const HostRegistry Registry = "@goosefs-cluster"

// MountRegistry is the registry of the mounts of clusters.
const MountRegistry Registry = "@goosefs-mounts"

// Vouchers is the registry of the processes that vouch for the users of this host. They [Registry.Serve] no record, but a secret of the caller.
const Vouchers Registry = "@goosefs-vouchers"

const (
	timeout   = 3 * time.Second
	maxRecord = 1 << 20
)

// Publish serves a record until stop is called.
func (reg Registry) Publish(r Record) (stop func(), err error) {
	data, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	return serve(reg.socketName(r), func(uid int) []byte {
		if r.OwnerOnly && !auth.OwnerAdmits(uint32(uid)) {
			return nil
		}
		return data
	})
}

func (reg Registry) socketName(r Record) string {
	return fmt.Sprintf("%s/%08x/%s", reg, crc32.ChecksumIEEE(fmt.Append(nil, r.Masters, r.Hosts)), rand.Text())
}

// serviceUser runs the systemd units.
const serviceUser = "goosefs"

// Trusted reports whether a process believes the records of a user: root, the services' user or its own.
func Trusted(uid int) bool {
	if uid == 0 || uid == os.Geteuid() {
		return true
	}
	name, _ := host.UserName(strconv.Itoa(uid))
	return name == serviceUser
}

// List returns the records of the trusted users' processes. It also returns an error if one of those hangs, and no other has the same
// masters: the list may then lack a cluster.
func (reg Registry) List(trusted func(uid int) bool) (records []Record, err error) {
	names := reg.sockets()
	read, errs := make([]Record, len(names)), make([]error, len(names))
	var reading sync.WaitGroup
	for i, name := range names {
		reading.Go(func() { read[i], errs[i] = fetch(name, trusted) })
	}
	reading.Wait()
	answered := map[string]bool{}
	for i, r := range read {
		if errs[i] == nil && len(r.Masters) > 0 {
			records, answered[path.Dir(names[i])] = append(records, r), true
		}
	}
	for i, failed := range errs {
		if errors.Is(failed, errSilent) && !answered[path.Dir(names[i])] {
			return records, failed
		}
	}
	return records, nil
}

// sockets returns the names in the registry. Without /proc there are none.
func (reg Registry) sockets() (names []string) {
	table, _ := os.ReadFile("/proc/net/unix")
	for word := range strings.FieldsSeq(string(table)) {
		if strings.HasPrefix(word, string(reg)+"/") {
			names = append(names, word)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

var errSilent = errors.New("does not answer")

func fetch(name string, trusted func(uid int) bool) (r Record, err error) {
	data, pid, err := read(name, trusted)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return r, fmt.Errorf("no cluster is configured, and the goosefs process %d on this host %w; name the cluster with --masters", pid, errSilent)
	}
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	r.PID = pid
	return r, err
}
