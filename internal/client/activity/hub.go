// Package activity shows what a mount does, for goosefs trace and goosefs top.
//
// The mount notes each request of the kernel in a [Hub]. [Serve] passes them on over a socket: one by one, or summed up.
package activity

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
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
