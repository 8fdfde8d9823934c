package follow

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
)

var seeds = flag.Int("seeds", 2, "how many seeds TestFeedGivesTheFinalTree runs")

// replay applies a change, and reports whether it was possible.
func (tr tree) replay(c client.FeedChange) bool {
	_, had := tr[c.Path]
	switch c.Kind {
	case "remove":
		maps.DeleteFunc(tr, func(p string, _ int64) bool { return strings.HasPrefix(p+"/", c.Path+"/") })
		return had
	case "rename":
		_, had = tr[c.From]
		for p, length := range maps.Clone(tr) {
			if strings.HasPrefix(p+"/", c.From+"/") {
				delete(tr, p)
				tr[c.Path+strings.TrimPrefix(p, c.From)] = length
			}
		}
		return had
	}
	tr.put(c.Path, c.Dir, c.Length)
	return had == (c.Kind != "create") && tr[path.Dir(c.Path)] == -1
}

// start returns the cursor of a watch that begins now.
func start(t *testing.T, f *client.FS, p string) (cursor string) {
	t.Helper()
	for batch, err := range f.Feed(t.Context(), p, client.FeedOptions{}) {
		must(t, err)
		cursor = batch.Cursor
		break
	}
	return cursor
}

// since returns the changes after a cursor that come within some seconds.
func since(t *testing.T, f *client.FS, p, cursor string) (string, error) {
	var lines []string
	began := time.Now()
	for batch, err := range f.Feed(t.Context(), p, client.FeedOptions{Cursor: cursor}) {
		if err != nil {
			return "", err
		}
		for _, c := range batch.Changes {
			lines = append(lines, strings.Join(strings.Fields(c.Kind+" "+c.From+" "+c.Path), " ")+map[bool]string{true: "+"}[c.Populated])
		}
		if time.Since(began) > 2*time.Second {
			break
		}
	}
	return strings.Join(lines, ", "), nil
}

func TestFeedGivesTheFinalTree(t *testing.T) {
	t.Parallel()
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { playSeed(t, seed) })
		})
	}
}

// Clients and an outside writer share the directories /w/shared/N. Besides, the clients have /w/own, and the writer has /w/outside.
func playSeed(t *testing.T, seed uint64) {
	const interval = 20 * time.Second
	s := newStage(t, rolestest.Options{FollowInterval: interval})
	for _, key := range []string{"w/shared/0/stays", "w/shared/1/stays", "w/own/stays", "w/outside/0/0/o0"} {
		s.bucket.Put(key, []byte("1"))
	}
	cursor := start(t, s.fs, "/w")
	replayed, kinds := tree{"/w": -1}.read(t, s.fs, "/w"), map[string]int{}
	watching, stop := context.WithCancel(t.Context())
	var watcher, clients sync.WaitGroup
	defer watcher.Wait()
	defer stop()
	watcher.Go(func() { // it often leaves in the middle of a batch, and resumes later
		r, f := rand.New(rand.NewPCG(seed, 1)), s.Client()
		for ; watching.Err() == nil; time.Sleep(time.Duration(r.IntN(8)) * time.Second) {
		session:
			for batch, err := range f.Feed(watching, "/w", client.FeedOptions{Cursor: cursor}) {
				if err != nil && watching.Err() == nil {
					t.Errorf("the watcher: %v", err)
					return
				}
				for _, c := range batch.Changes {
					if kinds[fmt.Sprint(c.Kind, " ", c.FromSource)]++; !replayed.replay(c) {
						t.Errorf("not possible: %+v", c)
					}
					if cursor = c.Cursor; r.IntN(40) == 0 {
						break session
					}
				}
			}
		}
	})
	var done atomic.Bool
	for i := range uint64(2) {
		r, f := rand.New(rand.NewPCG(seed, 2+i)), s.Client()
		clients.Go(func() {
			for ; !done.Load(); time.Sleep(time.Duration(r.IntN(600)) * time.Millisecond) {
				changeAsClient(t, r, f)
			}
		})
	}
	r := rand.New(rand.NewPCG(seed, 0))
	for range 4 {
		s.writeOutside(r, 20)
		leader := s.Leader()
		s.Isolate(rolestest.MasterName(leader)) // so that it hands nothing over
		s.writeOutside(r, 10)
		s.StopMaster(leader)
		s.Join(rolestest.MasterName(leader))
		s.StartMaster(leader)
	}
	done.Store(true)
	clients.Wait()
	time.Sleep(5 * interval) // nobody but the watcher uses the tree
	stop()
	watcher.Wait()
	outside := func(tr tree) tree {
		tr = maps.Clone(tr)
		maps.DeleteFunc(tr, func(p string, length int64) bool { return length < 0 || !strings.HasPrefix(path.Base(p), "o") })
		return tr
	}
	stored := tree{}
	for key, o := range s.bucket.Objects() {
		stored.put("/"+key, strings.HasSuffix(key, "/"), int64(len(o.Data)))
	}
	if got, want := outside(replayed), outside(stored); !maps.Equal(got, want) {
		t.Errorf("of the outside writer the feed has\n%v, and the bucket\n%v", got, want)
	}
	if final := (tree{"/w": -1}).read(t, s.fs, "/w"); !maps.Equal(replayed, final) {
		t.Errorf("the feed gives\n%v, and the tree is\n%v", replayed, final)
	}
	for _, kind := range []string{"create false", "write false", "remove false", "rename false", "create true", "write true", "remove true"} {
		if kinds[kind] == 0 {
			t.Errorf("no %s among %v", kind, kinds)
		}
	}
}

