package master_test

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/ufs"
)

// keyBucket lists keys as a bucket does, and counts the requests. Each takes 100 ms of simulated time.
type keyBucket struct {
	mem.Bucket
	pages, lookups atomic.Int64

	mu      sync.Mutex
	keys    []string // sorted, unless a test says otherwise
	failAt  string   // the page that has this key fails
	noStart bool     // it cannot begin after a key
	hangs   bool
}

func (b *keyBucket) change(do func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	do()
}

func (b *keyBucket) requests() int64 { return b.pages.Swap(0) + b.lookups.Swap(0) }

func (b *keyBucket) Stat(_ context.Context, name string) (ufs.Info, error) {
	b.lookups.Add(1)
	time.Sleep(100 * time.Millisecond)
	b.mu.Lock()
	defer b.mu.Unlock()
	if i, _ := slices.BinarySearch(b.keys, name+"/"); name == "" || i < len(b.keys) && strings.HasPrefix(b.keys[i], name+"/") {
		return ufs.Info{Dir: true}, nil
	}
	if _, found := slices.BinarySearch(b.keys, name); found {
		return ufs.Info{Size: 1, Version: "1"}, nil
	}
	return ufs.Info{}, syscall.ENOENT
}

func (b *keyBucket) ListPages(ctx context.Context, name, after string, flat bool) iter.Seq2[ufs.ListPage, error] {
	prefix, dir := strings.TrimPrefix(name+"/", "/"), ""
	next := func() (page ufs.ListPage, err error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		for range 1000 {
			i, _ := slices.BinarySearch(b.keys, prefix+after+"\x00")
			if page.Last = i == len(b.keys) || !strings.HasPrefix(b.keys[i], prefix); page.Last {
				break
			}
			if after = b.keys[i][len(prefix):]; b.keys[i] == b.failAt {
				return page, &ufs.Reason{Errno: syscall.EACCES, Text: "the page fails"}
			}
			if first, _, below := strings.Cut(after, "/"); below && !flat {
				page.Entries, after = append(page.Entries, ufs.Info{Name: first, Dir: true}), first+"/\U0010ffff"
				continue
			}
			for at, c := range after {
				if c == '/' && !strings.HasPrefix(dir, after[:at+1]) {
					page.Entries, dir = append(page.Entries, ufs.Info{Name: after[:at], Dir: true}), after[:at+1]
				}
			}
			page.Entries = append(page.Entries, ufs.Info{Name: after, Size: 1, Version: "1"})
		}
		return page, nil
	}
	return func(yield func(ufs.ListPage, error) bool) {
		if b.noStart && after != "" {
			yield(ufs.ListPage{}, syscall.ENOTSUP)
			return
		}
		for {
			b.pages.Add(1)
			if time.Sleep(100 * time.Millisecond); b.hangs {
				<-ctx.Done()
				yield(ufs.ListPage{}, ctx.Err())
				return
			}
			if page, err := next(); !yield(page, err) || err != nil || page.Last {
				return
			}
		}
	}
}

// keysLike returns a key for each combination of numbers below some counts.
func keysLike(format string, counts ...int) (keys []string) {
	var each func(args []any)
	each = func(args []any) {
		if len(args) == len(counts) {
			keys = append(keys, fmt.Sprintf(format, args...))
			return
		}
		for i := range counts[len(args)] {
			each(append(args, i))
		}
	}
	each(nil)
	return keys
}

// overBucket runs a test with a master over such a bucket, in simulated time.
func overBucket(t *testing.T, keys []string, test func(t *testing.T, m *lone, b *keyBucket)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &keyBucket{Bucket: mem.Bucket{UFS: mem.New()}, keys: slices.Sorted(slices.Values(keys))}
		m := alone(t, func(o *master.Options) {
			o.SyncInterval, o.Election, o.Heartbeat = time.Minute, 10*time.Second, 5*time.Second
		}, map[string]ufs.UFS{"mem://root": b})
		b.requests()
		test(t, m, b)
	})
}

