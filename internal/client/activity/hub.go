// Package activity shows what a mount does, for goosefs trace and goosefs top.
//
// The mount notes each request of the kernel in a [Hub]. [Serve] passes them on over a socket: one by one, or summed up.
package activity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
)

// Origin is where the bytes of a read come from.
type Origin string

// A worker on another host may have to ask the source in its turn.
const (
	Cache  Origin = "cache"  // a disk of this host
	Worker Origin = "worker" // a stream from a worker
	Source Origin = "source" // the worker on this host did not have them
)

// Event is one request of the kernel.
type Event struct {
	Time    time.Time     `json:"time"`
	Op      string        `json:"op"`
	PID     uint32        `json:"pid"` // 0: the kernel, or a process that the mount cannot see
	Process Text          `json:"process"`
	Path    Text          `json:"path"`
	Offset  int64         `json:"offset"`
	Length  int64         `json:"length"`
	Took    time.Duration `json:"nanoseconds"`
	Origin  Origin        `json:"origin,omitempty"`
}

// Hub passes events to listeners. While there is none, a request costs it only atomic loads. The zero value is ready.
//
// Listeners are called under mu, and never block.
type Hub struct {
	watched   atomic.Bool
	processes processes

	mu        sync.Mutex
	running   map[uint64]*Event // by the kernel's number of the request
	listeners []*func(Event)
}

// Watched reports whether anybody listens.
func (h *Hub) Watched() bool { return h.watched.Load() }

// Begin notes a request, whose PID may name a thread. The caller must call [Hub.End].
func (h *Hub) Begin(request uint64, e Event) {
	e.PID, e.Process = h.processes.of(e.PID, e.Time)
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.listeners) > 0 {
		h.running[request] = &e
	}
}

// End passes a request to the listeners, if it has begun.
func (h *Hub) End(request uint64) {
	h.update(request, func(e *Event) {
		delete(h.running, request)
		e.Took = time.Since(e.Time)
		for _, listener := range h.listeners {
			(*listener)(*e)
		}
	})
}

// Transfer notes the range of a read or write.
func (h *Hub) Transfer(request, offset uint64, length int) {
	h.update(request, func(e *Event) { e.Offset, e.Length = int64(offset), int64(length) })
}

func (h *Hub) update(request uint64, change func(*Event)) {
	if !h.Watched() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.running[request]; e != nil {
		change(e)
	}
}

type originKey struct{}

// Reading returns the context of a read. Its origin is [Cache], unless [Streamed] is called.
func (h *Hub) Reading(ctx context.Context, request uint64) context.Context {
	if !h.Watched() {
		return ctx
	}
	set := func(o Origin) { h.update(request, func(e *Event) { e.Origin = o }) }
	set(Cache)
	return context.WithValue(ctx, originKey{}, set)
}

// Streamed notes that the read of a context takes a worker's stream. missed says that the worker is known to lack the bytes.
func Streamed(ctx context.Context, missed bool) {
	switch set, watched := ctx.Value(originKey{}).(func(Origin)); {
	case watched && missed:
		set(Source)
	case watched:
		set(Worker)
	}
}

func (h *Hub) listen(listener func(Event)) (stop func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.listeners) == 0 {
		h.running = make(map[uint64]*Event)
	}
	h.listeners = append(h.listeners, &listener)
	h.watched.Store(true)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.listeners = slices.DeleteFunc(h.listeners, func(l *func(Event)) bool { return l == &listener })
		h.watched.Store(len(h.listeners) > 0)
	}
}

// Text is a name of any bytes. In JSON it is quoted as in Go if it is not printable UTF-8, so that no byte is lost.
type Text string

// String returns the name in a form that is safe on a terminal, and is one line.
func (t Text) String() string {
	if quoted := strconv.QuoteToGraphic(string(t)); len(quoted) != len(t)+2 {
		return quoted
	}
	return string(t)
}

// MarshalText implements [encoding.TextMarshaler].
func (t Text) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (t *Text) UnmarshalText(text []byte) (err error) {
	name := string(text)
	if strings.HasPrefix(name, `"`) {
		name, err = strconv.Unquote(name)
	}
	*t = Text(name)
	return err
}

// backlog is how many events may wait for a listener. Further ones are lost.
const backlog = 8192

// request is the one line of JSON that a listener sends. The replies are lines of JSON, too.
type request struct {
	Every time.Duration // between summaries; 0 asks for events
}

// Line is a reply. It has one of its fields.
type Line struct {
	*Event
	Summary *Summary `json:"summary,omitempty"`
	Lost    int64    `json:"lost,omitempty"` // events that the listener was too slow for
	Refused bool     `json:"refused,omitempty"`
}

