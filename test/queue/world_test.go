package queue

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/fuse/queue"
	"goosefs/internal/client"
	"goosefs/test/mem"
	"goosefs/test/rolestest"
)

const scenes = 10

// stage is a cluster that plays several seeds.
type stage struct {
	t           *testing.T
	ctx         context.Context
	cluster     *rolestest.Cluster
	bucket      *mem.UFS
	observer    *client.FS // has no queue and no cache
	revocations *revocations
	*counts
}

// world is one seed: a directory of a cluster, and its mounts.
type world struct {
	stage
	seed     uint64
	random   *rand.Rand // for the plan; each goroutine has its own
	top      string
	hosts    []*host
	areas    []*area
	sessions uint64 // that have begun

	mu     sync.Mutex
	story  []string
	serial int
}

// area is a directory that one mount changes at a time, apart from races and intrusions.
type area struct {
	root  string
	model tree
}

func (s stage) newWorld(seed uint64) *world {
	w := &world{stage: s, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), top: fmt.Sprint("/seed-", seed)}
	w.must(w.observer.Mkdir(w.ctx, w.top, client.MkdirOptions{}))
	return w
}

func (w *world) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.story = append(w.story, time.Now().Format("04:05.000 ")+fmt.Sprintf(format, args...))
}

// fail reports the first failure of a cluster. Later ones follow from it.
func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.t.Failed() {
		w.t.Errorf("seed %d: %s\n%s", w.seed, fmt.Sprintf(format, args...), strings.Join(w.story, "\n"))
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.fail("%v", err)
		w.t.FailNow()
	}
}

func (w *world) fork() *rand.Rand { return rand.New(rand.NewPCG(w.seed, w.random.Uint64())) }

func oneOf[T any](random *rand.Rand, all ...T) T { return all[random.IntN(len(all))] }

// pause is mostly none, and otherwise about as long as a queue gathers changes.
func pause(random *rand.Rand) {
	time.Sleep(oneOf[time.Duration](random, 0, 0, 0, 1, 7, 25) * time.Millisecond)
}

// newChange returns a change whose content is longer than all before.
func (w *world) newChange(v verb, at string) change {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.serial++
	c := change{verb: v, at: at, mode: 0o755, serial: w.serial}
	if v == put || v == rewrite {
		c.mode, c.content = 0o644, fmt.Sprintf("%0*d", w.serial, w.serial)
	}
	return c
}

func (w *world) newArea() *area {
	c := w.newChange(mkdir, fmt.Sprint(w.top, "/area-", len(w.areas)))
	w.must(callMasters(w.ctx, w.observer, c))
	a := &area{c.at, tree{}.after(c)}
	w.areas = append(w.areas, a)
	return a
}

// pickAreas returns different areas. Some are new, since the masters do not grant a tree that is recalled often.
func (w *world) pickAreas(n int) (picked []*area) {
	for len(picked) < n {
		if i := w.random.IntN(2*len(w.areas) + 1); i >= len(w.areas) {
			picked = append(picked, w.newArea())
		} else if !slices.Contains(picked, w.areas[i]) {
			picked = append(picked, w.areas[i])
		}
	}
	return picked
}

