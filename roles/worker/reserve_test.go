package worker

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/wire/clusterpb"

	"golang.org/x/sync/semaphore"
)

// There is memory for one flight. Time is simulated.
func TestReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFills(t.Context(), &counts{}, nil, Options{FillRange: chunk, FillConcurrency: 1, UFSWait: 10 * time.Second})
		src := &source{mounted: &mounted{fetching: semaphore.NewWeighted(chunk), copying: semaphore.NewWeighted(chunk)}}
		fetched, copied := newFlight(1, 0, chunk, true), newFlight(1, 0, chunk, true)
		copied.owner = &clusterpb.BlockOwner{}
		if _, err := f.reserve(src, copied); err != nil {
			t.Fatal(err)
		}
		done, err := f.reserve(src, fetched)
		if err != nil {
			t.Fatalf("behind a copy from another worker: %v", err)
		}
		go func() {
			for range 60 {
				time.Sleep(time.Second)
				src.received.Add(chunk / 4)
			}
			done()
		}()
		if _, err := f.reserve(src, fetched); err != nil {
			t.Errorf("behind a slow flight: %v", err)
		}
		if _, err := f.reserve(src, fetched); !errors.Is(err, syscall.EIO) {
			t.Errorf("behind a flight that gets nothing: %v", err)
		}
	})
}
