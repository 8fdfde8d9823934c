// Package memnet is a network inside one process, for tests: named hosts, connections without sockets, and links that can be cut.
package memnet

import (
	"context"
	"io/fs"
	"net"
	"sync"
	"syscall"
)

// Network is one such network. A name resolves to the host that listens under it.
type Network struct {
	mu struct {
		sync.Mutex
		listeners map[string]*listener // by host:port
		cut       map[link]bool
		silent    map[link]chan struct{} // closed when the link speaks again
		conns     map[*conn]bool         // the dialling ends
		sent      map[link]int64         // bytes
	}
}

// link is one direction between two hosts.
type link struct{ from, to string }

func (l link) back() link { return link{l.to, l.from} }

// New makes an empty network.
func New() *Network {
	m := &Network{}
	m.mu.listeners = make(map[string]*listener)
	m.mu.cut = make(map[link]bool)
	m.mu.silent = make(map[link]chan struct{})
	m.mu.conns = make(map[*conn]bool)
	m.mu.sent = make(map[link]int64)
	return m
}

// Host is the network as the named host sees it.
func (m *Network) Host(name string) Host { return Host{m, name} }

// Cut breaks the link between hosts a and b: open connections fail, new ones are refused, until Heal.
func (m *Network) Cut(a, b string) {
	both := link{a, b}
	m.mu.Lock()
	m.mu.cut[both], m.mu.cut[both.back()] = true, true
	var broken []*conn
	for c := range m.mu.conns {
		if c.out == both || c.out == both.back() {
			broken = append(broken, c)
		}
	}
	m.mu.Unlock()
	for _, c := range broken {
		c.Close()
	}
}

// Silence loses everything that host from sends to host to, until Heal: nobody is told, as when a cable is pulled far
// away. Bytes are late rather than lost, as with TCP.
func (m *Network) Silence(from, to string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.silent[link{from, to}] == nil {
		m.mu.silent[link{from, to}] = make(chan struct{})
	}
}

// Heal mends the link between hosts a and b, both ways.
func (m *Network) Heal(a, b string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range []link{{a, b}, {b, a}} {
		delete(m.mu.cut, l)
		if speak := m.mu.silent[l]; speak != nil {
			close(speak)
			delete(m.mu.silent, l)
		}
	}
}

// passable returns when the link speaks, or with an error when end does.
func (m *Network) passable(l link, end <-chan struct{}) error {
	m.mu.Lock()
	speak := m.mu.silent[l]
	m.mu.Unlock()
	if speak == nil {
		return nil
	}
	select {
	case <-speak:
		return nil
	case <-end:
		return net.ErrClosed
	}
}

// Sent is how many bytes host from has sent to host to.
func (m *Network) Sent(from, to string) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.sent[link{from, to}]
}

// Host is the wire.Network of one host.
type Host struct {
	network *Network
	name    string
}

// Listen listens at host:port. An empty or unspecified host is this one.
func (h Host) Listen(addr string) (net.Listener, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	if host == "" || host == "0.0.0.0" {
		host = h.name
	}
	addr = net.JoinHostPort(host, port)
	m := h.network
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.listeners[addr] != nil {
		return nil, &fs.PathError{Op: "listen", Path: addr, Err: syscall.EADDRINUSE}
	}
	l := &listener{network: m, addr: address(addr), accept: make(chan net.Conn), done: make(chan struct{})}
	m.mu.listeners[addr] = l
	return l, nil
}

// Dial connects to a listener. It waits while the link is silent.
func (h Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	m, out := h.network, link{h.name, host}
	if m.passable(out, ctx.Done()) != nil || m.passable(out.back(), ctx.Done()) != nil {
		return nil, ctx.Err()
	}
	m.mu.Lock()
	l, cut := m.mu.listeners[addr], m.mu.cut[out]
	m.mu.Unlock()
	refused := &fs.PathError{Op: "dial", Path: addr, Err: syscall.ECONNREFUSED}
	if l == nil || cut {
		return nil, refused
	}
	near, far := net.Pipe()
	here := &conn{Conn: near, network: m, out: out, local: address(h.name), remote: address(addr), closed: make(chan struct{})}
	there := &conn{Conn: far, network: m, out: out.back(), local: address(addr), remote: address(h.name), closed: make(chan struct{})}
	select {
	case l.accept <- there:
	case <-l.done:
		return nil, refused
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	m.mu.Lock()
	m.mu.conns[here] = true
	cut = m.mu.cut[out]
	m.mu.Unlock()
	if cut {
		here.Close()
		return nil, refused
	}
	return here, nil
}

type listener struct {
	network *Network
	addr    address
	accept  chan net.Conn
	done    chan struct{}
	once    sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accept:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() {
		l.network.mu.Lock()
		defer l.network.mu.Unlock()
		delete(l.network.mu.listeners, string(l.addr))
		close(l.done)
	})
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }

type conn struct {
	net.Conn
	network       *Network
	out           link // the way that Write goes
	local, remote address
	once          sync.Once
	closed        chan struct{}
}

func (c *conn) Write(p []byte) (int, error) {
	if err := c.network.passable(c.out, c.closed); err != nil {
		return 0, err
	}
	n, err := c.Conn.Write(p)
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.network.mu.sent[c.out] += int64(n)
	return n, err
}

func (c *conn) Close() error {
	c.once.Do(func() {
		close(c.closed)
		c.network.mu.Lock()
		defer c.network.mu.Unlock()
		delete(c.network.mu.conns, c)
	})
	return c.Conn.Close()
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

type address string

func (address) Network() string  { return "memory" }
func (a address) String() string { return string(a) }
