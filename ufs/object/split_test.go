package object

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/listingtest"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

// keyStore is a store that only lists. Its pages are short, so that few keys make a long listing.
type keyStore struct {
	store.Store
	pageSize int

	mu       sync.Mutex
	keys     []string // sorted
	random   *rand.Rand
	troubled bool // every tenth request fails, and another program writes
	answered int
}

const shortPage = 100

func (s *keyStore) List(_ context.Context, q store.Query) (page store.Page, err error) {
	s.mu.Lock()
	delay := time.Duration(50+s.random.IntN(50)) * time.Millisecond
	s.mu.Unlock()
	time.Sleep(delay)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.troubled && s.random.IntN(10) == 0 {
		return page, &store.Error{Reason: &ufs.Reason{Errno: syscall.EIO, Text: "trouble", Temporary: true}}
	}
	if s.answered++; s.troubled {
		s.toggleLocked(strings.TrimSuffix(s.keys[s.random.IntN(len(s.keys))], unstable) + unstable)
	}
	for after := max(q.StartAfter, q.Token); ; {
		i, _ := slices.BinarySearch(s.keys, max(q.Prefix, after+"\x00"))
		if i == len(s.keys) || !strings.HasPrefix(s.keys[i], q.Prefix) {
			return page, nil
		}
		if len(page.Objects) == s.pageSize {
			page.More, page.Next = true, after
			return page, nil
		}
		entry, common := query{prefix: q.Prefix, flat: q.Flat}.entryOf(s.keys[i])
		if page.Objects, after = append(page.Objects, store.Object{Key: entry, ETag: "e", Size: 1}), entry; common {
			after += "\U0010ffff"
		}
	}
}

func (s *keyStore) ListVersions(ctx context.Context, q store.Query) (store.Page, error) {
	page, err := s.List(ctx, q)
	for i := range page.Objects {
		page.Objects[i].IsLatest, page.Objects[i].VersionID = true, "v"
	}
	return page, err
}

// unstable ends the keys of the other program.
const unstable = ".new"

func (s *keyStore) toggleLocked(key string) {
	if i, found := slices.BinarySearch(s.keys, key); found {
		s.keys = slices.Delete(s.keys, i, i+1)
	} else {
		s.keys = slices.Insert(s.keys, i, key)
	}
}

func overKeys(t *testing.T, seed uint64, pageSize int, keys []string) (*UFS, *keyStore) {
	u, err := New(Options{URI: "s3://bucket", Bucket: "bucket", Region: "r", Endpoint: "localhost", Retry: ufs.Retry{Attempts: 20, Base: time.Millisecond}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.Close() })
	s := &keyStore{pageSize: pageSize, keys: slices.Sorted(slices.Values(keys)), random: rand.New(rand.NewPCG(seed, 3))}
	u.store = s
	return u, s
}

// stableNames returns the entries of a listing that no other program has made. It fails if one comes twice, or too late for a cursor.
func stableNames(t *testing.T, ctx context.Context, u *UFS, after string, flat bool) (names []string) {
	t.Helper()
	seen, cursor := map[string]bool{}, ufs.Cursor{}
	for page, err := range u.ListPages(ctx, "", after, flat) {
		if err != nil {
			t.Fatal(err)
		}
		slices.SortFunc(page.Entries, func(a, b ufs.Info) int { return strings.Compare(a.Name, b.Name) })
		for _, info := range page.Entries {
			if info.Omitted != nil {
				continue
			}
			if seen[info.Name] || !flat && (!info.Dir && info.Name < cursor.Highest() || !cursor.Admit(info.Name)) {
				t.Fatalf("%q comes again, or late after %q", info.Name, cursor.Highest())
			}
			seen[info.Name] = true
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(seen)), func(name string) bool { return strings.HasSuffix(name, unstable) })
}

func TestSplitAndFlatListingsEqualAPlainOne(t *testing.T) {
	const pages = 60
	for i, kind := range listingtest.Kinds() {
		for seed := range uint64(2) {
			t.Run(fmt.Sprint(kind.Name, seed), func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, uint64(i)))
				keys := kind.Keys(random, pages*shortPage)
				for i := range keys {
					if seed > 0 && random.IntN(4) == 0 {
						keys[i] += "/inner"
					}
				}
				synctest.Test(t, func(t *testing.T) {
					u, s := overKeys(t, seed, shortPage, keys)
					background := link.WithPriority(t.Context(), link.Prefetch) // which has one stream
					for _, flat := range []bool{false, true} {
						began := time.Now()
						s.keys, s.troubled, s.answered = slices.Sorted(slices.Values(keys)), false, 0
						plain := stableNames(t, background, u, "", flat)
						if s.answered != pages || len(plain) < len(keys) {
							t.Fatalf("the plain listing has %d names, by %d requests", len(plain), s.answered)
						}
						plainTime := time.Since(began)
						s.troubled, s.answered = true, 0
						split := stableNames(t, t.Context(), u, "", flat)
						if !slices.Equal(split, plain) || s.answered > pages*3/2 || time.Since(began) >= 2*plainTime {
							t.Errorf("flat %v: %d of %d names by %d requests, after %s and %s", flat, len(split), len(plain), s.answered, plainTime, time.Since(began)-plainTime)
						}
					}
				})
			})
		}
	}
}

