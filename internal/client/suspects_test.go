package client

import (
	"bytes"
	"context"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
)

// laggard is a worker that delays each call.
type laggard struct {
	clusterpb.UnimplementedProbeServer
	*prompter
	delay atomic.Int64
}

func (l *laggard) Ping(ctx context.Context, _ *clusterpb.PingRequest) (*clusterpb.PingReply, error) {
	retry.Sleep(ctx, time.Duration(l.delay.Load()))
	return &clusterpb.PingReply{}, nil
}

func (l *laggard) ReadBlock(stream readStream) error {
	retry.Sleep(stream.Context(), time.Duration(l.delay.Load()))
	return l.prompter.ReadBlock(stream)
}

// answerAfter has each read wait for a time that depends on its offset.
func (l *laggard) answerAfter(data []byte, queue func(off int64) time.Duration) {
	l.set(func(w *prompter) {
		w.mu.do = func(req *pb.ReadRequest, stream readStream) error {
			retry.Sleep(stream.Context(), queue(req.GetOffset()))
			return say(stream, data[req.GetOffset():][:req.GetLength()])
		}
	})
}

// laggards is a leader and three workers that take a millisecond for a call.
func laggards(t *testing.T) (p *play, all []*laggard) {
	p = newPlay(t, 1, 0)
	p.lead(0)
	for _, name := range []string{"w0", "w1", "w2"} {
		l := &laggard{prompter: &prompter{name: name}}
		l.delay.Store(int64(time.Millisecond))
		p.workers, all = append(p.workers, l.prompter), append(all, l)
		p.serve(name, 9203, func(s *grpc.Server) {
			pb.RegisterBlockWorkerServer(s, l)
			clusterpb.RegisterProbeServer(s, l)
		})
	}
	return p, all
}

// epoch reads some ranges of a file, and returns the simulated time that it took.
func epoch(t *testing.T, x *File, data []byte) time.Duration {
	t.Helper()
	began := time.Now()
	for i := range int64(12) {
		got, off := make([]byte, 1000), (12-i)*300_000
		if _, err := x.ReadAt(t.Context(), got, off); err != nil || !bytes.Equal(got, data[off:off+1000]) {
			t.Fatalf("read at %d: %v", off, err)
		}
	}
	return time.Since(began)
}

func TestBadWorkerCostsOnlyOneEpoch(t *testing.T) {
	for name, c := range map[string]struct{ fault, repair func(*play, *laggard) }{
		"silent": {func(p *play, _ *laggard) { p.net.Silence("w0", "client") }, func(p *play, _ *laggard) { p.net.Heal("w0", "client") }},
		"slow": {
			func(_ *play, l *laggard) { l.delay.Store(int64(100 * time.Millisecond)) },
			func(_ *play, l *laggard) { l.delay.Store(int64(time.Millisecond)) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, workers := laggards(t)
				data, x := p.file(p.client(func(c *Config) { c.SlowFactor = 10 }), playBlock)
				healthy := epoch(t, x, data)
				c.fault(p, workers[0])
				if first := epoch(t, x, data); first > defaultHedgeAfter+time.Second {
					t.Errorf("the first epoch took %v", first)
				}
				for range 5 {
					if later := epoch(t, x, data); later != healthy {
						t.Errorf("a later epoch took %v, and a healthy one %v", later, healthy)
					}
					time.Sleep(20 * time.Second)
				}
				c.repair(p, workers[0])
				time.Sleep(20 * time.Second)
				before := len(workers[0].did())
				epoch(t, x, data)
				if len(workers[0].did()) == before {
					t.Error("the worker is not asked after its repair")
				}
			})
		})
	}
}

func TestSlowSourceMakesNoSuspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, workers := laggards(t)
		data, x := p.file(p.client(func(c *Config) { c.SlowFactor = 10 }), playBlock)
		workers[0].set(func(w *prompter) {
			w.mu.do = func(req *pb.ReadRequest, stream readStream) error {
				for range 5 {
					time.Sleep(time.Second)
					stream.Send(&pb.ReadResponse{Chunk: &pb.Chunk{}})
				}
				return say(stream, data[req.GetOffset():][:req.GetLength()])
			}
		})
		epoch(t, x, data)
		if others := slices.Concat(workers[1].did(), workers[2].did()); len(others) > 0 {
			t.Errorf("other workers were asked for %v", others)
		}
	})
}

func TestHedgeGoesOnAtTheSameByte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, workers := laggards(t)
		data, x := p.file(p.client(), playBlock)
		workers[0].set(func(w *prompter) {
			w.mu.do = func(req *pb.ReadRequest, stream readStream) error {
				say(stream, data[req.GetOffset():][:12345])
				<-stream.Context().Done()
				return nil
			}
		})
		got := make([]byte, playBlock)
		if _, err := x.ReadAt(t.Context(), got, 0); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("wrong bytes, or %v", err)
		}
	})
}

