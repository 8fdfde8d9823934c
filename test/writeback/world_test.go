package writeback

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/test/rolestest"
	"goosefs/ufs"
)

// world is one run.
type world struct {
	plan    plan
	t       *testing.T
	cluster *rolestest.Cluster
	began   time.Time
	mem     *mem.UFS
	vendor  *vendor // in place of mem, with a profile
	owner   owner   // of the two
	actors  []*actor
	areas   []*area
	script  func(*world) // of a directed test

	// mu guards what follows, and the areas. It is held while the store changes, and never while time passes.
	mu       sync.Mutex
	luck     *rand.Rand // of the store
	versions map[content]*version
	store    tree                    // as of the last request
	known    map[ufs.Version]content // so that the store's files are read once
	planned  map[string]error        // by a directed test: what the next request that begins so gets. nil loses its answer
	refusal  refusal
	refused  bool // a request was
	troubles int  // requests that have failed, or whose answer was lost
	crashes  int  // of the store
	orphans  int  // uploads whose id never reached the log
	unsure   bool // a call has failed after it may have changed the store
	calm     bool // the store makes no trouble
	jobs     []*job
	series   []*series
	inbox    map[string]*delivery // by name
	trap     *trap                // nil: no process is to be interrupted
	outages  int                  // beginnings and ends of interruptions of workers

	history    []string
	complaints []string
	counts     map[string]int
}

// owner changes the store as another program does.
type owner interface {
	Put(name string, data []byte)
	MakeDir(name string)
	Delete(name string)
	Uploads() int
}

// area is a directory at the top.
type area struct {
	name      string
	turn      chan struct{} // full while a client works here; nil: all work at once
	contested bool          // the outsider writes here
	exact     bool          // tree is what the namespace has
	dropped   bool          // changes were dropped here
	tree      tree          // else: what clients have made of it, as far as they know

	past map[string][]content // of each name that had a file: the states that the store may still go through, the present one first
	lost int                  // answers of the store
}

func newWorld(p plan) *world {
	w := &world{
		plan: p, mem: mem.New(), luck: random(p.Seed, 1), versions: map[content]*version{}, known: map[ufs.Version]content{},
		counts: map[string]int{}, planned: map[string]error{}, calm: true,
	}
	w.owner = w.mem
	if p.Profile != "" {
		w.vendor = newVendor(w)
		w.owner = w.vendor
	}
	return w
}

func (w *world) run(t *testing.T, logs bool) {
	w.t, w.began = t, time.Now()
	w.populate()
	o := rolestest.Options{
		Simulated: true, Masters: w.plan.Masters, Workers: w.plan.Workers, Root: "mem://store", BlockSize: 1 << 20, WorkerTimeout: time.Minute,
		AbandonedAfter: abandonedAfter,
		OpenUFSOn: func(host string) master.OpenUFS {
			return func(string, map[string]string) (ufs.UFS, string, error) { return w.openOn(host), "mem", nil }
		},
	}
	if w.plan.Uploads {
		o.Quota = 1 << 30
	}
	if w.plan.Streams {
		o.Quota = int64(streamsCache / w.plan.Workers)
	}
	if logs {
		o.Log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	w.cluster = rolestest.Start(t, o)
	var all sync.WaitGroup
	for i, kind := range w.plan.Types {
		a := w.newActor(i, kind)
		w.actors = append(w.actors, a)
		// The leader holds a mutex while it reserves ids. Simulated time stands still if another call waits for that.
		if _, err := a.fs.Reserve(a.ctx); err != nil {
			t.Fatal(err)
		}
	}
	// The log opens at the first write, for which all masters must be there.
	w.actors[0].writeOf(w.areaOf("b"), "b/first", small)
	w.locked(func() { w.calm = false })
	for _, a := range w.actors {
		all.Go(a.work)
	}
	all.Go(w.meddle)
	if w.plan.Inbox {
		all.Go(w.fillInbox)
	}
	if w.script != nil {
		all.Go(func() { w.script(w) })
	}
	var streamed tree
	if w.plan.Streams {
		all.Go(func() { streamed = w.writeStream() })
	}
	all.Go(w.refuse)
	all.Go(func() { w.kill(); w.interrupt() })
	all.Wait()
	w.end()
	if w.plan.Streams && !w.failed() {
		w.checkStream(streamed)
	}
}

// populate gives the store what it has before goosefs sees it.
func (w *world) populate() {
	r := random(w.plan.Seed, 2)
	for _, name := range []string{"a", "b", "jobs", "x", "y"} {
		a := &area{name: name, contested: name >= "x", tree: tree{name: directory}, past: map[string][]content{}}
		a.exact = !a.contested || name == "x" && !w.plan.Outsider
		if name != "y" {
			a.turn = make(chan struct{}, 1)
		}
		w.areas = append(w.areas, a)
		w.owner.MakeDir(name)
		for _, file := range []string{"f", "g", "d/f", "d/e/g"} {
			if file = name + "/" + file; name == "jobs" || w.script != nil || chance(r, 3) {
				continue
			}
			c := w.newVersion(small)
			w.owner.Put(file, bytesOf(c, small))
			a.tree[file], a.past[file] = c, []content{c}
			for dir := ufs.Parent(file); dir != ""; dir = ufs.Parent(dir) {
				a.tree[dir] = directory
			}
		}
	}
	if w.plan.Streams {
		w.areas = append(w.areas, &area{name: "s", tree: tree{"s": directory}})
		w.owner.MakeDir("s")
	}
	w.store = w.look()
}

// areaOf is the area that a name is in, or nil.
func (w *world) areaOf(name string) *area {
	for _, a := range w.areas {
		if within(name, a.name) {
			return a
		}
	}
	return nil
}

// enter waits for the turn.
func (a *area) enter() (leave func()) {
	if a.turn == nil {
		return func() {}
	}
	a.turn <- struct{}{}
	return func() { <-a.turn }
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

// note adds to the history. Like complain and excuse, it is called with mu held.
func (w *world) note(format string, args ...any) {
	w.history = append(w.history, fmt.Sprintf("%8.3f ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
}

func (w *world) complain(format string, args ...any) {
	w.complaints = append(w.complaints, fmt.Sprintf(format, args...))
	w.note("WRONG: "+format, args...)
}

// excuse ends the predictions for an area.
func (w *world) excuse(a *area, why string) {
	if a.exact {
		a.exact = false
		w.counts["excused: "+why]++
		w.note("nothing is predicted in %s any more: %s", a.name, why)
	}
	if a.name == "x" {
		a.tree = tree{a.name: directory}
	}
}

func (w *world) fail(format string, args ...any) { w.locked(func() { w.complain(format, args...) }) }

func (w *world) tell(format string, args ...any) { w.locked(func() { w.note(format, args...) }) }

func (w *world) failed() (failed bool) {
	w.locked(func() { failed = len(w.complaints) > 0 })
	return failed
}

func (w *world) story() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return fmt.Sprintf("%+v\n%s", w.plan, strings.Join(w.history, "\n"))
}

func outcome(err error) string {
	if err == nil {
		return "ok"
	}
	return err.Error()
}