// inPages lists a directory as a mount does, and calls each for every entry until it returns false.
func inPages(t *testing.T, m *lone, dir string, o client.StatOptions, each func(client.Info) bool) error {
	for info, err := range m.List(ufs.InPages(t.Context()), dir, o) {
		if err != nil || !each(info) {
			return err
		}
	}
	return nil
}

func namesInPages(t *testing.T, m *lone, dir string, o client.StatOptions) (names []string, err error) {
	err = inPages(t, m, dir, o, func(info client.Info) bool {
		names = append(names, info.Name)
		return true
	})
	return names, err
}

func TestListingEndsWithItsReader(t *testing.T) {
	overBucket(t, keysLike("d/%06d", 50_000), func(t *testing.T, m *lone, b *keyBucket) {
		for _, c := range []struct{ read, most int }{{1, 1}, {2500, 5}} {
			left := c.read
			must(t, inPages(t, m, "/d", client.StatOptions{}, func(client.Info) bool { left--; return left > 0 }))
			time.Sleep(3 * time.Minute)
			if pages := b.pages.Swap(0); left != 0 || pages > int64(c.most) {
				t.Errorf("%d names have cost %d pages", c.read-left, pages)
			}
		}
	})
}

// The console needs a whole directory, gives up after 10 s, and asks again after a pause. Its listing must not begin anew each time.
func TestListingGoesOnForACallerThatRetries(t *testing.T) {
	const pages = 25
	overBucket(t, keysLike("d/%06d", pages*1000-1), func(t *testing.T, m *lone, b *keyBucket) {
		list := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second) // for 10 pages
			defer cancel()
			_, _, err := m.ListPage(ctx, "/d", client.PageOptions{StatOptions: client.StatOptions{MaxAge: -1}, Most: 1})
			return err
		}
		for try := 1; list() != nil; try++ {
			if try == 5 {
				t.Fatalf("%d pages have not brought a listing of %d", b.pages.Load(), pages)
			}
			before := b.pages.Load()
			if time.Sleep(30 * time.Second); b.pages.Load() > before+1 {
				t.Errorf("%d pages while nobody waits", b.pages.Load()-before)
			}
		}
		if got := b.pages.Load(); got != pages {
			t.Errorf("%d pages, want %d", got, pages)
		}
	})
}

// A directory "part" comes behind all "part-…" in a bucket. Readers who pause for longer than a load waits lose nothing either.
func TestPagesHaveEachNameOnce(t *testing.T) {
	keys := slices.Concat(keysLike("d/part-%04d", 3500), []string{"d/part/x", "d/a", "d/z"})
	for name, c := range map[string]struct {
		pause   time.Duration
		noStart bool
	}{"at once": {}, "slowly": {pause: 2 * time.Minute}, "slowly, without start keys": {2 * time.Minute, true}} {
		t.Run(name, func(t *testing.T) {
			overBucket(t, keys, func(t *testing.T, m *lone, b *keyBucket) {
				b.noStart = c.noStart
				seen := map[string]int{}
				must(t, inPages(t, m, "/d", client.StatOptions{}, func(info client.Info) bool {
					if seen[info.Name]++; len(seen)%1000 == 0 {
						time.Sleep(c.pause)
					}
					return seen[info.Name] == 1
				}))
				if pages := b.pages.Load(); len(seen) != len(keys) || seen["part"] != 1 || c.pause == 0 && pages != 4 {
					t.Errorf("%d of %d names by %d pages", len(seen), len(keys), pages)
				}
			})
		})
	}
}

func TestNamesGoOnlyInListedRanges(t *testing.T) {
	overBucket(t, append(keysLike("d/f-%04d", 3000), "d/f/x"), func(t *testing.T, m *lone, b *keyBucket) {
		names(t, m.FS, "/d", false)
		kept := stat(t, m.FS, "/d/f").ID
		b.change(func() {
			b.keys = slices.DeleteFunc(b.keys, func(key string) bool { return key == "d/f-0010" || key == "d/f-2900" })
			b.failAt = "d/f-2500"
		})
		time.Sleep(time.Second)
		got, err := namesInPages(t, m, "/d", client.StatOptions{Sync: true})
		want(t, err, syscall.EACCES, "the page fails")
		if len(got) != 2000 || slices.Contains(got, "f-0010") {
			t.Errorf("%d names before the failure", len(got))
		}
		got, err = namesInPages(t, m, "/d", known)
		if err != nil || len(got) != 3000 || !slices.Contains(got, "f-2900") || stat(t, m.FS, "/d/f").ID != kept {
			t.Errorf("%d names are left, %v", len(got), err)
		}
	})
}

