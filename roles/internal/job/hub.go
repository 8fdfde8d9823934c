package job

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// helloWithin is how long the hub waits for a new connection to say which host it is.
const helloWithin = 20 * time.Second

// The messages between a member and the hub: a hello, a welcome, and then for each exchange one entry, and the entries of all.
type (
	hello   struct{ Host, Hosts int }
	welcome struct {
		Address string // of the member, as the others reach it
		Failure string
	}
	entry struct {
		Value   json.RawMessage `json:",omitempty"`
		Failure string          `json:",omitempty"`
	}
)

// hub connects the members of a group. It runs on the first host, and ends with that host's member.
type hub struct {
	Options
	listener net.Listener
	members  []*peer // by host; nil: it has not joined, or has left

	acceptErr atomic.Pointer[error] // the latest; nil: there was none
}

// startHub listens, and publishes the ticket. stop returns when the ticket is removed and all connections are closing.
func startHub(o Options) (t ticket, stop func(), err error) {
	config, err := tlsConfig(o.Token)
	if err != nil {
		return t, nil, err
	}
	listener, err := tls.Listen("tcp", ":0", config)
	if err != nil {
		return t, nil, err
	}
	t = ticket{Token: o.Token, Hosts: ownNames(o.First), Port: listener.Addr().(*net.TCPAddr).Port}
	if err := t.write(o.ticketFile()); err != nil {
		listener.Close()
		return t, nil, fmt.Errorf("cannot write the job's token: %w; name a folder that all hosts share by --job-dir", err)
	}
	h := &hub{Options: o, listener: listener, members: make([]*peer, len(o.Hosts))}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		h.run(ctx)
	}()
	return t, func() { cancel(); <-ended }, nil
}

func (h *hub) run(ctx context.Context) {
	failure := h.gather(ctx)
	h.listener.Close()
	os.Remove(h.ticketFile()) // before anybody goes on: the job's next goosefs run has the same name
	addresses := h.addresses()
	h.broadcast(func(host int) any { return welcome{addresses[host], failure} })
	for failure == "" && h.members[0] != nil {
		entries := h.collect()
		h.broadcast(func(int) any { return entries })
	}
}

// gather waits for all hosts, or says which are missing.
func (h *hub) gather(ctx context.Context) (failure string) {
	type arrival struct {
		*peer
		host int
	}
	arrivals := make(chan arrival)
	gathering, cancel := context.WithTimeout(ctx, h.Timeout)
	defer cancel()
	go accept(h.listener, func(p *peer) {
		context.AfterFunc(ctx, func() { p.Close() })
		if host, ok := h.greet(p); ok {
			select {
			case arrivals <- arrival{p, host}:
				return
			case <-gathering.Done():
			}
		}
		p.Close()
	}, func(err error) { h.acceptErr.Store(&err) })
	for slices.Contains(h.members, nil) {
		select {
		case a := <-arrivals:
			if earlier := h.members[a.host]; earlier != nil { // the launcher has restarted that host's tasks
				earlier.Close()
			}
			h.members[a.host] = a.peer
		case <-gathering.Done():
			return fmt.Sprintf("%s did not join the job within %s. %s", h.missing(), h.Timeout, h.whyMissing())
		}
	}
	return ""
}

// acceptPause is the wait after a connection could not be accepted, for example for lack of file descriptors.
const acceptPause = 100 * time.Millisecond

// accept calls serve in a new goroutine for each connection, until the listener is closed. failed gets the first error of each series.
func accept(l net.Listener, serve func(*peer), failed func(error)) {
	failing := false
	for {
		conn, err := l.Accept()
		switch {
		case err == nil:
			go serve(newPeer(conn))
		case errors.Is(err, net.ErrClosed):
			return
		case !failing:
			failed(err)
		}
		failing = err != nil
		if failing {
			time.Sleep(acceptPause)
		}
	}
}

// whyMissing names the likely cause of a host's absence.
func (h *hub) whyMissing() string {
	if err := h.acceptErr.Load(); err != nil {
		return fmt.Sprintf("%s could not accept a connection: %v", h.Hosts[0], *err)
	}
	return h.advice()
}

// greet reads the hello of a connection.
func (h *hub) greet(p *peer) (host int, ok bool) {
	var m hello
	p.SetDeadline(time.Now().Add(helloWithin))
	defer p.SetDeadline(time.Time{})
	if p.receive(&m) != nil {
		return 0, false
	}
	if m.Hosts != len(h.Hosts) || m.Host < 0 || m.Host >= m.Hosts {
		p.send(welcome{Failure: fmt.Sprintf("the job has %d hosts according to %s, and %d according to this one", len(h.Hosts), h.Hosts[0], m.Hosts)})
		return 0, false
	}
	return m.Host, true
}

func (h *hub) missing() string {
	const mostNamed = 8
	var names []string
	for host, p := range h.members {
		if p == nil {
			names = append(names, h.Hosts[host])
		}
	}
	if len(names) > mostNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:mostNamed], ", "), len(names)-mostNamed)
	}
	return strings.Join(names, ", ")
}

// addresses returns the address that each member connected from. Members on the hub's own host get the address that the others connected to.
func (h *hub) addresses() []string {
	own, all := "127.0.0.1", make([]string, len(h.members))
	for host, p := range h.members {
		if p != nil && !p.RemoteAddr().(*net.TCPAddr).IP.IsLoopback() {
			own, all[host] = p.LocalAddr().(*net.TCPAddr).IP.String(), p.RemoteAddr().(*net.TCPAddr).IP.String()
		}
	}
	for host := range all {
		if all[host] == "" {
			all[host] = own
		}
	}
	return all
}

// collect waits for the next entry of each member.
func (h *hub) collect() []entry {
	entries := make([]entry, len(h.members))
	for host, p := range h.members {
		if p == nil || p.receive(&entries[host]) != nil {
			h.members[host], entries[host] = nil, entry{Failure: errLeft.Error()}
		}
	}
	return entries
}

// broadcast sends to the first host last, because that may stop the hub as soon as it has its message. A member that cannot be reached
// shows in the next collect.
func (h *hub) broadcast(message func(host int) any) {
	for host, p := range slices.Backward(h.members) {
		if p != nil {
			p.send(message(host))
		}
	}
}
