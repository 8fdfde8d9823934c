package master_test

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/costest"
	"goosefs/test/mem"
	"goosefs/test/need"
	"goosefs/test/s3test"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/cosn"
	"goosefs/ufs/s3"
)

// known is how what is known is listed.
var known = client.StatOptions{MaxAge: -1}

// bucketOf mounts a bucket that only lists.
func bucketOf(t *testing.T, l *s3test.Listed) ufs.UFS {
	t.Helper()
	u, err := s3.New("s3://bucket/top", map[string]string{"goosefs.underfs.s3.endpoint": l.URL, "aws.accessKeyId": "a", "aws.secretKey": "b"}, nil)
	must(t, err)
	t.Cleanup(func() { u.Close() })
	return u
}

// below tells all that is below a directory, a line each, and of files what tells versions apart.
func below(t *testing.T, f *client.FS, dir string, o client.StatOptions) (lines []string) {
	t.Helper()
	var list func(p string)
	list = func(p string) {
		for info, err := range f.List(t.Context(), p, o) {
			must(t, err)
			lines = append(lines, fmt.Sprint(strings.TrimPrefix(info.Path, dir), info.Dir, info.Length, info.Persistence, info.Fingerprint))
			if info.Dir {
				list(info.Path)
			}
		}
	}
	list(dir)
	return lines
}

// A tree that is listed at once is in the namespace as one that is listed directory by directory: markers, keys that collide with
// directories or cannot be shown, what changed, and what is gone.
func TestLoadTreeEqualsWalk(t *testing.T) {
	t.Parallel()
	bucket := s3test.List(t, s3test.Sorted{{Key: "top/"}})
	m := alone(t, nil, map[string]ufs.UFS{"mem://flat": bucketOf(t, bucket), "mem://walked": struct{ ufs.UFS }{bucketOf(t, bucket)}})
	for _, name := range []string{"flat", "walked"} {
		must(t, m.Mount(t.Context(), "/"+name, "mem://"+name, client.MountOptions{ReadOnly: true}))
	}
	random := rand.New(rand.NewPCG(1, 2))
	elements := []string{"a", "a-b", "a.txt", "b", "a b", "é", "..", "", "c"}
	objects := map[string]s3test.Object{"top/": {Key: "top/"}}
	for round := range 10 {
		for range 30 {
			key := "top"
			for range 1 + random.IntN(4) {
				key += "/" + elements[random.IntN(len(elements))]
			}
			switch random.IntN(5) {
			case 0:
				key += "/"
				objects[key] = s3test.Object{Key: key}
			case 1, 2:
				for k := range objects { // of which some are always left
					if strings.HasPrefix(k, key) {
						delete(objects, k)
					}
				}
			default:
				objects[key] = s3test.Object{Key: key, ETag: fmt.Sprintf("%032x", random.IntN(1000)), Size: int64(random.IntN(3))}
			}
		}
		objects["top/"] = s3test.Object{Key: "top/"}
		var sorted s3test.Sorted
		for _, o := range objects {
			sorted = append(sorted, o)
		}
		slices.SortFunc(sorted, func(a, b s3test.Object) int { return strings.Compare(a.Key, b.Key) })
		bucket.Set(sorted)
		loaded, err := m.LoadTree(t.Context(), "/flat", client.StatOptions{Sync: true})
		if !loaded || err != nil {
			t.Fatalf("round %d: loaded %v, %v", round, loaded, err)
		}
		bucket.Asked("LIST")
		flat := below(t, m.FS, "/flat", known)
		if n := bucket.Asked("LIST"); n != 0 {
			t.Errorf("round %d: %d more requests for what was loaded", round, n)
		}
		below(t, m.FS, "/walked", client.StatOptions{Sync: true})
		if walked := below(t, m.FS, "/walked", known); !slices.Equal(flat, walked) {
			t.Fatalf("round %d: of %v\nat once\n%s\nwalked\n%s", round, sorted, strings.Join(flat, "\n"), strings.Join(walked, "\n"))
		}
	}
	if loaded, err := m.LoadTree(t.Context(), "/walked", client.StatOptions{Sync: true}); loaded || err != nil {
		t.Errorf("a source without flat listings: %v, %v", loaded, err)
	}
}

// gatedTrees is a bucket whose listings of trees wait until they may go on, or are ended.
type gatedTrees struct {
	mem.Bucket
	lists atomic.Int32
	reach chan bool
	open  chan bool
	ended chan error
}

func (g *gatedTrees) ListAll(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		g.lists.Add(1)
		g.reach <- true
		select {
		case <-g.open:
			g.Bucket.ListAll(ctx, name)(yield)
		case <-ctx.Done():
			g.ended <- ctx.Err()
			yield(ufs.Info{}, ctx.Err())
		}
	}
}

