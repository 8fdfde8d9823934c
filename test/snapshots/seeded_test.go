package snapshots

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"

	"github.com/minio/minio-go/v7"
)

var seeds = flag.Uint64("seeds", 1, "how many seeds TestSeeded runs")

// history is the model of one writer, which has a directory of its own.
type history struct {
	mu     sync.Mutex
	states []files // the last may be of a change that is under way
	done   int     // the index of the last one that was acknowledged
}

func (h *history) now() (done, begun int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.done, len(h.states) - 1
}

// writer changes its files in single steps.
type writer struct {
	history
	dir    string
	put    func(name, text string) error
	remove func(name string) error
	rename func(from, to string) error // nil: it cannot
}

func (w *writer) step(random *rand.Rand) error {
	pick := func() string { return fmt.Sprintf("%c/%d", 'a'+random.IntN(2), random.IntN(4)) }
	next, name, other := maps.Clone(w.states[w.done]), pick(), pick()
	text, exists := next[name]
	var change func() error
	switch choice := random.IntN(4); {
	case exists && choice == 0:
		delete(next, name)
		change = func() error { return w.remove(name) }
	case exists && choice == 1 && w.rename != nil && other != name:
		delete(next, name)
		next[other], change = text, func() error { return w.rename(name, other) }
	default:
		next[name] = fmt.Sprintf("%s %06d", w.dir, len(w.states)) // of one length, so only versions tell them apart
		change = func() error { return w.put(name, next[name]) }
	}
	w.mu.Lock()
	w.states = append(w.states, next)
	w.mu.Unlock()
	if err := change(); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done++
	return nil
}

// check compares the writer's directory in a snapshot with the states that it had meanwhile. A client's is one of them. Of the outside
// writer, whom a listing sees key by key, each file is as in one of them. A snapshot with flaws may lack files.
func (w *writer) check(snapshot files, states []files, exact bool) error {
	got := files{}
	for p, text := range snapshot {
		if name, own := strings.CutPrefix(p, w.dir+"/"); own {
			got[name] = text
		}
	}
	if exact && w.rename != nil && !slices.ContainsFunc(states, func(s files) bool { return maps.Equal(s, got) }) {
		return fmt.Errorf("%s has %v, which is none of %v", w.dir, got, states)
	}
	names := maps.Clone(got)
	if exact {
		maps.Copy(names, states[0])
	}
	for name := range names {
		if !slices.ContainsFunc(states, func(s files) bool { return s[name] == got[name] }) {
			return fmt.Errorf("%s/%s is %q, as in none of %v", w.dir, name, got[name], states)
		}
	}
	return nil
}

func clientWriter(s *site, dir string) *writer {
	ctx, at := s.t.Context(), "/m/d/"+dir+"/"
	for _, p := range []string{at + "a", at + "b", "/m/tmp"} {
		must(s.t, s.fs.Mkdir(ctx, p, client.MkdirOptions{Recursive: true, AllowExists: true}))
	}
	count := 0
	return &writer{
		dir: dir,
		put: func(name, text string) error {
			count++
			draft := fmt.Sprint("/m/tmp/", dir, count)
			if err := s.write(draft, text, client.AsyncThrough); err != nil {
				return err
			}
			return s.fs.Replace(ctx, draft, at+name)
		},
		remove: func(name string) error { return s.fs.Remove(ctx, at+name, client.RemoveOptions{}) },
		rename: func(from, to string) error { return s.fs.Replace(ctx, at+from, at+to) },
	}
}

func outsideWriter(b bucket) *writer {
	return &writer{
		dir:    "outside",
		put:    func(name, text string) error { return b.Put(b.t.Context(), b.name, "d/outside/"+name, []byte(text)) },
		remove: func(name string) error { return b.remove(b.t.Context(), "d/outside/"+name) },
	}
}

// Snapshots are taken while two clients and an outside writer change a versioned bucket, and leaders are cut off and stopped. Then every
// object is overwritten, and a new, empty cluster reads each snapshot.
func TestSeeded(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			runSeed(t, seed)
		})
	}
}

func runSeed(t *testing.T, seed uint64) {
	b, ctx, random := newBucket(t), t.Context(), rand.New(rand.NewPCG(seed, 0))
	b.enableVersioning()
	s := b.cluster(rolestest.Options{Masters: 3})
	must(t, s.fs.SetNamespacePolicy(ctx, "m", client.NamespacePolicy{Write: new(client.AsyncThrough)}))
	writers := []*writer{clientWriter(s.as(""), "one"), clientWriter(s.as(""), "two"), outsideWriter(b)}
	writing, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for i, w := range writers {
		w.states = []files{{}}
		running.Go(func() {
			for random := rand.New(rand.NewPCG(seed, uint64(i+1))); writing.Err() == nil; time.Sleep(time.Duration(random.IntN(150)) * time.Millisecond) {
				if err := w.step(random); err != nil {
					t.Errorf("%s: %v", w.dir, err)
					return
				}
			}
		})
	}

	const count = 8
	var windows [count][][2]int // for each writer, the first and the last state that a snapshot may show
	var exact [count]bool
	for n := range count {
		time.Sleep(time.Duration(random.IntN(500)) * time.Millisecond)
		for _, w := range writers {
			done, _ := w.now()
			windows[n] = append(windows[n], [2]int{done})
		}
		var creating sync.WaitGroup
		creating.Go(func() {
			said, code := s.run(fmt.Sprint("snapshot create --sync /m/d v", n))
			if exact[n] = code == 0; code != 0 && !strings.Contains(said, "is not one moment") || strings.Contains(said, "while they are cached") {
				t.Errorf("v%d: exit %d: %s", n, code, said)
			}
		})
		leader := -1
		if n%3 == 1 {
			leader = s.Leader()
			time.Sleep(time.Duration(random.IntN(300)) * time.Millisecond)
			s.Isolate(rolestest.MasterName(leader)) // so that it hands nothing over
			s.StopMaster(leader)
		}
		creating.Wait()
		for i, w := range writers {
			_, windows[n][i][1] = w.now()
		}
		if leader >= 0 {
			s.Join(rolestest.MasterName(leader))
			s.StartMaster(leader)
		}
	}
	stop()
	running.Wait()
	s.says(0, "snapshot create --sync --store /m/d last")
	for n := range count {
		s.says(0, fmt.Sprint("snapshot store v", n))
	}
	for o := range b.Owner.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: "d/", Recursive: true}) {
		if must(t, o.Err); !strings.HasSuffix(o.Key, "/") && !strings.Contains(o.Key, ".goosefs-") {
			b.put(o.Key, "overwritten")
		}
	}

	fresh := b.cluster(rolestest.Options{})
	for n := range count {
		name := fmt.Sprint("v", n)
		if said, code := fresh.run("snapshot import /m/d " + name); (code == 0) != exact[n] {
			t.Errorf("%s was exact: %t; its import says: %s", name, exact[n], said)
		}
		got := fresh.tree("/.snapshots/" + name)
		s.has("/.snapshots/"+name, got)
		for i, w := range writers {
			if err := w.check(got, w.states[windows[n][i][0]:windows[n][i][1]+1], exact[n]); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	fresh.says(0, "snapshot import /m/d last")
	for _, w := range writers {
		must(t, w.check(fresh.tree("/.snapshots/last"), w.states[w.done:], true))
	}
	t.Logf("exact: %v, windows: %v", exact, windows)
}