// changeAsClient makes one random call. Many are refused, because their paths are random too.
func changeAsClient(t *testing.T, r *rand.Rand, f *client.FS) {
	dir := func() string { return fmt.Sprintf("/w/own/d%d", r.IntN(3)) + []string{"", "/sub"}[r.IntN(2)] }
	file := func() string {
		return fmt.Sprintf("%s/c%d", []string{dir(), fmt.Sprint("/w/shared/", r.IntN(2))}[r.IntN(2)], r.IntN(3))
	}
	switch ctx := client.WithDefaultWriteType(t.Context(), client.AsyncThrough); r.IntN(12) {
	case 0, 1:
		f.Mkdir(ctx, dir(), client.MkdirOptions{Recursive: true})
	case 2, 3:
		f.Replace(ctx, file(), file())
	case 4:
		f.Rename(ctx, dir(), dir())
	case 5:
		f.Remove(ctx, []string{dir(), file()}[r.IntN(2)], client.RemoveOptions{Recursive: true})
	case 6:
		f.Chmod(ctx, file(), 0o600+uint32(r.IntN(8)))
	default:
		write(t, f, file(), 1+r.IntN(100))
	}
}

// writeOutside changes some objects. Their events are lost, repeated or about other keys at random.
func (s *stage) writeOutside(r *rand.Rand, changes int) {
	pick := func() string {
		dir := []string{fmt.Sprint("w/shared/", r.IntN(2)), fmt.Sprintf("w/outside/%d/%d", r.IntN(2), r.IntN(2))}[r.IntN(2)]
		return fmt.Sprintf("%s/o%d", dir, r.IntN(2))
	}
	for range changes {
		key := pick()
		if r.IntN(3) == 0 {
			s.bucket.Delete(key)
		} else {
			s.bucket.Put(key, make([]byte, 1+r.IntN(100)))
		}
		for range r.IntN(3) {
			s.notify(r.IntN(3), []string{key, key, pick()}[r.IntN(3)])
		}
		time.Sleep(500 * time.Millisecond)
	}
}

