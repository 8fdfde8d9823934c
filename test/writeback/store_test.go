package writeback

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"strings"
	"syscall"
	"time"

	"goosefs/test/mem"
	"goosefs/ufs"
)

// store is the store as masters and workers get it. It is slow and unreliable, and has the promises checked after each request.
type store struct {
	w     *world
	inner ufs.UFS
}

// folder and bucket add the abilities of their kinds.
type (
	folder struct{ store }
	bucket struct{ store }
)

func (w *world) open() ufs.UFS { return w.openOn("") }

func (w *world) openOn(host string) ufs.UFS {
	if w.vendor != nil {
		return w.vendor.open(host)
	}
	if w.plan.Bucket {
		return bucket{store{w, mem.Bucket{UFS: w.mem}}}
	}
	return folder{store{w, w.mem}}
}

// right is what a request needs.
type right int

const (
	toRead right = 1 << iota
	toWrite
	toDelete
)

// request is a call of the store.
type request struct {
	needs right
	name  string
	what  string
}

func asks(needs right, name, format string, args ...any) request {
	return request{needs, name, fmt.Sprintf(format, args...)}
}

func failure(name string, errno syscall.Errno, text string, temporary bool) error {
	return &fs.PathError{Op: "request", Path: "mem:/" + name, Err: &ufs.Reason{Errno: errno, Text: text, Temporary: temporary}}
}

// travel takes the time of a request or of an answer, or less if the caller gives up.
func (w *world) travel(ctx context.Context) {
	var d time.Duration
	w.locked(func() { d = upTo(w.luck, w.plan.Latency/2) })
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// serve carries a request out. One that was sent takes effect also if its caller gives up meanwhile.
func (s store) serve(ctx context.Context, r request, do func(context.Context) error) error {
	w := s.w
	if err := ufs.Proceed(ctx); err != nil {
		return ufs.Ended("request", r.name, err)
	}
	w.travel(ctx)
	w.mu.Lock()
	w.counts["requests to the store"]++
	err, lose := w.obstacle(r), w.plan.Lost && !w.calm && chance(w.luck, 8)
	for beginning, planned := range w.planned {
		if strings.HasPrefix(r.what, beginning) {
			delete(w.planned, beginning)
			err, lose = planned, planned == nil
		}
	}
	if err == nil {
		err = do(context.Background())
	}
	w.note("        store: %s: %s", r.what, outcome(err))
	if r.needs != toRead {
		w.inspect()
		if lose {
			err = w.loseAnswer(r)
		}
	}
	w.mu.Unlock()
	w.travel(ctx)
	if ctx.Err() != nil {
		w.locked(func() { _ = w.loseAnswer(r) })
		return ufs.Ended("request", r.name, ctx.Err())
	}
	return err
}

// obstacle is why a request is not carried out.
func (w *world) obstacle(r request) error {
	switch {
	case w.calm:
	case r.needs&w.refusal.rights != 0 && within(r.name, w.refusal.below):
		w.refused = true
		w.counts["refusals"]++
		return failure(r.name, syscall.EACCES, "the store refuses", false)
	case w.plan.Hiccups && r.needs != toRead && chance(w.luck, 8):
		w.troubles++
		w.counts["hiccups"]++
		return failure(r.name, syscall.EAGAIN, "the store is busy", true)
	}
	return nil
}

func (w *world) loseAnswer(r request) error {
	if a := w.areaOf(r.name); a != nil && r.needs != toRead {
		a.lost++
		w.troubles++
		w.counts["lost answers"]++
		w.note("        store: the answer to %s is lost", r.what)
	}
	return failure(r.name, syscall.ETIMEDOUT, "no answer", true)
}

// answer is serve for a request with a result.
func answer[T any](ctx context.Context, s store, r request, do func(context.Context) (T, error)) (T, error) {
	var result, none T
	err := s.serve(ctx, r, func(ctx context.Context) (err error) {
		result, err = do(ctx)
		return err
	})
	if err != nil {
		return none, err
	}
	return result, nil
}

// described notes that goosefs has heard of objects.
func (s store) described(infos ...ufs.Info) {
	s.w.locked(func() {
		for _, info := range infos {
			if v := s.w.outsidersOf(info.Size); v != nil {
				v.seen = time.Now()
			}
		}
	})
}

func (s store) Stat(ctx context.Context, name string) (ufs.Info, error) {
	info, err := answer(ctx, s, asks(toRead, name, "stat %s", name), func(ctx context.Context) (ufs.Info, error) { return s.inner.Stat(ctx, name) })
	s.described(info)
	return info, err
}

func (s store) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return s.list(ctx, name, s.inner.List)
}

func (s store) list(ctx context.Context, name string, list func(context.Context, string) iter.Seq2[ufs.Info, error]) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		infos, err := answer(ctx, s, asks(toRead, name, "list %s", name), func(ctx context.Context) (infos []ufs.Info, _ error) {
			for info, err := range list(ctx, name) {
				if err != nil {
					return nil, err
				}
				infos = append(infos, info)
			}
			return infos, nil
		})
		if err != nil {
			yield(ufs.Info{}, err)
		}
		s.described(infos...)
		for _, info := range infos {
			if !yield(info, nil) {
				return
			}
		}
	}
}

func (s store) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	return answer(ctx, s, asks(toRead, name, "open %s %s", name, v), func(ctx context.Context) (io.ReadCloser, error) {
		return s.inner.Open(ctx, name, v, off, n)
	})
}

// The write-back log calls Remove only for what has no version to compare.

func (s store) Remove(ctx context.Context, name string) error {
	return s.serve(ctx, asks(toDelete, name, "Remove %s", name), func(ctx context.Context) error { return s.inner.(ufs.Changer).Remove(ctx, name) })
}

func (b bucket) ListAll(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return b.list(ctx, name, b.inner.(ufs.Flat).ListAll)
}

func (b bucket) RemoveTree(ctx context.Context, name string, newest time.Time, hidden bool, next func(int) error) error {
	r := asks(toDelete, name, "RemoveTree %s", name)
	return b.serve(ctx, r, func(free context.Context) error {
		return b.inner.(ufs.Trees).RemoveTree(free, name, newest, hidden, b.stepwise(ctx, r, next))
	})
}

// stepwise makes a request of each step of work on a directory: others come between two, and each can fail.
func (s store) stepwise(ctx context.Context, r request, step ufs.Step) ufs.Step {
	return func(done int) (err error) {
		s.w.note("        store: %s: %d done", r.what, done)
		s.w.inspect()
		s.w.mu.Unlock()
		s.w.travel(ctx)
		if step != nil {
			err = step(done)
		}
		s.w.mu.Lock()
		switch {
		case err != nil:
			return err
		case ctx.Err() != nil:
			return ufs.Ended("request", r.name, ctx.Err())
		case chance(s.w.luck, 3):
			return s.w.obstacle(r)
		}
		return nil
	}
}