// The source is down, so only the late worker can serve the read: with a hedge under way, and as a suspect.
func TestLateWorkerStillServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, workers := laggards(t)
		f := p.client()
		data, x := p.file(f, playBlock)
		x.info.Blocks[0].Locations = x.info.Blocks[0].Locations[:1]
		workers[0].delay.Store(int64(5 * time.Second))
		for _, w := range workers[1:] {
			w.set(func(w *prompter) {
				w.mu.do = func(*pb.ReadRequest, readStream) error {
					return &fs.PathError{Op: "read", Path: "source", Err: syscall.EIO}
				}
			})
		}
		epoch(t, x, data)
		f.workers.suspects.add("w0:9203")
		epoch(t, x, data)
	})
}

// A worker that answers pings is busy. Few of its late reads go to others, which cache none of them.
func TestHedgesOfABusyWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, workers := laggards(t)
		f := p.client()
		data, x := p.file(f, playBlock)
		workers[0].answerAfter(data, func(int64) time.Duration { return 5 * time.Second })
		var readers sync.WaitGroup
		for range 3 { // for 15 s
			for i := range int64(96) {
				readers.Go(func() { wantRead(t, x.fs.OpenInfo(x.info), data, 5000+i*40_000, 1000) })
			}
			readers.Wait()
		}
		if n := len(workers[1].did()); n != hedgeBudget || f.workers.suspects.has("w0:9203") || cachedReads(workers[1]) > 0 {
			t.Errorf("%d hedges, of which %d are cached", n, cachedReads(workers[1]))
		}
	})
}

// Under load a ping may be late, too. A worker that completes other reads meanwhile is only busy.
func TestHedgesOfAWorkerWithLatePings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, workers := laggards(t)
		f := p.client()
		data, x := p.file(f, playBlock)
		workers[0].delay.Store(int64(time.Second))
		workers[0].answerAfter(data, func(off int64) time.Duration { return time.Duration(off/40_000) * 100 * time.Millisecond })
		var readers sync.WaitGroup
		for i := range int64(96) {
			readers.Go(func() { wantRead(t, x.fs.OpenInfo(x.info), data, 5000+i*40_000, 1000) })
		}
		readers.Wait()
		if n := len(workers[1].did()); n == 0 || n > hedgeBudget {
			t.Errorf("%d hedges", n)
		}
	})
}

// A worker whose ping is late is only busy if it has just answered another one.
func TestHedgesOfAWorkerThatAnswersSomePings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, workers := laggards(t)
		f := p.client()
		data, x := p.file(f, playBlock)
		workers[0].answerAfter(data, func(int64) time.Duration { return 2500 * time.Millisecond })
		var readers sync.WaitGroup
		for i := range int64(48) {
			readers.Go(func() { wantRead(t, x.fs.OpenInfo(x.info), data, 5000+i*40_000, 1000) })
			if i == 0 { // only its ping is in time
				time.Sleep(300 * time.Millisecond)
			}
		}
		time.Sleep(1300 * time.Millisecond)
		workers[0].delay.Store(int64(time.Second))
		readers.Wait()
		if n := len(workers[1].did()); n != hedgeBudget || f.workers.suspects.has("w0:9203") {
			t.Errorf("%d hedges", n)
		}
	})
}

func TestAnswerDuringAHedgeMakesNoSuspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, workers := laggards(t)
		f := p.client()
		data, x := p.file(f, playBlock)
		workers[0].delay.Store(int64(2100 * time.Millisecond))
		workers[1].delay.Store(int64(300 * time.Millisecond))
		workers[0].answerAfter(data, func(off int64) time.Duration { return time.Duration(off/1_000_000) * time.Minute })
		began := time.Now()
		var readers sync.WaitGroup
		for _, off := range []int64{5000, 2_000_000} {
			readers.Go(func() { wantRead(t, x.fs.OpenInfo(x.info), data, off, 1000) })
		}
		readers.Wait()
		if took, suspect := time.Since(began), f.workers.suspects.has("w0:9203"); took > 3*time.Second || suspect {
			t.Errorf("the reads took %v; the worker is a suspect: %v", took, suspect)
		}
	})
}

// Another worker caches the blocks of one that is gone only when that is no restart.
func TestRestartMakesNoSecondCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, workers := laggards(t)
		data, x := p.file(p.client(), playBlock)
		p.net.Cut("client", "w0")
		if epoch(t, x, data); cachedReads(workers[1]) > 0 {
			t.Error("a second copy is made at once")
		}
		time.Sleep(standInFor)
		if epoch(t, x, data); cachedReads(workers[1]) == 0 {
			t.Error("no worker takes over")
		}
	})
}

func cachedReads(l *laggard) (n int) {
	l.set(func(w *prompter) {
		n = len(slices.DeleteFunc(slices.Clone(w.mu.asked), func(r *pb.ReadRequest) bool { return r.GetOpenUfsBlockOptions().GetNoCache() }))
	})
	return n
}