func TestUnchangedNamesWriteNothing(t *testing.T) {
	overBucket(t, keysLike("d/%04d", 4500), func(t *testing.T, m *lone, b *keyBucket) {
		names(t, m.FS, "/d", false)
		time.Sleep(time.Hour)
		logged := m.LastApplied()
		names(t, m.FS, "/d", true)
		b.requests()
		stat(t, m.FS, "/d/0007") // which the listing has made fresh
		if entries, requests := m.LastApplied()-logged, b.requests(); entries != 1 || requests != 0 {
			t.Errorf("%d entries of the journal, and %d requests for a listed file", entries, requests)
		}
	})
}

// The next page has been read when a name of it is removed, and looked up. The page must not bring it back.
func TestLookupOvertakesAPage(t *testing.T) {
	overBucket(t, keysLike("d/%04d", 10), func(t *testing.T, m *lone, b *keyBucket) {
		late := &latePages{keyBucket: b, read: make(chan bool), resume: make(chan bool)}
		m.swap("mem://late", late)
		must(t, m.Mount(t.Context(), "/late", "mem://late", client.MountOptions{ReadOnly: true}))
		stat(t, m.FS, "/late/d/0003")
		var listed sync.WaitGroup
		listed.Go(func() { names(t, m.FS, "/late/d", false) })
		<-late.read
		b.change(func() { b.keys = slices.Delete(b.keys, 3, 4) })
		_, err := m.Stat(t.Context(), "/late/d/0003", client.StatOptions{Sync: true})
		want(t, err, syscall.ENOENT, "")
		close(late.resume)
		listed.Wait()
		if got := names(t, m.FS, "/late/d", false); len(got) != 9 {
			t.Error(got)
		}
	})
}

// latePages holds back the pages of the directory d.
type latePages struct {
	*keyBucket
	read, resume chan bool
}

func (l *latePages) ListPages(ctx context.Context, name, after string, flat bool) iter.Seq2[ufs.ListPage, error] {
	return func(yield func(ufs.ListPage, error) bool) {
		for page, err := range l.keyBucket.ListPages(ctx, name, after, flat) {
			if name == "d" {
				l.read <- true
				<-l.resume
			}
			if !yield(page, err) {
				return
			}
		}
	}
}

// disorderedOnce moves its first name to the end of its first listing, as a store that lists by time would.
type disorderedOnce struct {
	*keyBucket
	done atomic.Bool
}

func (d *disorderedOnce) ListPages(ctx context.Context, name, after string, flat bool) iter.Seq2[ufs.ListPage, error] {
	return func(yield func(ufs.ListPage, error) bool) {
		var moved []ufs.Info
		for page, err := range d.keyBucket.ListPages(ctx, name, after, flat) {
			if name == "d" && !d.done.Swap(true) {
				moved, page.Entries = page.Entries[:1:1], page.Entries[1:]
			}
			if page.Last {
				page.Entries = append(page.Entries, moved...)
			}
			if !yield(page, err) {
				return
			}
		}
	}
}

func TestListingThatLeavesItsOrderFails(t *testing.T) {
	overBucket(t, keysLike("d/%04d", 1500), func(t *testing.T, m *lone, b *keyBucket) {
		m.swap("mem://odd", &disorderedOnce{keyBucket: b})
		must(t, m.Mount(t.Context(), "/odd", "mem://odd", client.MountOptions{ReadOnly: true}))
		_, err := namesInPages(t, m, "/odd/d", client.StatOptions{})
		want(t, err, syscall.EIO, "unexpected order")
		if got, err := namesInPages(t, m, "/odd/d", client.StatOptions{}); len(got) != 1500 || err != nil {
			t.Errorf("then %d names, %v", len(got), err)
		}
	})
}

