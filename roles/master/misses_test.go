package master_test

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/ufs"
)

// newNameSource counts the lookups of the name d/new.
type newNameSource struct {
	*mem.UFS
	lookups atomic.Int64
	fails   atomic.Bool
}

func (s *newNameSource) Stat(ctx context.Context, name string) (ufs.Info, error) {
	if name != "d/new" {
		return s.UFS.Stat(ctx, name)
	}
	s.lookups.Add(1)
	if s.fails.Load() {
		return ufs.Info{}, &ufs.Reason{Errno: syscall.EACCES, Text: "refused"}
	}
	return s.UFS.Stat(ctx, name)
}

// afterAMiss runs a test in simulated time, right after a lookup of /d/new has missed. The directory is not listed.
func afterAMiss(t *testing.T, interval time.Duration, test func(t *testing.T, m *lone, src *newNameSource)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		src := &newNameSource{UFS: mem.New()}
		put(t, src, "d/old", "x")
		m := alone(t, func(o *master.Options) { o.SyncInterval = interval }, map[string]ufs.UFS{"mem://root": src})
		_, err := m.Stat(t.Context(), "/d/new", client.StatOptions{})
		want(t, err, syscall.ENOENT, "")
		src.lookups.Store(0)
		test(t, m, src)
	})
}

// waysToAdd returns the calls that add /d/new.
func waysToAdd() map[string]func(context.Context, *lone, client.WriteType) error {
	return map[string]func(context.Context, *lone, client.WriteType) error{
		"publish": func(ctx context.Context, m *lone, kind client.WriteType) error {
			_, err := m.Publish(ctx, client.Publication{Path: "/d/new", Default: kind})
			return err
		},
		"create": func(ctx context.Context, m *lone, kind client.WriteType) error {
			_, err := m.rpc.CreateFile(ctx, &pb.CreateFilePRequest{Path: new("/d/new"), Options: &pb.CreateFilePOptions{WriteType: pb.WritePType(kind).Enum()}})
			return wire.FromStatus("create", "/d/new", err)
		},
		"mkdir": func(ctx context.Context, m *lone, kind client.WriteType) error {
			return m.Mkdir(client.WithDefaultWriteType(ctx, kind), "/d/new", client.MkdirOptions{})
		},
	}
}

func TestNewNameIsLookedUpOnce(t *testing.T) {
	t.Parallel()
	for name, add := range waysToAdd() {
		t.Run(name, func(t *testing.T) {
			afterAMiss(t, time.Minute, func(t *testing.T, m *lone, src *newNameSource) {
				src.fails.Store(true) // write-back looks the name up too, so a count would not tell who has
				must(t, add(t.Context(), m, client.AsyncThrough))
				src.fails.Store(false)
			})
		})
	}
}

func TestWhenAMissIsNotEnough(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		interval, pause time.Duration
		kind            client.WriteType
	}{
		"write-through":        {time.Minute, 0, client.CacheThrough},
		"an interval of 0":     {0, 0, client.AsyncThrough},
		"a short interval":     {time.Millisecond, time.Millisecond, client.AsyncThrough},
		"a second later":       {time.Minute, time.Second, client.AsyncThrough},
		"without any interval": {-1, time.Second, client.AsyncThrough},
	} {
		for way, add := range waysToAdd() {
			t.Run(name+"/"+way, func(t *testing.T) {
				afterAMiss(t, c.interval, func(t *testing.T, m *lone, src *newNameSource) {
					put(t, src.UFS, "d/new", "theirs")
					time.Sleep(c.pause)
					want(t, add(t.Context(), m, c.kind), syscall.EEXIST, "")
					if got := src.lookups.Load(); got != 1 {
						t.Errorf("%d lookups", got)
					}
				})
			})
		}
	}
}

func TestLookupsUseNoMiss(t *testing.T) {
	afterAMiss(t, time.Minute, func(t *testing.T, m *lone, src *newNameSource) {
		put(t, src.UFS, "d/new", "theirs")
		_, err := m.Stat(t.Context(), "/d/new", client.StatOptions{})
		must(t, err)
	})
}

func TestFailedLookupIsNoMiss(t *testing.T) {
	afterAMiss(t, time.Minute, func(t *testing.T, m *lone, src *newNameSource) {
		src.fails.Store(true)
		_, err := m.Stat(t.Context(), "/d/new", client.StatOptions{Sync: true})
		want(t, err, syscall.EACCES, "refused")
		want(t, waysToAdd()["publish"](t.Context(), m, client.AsyncThrough), syscall.EACCES, "refused")
	})
}

func TestEventEndsAMiss(t *testing.T) {
	afterAMiss(t, time.Minute, func(t *testing.T, m *lone, src *newNameSource) {
		put(t, src.UFS, "d/new/below", "theirs")
		must(t, m.SyncKey(t.Context(), "/d/new/below"))
		want(t, waysToAdd()["mkdir"](t.Context(), m, client.AsyncThrough), syscall.EEXIST, "")
	})
}

func TestNameTakenAfterAMissIsNotOverwritten(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"publish", "mkdir"} {
		t.Run(way, func(t *testing.T) {
			afterAMiss(t, time.Minute, func(t *testing.T, m *lone, src *newNameSource) {
				put(t, src.UFS, "d/new", "theirs")
				must(t, waysToAdd()[way](t.Context(), m, client.AsyncThrough))
				parkedAs(t, m.FS, "conflict")
				if info, err := src.UFS.Stat(t.Context(), "d/new"); err != nil || info.Size != int64(len("theirs")) {
					t.Errorf("the source has %+v, %v", info, err)
				}
			})
		})
	}
}