func TestFeedShowsWhatTheUserMayList(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t, rolestest.Options{Masters: 1, Permissions: true, Auth: auth.Options{Scheme: auth.SIMPLE}})
		ctx, bob := t.Context(), s.ClientOf("bob")
		mkdir := func(p string, mode uint32) error {
			return s.fs.Mkdir(ctx, p, client.MkdirOptions{Mode: mode, CacheOnly: true})
		}
		must(t, errors.Join(mkdir("/a", 0o755), mkdir("/a/w", 0o755), mkdir("/a/w2", 0o755)))
		cursor := start(t, bob, "/a/w")
		must(t, errors.Join(
			mkdir("/a/w/closed", 0o700), mkdir("/a/w/closed/hidden", 0o755), mkdir("/a/w/closed/hidden/deeper", 0o755), mkdir("/a/w2/beside", 0o755),
			mkdir("/a/w/open", 0o755), s.fs.Rename(ctx, "/a/w/open", "/a/w/moved"), s.fs.Rename(ctx, "/a/w/moved", "/a/w/closed/in"),
			s.fs.Rename(ctx, "/a/w/closed/hidden", "/a/w/out"), s.fs.Remove(ctx, "/a/w/closed", client.RemoveOptions{Recursive: true}),
			mkdir("/a/w/later", 0o755), mkdir("/a/w/later/hidden", 0o755), s.fs.Chmod(ctx, "/a/w/later", 0o700),
			s.fs.Rename(ctx, "/a", "/b"), s.fs.Rename(ctx, "/b", "/a"),
		))
		want := "create /a/w/closed, create /a/w/open, rename /a/w/open /a/w/moved, remove /a/w/moved, create /a/w/out+, remove /a/w/closed, " +
			"create /a/w/later, attributes /a/w/later, remove /a/w, create /a/w+"
		if got, err := since(t, bob, "/a/w", cursor); got != want || err != nil {
			t.Errorf("bob sees %s, %v", got, err)
		}
		if got, err := since(t, s.fs, "/a/w", cursor); strings.Count(got, "hidden") != 4 || err != nil {
			t.Errorf("the superuser sees %s, %v", got, err)
		}
		for p, want := range map[string]error{"/a/w/later": syscall.EACCES, "/a/w/later/none": syscall.EACCES, "/none": syscall.ENOENT, "relative": syscall.EINVAL} {
			if _, err := since(t, bob, p, ""); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", p, err, want)
			}
		}
		revoked := time.AfterFunc(time.Second/2, func() { s.fs.Chmod(ctx, "/a/w", 0o700) })
		defer revoked.Stop()
		if _, err := since(t, bob, "/a/w", ""); !errors.Is(err, syscall.EACCES) {
			t.Errorf("after the right to list is gone: %v", err)
		}
	})
}

func TestCursors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t, rolestest.Options{Masters: 1, ChangesKept: 4})
		cursor := start(t, s.fs, "/")
		must(t, write(t, s.fs, "/f", 1))
		s.StopMaster(0)
		s.StartMaster(0)
		if got, err := since(t, s.fs, "/", cursor); got != "create /f" || err != nil {
			t.Errorf("after a restart: %s, %v", got, err)
		}
		for i := range 4 {
			must(t, write(t, s.fs, "/f", 2+i))
		}
		history, _, _ := strings.Cut(cursor, "-")
		for cursor, want := range map[string]string{cursor: "too old", "0" + cursor: "another cluster", history + "-99999-0": "not a cursor", "x": "not a cursor"} {
			_, err := since(t, s.fs, "/", cursor)
			if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, syscall.ERANGE) == (want == "not a cursor") {
				t.Errorf("%s: %v, want %q", cursor, err, want)
			}
		}
	})
}

// A watcher that does not read delays no change, and learns in the end that it has missed some.
func TestSlowWatcher(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t, rolestest.Options{Masters: 1, ChangesKept: 50})
		dir := strings.Repeat("/"+strings.Repeat("x", 250), 14) // so that few changes fill the connection
		must(t, s.fs.Mkdir(t.Context(), dir, client.MkdirOptions{Recursive: true, CacheOnly: true}))
		const changes = 700
		first, seen := true, 0
		for batch, err := range s.Client().Feed(t.Context(), "/", client.FeedOptions{}) {
			if seen += len(batch.Changes); err != nil && !errors.Is(err, syscall.ERANGE) || seen == changes {
				t.Fatalf("after %d changes: %v", seen, err)
			}
			for i := 0; first && i < changes; i++ {
				must(t, s.fs.Mkdir(t.Context(), fmt.Sprint(dir, "/", i), client.MkdirOptions{CacheOnly: true}))
			}
			first = false
		}
	})
}

func TestWatcherIsWarnedOfItsSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t, rolestest.Options{Masters: 1})
		s.bucket.Put("d/f", nil)
		lengthOf(t, s.fs, "/d")
		s.bucket.Refuse = func(standin.Request) *standin.Refusal {
			return &standin.Refusal{Status: http.StatusForbidden, Code: "AccessDenied"}
		}
		for _, cached := range []bool{false, true} {
			for batch, err := range s.fs.Feed(t.Context(), "/d", client.FeedOptions{Cached: cached}) {
				if strings.Contains(batch.Warning, "may be missing") == cached || err != nil {
					t.Errorf("cached %v: warning %q, %v", cached, batch.Warning, err)
				}
				break
			}
		}
	})
}
