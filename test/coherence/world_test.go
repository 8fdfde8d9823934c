package coherence

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/test/rolestest"
)

const (
	rounds   = 12
	slotSize = 8 // a file begins with a slot for each mount, and records follow
)

// world is one seed: a directory of a cluster, and its mounts.
type world struct {
	t       *testing.T
	ctx     context.Context
	cluster *rolestest.Cluster
	admin   *client.FS
	seed    uint64
	random  *rand.Rand // for the plan; actions have their own
	top     string
	mounts  []*mount
	faults  sync.WaitGroup
	tree    map[string]client.Info // as of the last round, by path

	mu          sync.Mutex
	story       []string
	names       int
	files       map[int64]*model     // by number
	faultyUntil map[*mount]time.Time // nil stands for the masters
	counts      map[string]int
}

// model is what a file must contain.
type model struct {
	slots   []byte
	records []string
}

func (w *world) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.story = append(w.story, time.Now().Format("04:05.000 ")+fmt.Sprintf(format, args...))
}

func (w *world) count(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts[what]++
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.t.Errorf("seed %d: %s\n%s", w.seed, fmt.Sprintf(format, args...), strings.Join(w.story, "\n"))
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.fail("%v", err)
		w.t.FailNow()
	}
}

// newName returns a text of slotSize bytes that has not been used.
func (w *world) newName() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.names++
	return fmt.Sprintf("n%07d", w.names)
}

func (w *world) play() {
	dirs := []string{"", "/idle", "/a", "/b", "/a/x", "/a/x/y", "/b/z"}
	for _, dir := range dirs {
		w.must(w.admin.Mkdir(w.ctx, w.top+dir, client.MkdirOptions{}))
	}
	for i, root := range []string{"", "", "/a", "/b", "/idle"} {
		host := fmt.Sprint("mount-", i)
		m := startMount(w.t, mountOptions{
			host: host, root: w.top + root, masters: w.cluster.Addresses(), network: w.cluster.Net.Host(host),
		})
		defer m.stop()
		_, err := m.fs.Reserve(w.ctx) // now, because simulated time stands still while a goroutine waits for its mutex
		w.must(err)
		w.mounts = append(w.mounts, m)
	}
	defer w.faults.Wait()
	idle := w.mounts[4]
	w.mounts = w.mounts[:4]
	for _, dir := range []string{"/a/x/y", "/a/x/y", "/b/z", "/a"} {
		w.must(w.createIn(w.mounts[0], w.top+dir))
	}
	w.audit()
	for range rounds {
		if w.t.Failed() {
			return
		}
		w.round()
		w.audit()
	}
	w.faults.Wait()
	w.checkContents()
	if n := idle.notified.Load(); n > 0 && !w.disturbed(nil, time.Time{}) {
		w.fail("a mount of another directory has got %d paths, files and demands", n)
	}
}

// round runs an action on each of some mounts at once, and may begin a fault before.
func (w *world) round() {
	if w.random.IntN(4) == 0 {
		w.inflict(w.random, w.mounts[w.random.IntN(len(w.mounts))])
	}
	var running sync.WaitGroup
	for order := w.random.Perm(len(w.mounts)); len(order) > 0; {
		a := actor{w, w.mounts[order[0]], order[0], rand.New(rand.NewPCG(w.seed, w.random.Uint64()))}
		order = order[1:]
		switch kind := w.random.IntN(20); {
		case kind < 3 && len(order) > 0:
			other := w.mounts[order[0]]
			running.Go(func() { a.withPartner(other) })
			running.Wait() // its paths must stay where they are
			return
		case w.disturbed(a.m, time.Now().Add(recovery)): // it would only wait, and the others could not overtake it
		case kind < 12:
			running.Go(a.read)
		default:
			running.Go(a.change)
		}
	}
	running.Wait()
}

// recovery is how long after a fault a mount may still be without a lease.
const recovery = 8 * time.Second

// disturbed reports whether a mount, or the masters, may have suffered from a fault after a moment.
func (w *world) disturbed(m *mount, since time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	until, ever := w.faultyUntil[m]
	return ever && since.Before(until.Add(recovery))
}

