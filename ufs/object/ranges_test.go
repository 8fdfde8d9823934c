package object

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/listingtest"
	"goosefs/ufs"
)

const testPage = 200

// sorted is a store whose pages take a second of simulated time.
type sorted struct {
	keys     []string
	requests atomic.Int64
	start    func(after string) (string, error) // what it makes of a start key; may be nil
	failAt   string                             // the page that has this key fails
}

func (s *sorted) source() rangeSource[string] {
	return rangeSource[string]{Key: func(key string) string { return key }, Splits: func() bool { return true }, Open: func(after string) rangeStream[string] {
		var refused error
		if s.start != nil && after != "" {
			after, refused = s.start(after)
		}
		return func(context.Context) (rangePage[string], error) {
			s.requests.Add(1)
			time.Sleep(time.Second + time.Duration(crc32.ChecksumIEEE([]byte(after))%1e6)) // no two end together, so each run is the same
			from, _ := slices.BinarySearch(s.keys, after+"\x00")
			items := slices.Clone(s.keys[from:min(len(s.keys), from+testPage)])
			if slices.Contains(items, s.failAt) {
				return rangePage[string]{}, errPage
			}
			if len(items) > 0 {
				after = items[len(items)-1]
			}
			return rangePage[string]{items, from+len(items) == len(s.keys)}, refused
		}
	}}
}

var errPage = errors.New("the page fails")

func (s *sorted) list(ctx context.Context, most int) (keys []string, err error) {
	for page, failed := range listInRanges(ctx, s.source()) {
		if keys, err = append(keys, page.Items...), failed; len(keys) >= most {
			break
		}
	}
	return keys, err
}

// A round trip is the unit of time here, so the time of a listing counts its requests in series.
func TestLongListingsAreSplit(t *testing.T) {
	const pages = 150
	for _, kind := range listingtest.Kinds() {
		t.Run(kind.Name, func(t *testing.T) {
			s := &sorted{keys: kind.Keys(rand.New(rand.NewPCG(1, 2)), pages*testPage)}
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				got, err := s.list(t.Context(), len(s.keys)+1)
				if err != nil || !slices.Equal(got, s.keys) {
					t.Fatalf("%d of %d keys, %v", len(got), len(s.keys), err)
				}
				series, requests := int(time.Since(began)/time.Second), s.requests.Load()
				t.Logf("%d requests, %d in series", requests, series)
				if requests > pages*3/2 || series > pages*2/5 {
					t.Errorf("%d pages took %d requests, %d in series", pages, requests, series)
				}
			})
		})
	}
}

func TestRequestsAheadAreEarned(t *testing.T) {
	keys := listingtest.Kinds()[0].Keys(nil, 400*testPage)
	for pages, most := range map[int]int64{1: 1, 2: 3, 9: 10, 20: 50, 200: 200*14/10 + maxAhead} {
		synctest.Test(t, func(t *testing.T) {
			s := &sorted{keys: keys}
			if _, err := s.list(t.Context(), pages*testPage); err != nil || s.requests.Load() > most {
				t.Errorf("a reader of %d pages has caused %d requests, %v", pages, s.requests.Load(), err)
			}
		})
	}
}

func TestSlowReaderKeepsOneStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sorted{keys: listingtest.Kinds()[1].Keys(rand.New(rand.NewPCG(1, 2)), 50*testPage)}
		for range listInRanges(t.Context(), s.source()) {
			time.Sleep(2 * time.Second)
		}
		if n := s.requests.Load(); n != 50 {
			t.Errorf("50 pages took %d requests", n)
		}
	})
}

func TestStoresThatMishandleStartKeys(t *testing.T) {
	keys := listingtest.Kinds()[0].Keys(nil, 60*testPage)
	for name, start := range map[string]func(string) (string, error){
		"ignored": func(string) (string, error) { return "", nil },
		"refused": func(after string) (string, error) { return after, errors.New("not implemented") },
		"skips keys": func(after string) (string, error) {
			i, _ := slices.BinarySearch(keys, after)
			return keys[min(len(keys)-1, i+3)], nil
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &sorted{keys: keys, start: start}
			if got, err := s.list(t.Context(), len(keys)+1); err != nil || !slices.Equal(got, keys) || s.requests.Load() > 90 {
				t.Errorf("%s: %d of %d keys by %d requests, %v", name, len(got), len(keys), s.requests.Load(), err)
			}
		})
	}
}

func TestFailingPageEndsTheListingInItsPlace(t *testing.T) {
	keys := listingtest.Kinds()[0].Keys(nil, 40*testPage)
	for at := 0; at < len(keys); at += 7*testPage + 33 {
		t.Run(fmt.Sprint(at), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got, err := (&sorted{keys: keys, failAt: keys[at]}).list(t.Context(), len(keys)+1)
				if err != errPage || len(got) > at || len(got) < at-testPage || !slices.Equal(got, keys[:len(got)]) {
					t.Errorf("%d keys, %v", len(got), err)
				}
			})
		})
	}
}

// The readers pause in the middle, where each listing alone would be dozens of pages ahead.
func TestListingsShareABudget(t *testing.T) {
	const listings, pages = 4, 120
	keys := listingtest.Kinds()[0].Keys(nil, pages*testPage)
	for _, most := range []int{0, 20} {
		synctest.Test(t, func(t *testing.T) {
			budget, s := ufs.NewPageBudget(most), &sorted{keys: keys}
			var readers sync.WaitGroup
			for i := range listings {
				readers.Go(func() {
					time.Sleep(time.Duration(i) * 10 * time.Millisecond)
					var got []string
					paused := false
					for page, err := range listInRanges(ufs.WithPageBudget(t.Context(), budget), s.source()) {
						got = append(got, page.Items...)
						if err != nil || budget.Held() > most+listings { // a reader that waits gets its page in any case
							t.Errorf("%d pages are held of %d, %v", budget.Held(), most, err)
						}
						if len(got) >= len(keys)/2 && !paused {
							paused = true
							time.Sleep(time.Hour)
						}
					}
					if !slices.Equal(got, keys) {
						t.Errorf("%d of %d keys", len(got), len(keys))
					}
				})
			}
			time.Sleep(time.Hour / 2)
			held := budget.Held()
			readers.Wait()
			if requests := s.requests.Load(); held < most/2 || budget.Held() != 0 || most == 0 && requests != listings*pages {
				t.Errorf("a budget of %d: %d pages in the pause, %d at the end, %d requests", most, held, budget.Held(), requests)
			}
		})
	}
}
