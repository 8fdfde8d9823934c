package writeback

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/test/mem"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

// stand is a Log whose leader applies commands to its metastore directly. It has no workers, so its files are small.
type stand struct {
	*Log
	Workers
	tb          testing.TB
	store       *metastore.Store
	ufs         ufs.UFS
	deposed     atomic.Bool
	beforeSteps atomic.Pointer[func()] // is called once, before the next steps are applied

	mu         sync.Mutex
	index      uint64
	next, left int64 // reserved ids
}

func newStand(tb testing.TB, u ufs.UFS, changes ...func(*Options)) *stand {
	store, err := metastore.Open(tb.TempDir(), metastore.Options{})
	if err != nil {
		tb.Fatal(err)
	}
	s := &stand{tb: tb, store: store, ufs: u}
	s.must(s.ProposeReserved(tb.Context(), metastore.AddMount{Path: "/", UFS: "mem://root"}))
	ctx, cancel := context.WithCancel(context.Background())
	o := Options{
		Store: store, Leader: s, Workers: s, Logger: slog.New(slog.DiscardHandler), Cluster: "c", Every: time.Second, Retry: time.Second,
		MostChanges: 1 << 30, MostBytes: 1 << 40, SmallBytes: 1 << 30,
	}
	for _, change := range changes {
		change(&o)
	}
	s.Log = New(ctx, o)
	s.must(s.ProposeReserved(ctx, metastore.RaiseFormat{Format: metastore.Format}))
	s.must(nil, s.Convert(ctx))
	var running sync.WaitGroup
	running.Go(s.Run)
	tb.Cleanup(func() {
		cancel()
		running.Wait()
		s.must(nil, store.Close())
	})
	return s
}

func (s *stand) must(r *metastore.Result, err error) *metastore.Result {
	s.tb.Helper()
	if err != nil {
		s.tb.Fatal(err)
	}
	return r
}

func (s *stand) Header() metastore.Header { return metastore.Header{Time: time.Now().UnixMilli()} }

func (s *stand) ProposeReserved(_ context.Context, c Command, _ ...string) (*metastore.Result, error) {
	if _, steps := c.(metastore.Advance); steps {
		if do := s.beforeSteps.Swap(nil); do != nil {
			(*do)()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index++
	v := s.store.Apply(s.index, [][]byte{c.Encode()})[0]
	if err, failed := v.(error); failed {
		return nil, err
	}
	return v.(*metastore.Result), nil
}

func (s *stand) Confirm(context.Context) error {
	if s.deposed.Load() {
		return syscall.EAGAIN
	}
	return nil
}

func (s *stand) UseSource(_ metastore.Mount, do func(ufs.UFS) error) error { return do(s.ufs) }
func (s *stand) PutLost(*metastore.Record) bool                            { return true }
func (s *stand) Live() map[int64]bool                                      { return nil }
func (s *stand) CacheOn(*clusterpb.FileSource)                             {}
func (s *stand) MarkPersistedOnHolders([]int64)                            {}

func (s *stand) UploadOrder(metastore.Mount, *metastore.Record) (*clusterpb.UploadOrder, error) {
	return nil, syscall.ENOSYS
}

// publish writes a version of a file.
func (s *stand) publish(path, content string, open bool) {
	s.tb.Helper()
	if s.left == 0 {
		s.next, s.left = s.must(s.ProposeReserved(s.ctx, metastore.ReserveIDs{Header: s.Header()})).Reserved, metastore.ReservedIDs
	}
	c := metastore.PublishFile{Path: path, ID: s.next, Length: int64(len(content)), Content: []byte(content), Persist: true}
	s.next, s.left = metastore.NextReserved(s.next), s.left-1
	if r, _ := s.store.Resolve(path); r.Inode != nil {
		c.Replaces = r.Inode.ID
	}
	if open {
		s.Open(c.ID)
	}
	s.must(s.Apply(s.ctx, Change{Path: path, Header: s.Header(), Command: func(h metastore.Header) Command { c.Header = h; return c }}))
}

func (s *stand) has(name string) bool {
	_, err := s.ufs.Stat(s.ctx, name)
	return err == nil
}

// A file waits for its next change. One that changes all the time arrives all the same, within the stated time.
func TestWhenFilesArrive(t *testing.T) {
	for open, wait := range map[bool]time.Duration{false: busyWait, true: openWait} {
		synctest.Test(t, func(t *testing.T) {
			s := newStand(t, mem.New())
			s.publish("/once", "x", false)
			if time.Sleep(quietWait / 2); s.has("once") {
				t.Error("it did not wait for more")
			}
			if time.Sleep(quietWait); !s.has("once") {
				t.Error("it has not arrived after that wait")
			}
			began := time.Now()
			for ; !s.has("busy"); time.Sleep(quietWait / 3) {
				if s.publish("/busy", time.Now().String(), open); time.Since(began) > wait+quietWait {
					t.Fatal("a busy file does not arrive")
				}
			}
			if time.Since(began) < wait {
				t.Error("a busy file arrives early")
			}
		})
	}
}

// A marker does not wait a whole minute for the log of its job.
func TestOpenLogGivesWayToAMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStand(t, mem.New())
		s.publish("/log", "line", true)
		s.publish("/_SUCCESS", "x", false)
		if time.Sleep(busyWait + quietWait); !s.has("_SUCCESS") {
			t.Error("the marker has not arrived")
		}
	})
}