// inflict begins a fault of a mount's links, or of the leader. It ends by itself.
func (w *world) inflict(random *rand.Rand, m *mount) {
	c := w.cluster
	lasts := []time.Duration{300 * time.Millisecond, 2 * time.Second, 4 * time.Second, 7 * time.Second}[random.IntN(4)]
	kind := []string{"silence", "silence", "silence", "deafness", "deafness", "cut", "cut", "restart of the leader", "partition of the leader"}[random.IntN(9)]
	if strings.HasSuffix(kind, "leader") {
		m, lasts = nil, 7*time.Second
	}
	if w.disturbed(m, time.Now()) {
		return
	}
	w.mu.Lock()
	w.faultyUntil[m] = time.Now().Add(lasts)
	w.mu.Unlock()
	w.count("faults: " + kind)
	if m == nil {
		leader := c.Leader()
		w.note("%s %d", kind, leader)
		if kind == "restart of the leader" {
			c.StopMaster(leader)
			c.StartMaster(leader)
			return
		}
		c.SilenceMaster(leader)
		w.faults.Go(func() { time.Sleep(lasts); c.Join(rolestest.MasterName(leader)) })
		return
	}
	w.note("%s: %s for %v", m.host, kind, lasts)
	for i := range c.Masters {
		master := rolestest.MasterName(i)
		switch kind {
		case "cut":
			c.Net.Cut(m.host, master)
		case "silence":
			c.Net.Silence(m.host, master)
			fallthrough
		default:
			c.Net.Silence(master, m.host)
		}
		w.faults.Go(func() { time.Sleep(lasts); c.Net.Heal(m.host, master) })
	}
}

// describe is what programs see of a file.
func describe(info client.Info) string {
	if info.Dir {
		info.Length = 0
	}
	return fmt.Sprintf("(%d: %d bytes, mode %o, at %d)", info.FileNumber(), info.Length, info.Mode, info.Modified.UnixMilli())
}

// readTree asks the masters for all below a directory.
func (w *world) readTree(dir string) {
	var dirs []string
	for info, err := range w.admin.List(w.ctx, dir, client.StatOptions{}) {
		w.must(err)
		w.tree[info.Path] = info
		if info.Dir && info.Name != "idle" {
			dirs = append(dirs, info.Path)
		}
	}
	for _, dir := range dirs {
		w.readTree(dir)
	}
}

// audit compares all that the mounts trust with what the masters have. No change is under way.
func (w *world) audit() {
	top, err := w.admin.Stat(w.ctx, w.top, client.StatOptions{})
	w.must(err)
	w.tree = map[string]client.Info{w.top: top}
	w.readTree(w.top)
	paths := slices.Sorted(maps.Keys(w.tree))
	for _, m := range w.mounts {
		for _, a := range m.trusted() {
			var got, want []string
			for _, info := range a.infos {
				got = append(got, describe(info))
			}
			for _, p := range paths {
				switch info := w.tree[p]; {
				case a.moved && info.FileNumber() == a.infos[0].FileNumber(), a.listing && path.Dir(p) == a.path, !a.moved && !a.listing && p == a.path:
					want = append(want, describe(info))
				}
			}
			w.count("answers checked")
			if a.moved {
				w.count("answers checked below moved directories")
			}
			if !slices.Equal(got, want) {
				w.fail("%s trusts %v for %s (listing: %t, moved: %t), and the masters have %v", m.host, got, a.path, a.listing, a.moved, want)
				return
			}
		}
	}
	time.Sleep(time.Duration(1+w.random.IntN(400)) * time.Millisecond) // times of directories differ between rounds
}

func (w *world) contentOf(at string) (string, error) {
	f, err := w.admin.Open(w.ctx, at)
	if err != nil {
		return "", err
	}
	defer f.Close()
	buf := make([]byte, 4096)
	n, err := f.ReadAt(w.ctx, buf, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return string(buf[:n]), err
}

// checkContents compares each file with its model. Records may have any order.
func (w *world) checkContents() {
	for at, info := range w.tree {
		want := w.files[info.FileNumber()]
		if want == nil {
			continue
		}
		content, err := w.contentOf(at)
		w.must(err)
		tail, ok := strings.CutPrefix(content, string(want.slots))
		var records []string
		for record := range slices.Chunk([]byte(tail), slotSize) {
			records = append(records, string(record))
		}
		if !ok || !slices.Equal(slices.Sorted(slices.Values(records)), slices.Sorted(slices.Values(want.records))) {
			w.fail("%s has %q, want %q and %q", at, content, want.slots, want.records)
		}
		w.count("files checked")
	}
}

// pick chooses a file or a directory below all of some mounts' roots; empty if there is none.
func (w *world) pick(random *rand.Rand, dir bool, mounts ...*mount) string {
	var found []string
	for p, info := range w.tree {
		outside := func(m *mount) bool {
			_, below := wire.RelativePath(p, m.root)
			return !below
		}
		if info.Dir == dir && info.Name != "idle" && !slices.ContainsFunc(mounts, outside) {
			found = append(found, p)
		}
	}
	if len(found) == 0 {
		return ""
	}
	slices.Sort(found)
	return found[random.IntN(len(found))]
}