// address is the abstract socket of the mount with a device number. Anybody may bind or dial it, so both ends check their peer.
func address(device string) *net.UnixAddr {
	return &net.UnixAddr{Net: "unix", Name: "@goosefs/activity/" + device}
}

func trusted(uid uint32) bool { return uid == 0 || int(uid) == os.Geteuid() }

// Serve answers root and this process's user until ctx ends. It waits while the mount's previous process has the socket.
func Serve(ctx context.Context, device string, hub *Hub, state func(context.Context) State) {
	s := server{hub, state, trusted}
	for s.listen(ctx, device); retry.Sleep(ctx, time.Second); {
		s.listen(ctx, device)
	}
}

type server struct {
	hub     *Hub
	state   func(context.Context) State
	trusted func(uid uint32) bool
}

func (s server) listen(ctx context.Context, device string) {
	listener, err := net.ListenUnix("unix", address(device))
	if err != nil {
		return
	}
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	for {
		conn, err := listener.AcceptUnix()
		if err != nil {
			return
		}
		if uid, err := wire.Peer(conn); err == nil && s.trusted(uid) {
			go s.answer(ctx, conn)
			continue
		}
		json.NewEncoder(conn).Encode(Line{Refused: true})
		conn.Close()
	}
}

func (s server) answer(ctx context.Context, conn net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	var asked request
	if json.NewDecoder(conn).Decode(&asked) != nil {
		return
	}
	go func() {
		defer cancel()
		io.Copy(io.Discard, conn) // until the listener leaves
	}()
	if out := json.NewEncoder(conn); asked.Every > 0 {
		s.summarize(ctx, out, asked.Every)
	} else {
		s.trace(ctx, out)
	}
}

func (s server) trace(ctx context.Context, out *json.Encoder) {
	events := make(chan Event, backlog)
	var lost atomic.Int64
	defer s.hub.listen(func(e Event) {
		select {
		case events <- e:
		default:
			lost.Add(1)
		}
	})()
	for err := error(nil); err == nil; {
		if n := lost.Swap(0); n > 0 {
			out.Encode(Line{Lost: n}) // the next event meets the same error
		}
		select {
		case e := <-events:
			err = out.Encode(Line{Event: &e})
		case <-ctx.Done():
			return
		}
	}
}

func (s server) summarize(ctx context.Context, out *json.Encoder, every time.Duration) {
	before, waited := s.state(ctx), ioWait()
	events := newTally(time.Now())
	defer s.hub.listen(events.add)()
	for evicted := (time.Time{}); retry.Sleep(ctx, every); {
		sum, now := s.hub.cut(&events), s.state(ctx)
		sum.State, sum.DiskWait = now, ioWait()-waited
		sum.Passed, sum.Fetched, sum.Evicted = now.Passed-before.Passed, max(0, now.Fetched-before.Fetched), max(0, now.Evicted-before.Evicted)
		if before.Problem != "" {
			sum.Fetched, sum.Evicted = 0, 0
		}
		if sum.Evicted > 0 {
			evicted = time.Now()
		}
		sum.Overflowing = time.Since(evicted) < evictionMemory
		sum.Bottleneck, sum.Advice = judge(sum, sum.Passed > 0 || now.Passed > 0 && now.Open > 0)
		if out.Encode(Line{Summary: &sum}) != nil {
			return
		}
		before, waited = now, waited+sum.DiskWait
	}
}

// ErrRefused is the answer to other users.
var ErrRefused = errors.New("only root and the user who runs the mount may watch it")

// Watch passes a summary for each period to each, or events if the period is 0, until each returns false or ctx ends. The mount is
// known by its device number and the user who made it.
func Watch(ctx context.Context, device string, owner uint32, period time.Duration, each func(Line) bool) error {
	conn, err := net.DialUnix("unix", nil, address(device))
	if err != nil {
		return errors.New("its process does not answer: it has ended, or runs in another network namespace, such as a pod's")
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if uid, err := wire.Peer(conn); err != nil {
		return err
	} else if !trusted(uid) && uid != owner {
		return fmt.Errorf("its socket belongs to user %d, who did not mount it", uid)
	}
	json.NewEncoder(conn).Encode(request{period}) // after a failure there may be a refusal to read
	for in := json.NewDecoder(conn); ; {
		var line Line
		switch err := in.Decode(&line); {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return fmt.Errorf("its process has ended: %w", err)
		case line.Refused:
			return ErrRefused
		case !each(line):
			return nil
		}
	}
}