// Removals start together. A file is made again under one of their names just before they are claimed, so that record is a put by then.
func TestRemovalBecomesAPutAsItStarts(t *testing.T) {
	for _, again := range []string{"a", "b", "c"} {
		synctest.Test(t, func(t *testing.T) {
			s, names := newStand(t, mem.New()), []string{"a", "b", "c"}
			for _, name := range names {
				s.publish("/"+name, "old", false)
			}
			time.Sleep(2 * quietWait)
			for _, name := range names {
				s.must(s.Apply(s.ctx, Change{Path: "/" + name, Header: s.Header(), Command: func(h metastore.Header) Command {
					return metastore.Delete{Header: h, Path: "/" + name}
				}}))
			}
			s.beforeSteps.Store(new(func() { s.publish("/"+again, "newer", false) }))
			time.Sleep(busyWait)
			for _, name := range names {
				if info, err := s.ufs.Stat(s.ctx, name); (err == nil) != (name == again) || err == nil && info.Size != int64(len("newer")) {
					t.Errorf("%s is made again, and the store has %d bytes of %s; %v", again, info.Size, name, err)
				}
			}
		})
	}
}

// A master that no quorum confirms changes nothing, whatever it has claimed.
func TestDeposedLeaderCommitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStand(t, mem.New())
		s.publish("/f", "x", false)
		s.deposed.Store(true)
		if time.Sleep(time.Minute); s.has("f") {
			t.Error("it was written")
		}
		s.deposed.Store(false)
		if time.Sleep(time.Minute); !s.has("f") {
			t.Error("it is not written afterwards either")
		}
	})
}

// pausing is a store before whose writes its caller is held up.
type pausing struct {
	*mem.UFS
	meanwhile func()
}

func (p *pausing) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	p.meanwhile()
	return p.UFS.PutFile(ctx, d, content)
}

// The next leader may have written and removed the file by the time that a paused one goes on.
func TestPausedLeaderCommitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &pausing{UFS: mem.New()}
		s := newStand(t, store)
		store.meanwhile = func() {
			time.Sleep(3 * time.Second)
			s.deposed.Store(true)
		}
		s.publish("/f", "x", false)
		if time.Sleep(time.Minute); s.has("f") || !s.deposed.Load() {
			t.Errorf("it was written, or never tried")
		}
	})
}

// While a change is tried again on request it does not count as failing, but the report still says what was wrong.
func TestReasonOutlastsARetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStand(t, &deafTo{UFS: mem.New(), name: "stuck"})
		s.publish("/stuck", "x", false)
		time.Sleep(time.Minute)
		report, err := s.Backlog(s.ctx, &clusterpb.BacklogRequest{Path: "/", Flush: true})
		if s.must(nil, err); len(report.Mounts) != 1 || report.Mounts[0].Failing != 0 || report.Mounts[0].Reason == "" {
			t.Errorf("%v", report)
		}
	})
}

// away is a store that does not answer.
func away(ops ...string) *ufstest.FaultyUFS {
	var plan []ufstest.Fault
	for _, op := range ops {
		plan = append(plan, ufstest.Fault{Op: op, Err: &ufs.Reason{Errno: syscall.ETIMEDOUT, Text: "no answer", Temporary: true}})
	}
	return ufstest.Faulty(mem.New(), plan...)
}

func (s *stand) mkdir(path string, wait bool) error {
	_, err := s.Apply(s.ctx, Change{Path: path, Header: s.Header(), Wait: wait, Command: func(h metastore.Header) Command {
		return metastore.CreateDirectory{Header: h, Path: path, Persisted: true}
	}})
	return err
}

