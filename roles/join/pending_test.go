package join

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
)

// backlogged is a cluster whose changes stay pending.
type backlogged struct {
	left     client.Backlog
	unstored client.Unstored
	drain    func(context.Context) error
	away     error
}

func (b backlogged) Backlog(context.Context, string, int) (client.Backlog, error) {
	return b.left, b.away
}
func (b backlogged) Unstored(context.Context, string) (client.Unstored, error) {
	return b.unstored, b.away
}
func (b backlogged) Drain(ctx context.Context, _ string, _ time.Duration, progress func(client.Backlog)) error {
	progress(b.left)
	time.Sleep(time.Second)
	return b.drain(ctx)
}

func twoPending() client.Backlog {
	return client.Backlog{Mounts: []client.MountBacklog{{Changes: 2, Bytes: 1 << 20, Failing: 2, Reason: "refused"}}, Changes: []client.LoggedChange{{Kind: "put", Path: "/data/a"}}}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestDrainStoresOrRefuses(t *testing.T) {
	ends := func(err error) func(context.Context) error { return func(context.Context) error { return err } }
	away := errors.New("no master")
	for _, c := range []struct {
		cluster backlogged
		want    string
	}{
		{backlogged{drain: ends(nil)}, ""},
		{backlogged{drain: ends(&client.StuckError{Path: "/", Left: twoPending()})}, "keep failing: refused"},
		{backlogged{drain: ends(away)}, "cannot tell whether changes are pending: no master"},
		{backlogged{drain: ends(nil), away: away}, "cannot tell whether changes are pending: no master"},
		{backlogged{drain: ends(nil), left: twoPending()}, "keep changing files"},
		{backlogged{drain: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, left: twoPending()}, "2 change(s) with 1.0 MiB are pending, and none was stored for 1m0s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			wantError(t, (&localHost{out: io.Discard, wait: time.Minute}).drainAll(t.Context(), c.cluster), c.want)
		})
	}
}

func TestLastWorkerKeepsCacheOnlyFiles(t *testing.T) {
	file := client.FileTotal{Files: 1, Bytes: 5, Example: "/a"}
	for want, cluster := range map[string]backlogged{
		"":                         {unstored: client.Unstored{Links: 1, Sourceless: client.FileTotal{Files: 1}}},
		"goosefs fs persist":       {unstored: client.Unstored{CacheOnly: file}},
		"goosefs fs distributedMv": {unstored: client.Unstored{Sourceless: file}},
		"cannot tell":              {away: io.EOF},
	} {
		wantError(t, checkCacheOnly(t.Context(), cluster), want)
	}
	own := func(w client.Worker) bool { return w.Host == "own" }
	workers := []client.Worker{{Host: "own", Live: true}, {Host: "lost"}, {Host: "silent", Live: true, Silent: true}, {Host: "leaves", Live: true, Leaves: true}}
	if anotherWorkerStays(workers, own) || !anotherWorkerStays(append(workers, client.Worker{Live: true}), own) {
		t.Error("only a worker that serves and stays can take over")
	}
}

func TestSayUnstored(t *testing.T) {
	for want, cluster := range map[string]backlogged{
		"": {},
		`2 change(s) with 1.0 MiB that are pending, such as put "/data/a"`: {left: twoPending()},
		"3 file(s) that are only in the cache":                             {unstored: client.Unstored{CacheOnly: client.FileTotal{Files: 3}}},
		"cannot tell":                                                      {away: io.EOF},
	} {
		var out strings.Builder
		(&localHost{out: &out}).sayUnstored(t.Context(), cluster, "/state")
		if said := out.String(); !strings.Contains(said, want) || strings.Contains(said, "keep /state") != (want != "") {
			t.Errorf("want %q in %q", want, said)
		}
	}
}

func TestNewMountPointMustBeEmpty(t *testing.T) {
	point := t.TempDir()
	s := &setup{record: record{Mount: point}}
	wantError(t, s.checkMountPoint(nil), "")
	wantError(t, os.Mkdir(point+"/logs", 0o755), "")
	wantError(t, s.checkMountPoint(nil), "-o nonempty")
	wantError(t, s.checkMountPoint(&record{Mount: point}), "")
	s.Options = []string{"rw,nonempty"}
	wantError(t, s.checkMountPoint(nil), "")
}
