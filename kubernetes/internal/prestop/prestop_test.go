package prestop

import (
	"context"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitLastsWhileTheMasterIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stored := time.Now().Add(time.Hour)
		wait(t.Context(), func(context.Context) bool { return time.Now().Before(stored) })
		if after := time.Since(stored); after < 0 || after > 2*linger {
			t.Errorf("it ended %s after all was stored", after)
		}
	})
}

func TestOnlyItsOwnReleaseEndsTheWait(t *testing.T) {
	ctx, release := context.WithCancel(t.Context())
	defer release()
	server := httptest.NewServer(releases("uid", release))
	defer server.Close()
	address := server.Listener.Addr().String()
	if err := Release(t.Context(), address, "earlier"); err == nil || ctx.Err() != nil {
		t.Errorf("the release of another pod counts: %v", err)
	}
	if err := Release(t.Context(), address, "uid"); err != nil {
		t.Fatal(err)
	}
	wait(ctx, func(context.Context) bool { return true })
}

func TestPortsAreNeeded(t *testing.T) {
	if Run(t.Context(), nil, "uid") == nil {
		t.Error("it runs without ports")
	}
}
