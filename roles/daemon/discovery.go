package daemon

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/wire/auth"
	"goosefs/ufs/hidden"
)

// Discovery lets a command without configuration find the cluster of the processes that run on its host.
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

// HasAnyMaster reports whether the record lists one of the addresses, spelled the same way.
func (r Record) HasAnyMaster(addresses []string) bool {
	return slices.ContainsFunc(r.Masters, func(addr string) bool { return slices.Contains(addresses, addr) })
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

// Serve sends each process that connects the answer for its user, until stop is called. It reads nothing from that process. The
// socket's name is random, so nobody can take it first.
func (reg Registry) Serve(answer func(uid int) []byte) (stop func(), err error) {
	return serve(string(reg)+"/"+rand.Text(), answer)
}

func serve(name string, answer func(uid int) []byte) (stop func(), err error) {
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: name})
	if err != nil {
		return nil, err
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.AcceptUnix()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil { // out of descriptors
				time.Sleep(100 * time.Millisecond)
				continue
			}
			if peer, err := peerOf(conn); err == nil {
				data := answer(int(peer.Uid))
				conn.SetDeadline(time.Now().Add(timeout))
				conn.Write(data)
			}
			conn.Close()
		}
	})
	return func() {
		l.Close()
		serving.Wait()
	}, nil
}

// Ask yields the answers of the trusted users' processes as they come, so one that hangs delays no other.
func (reg Registry) Ask(trusted func(uid int) bool) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		names := reg.sockets()
		answers := make(chan []byte, len(names))
		for _, name := range names {
			go func() {
				data, _, _ := read(name, trusted)
				answers <- data
			}()
		}
		for range names {
			if data := <-answers; len(data) > 0 && !yield(data) {
				return
			}
		}
	}
}

// read returns what a socket sends, unless its process is not a trusted user's.
func read(name string, trusted func(uid int) bool) (data []byte, pid int, err error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: name})
	if err != nil {
		return nil, 0, err
	}
	defer conn.Close()
	peer, err := peerOf(conn)
	if err != nil || !trusted(int(peer.Uid)) {
		return nil, 0, os.ErrPermission
	}
	conn.SetDeadline(time.Now().Add(timeout))
	if data, err = io.ReadAll(io.LimitReader(conn, maxRecord)); err != nil {
		data = nil
	}
	return data, int(peer.Pid), err
}

func peerOf(conn *net.UnixConn) (peer *syscall.Ucred, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	failed := raw.Control(func(fd uintptr) {
		peer, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	})
	return peer, errors.Join(failed, err)
}

// Clusters returns one record for each cluster that a command in the folder cwd may mean. A goosefs up counts only in its own folder, and its
// child processes never do. Records with a master in common are of one cluster. lookup is called only if names do not show that.
func Clusters(records []Record, cwd string, lookup func(host string) []string) []Record {
	records = slices.DeleteFunc(slices.Clone(records), func(r Record) bool {
		if r.StateDir != "" {
			return cwd != r.WorkDir && filepath.Join(cwd, ".goosefs") != r.StateDir && !within(cwd, r.StateDir)
		}
		return slices.ContainsFunc(records, func(up Record) bool { return up.StateDir != "" && within(r.File, up.StateDir) })
	})
	slices.SortStableFunc(records, func(a, b Record) int { return cmp.Or(len(b.Masters)-len(a.Masters), cmp.Compare(a.rank(), b.rank())) })
	if records = distinct(records, func(string) []string { return nil }); len(records) > 1 {
		records = distinct(records, lookup)
	}
	return records
}

func within(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// rank orders equally complete records: a master's comes first.
func (r Record) rank() string {
	if r.Role == "master" {
		return ""
	}
	return r.Role
}

// SameCluster reports whether two records have a master in common. lookup is called only if names do not show that.
func SameCluster(a, b Record, lookup func(host string) []string) bool {
	return len(distinct([]Record{a, b}, func(string) []string { return nil })) == 1 || len(distinct([]Record{a, b}, lookup)) == 1
}

// distinct drops each record that has a master in common with an earlier one.
func distinct(records []Record, lookup func(string) []string) (kept []Record) {
	seen := map[string]bool{}
	for _, r := range records {
		var endpoints []string
		for _, master := range r.Masters {
			host, port, _ := net.SplitHostPort(master)
			host = strings.ToLower(cmp.Or(r.Hosts[host], host))
			for _, name := range append(lookup(host), host) {
				endpoints = append(endpoints, net.JoinHostPort(name, port))
			}
		}
		if !slices.ContainsFunc(endpoints, func(e string) bool { return seen[e] }) {
			kept = append(kept, r)
		}
		for _, e := range endpoints {
			seen[e] = true
		}
	}
	return kept
}

// RealPath returns a path as records hold it: absolute and, if it exists, without symbolic links.
func RealPath(path string) string {
	path, _ = filepath.Abs(path)
	resolved, _ := filepath.EvalSymlinks(path)
	return cmp.Or(resolved, path)
}