func TestListingWithoutProgressFails(t *testing.T) {
	overBucket(t, []string{"d/a"}, func(t *testing.T, m *lone, b *keyBucket) {
		b.hangs = true
		_, err := namesInPages(t, m, "/d", client.StatOptions{})
		want(t, err, syscall.EIO, "no progress")
	})
}

func TestInvalidPageToken(t *testing.T) {
	m := alone(t, nil, nil)
	stream, err := m.rpc.ListStatus(t.Context(), &pb.ListStatusPRequest{Path: new("/"), Options: &pb.ListStatusPOptions{PageToken: []byte{0x80}}})
	must(t, err)
	if _, err := stream.Recv(); err == nil || !strings.Contains(err.Error(), "page token is not valid") {
		t.Error(err)
	}
}

func TestObjectListingAsksOnlyForItsKeys(t *testing.T) {
	overBucket(t, keysLike("d/%06d", 50_000), func(t *testing.T, m *lone, b *keyBucket) {
		objects := clusterpb.NewObjectsClient(m.conn)
		list := func(prefix string, pages int) (keys []string) {
			req := &clusterpb.ListObjectsRequest{Path: "/d", Prefix: prefix, Limit: 1000}
			for range pages {
				page, err := objects.ListObjects(t.Context(), req)
				must(t, err)
				for _, o := range page.GetObjects() {
					keys, req.From, req.Continued = append(keys, "d/"+o.GetKey()), o.GetKey()+"\x00", true
				}
			}
			return keys
		}
		if keys, pages := list("", 3), b.pages.Swap(0); !slices.Equal(keys, b.keys[:3000]) || pages > 7 {
			t.Errorf("three pages: %d keys by %d requests", len(keys), pages)
		}
		time.Sleep(time.Minute)
		b.requests()
		if keys, pages := list("0417", 1), b.pages.Swap(0); !slices.Equal(keys, b.keys[41700:41800]) || pages > 1 {
			t.Errorf("a prefix: %d keys by %d requests", len(keys), pages)
		}
	})
}

// walk lists a tree depth first, and returns how many files it has found. It enters the directories that enters accepts.
func walk(t *testing.T, m *lone, dir string, enters func(dir string) bool) (files int) {
	var below []string
	must(t, inPages(t, m, dir, client.StatOptions{}, func(info client.Info) bool {
		if !info.Dir {
			files++
		} else if enters(info.Path) {
			below = append(below, info.Path)
		}
		return true
	}))
	for _, d := range below {
		files += walk(t, m, d, enters)
	}
	return files
}

func TestRequestsOfWalks(t *testing.T) {
	all := func(string) bool { return true }
	for name, c := range map[string]struct {
		keys           []string
		enters         func(string) bool
		files          int
		most, inSeries int64
	}{
		"small directories": {keysLike("t/%02d/%d/%d/%d", 40, 3, 3, 8), all, 2880, 20, 20},
		"a binary tree":     {keysLike("t"+strings.Repeat("/%d", 9), slices.Repeat([]int{2}, 9)...), all, 512, 24, 24},
		"one level":         {keysLike("t/%03d/%d", 300, 10), all, 3000, 9, 9},
		"a page each":       {keysLike("t/%d/%04d", 8, 1300), all, 10400, 16, 16},
		"a huge part left out": {
			slices.Concat(keysLike("t/a%03d/%d", 100, 2), keysLike("t/huge/%d/%05d", 2, 50_000), keysLike("t/z%03d/%d", 100, 2)),
			func(dir string) bool { return dir != "/t/huge" }, 400, 12, 12,
		},
		"only the top of a deep tree": {keysLike("t/%02d/%d/%03d", 60, 3, 400), func(dir string) bool { return len(dir) <= 5 }, 0, 68, 68},
	} {
		t.Run(name, func(t *testing.T) {
			overBucket(t, c.keys, func(t *testing.T, m *lone, b *keyBucket) {
				for _, when := range []string{"cold", "stale"} {
					began := time.Now()
					files := walk(t, m, "/t", c.enters)
					series := int64(time.Since(began) / (100 * time.Millisecond))
					time.Sleep(20 * time.Second)
					if requests := b.requests(); files != c.files || requests > c.most || series > c.inSeries {
						t.Errorf("%s: %d of %d files by %d requests, %d in series", when, files, c.files, requests, series)
					}
					time.Sleep(10 * time.Minute)
					b.requests()
				}
			})
		})
	}
}