func TestVersionsAreFoundInSeveralRanges(t *testing.T) {
	keys := listingtest.Kinds()[0].Keys(nil, 60*shortPage)
	synctest.Test(t, func(t *testing.T) {
		u, s := overKeys(t, 1, shortPage, keys)
		files := make([]ufs.Sought, len(keys))
		for i, key := range keys {
			files[i].Object = ufs.Object{Name: key, Version: pin{size: 1, etag: "e"}.version()}
		}
		began := time.Now()
		err := u.findAmongVersions(t.Context(), "", files, true, nil)
		if err != nil || slices.ContainsFunc(files, func(f ufs.Sought) bool { return !f.Readable || f.Lasting == "" }) {
			t.Fatal("files were not found:", err)
		}
		if series := time.Since(began) / (75 * time.Millisecond); series > 30 || s.answered > 90 {
			t.Errorf("60 pages took %d requests, about %d in series", s.answered, series)
		}
	})
}

// The object "part" is shown unless "part/" has keys, and any number of others come between them.
func TestObjectIsNotHeldBackByThoseThatBeginWithIt(t *testing.T) {
	for _, hidden := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			keys := append(listingtest.Kinds()[0].Keys(nil, 3*mostKeys), "part", "z")
			if hidden {
				keys = append(keys, "part/x")
			}
			u, _ := overKeys(t, 1, mostKeys, keys)
			if names := stableNames(t, t.Context(), u, "", false); len(names) != 3*mostKeys+2 {
				t.Errorf("%d names", len(names))
			}
			for page, err := range u.ListPages(t.Context(), "", "", false) {
				shown := slices.ContainsFunc(page.Entries, func(info ufs.Info) bool { return info.Name == "part" })
				if err != nil || shown == hidden || len(page.Entries) < mostKeys-1 {
					t.Errorf("hidden %v: the first page has %d entries, the object %v, %v", hidden, len(page.Entries), shown, err)
				}
				break
			}
		})
	}
}

func TestListingAfterAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, _ := overKeys(t, 1, 2, []string{"a", "b/1", "b/2/x", "b/3", "c", "d/1"})
		if got := fmt.Sprint(stableNames(t, t.Context(), u, "b/2", true), stableNames(t, t.Context(), u, "b/\U0010ffff", false)); got != "[b b/2 b/2/x b/3 c d d/1] [c d]" {
			t.Error(got)
		}
		u.opt.OpaqueMarkers = true
		for _, err := range u.ListPages(t.Context(), "", "b", false) {
			if ufs.Errno(err) != syscall.ENOTSUP {
				t.Errorf("without start keys: %v", err)
			}
		}
	})
}

// skippingStore has the fault of some releases of MinIO: after a key that it lacks, the token of a page lies behind the next entry.
type skippingStore struct {
	*keyStore
	byToken atomic.Int64 // requests
}

func (s *skippingStore) List(ctx context.Context, q store.Query) (store.Page, error) {
	page, err := s.keyStore.List(ctx, q)
	if q.Token != "" {
		s.byToken.Add(1)
	}
	exists := slices.ContainsFunc(s.keys, func(key string) bool {
		entry, _ := query{flat: q.Flat}.entryOf(key)
		return entry == q.StartAfter
	})
	if page.More && q.Token == "" && q.StartAfter != "" && !exists {
		next, _ := slices.BinarySearch(s.keys, page.Next+"\x00")
		page.Next = s.keys[next]
	}
	return page, err
}

func TestTokenAfterAMadeUpKeyIsNotUsed(t *testing.T) {
	for name, c := range map[string]struct {
		format, after string
		flat          bool
		keys, names   int
		most          int // requests
	}{
		"a tree":            {"d%08x/f", "d", true, 450, 900, 5},
		"files":             {"f%08x", "f", false, 450, 450, 5},
		"directories":       {"d%08x/f", "d", false, 450, 450, 5},
		"ranges of a tree":  {"d%08x/f", "", true, 6000, 12000, 90},
		"ranges of entries": {"d%08x/f", "", false, 6000, 6000, 90},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var keys []string
				for i := range c.keys {
					keys = append(keys, fmt.Sprintf(c.format, uint32(i)*2654435761)) // scattered, so that no guess is a key
				}
				u, plain := overKeys(t, 1, shortPage, keys)
				s := &skippingStore{keyStore: plain}
				u.store = s
				names := stableNames(t, t.Context(), u, c.after, c.flat)
				if len(names) != c.names || s.answered > c.most || c.after != "" && s.byToken.Load() != 3 {
					t.Errorf("%d of %d names by %d requests, %d with a token", len(names), c.names, s.answered, s.byToken.Load())
				}
			})
		})
	}
}

func TestLastKey(t *testing.T) {
	for name, c := range map[string]struct {
		page     string
		flat     bool
		possible orders
		want     string
	}{
		"objects before common prefixes": {"c e d/", false, byKey | byTree, "e"},
		"a common prefix":                {"c d/", false, byKey | byTree, "d/"},
		"by key":                         {"c-1 c/", false, byKey, "c/"},
		"by tree":                        {"c-1 c/", false, byTree, "c-1"},
		"the order is not known":         {"c-1 c/", false, byKey | byTree, ""},
		"the page shows the order":       {"c/x c-1", true, byKey | byTree, "c-1"},
		"no order":                       {"e c", true, byKey | byTree, ""},
		"the start key is ignored":       {"a c", true, byKey | byTree, ""},
		"an empty page":                  {"", true, byKey | byTree, ""},
	} {
		var page []store.Object
		for key := range strings.FieldsSeq(c.page) {
			page = append(page, store.Object{Key: key})
		}
		if got := (query{after: "b", flat: c.flat}).lastKey(page, c.possible); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
