package fuse

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// fences are paths of no file that come with the changes that masters push. When one has come, the kernel was told of all changes
// before it. The zero value knows of none.
type fences struct {
	mu     sync.Mutex
	stream uint64 // trust.since of the stream that passed and forgotten are of. A restored cluster numbers its fences anew.
	passed map[string]bool
	more   chan struct{} // closed when one passes

	// forgotten is the last of those that were dropped from passed: most are other mounts', and nobody here waits for them. The masters
	// number fences in order, so an earlier one needs no waiting either.
	forgotten string
}

const (
	fenceMark = "\x00"
	fencePoll = 100 * time.Millisecond
	mostPast  = 1 << 10 // that are remembered
)

// pass notes fences among paths that the kernel was told of.
func (f *fences) pass(paths []string, stream uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if stream != f.stream {
		f.stream, f.passed, f.forgotten = stream, nil, ""
	}
	for _, p := range paths {
		if !strings.HasPrefix(p, fenceMark) {
			continue
		}
		if len(f.passed) >= mostPast {
			f.forgotten, f.passed = slices.MaxFunc(slices.Collect(maps.Keys(f.passed)), compareFences), nil
		}
		setKey(&f.passed, p, true)
	}
	if f.more != nil {
		close(f.more)
		f.more = nil
	}
}

// compareFences orders fences by their numbers, which have no leading zeros.
func compareFences(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
}

// await returns when a fence has passed. Empty is none. since is that of the stream when the fence was asked for. If the masters push nothing
// now, or have begun anew, it returns when nothing from before is believed any more.
func (f *fences) await(ctx context.Context, fence string, since uint64, t *trust) {
	if fence == "" {
		return
	}
	for began := time.Now(); ctx.Err() == nil; {
		now := t.since.Load()
		if (now == 0 || now != since) && time.Since(began) > unconfirmed {
			return
		}
		f.mu.Lock()
		if f.stream == now && (f.passed[fence] || compareFences(fence, f.forgotten) <= 0) {
			delete(f.passed, fence)
			f.mu.Unlock()
			return
		}
		if f.more == nil {
			f.more = make(chan struct{})
		}
		more := f.more
		f.mu.Unlock()
		select {
		case <-more:
		case <-time.After(fencePoll):
		}
	}
}