// Callers that ask for the same tree share one listing. It ends when the last of them has left, and the next one begins anew.
func TestLoadTreeIsShared(t *testing.T) {
	t.Parallel()
	g := &gatedTrees{Bucket: mem.Bucket{UFS: mem.New()}, reach: make(chan bool, 10), open: make(chan bool), ended: make(chan error, 10)}
	put(t, g, "d/e/f", "x")
	m := alone(t, nil, map[string]ufs.UFS{"mem://root": g})
	ctx, leave := context.WithCancel(t.Context())
	var left sync.WaitGroup
	for range 2 {
		left.Go(func() {
			if _, err := m.LoadTree(ctx, "/", client.StatOptions{}); err == nil {
				t.Error("it was loaded for who had left")
			}
		})
	}
	<-g.reach
	wait.Until(t, "both ask", func() bool { return m.AskingForTree("/") == 2 }) // or the second call could start another listing, late
	leave()
	left.Wait()
	<-g.ended
	var all sync.WaitGroup
	for range 10 {
		all.Go(func() {
			if loaded, err := m.LoadTree(t.Context(), "/", client.StatOptions{}); !loaded || err != nil {
				t.Errorf("loaded %v, %v", loaded, err)
			}
		})
	}
	<-g.reach
	wait.Until(t, "all ask", func() bool { return m.AskingForTree("/") == 10 })
	close(g.open)
	all.Wait()
	if n := g.lists.Load(); n != 2 {
		t.Errorf("%d listings, want one that was ended and one for ten callers", n)
	}
	if got := below(t, m.FS, "/", known); len(got) != 3 {
		t.Errorf("loaded %v", got)
	}
}

// What is changed while a tree is listed stays as the change left it.
func TestChangesDuringLoadTree(t *testing.T) {
	t.Parallel()
	g := &gatedTrees{Bucket: mem.Bucket{UFS: mem.New()}, reach: make(chan bool, 10), open: make(chan bool), ended: make(chan error, 10)}
	for _, name := range []string{"d/a", "d/b", "e/f/g", "h"} {
		put(t, g, name, "x")
	}
	m := alone(t, nil, map[string]ufs.UFS{"mem://root": g})
	wantNames(t, m.FS, "/", false, "d", "e", "h")
	wantNames(t, m.FS, "/d", false, "a", "b")
	done := make(chan error, 1)
	go func() {
		_, err := m.LoadTree(t.Context(), "/", client.StatOptions{Sync: true})
		done <- err
	}()
	<-g.reach
	must(t, m.Remove(t.Context(), "/d/a", client.RemoveOptions{}))
	must(t, m.Mkdir(t.Context(), "/d/new", client.MkdirOptions{}))
	must(t, m.Rename(t.Context(), "/h", "/d/h"))
	put(t, g, "d/later", "x")
	close(g.open)
	must(t, <-done)
	wantNames(t, m.FS, "/", false, "d", "e")
	wantNames(t, m.FS, "/d", false, "b", "h", "later", "new")
	wantNames(t, m.FS, "/e/f", false, "g")
}

// A bucket is asked once for each thousand objects: for a new directory, for a tree, and when what is known is compared. What a
// mount asks of each file then costs nothing.
func TestRequestsOfListings(t *testing.T) {
	need.Long(t, "uses much processor time")
	t.Parallel()
	count := 2_000
	if os.Getenv("GOOSEFS_TEST_FULL") == "1" {
		count = 10_000
	}
	most := count/1000 + 1
	name := func(i int) string { return fmt.Sprintf("flat/f%05d", i) }
	inTree := func(i int) string { return fmt.Sprintf("tree/%04d/f%d", i/10, i%10) }
	bucket := s3test.List(t, s3test.Generated{Count: 2 * count, Key: func(i int) string {
		if i < count {
			return "top/" + name(i)
		}
		return "top/" + inTree(i-count)
	}})
	store := costest.Start(t)
	for i := range count {
		store.Put("top/"+name(i), nil)
		store.Put("top/"+inTree(i), nil)
	}
	cos, err := cosn.New("cosn://"+store.Bucket+"/top", map[string]string{
		"fs.cosn.bucket.endpoint_suffix": store.Suffix, "fs.cosn.useHttps": "false",
		"fs.cosn.userinfo.secretId": store.ID, "fs.cosn.userinfo.secretKey": store.Secret,
	}, nil)
	must(t, err)
	t.Cleanup(func() { cos.Close() })
	seen := map[string]int{}
	for kind, c := range map[string]struct {
		ufs.UFS
		asked func(string) int
	}{
		"s3": {bucketOf(t, bucket), bucket.Asked},
		"cosn": {cos, func(kind string) int {
			before := seen[kind]
			seen[kind] = store.Asked(kind)
			return seen[kind] - before
		}},
	} {
		t.Run(kind, func(t *testing.T) {
			m := alone(t, nil, map[string]ufs.UFS{"mem://root": c.UFS})
			probes := 8 // the budget of a mount, for finding the modes of rclone
			costs := func(what string, most int, do func()) {
				t.Helper()
				c.asked("LIST")
				do()
				lists, heads, gets := c.asked("LIST"), c.asked("HEAD"), c.asked("GET")
				if lists > most || heads > probes || gets > 0 {
					t.Errorf("%s: %d LIST, %d HEAD, %d GET; want %d LIST and %d HEAD at most", what, lists, heads, gets, most, probes)
				}
				probes -= heads
			}
			list := func(o client.StatOptions) func() {
				return func() {
					if n := len(below(t, m.FS, "/flat", o)); n != count {
						t.Errorf("%d names", n)
					}
				}
			}
			costs("a new directory", most, list(client.StatOptions{}))
			costs("a known one", 0, list(client.StatOptions{}))
			costs("its files", 0, func() {
				for i := range count / 100 {
					stat(t, m.FS, "/"+name(i*100))
				}
			})
			costs("compared", most, list(client.StatOptions{Sync: true}))
			for _, o := range []client.StatOptions{{}, {Sync: true}} {
				costs("a tree", most+1, func() {
					if loaded, err := m.LoadTree(t.Context(), "/tree", o); !loaded || err != nil {
						t.Errorf("loaded %v, %v", loaded, err)
					}
					if n := len(below(t, m.FS, "/tree", known)); n != count+count/10 {
						t.Errorf("%d names in the tree", n)
					}
				})
			}
		})
	}
}
