package hf

import (
	"context"
	"fmt"
	"net/http"
	"syscall"
	"testing"
	"time"

	"goosefs/test/ufstest"
)

// limitSecondPage gives the hub a folder of three pages, and refuses the second one once, for a time.
func limitSecondPage(t *testing.T, seconds int) (*hub, *UFS) {
	h := newHub(t)
	for i := range 3 * h.perPage {
		h.put(fmt.Sprint("f", i), nil)
	}
	h.set(func() {
		h.fault = func(what string, w http.ResponseWriter, r *http.Request) bool {
			limited := what == "tree" && h.requests[what] == 2
			if limited {
				answer(http.StatusTooManyRequests, "", "RateLimit", fmt.Sprintf(`"api";r=0;t=%d`, seconds))(w, r)
			}
			return limited
		}
	})
	return h, h.open(t, "hf://o/r")
}

func wantAllPages(t *testing.T, h *hub, u *UFS) {
	t.Helper()
	all, err := ufstest.Collect(t.Context(), u, "")
	if err != nil || len(all) != 3*h.perPage || h.count("tree") != 4 {
		t.Errorf("%d names by %d requests, %v", len(all), h.count("tree"), err)
	}
}

func TestListingWaitsForTheLimit(t *testing.T) {
	t.Parallel()
	h, u := limitSecondPage(t, 1)
	wantAllPages(t, h, u)
}

func TestListingGoesOnFromItsPage(t *testing.T) {
	t.Parallel()
	h, u := limitSecondPage(t, 300)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	_, err := ufstest.Collect(ctx, u, "")
	wantError(t, err, syscall.EAGAIN, "limit of requests")
	wantAllPages(t, h, u)
}