func (w *world) shuffledHosts() []*host {
	all := slices.Clone(w.hosts)
	w.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func (w *world) play() {
	for i, policy := range policies() {
		w.hosts = append(w.hosts, w.startHost(policy, w.t.TempDir()))
		defer func() { w.hosts[i].stop() }()
	}
	for range scenes {
		revoked := w.revocations.of(w.hosts...)
		faulty := oneOf(w.random, w.work, w.work, w.work, w.silence, w.silence, w.silence, w.race, w.race, w.race, w.changeSource)()
		w.settle()
		if !faulty && w.revocations.of(w.hosts...) != revoked {
			w.fail("a grant was revoked without a fault")
		}
		if w.t.Failed() {
			return
		}
	}
	w.checkEnd()
}

func policies() []queue.Policy { return []queue.Policy{queue.Committed, queue.Synced, queue.Lazy} }

func policyName(p queue.Policy) string {
	return map[queue.Policy]string{queue.Committed: "committed", queue.Synced: "synced", queue.Lazy: "lazy"}[p]
}

// settle returns when all mounts have a lease, and the masters have their changes. No parked change may be left unexplained.
func (w *world) settle() {
	for _, h := range w.hosts {
		w.must(h.drain(w.ctx))
		for h.session.Sync(w.ctx); !h.session.Leased(); {
			h.session.Sync(w.ctx)
		}
		if parked := h.takeParked(); len(parked) > 0 {
			w.fail("%s has parked changes without a conflict: %v", h.name, parked)
		}
	}
}

// read returns what the observer sees of an area.
func (w *world) read(a *area) view {
	v := view{a.root: a.model.describe(a.root)}
	for dirs := []string{a.root}; len(dirs) > 0; dirs = dirs[1:] {
		for info, err := range w.observer.List(w.ctx, dirs[0], client.StatOptions{}) {
			w.must(err)
			if v[info.Path] = describeInfo(info); info.Dir {
				dirs = append(dirs, info.Path)
			}
		}
	}
	return v
}

// check compares the names of an area with its model.
func (w *world) check(a *area) {
	if wrong := w.read(a).differences(a.model.all()); len(wrong) > 0 {
		w.fail("the namespace differs from the model: %s", strings.Join(wrong, "; "))
	}
}

// checkMount compares what a mount shows of an area with its model.
func (w *world) checkMount(h *host, a *area) {
	for _, at := range slices.Sorted(maps.Keys(a.model)) {
		if got, want := w.lookup(h, at), a.model.describe(at); got != want {
			w.fail("%s shows %s as %q, want %q", h.name, at, got, want)
		}
	}
}

// checkEnd compares the model with what the mounts show, with the bytes of all files, and with the bucket.
func (w *world) checkEnd() {
	all := tree{}
	for _, a := range w.areas {
		w.check(a)
		for _, h := range w.hosts {
			w.checkMount(h, a)
		}
		maps.Copy(all, a.model)
	}
	want := view{}
	for _, at := range slices.Sorted(maps.Keys(all)) {
		if want[at] = "directory"; !all[at].dir {
			want[at] = "file " + all[at].content
			if got := w.contentOf(at); got != all[at].content {
				w.fail("%s has %q, want %q", at, got, all[at].content)
			}
			w.count(filesChecked)
		}
	}
	w.flush()
	if wrong := w.readBucket().differences(want); len(wrong) > 0 {
		w.fail("the bucket differs from the model: %s", strings.Join(wrong, "; "))
	}
}

func (w *world) flush() {
	ctx, stop := context.WithTimeout(w.ctx, 5*time.Minute)
	defer stop()
	w.must(w.observer.Flush(ctx, w.top, nil))
}

func (w *world) contentOf(at string) string {
	f, err := w.observer.Open(w.ctx, at)
	w.must(err)
	defer f.Close()
	buf := make([]byte, client.MaxContent)
	n, err := f.ReadAt(w.ctx, buf, 0)
	if !errors.Is(err, io.EOF) {
		w.must(err)
	}
	return string(buf[:n])
}

// key is the name of a path in the bucket.
func key(at string) string { return at[1:] }

func (w *world) readBucket() view {
	v := view{}
	for dirs := []string{w.top}; len(dirs) > 0; dirs = dirs[1:] {
		for info, err := range w.bucket.List(w.ctx, key(dirs[0])) {
			w.must(err)
			at := dirs[0] + "/" + info.Name
			if info.Dir {
				v[at], dirs = "directory", append(dirs, at)
				continue
			}
			object, err := w.bucket.Open(w.ctx, key(at), info.Version, 0, info.Size)
			w.must(err)
			content, err := io.ReadAll(object)
			w.must(errors.Join(err, object.Close()))
			v[at] = "file " + string(content)
		}
	}
	return v
}
