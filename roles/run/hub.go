package run

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// claimWithin is how long the hub waits for the first message of a new connection.
const claimWithin = 20 * time.Second

// The messages between a server and the hub: a claim for each of its slots, a welcome, and then for each exchange one entry, and the entries
// of all.
type (
	memberMessage struct {
		Claim   *claim `json:",omitempty"`
		Failing bool   `json:",omitempty"` // see [Group.NoteFailing]
		Entry   entry
	}
	claim struct {
		Slot, Size int
		Busy       bool // see [Options]
	}
	welcome struct {
		Slots   []int  // the first of each host, in ascending order
		Host    int    // the member's index in Slots
		Address string // of the member, as the others reach it
		Busy    []int  // the first slots of the hosts that are busy
		Failure string
	}
	entry struct {
		Value   json.RawMessage `json:",omitempty"`
		Failure string          `json:",omitempty"`
	}
)

// member is a server as the hub sees it.
type member struct {
	*peer
	entries chan entry // closed when it has left
	first   int        // the lowest of its slots
	busy    bool
}

// arrival is a claim of a member, or without one its departure.
type arrival struct {
	*member
	claim *claim
}

// hub connects the members of a group. It runs on the first host, and ends with that host's member.
type hub struct {
	Options
	listener net.Listener
	members  []*member // by host, once all have joined; nil: it has left

	failing     context.Context // ends when a member has reported that the job fails
	noteFailing func()

	acceptErr atomic.Pointer[error] // the latest; nil: there was none
}

func newHub(o Options, l net.Listener) *hub {
	h := &hub{Options: o, listener: l}
	h.failing, h.noteFailing = context.WithCancel(context.Background())
	return h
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
	h := newHub(o, listener)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		h.run(ctx)
	}()
	return t, func() { cancel(); <-ended }, nil
}

func (h *hub) run(ctx context.Context) {
	w := welcome{Failure: h.gather(ctx)}
	h.listener.Close()
	os.Remove(h.ticketFile()) // before anybody goes on: the job's next goosefs run has the same name
	for _, m := range h.members {
		if w.Slots = append(w.Slots, m.first); m.busy {
			w.Busy = append(w.Busy, m.first)
		}
	}
	addresses := h.addresses()
	h.broadcast(func(host int) any {
		w.Host, w.Address = host, addresses[host]
		return w
	})
	for w.Failure == "" && h.members[0] != nil {
		entries := h.collect()
		h.broadcast(func(int) any { return entries })
	}
}

// gather waits until each slot has a member, or says which have none. The later of two claims counts: the launcher has restarted that task.
func (h *hub) gather(ctx context.Context) (failure string) {
	arrivals := make(chan arrival)
	gathering, cancel := context.WithTimeout(ctx, h.Timeout)
	defer cancel()
	go accept(h.listener, func(p *peer) { h.listen(ctx, p, arrivals, gathering.Done()) }, func(err error) { h.acceptErr.Store(&err) })
	bySlot := map[int]*member{}
	drop := func(gone *member) {
		gone.Close()
		for slot, m := range bySlot {
			if m == gone {
				delete(bySlot, slot)
			}
		}
	}
	for len(bySlot) < h.Size && failure == "" {
		select {
		case a := <-arrivals:
			if a.claim == nil {
				drop(a.member)
				continue
			}
			if earlier := bySlot[a.claim.Slot]; earlier != nil && earlier != a.member {
				drop(earlier)
			}
			bySlot[a.claim.Slot], a.first, a.busy = a.member, min(a.first, a.claim.Slot), a.claim.Busy
		case <-gathering.Done():
			failure = fmt.Sprintf("%s did not join the job within %s. %s", h.missing(bySlot), h.Timeout, h.whyMissing())
		}
	}
	for slot, m := range bySlot {
		if slot == m.first {
			h.members = append(h.members, m)
		}
	}
	slices.SortFunc(h.members, func(a, b *member) int { return cmp.Compare(a.first, b.first) })
	return failure
}

// listen passes on the messages of a connection, until it or ctx ends.
func (h *hub) listen(ctx context.Context, p *peer, arrivals chan<- arrival, gathered <-chan struct{}) {
	m := &member{peer: p, entries: make(chan entry, 1), first: h.Size}
	announce := func(c *claim) {
		select {
		case arrivals <- arrival{m, c}:
		case <-gathered:
		}
	}
	defer announce(nil)
	defer close(m.entries)
	defer context.AfterFunc(ctx, func() { p.Close() })()
	defer p.Close()
	defer context.AfterFunc(h.failing, func() { p.limitSilence(silentForFailing) })()
	for p.SetDeadline(time.Now().Add(claimWithin)); ; p.SetDeadline(time.Time{}) {
		var message memberMessage
		if p.receive(&message) != nil {
			return
		}
		switch c := message.Claim; {
		case message.Failing:
			h.noteFailing()
		case c == nil:
			select {
			case m.entries <- message.Entry:
			case <-ctx.Done():
			}
		case c.Size != h.Size || c.Slot < 0 || c.Slot >= c.Size:
			p.send(welcome{Failure: fmt.Sprintf("the job has the size %d according to %s, and %d according to this host", h.Size, h.Name(0), c.Size)})
			return
		default:
			announce(c)
		}
	}
}

// whyMissing names the likely cause of a host's absence.
func (h *hub) whyMissing() string {
	if err := h.acceptErr.Load(); err != nil {
		return fmt.Sprintf("%s could not accept a connection: %v", h.Name(0), *err)
	}
	return h.advice()
}

func (h *hub) missing(bySlot map[int]*member) string {
	var slots []int
	for slot := range h.Size {
		if bySlot[slot] == nil {
			slots = append(slots, slot)
		}
	}
	return h.names(slots)
}

// names lists some slots in a message.
func (o Options) names(slots []int) string {
	const mostNamed = 8
	var names []string
	for _, slot := range slots[:min(len(slots), mostNamed)] {
		names = append(names, o.Name(slot))
	}
	if len(slots) > mostNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(slots)-mostNamed)
	}
	return strings.Join(names, ", ")
}

// addresses returns the address that each member connected from. Members on the hub's own host get the address that the others connected to.
func (h *hub) addresses() []string {
	own, all := "127.0.0.1", make([]string, len(h.members))
	for host, m := range h.members {
		if !m.RemoteAddr().(*net.TCPAddr).IP.IsLoopback() {
			own, all[host] = m.LocalAddr().(*net.TCPAddr).IP.String(), m.RemoteAddr().(*net.TCPAddr).IP.String()
		}
	}
	for host := range all {
		all[host] = cmp.Or(all[host], own)
	}
	return all
}

// collect waits for the next entry of each member.
func (h *hub) collect() []entry {
	entries := make([]entry, len(h.members))
	for host, m := range h.members {
		present := m != nil
		if present {
			entries[host], present = <-m.entries
		}
		if !present {
			h.members[host], entries[host] = nil, entry{Failure: errLeft.Error()}
		}
	}
	return entries
}

// broadcast sends to the first host last, because that may stop the hub as soon as it has its message. A member that cannot be reached
// shows in the next collect.
func (h *hub) broadcast(message func(host int) any) {
	for host, m := range slices.Backward(h.members) {
		if m != nil {
			m.send(message(host))
		}
	}
}
