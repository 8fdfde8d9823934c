package writeback

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"time"

	"goosefs/test/rolestest"
	"goosefs/test/standin"
)

// fault is what happens to a process right at a request that writes to the bucket.
type fault string

const (
	killedWorker fault = "killed workers"
	pausedWorker fault = "paused workers"
	pausedLeader fault = "paused leaders"
)

const workersPuts = "PUTs of workers"

// trap waits for the request at which a fault happens. The world's lock guards it.
type trap struct {
	fault        fault
	hosts        []string // one of which it catches
	skip         int      // requests that pass first
	caught       string
	sprung, over chan struct{}
}

func hostNames(n int, name func(int) string) (hosts []string) {
	for i := range n {
		hosts = append(hosts, name(i))
	}
	return hosts
}

func (w *world) masters() []string { return hostNames(w.plan.Masters, rolestest.MasterName) }
func (w *world) workers() []string { return hostNames(w.plan.Workers, rolestest.WorkerName) }

// interrupt lets the faults of the plan happen, one after the other.
func (w *world) interrupt() {
	r := random(w.plan.Seed, 9)
	for _, f := range w.plan.Faults {
		t := &trap{fault: f, hosts: w.workers(), skip: r.IntN(5), sprung: make(chan struct{}), over: make(chan struct{})}
		lasts := oneOf[time.Duration](r, 1, 10, 100) * time.Second // the longest outlasts the leader's patience with a worker
		if f == pausedLeader {
			t.hosts, lasts = w.masters(), 5*time.Second+upTo(r, 20*time.Second)
		}
		w.locked(func() { w.trap = t })
		select {
		case <-t.sprung:
			w.suffer(t, lasts)
		case <-time.After(w.plan.lasts() + 10*time.Second):
		}
		w.locked(func() { w.trap = nil })
		close(t.over)
	}
}

// suffer keeps a process away. A paused one still runs, but nobody hears it and it hears nobody.
func (w *world) suffer(t *trap, lasts time.Duration) {
	c, host := w.cluster, t.caught
	w.locked(func() { w.counts[string(t.fault)]++; w.note("%s: %s, for %v", t.fault, host, lasts) })
	defer w.tell("%s is back", host)
	if t.fault != pausedLeader {
		w.locked(func() { w.outages++ })
		defer w.locked(func() { w.outages++ })
		defer c.WaitForWorkers(w.plan.Workers)
	}
	if i := slices.Index(t.hosts, host); t.fault == killedWorker {
		c.Isolate(host)
		c.StopWorker(i)
		defer c.StartWorker(i)
	} else {
		for _, other := range slices.Concat(w.masters(), w.workers(), []string{"client"}) {
			c.Net.Silence(host, other)
			c.Net.Silence(other, host)
		}
	}
	time.Sleep(lasts)
	c.Join(host)
}

// despiteOutages repeats a call that fails while a worker is away: that may have the only copy.
func (w *world) despiteOutages(call func() error) error {
	for ; ; time.Sleep(5 * time.Second) {
		var before, after int
		w.locked(func() { before = w.outages })
		err := call()
		if w.locked(func() { after = w.outages }); err == nil || before == after && after%2 == 0 {
			return err
		}
		w.tell("a worker is away: %v", err)
	}
}

// line is the way of one host to the bucket.
type line struct {
	*vendor
	host string
}

// RoundTrip implements http.RoundTripper. The part of a paused process arrives when that goes on, whatever has happened meanwhile. A worker's
// PUT is paused before its last byte, and any other request before it is sent: the guarantees except a pause after that.
func (l line) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	op := standin.Parse(r).Op
	if t := l.pass(op); t != nil && t.fault != killedWorker {
		if op == standin.Part {
			r, err = buffered(r)
		}
		if <-t.over; t.fault == pausedLeader && op != standin.Part {
			err = r.Context().Err()
		}
		if err != nil && op == standin.Abort { // only this leader may know the id, if it was paused before it could log that
			l.w.locked(func() { l.w.orphans++ })
		}
	}
	if err == nil {
		r, err = buffered(r) // without the world's lock: a worker asks the leader before its last byte
	}
	if err != nil {
		return nil, err
	}
	return l.vendor.RoundTrip(r)
}

// buffered returns a request whose body has left its sender.
func buffered(r *http.Request) (*http.Request, error) {
	if r.Body == nil {
		return r, nil
	}
	defer r.Body.Close()
	body := bytes.NewBuffer(make([]byte, 0, r.ContentLength+bytes.MinRead))
	_, err := body.ReadFrom(r.Body)
	sent := r.Clone(r.Context())
	sent.Body = io.NopCloser(body)
	return sent, err
}

// pass counts a request, and returns the trap that has caught its host, if any.
func (l line) pass(op standin.Op) *trap {
	w := l.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if op == standin.Put && slices.Contains(w.workers(), l.host) {
		w.counts[workersPuts]++
	}
	t := w.trap
	if t == nil || !slices.Contains(t.hosts, l.host) {
		return nil
	}
	if t.caught == "" && op != standin.Get && op != standin.Head && op != standin.List {
		if t.skip--; t.skip < 0 {
			t.caught = l.host
			close(t.sprung)
		}
	}
	if t.caught != l.host {
		return nil
	}
	return t
}