// A program that works on each directory outlasts the listings ahead of it. Those have paid all the same.
func TestSlowWalkStaysFlat(t *testing.T) {
	overBucket(t, keysLike("t/%03d/%03d", 100, 100), func(t *testing.T, m *lone, b *keyBucket) {
		for _, dir := range names(t, m.FS, "/t", false) {
			if got, err := namesInPages(t, m, "/t/"+dir, known); len(got) != 100 || err != nil {
				t.Fatalf("%s: %d names, %v", dir, len(got), err)
			}
			time.Sleep(3 * time.Second)
		}
		if requests := b.requests(); requests > 20 {
			t.Errorf("100 directories took %d requests", requests)
		}
	})
}

func TestParallelWalkInAnyOrder(t *testing.T) {
	overBucket(t, keysLike("t/%03d/%02d", 400, 20), func(t *testing.T, m *lone, b *keyBucket) {
		dirs := names(t, m.FS, "/t", false)
		rand.New(rand.NewPCG(1, 2)).Shuffle(len(dirs), func(i, j int) { dirs[i], dirs[j] = dirs[j], dirs[i] })
		var walkers sync.WaitGroup
		for part := range slices.Chunk(dirs, 50) {
			walkers.Go(func() {
				for _, dir := range part {
					if got := names(t, m.FS, "/t/"+dir, false); len(got) != 20 {
						t.Errorf("%s has %d names", dir, len(got))
					}
				}
			})
		}
		walkers.Wait()
		if requests := b.requests(); requests > 100 {
			t.Errorf("400 directories took %d requests", requests)
		}
	})
}

func TestLookupsEarnAListing(t *testing.T) {
	overBucket(t, slices.Concat(keysLike("huge/%05d", 30_000), keysLike("small/%03d", 500)), func(t *testing.T, m *lone, b *keyBucket) {
		for i := range 20 {
			_, err := m.rpc.GetStatus(t.Context(), &pb.GetStatusPRequest{Path: new(fmt.Sprintf("/small/%03d", i))})
			must(t, err)
		}
		if pages := b.pages.Load(); pages > 0 || b.requests() != 21 {
			t.Errorf("lookups without a mount have caused %d pages", pages)
		}
		(&followed{lone: m, t: t}).watch()
		for i := range 100 {
			_, err := m.Stat(t.Context(), fmt.Sprint("/small/new", i), client.StatOptions{})
			want(t, err, syscall.ENOENT, "")
		}
		if requests := b.requests(); requests > 8 {
			t.Errorf("100 free names took %d requests", requests)
		}
		for i := range 20 {
			stat(t, m.FS, fmt.Sprintf("/huge/%05d", 29_000+i))
		}
		time.Sleep(20 * time.Second)
		if pages := b.pages.Load(); pages > 10 {
			t.Errorf("20 lookups have cost %d pages", pages)
		}
	})
}

// Outside buckets a lookup is cheap. Programs there rely on finding by name what another one has just written.
func TestLookupsListNoOtherSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		src := mem.New()
		m := alone(t, func(o *master.Options) { o.SyncInterval = time.Minute }, map[string]ufs.UFS{"mem://root": src})
		(&followed{lone: m, t: t}).watch()
		for i := range 20 {
			put(t, src, fmt.Sprint(i), "x")
			stat(t, m.FS, fmt.Sprint("/", i))
			synctest.Wait()
		}
	})
}
