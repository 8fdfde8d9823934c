package wire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A Network makes connections between named hosts.
type Network interface {
	// Listen announces on addr, host:port. An empty host is every address of this machine.
	Listen(addr string) (net.Listener, error)
	// Dial connects to addr. It ends with ctx.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// TCP is the network of the machine. Hosts maps names to IP addresses ahead of DNS and /etc/hosts.
type TCP struct {
	Hosts   map[string]string
	Domain  string        // is added to the other names that it dials, if they have no dot
	Timeout time.Duration // of one attempt to connect; 3 s if 0
	Log     *slog.Logger  // of what Listen decides; nil logs nothing

	lookup func(ctx context.Context, host string) ([]net.IPAddr, error) // the system's by default
}

// Dial implements [Network].
func (n TCP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{Timeout: cmp.Or(n.Timeout, 3*time.Second), KeepAlive: 15 * time.Second}
	return d.DialContext(ctx, "tcp", n.qualify(n.Resolve(addr)))
}

func (n TCP) qualify(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if n.Domain == "" || err != nil || host == "" || host == "localhost" || strings.ContainsAny(host, ".:") {
		return addr
	}
	return net.JoinHostPort(host+"."+n.Domain, port)
}

// Resolve replaces the host of addr by its address in the static table, if it stands there.
func (n TCP) Resolve(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip, ok := n.Hosts[host]; ok {
		return net.JoinHostPort(ip, port)
	}
	return addr
}

// FormatHosts writes a static host table: name=ip pairs, sorted by name and separated by commas.
func FormatHosts(hosts map[string]string) string {
	names := make([]string, 0, len(hosts))
	for name := range hosts {
		names = append(names, name)
	}
	sort.Strings(names)
	for i, name := range names {
		names[i] = name + "=" + hosts[name]
	}
	return strings.Join(names, ",")
}

// lookupLimit is how long the name of this host is looked up before it is left to net.Listen.
const lookupLimit = 5 * time.Second

// Listen implements [Network]. Debian's /etc/hosts gives the name of the host itself an address of loopback, 127.0.1.1, where
// other hosts cannot connect. A name that has no other address stands for every address of this machine. Localhost does not, and
// neither does an address.
func (n TCP) Listen(addr string) (net.Listener, error) {
	addr = n.Resolve(addr)
	if host, port, err := net.SplitHostPort(addr); err == nil && n.onlyLoopback(host) {
		if n.Log != nil {
			n.Log.Warn("this host's name has only a loopback address here, so this process listens on every address; to choose one, set the bind.host property, or correct /etc/hosts",
				"name", host, "port", port)
		}
		addr = net.JoinHostPort("", port)
	}
	return net.Listen("tcp", addr)
}

// onlyLoopback says whether host is a name, not one of localhost, of which only loopback addresses are known.
func (n TCP) onlyLoopback(host string) bool {
	if host == "" || net.ParseIP(host) != nil || strings.Contains(host, "localhost") || strings.Contains(host, "loopback") {
		return false
	}
	lookup := n.lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupIPAddr
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupLimit)
	defer cancel()
	known, err := lookup(ctx, host)
	for _, ip := range known {
		if !ip.IP.IsLoopback() {
			return false
		}
	}
	return err == nil && len(known) > 0
}

// ReservedPorts is the number of ports that only root can bind.
const ReservedPorts = 1024

// firstSourcePort leaves out the reserved ports of well-known services, as the client of NFS does.
const firstSourcePort = 665

// Lookup returns the IP addresses of a host.
func (n TCP) Lookup(host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupLimit)
	defer cancel()
	host, _, _ = net.SplitHostPort(n.qualify(n.Resolve(net.JoinHostPort(host, "0"))))
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	addrs := make([]string, len(found))
	for i, a := range found {
		addrs[i] = a.Unmap().WithZone("").String()
	}
	return addrs, err
}

// Lookup returns the IP addresses of a host; none unless the network below is [TCP].
func (n *TLS) Lookup(host string) ([]string, error) {
	if tcp, is := n.Network.(TCP); is {
		return tcp.Lookup(host)
	}
	return nil, nil
}