func TestFullBacklogRefusesWhenTheStoreTakesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := away("mkdir")
		s := newStand(t, store, func(o *Options) { o.MostChanges = 1 })
		s.must(nil, s.mkdir("/a", false))
		began := time.Now()
		if err := s.mkdir("/b", false); !errors.Is(err, syscall.ENOSPC) || time.Since(began) < admitLimit {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		store.SetPlan()
		time.Sleep(mostPause)
		s.must(nil, s.mkdir("/b", false))
	})
}

// The name of a doubted change is closed while the store is away, and no longer. The change is not repeated.
func TestDoubtedChangeClosesItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := away("mkdir", "stat")
		s := newStand(t, store)
		if err := s.mkdir("/a", true); !errors.Is(err, syscall.EIO) {
			t.Fatal(err)
		}
		held, closed := errors.AsType[*metastore.HeldError](s.mkdir("/a", false))
		if !closed {
			t.Fatal("the name can be changed")
		}
		began := time.Now()
		if err := s.AwaitHeld(s.ctx, held); !errors.Is(err, syscall.EIO) || time.Since(began) < doubtWaitAsync {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if changes, _ := s.store.Backlog(1); changes != 0 {
			t.Error("a call that failed counts as pending")
		}
		store.SetPlan()
		if s.must(nil, s.AwaitHeld(s.ctx, held)); s.has("a") {
			t.Error("a call that failed was carried out")
		}
		s.must(nil, s.mkdir("/a", true))
	})
}

// gated is a store that takes files without keeping them, once it is open.
type gated struct {
	*mem.UFS
	open chan struct{}
}

func (g gated) PutFile(ctx context.Context, _ ufs.Draft, _ []byte) (ufs.Info, error) {
	select {
	case <-g.open:
		return ufs.Info{Version: "v"}, nil
	case <-ctx.Done():
		return ufs.Info{}, ctx.Err()
	}
}

// BenchmarkBacklog logs files while the store is paused, and then has it catch up. All sizes do the same work, in more or fewer rounds.
func BenchmarkBacklog(b *testing.B) {
	const all, perDir = 100_000, 100
	for _, waiting := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(waiting), func(b *testing.B) {
			for b.Loop() {
				store := &gated{UFS: mem.New()}
				s := newStand(b, store)
				for n := 0; n < all; {
					store.open = make(chan struct{})
					for end := n + waiting; n < end; n++ {
						dir := fmt.Sprint("/d", n/perDir)
						if n%perDir == 0 {
							s.must(s.ProposeReserved(s.ctx, metastore.CreateDirectory{Header: s.Header(), Path: dir}))
						}
						s.publish(fmt.Sprint(dir, "/f", n), "x", false)
					}
					close(store.open)
					err := s.until(s.ctx, func(uint64) (bool, error) {
						s.hurryLocked(1, s.store.LastRecord())
						changes, _ := s.store.Backlog(1)
						return changes == 0, nil
					})
					s.must(nil, err)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*all), "µs/record")
		})
	}
}

// A leader of format 7 has given a staged file its name, and has not lived to complete it.
func TestFileThatAnOlderLeaderHasPlaced(t *testing.T) {
	store := mem.New()
	store.Put("f", []byte("whole"))
	s := newStand(t, store)
	placed, err := store.Stat(s.ctx, "f")
	s.must(nil, err)
	s.must(s.ProposeReserved(s.ctx, metastore.CreateFile{Header: s.Header(), Path: "/f", Persisted: true}))
	s.must(s.ProposeReserved(s.ctx, metastore.SetAttribute{Header: s.Header(), Path: "/f", Version: new(string(placed.Version))}))
	s.must(s.Apply(s.ctx, Change{Path: "/f", Header: s.Header(), Wait: true, Command: func(h metastore.Header) Command {
		return metastore.CompleteFile{Header: h, Path: "/f", Length: placed.Size}
	}}))
	if r, err := s.store.Resolve("/f"); err != nil || !r.Inode.Completed || r.Inode.Persistence != metastore.Persisted {
		t.Errorf("%+v, %v", r.Inode, err)
	}
}

// deafTo is a store that fails slowly for one name.
type deafTo struct {
	*mem.UFS
	name  string
	asked atomic.Int32
}

func (s *deafTo) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	if d.Name != s.name {
		return s.UFS.PutFile(ctx, d, content)
	}
	return s.Landed(ctx, d, "")
}

func (s *deafTo) Landed(ctx context.Context, d ufs.Draft, receipt string) (ufs.Info, error) {
	if d.Name != s.name {
		return s.UFS.Landed(ctx, d, receipt)
	}
	s.asked.Add(1)
	select {
	case <-time.After(10 * time.Second):
	case <-ctx.Done():
	}
	return ufs.Info{}, syscall.ETIMEDOUT
}