// From returns a network whose connections come from an address of host, where this machine has one that reaches the server. If reserved is
// set, they come from a reserved port.
func (n TCP) From(host string, reserved bool) Network { return sourced{n, host, reserved} }

type sourced struct {
	TCP
	host     string
	reserved bool
}

func (n sourced) Dial(ctx context.Context, addr string) (conn net.Conn, err error) {
	own, _ := n.Lookup(n.host)
	for _, source := range append(own, "") { // the last leaves the address to the kernel
		if conn, err = n.dialFrom(ctx, net.ParseIP(source), addr); err == nil {
			break
		}
	}
	return conn, err
}

func (n sourced) dialFrom(ctx context.Context, source net.IP, addr string) (net.Conn, error) {
	for tries := 1; ; tries++ {
		local := &net.TCPAddr{IP: source}
		if n.reserved {
			local.Port = firstSourcePort + rand.N(ReservedPorts-firstSourcePort)
		}
		conn, err := (&net.Dialer{LocalAddr: local}).DialContext(ctx, "tcp", n.qualify(n.Resolve(addr)))
		if err == nil {
			_ = conn.(*net.TCPConn).SetLinger(0) // so that the port is free at once: there are few
		}
		if !errors.Is(err, syscall.EADDRINUSE) || tries == 16 {
			return conn, err
		}
	}
}

// Unix is a network of one host and one user: each address is a Unix socket in a folder that only this user, and root, can enter.
type Unix struct {
	Dir string
}

// Listen implements [Network]. It makes the folder, and refuses one that others can enter. A socket that a dead process left is
// replaced.
func (n Unix) Listen(addr string) (net.Listener, error) {
	path, err := n.path(addr)
	if err != nil {
		return nil, err
	}
	if err := PrivateFolder(n.Dir); err != nil {
		return nil, err
	}
	conn, err := dialUnix(context.Background(), path)
	if err == nil {
		conn.Close()
	}
	if info, statErr := os.Lstat(path); statErr == nil && info.Mode().Type() == fs.ModeSocket && errors.Is(err, syscall.ECONNREFUSED) {
		os.Remove(path) // if it stays, the address is in use
	}
	var l *net.UnixListener
	err = shortly(path, func(short string) (err error) {
		l, err = net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
		return err
	})
	if err != nil {
		return nil, &fs.PathError{Op: "listen", Path: path, Err: causeOf(err)}
	}
	l.SetUnlinkOnClose(false) // by a name that may not be the real one
	return unixListener{l, sync.OnceFunc(func() { os.Remove(path) })}, nil
}

// Dial implements [Network].
func (n Unix) Dial(ctx context.Context, addr string) (net.Conn, error) {
	path, err := n.path(addr)
	if err != nil {
		return nil, err
	}
	conn, err := dialUnix(ctx, path)
	if _, port, _ := net.SplitHostPort(addr); errors.Is(err, syscall.ECONNREFUSED) {
		if conn, err := dialUnix(ctx, filepath.Join(n.Dir, ":"+port)); err == nil { // of a listener for every host
			return conn, nil
		}
	}
	return conn, err
}

// path is the socket of an address.
func (n Unix) path(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || strings.Contains(addr, "/") {
		return "", fmt.Errorf("address %q: want host:port: %w", addr, syscall.EINVAL)
	}
	if net.ParseIP(host).IsUnspecified() {
		host = ""
	}
	return filepath.Join(n.Dir, host+":"+port), nil
}

// dialUnix connects. A socket that is not there refuses, like a port at which nobody listens.
func dialUnix(ctx context.Context, path string) (conn net.Conn, err error) {
	err = shortly(path, func(short string) (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", short)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = syscall.ECONNREFUSED
	}
	if err != nil {
		return nil, &fs.PathError{Op: "connect", Path: path, Err: causeOf(err)}
	}
	return conn, nil
}

type unixListener struct {
	net.Listener
	remove func()
}

func (l unixListener) Close() error {
	l.remove()
	return l.Listener.Close()
}

// PrivateFolder makes a folder that only this user can enter, or checks that the one that exists is such a folder.
func PrivateFolder(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() || info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%s is not private: it must be a folder of user %d with mode 700, and no symbolic link; correct that, or choose another one", dir, os.Geteuid())
	}
	return nil
}
