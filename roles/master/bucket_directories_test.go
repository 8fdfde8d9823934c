package master_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/test/mem"
	"goosefs/test/wait"
	"goosefs/ufs"
)

// slowBucket is a bucket whose directories move only as far as a test lets them.
type slowBucket struct {
	mem.Bucket
	mu struct {
		sync.Mutex
		left  int   // steps
		fails error // of the next step
	}
	reached chan string // the step that is held
	more    chan bool   // lets it go on
}

func newSlowBucket(steps int) *slowBucket {
	b := &slowBucket{Bucket: mem.Bucket{UFS: mem.New()}, reached: make(chan string), more: make(chan bool)}
	b.mu.left = steps
	return b
}

// step holds back the steps that are not allowed, until the test lets one go on or the master stops.
func (b *slowBucket) step(ctx context.Context, what string, next func(int) error) func(int) error {
	return func(done int) error {
		b.mu.Lock()
		held, failure := b.mu.left == 0, b.mu.fails
		if !held {
			b.mu.left--
		}
		b.mu.Unlock()
		if failure != nil {
			return failure
		}
		if held {
			select {
			case b.reached <- fmt.Sprint(what, " ", done):
			case <-ctx.Done():
				return ctx.Err()
			}
			select {
			case <-b.more:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return next(done)
	}
}

// allow lets so many steps pass from now on.
func (b *slowBucket) allow(steps int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.left = steps
}

func (b *slowBucket) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.fails = err
}

func (b *slowBucket) MoveDir(ctx context.Context, from, to string, next ufs.Step) error {
	return b.Bucket.MoveDir(ctx, from, to, b.step(ctx, "copy", next))
}

func (b *slowBucket) RemoveMoved(ctx context.Context, from, to string, next ufs.Step) (int, error) {
	return b.Bucket.RemoveMoved(ctx, from, to, b.step(ctx, "remove", next))
}

func (b *slowBucket) RemoveFiles(ctx context.Context, files []ufs.Object) []error {
	if err := b.step(ctx, "remove", func(int) error { return nil })(0); err != nil {
		return slices.Repeat([]error{err}, len(files))
	}
	return b.Bucket.RemoveFiles(ctx, files)
}

// later is a context whose changes do not wait for the under file system.
func later(t *testing.T) context.Context {
	return wire.WithWriteWish(t.Context(), wire.WriteWish{Chosen: pb.WritePType_ASYNC_THROUGH})
}

const allSteps = 1 << 30

// A directory of a bucket is renamed at once, and can be read and written to while the bucket follows. Later changes follow in
// their order, also a new directory at the old name.
func TestRenameInBucket(t *testing.T) {
	b := newSlowBucket(0)
	l := alone(t, nil, map[string]ufs.UFS{"mem://root": b})
	for i := range 5 {
		put(t, b, fmt.Sprintf("a/sub/%d", i), "x")
	}
	id := stat(t, l.FS, "/a/sub/0").ID
	must(t, l.Rename(t.Context(), "/a", "/b"))
	if at := <-b.reached; at != "copy 0" {
		t.Errorf("it began with %s", at)
	}
	moved := func(place string) {
		t.Helper()
		wantNames(t, l.FS, "/", true, "b")
		wantNames(t, l.FS, "/b", true, "sub")
		wantNames(t, l.FS, "/b/sub", true, "0", "1", "2", "3", "4")
		_, err := l.Stat(t.Context(), "/a", client.StatOptions{Sync: true})
		want(t, err, syscall.ENOENT, "")
		if info := stat(t, l.FS, "/b/sub/0"); info.ID != id || info.UFSPath != "mem://root/"+place+"/sub/0" {
			t.Errorf("the file is %d at %s, was %d", info.ID, info.UFSPath, id)
		}
	}
	moved("a")
	must(t, l.Mkdir(later(t), "/b/new", client.MkdirOptions{}))
	must(t, l.Remove(later(t), "/b/new", client.RemoveOptions{}))
	must(t, l.Mkdir(later(t), "/a", client.MkdirOptions{}))
	wantNames(t, l.FS, "/a", true)
	b.allow(allSteps)
	b.more <- true
	must(t, l.Flush(t.Context(), "/", nil))
	wantNames(t, l.FS, "/", true, "a", "b")
	must(t, l.Remove(t.Context(), "/a", client.RemoveOptions{}))
	moved("b")
	if has(t, b, "a") || has(t, b, "b/new") || !has(t, b, "b/sub/4") {
		t.Error("the bucket has not followed")
	}
}

// A directory of a bucket can be removed at once, but not with what nobody was shown. A new one of its name is another one.
func TestRemoveInBucket(t *testing.T) {
	b := newSlowBucket(0)
	l := alone(t, nil, map[string]ufs.UFS{"mem://root": b})
	put(t, b, "a/x", "x")
	put(t, b, "a/sub/y", "y")
	wantNames(t, l.FS, "/a", false, "sub", "x")
	wantNames(t, l.FS, "/a/sub", false, "y")
	put(t, b, "a/sub/unseen", "z")
	all := client.RemoveOptions{Recursive: true}
	want(t, l.Remove(t.Context(), "/a", all), syscall.EBUSY, "Not known: /a/sub/unseen")
	wantNames(t, l.FS, "/a/sub", true, "unseen", "y")
	must(t, l.Remove(later(t), "/a", all))
	<-b.reached
	wantNames(t, l.FS, "/", true)
	put(t, b, "a/sub/later", "of somebody else")
	b.allow(allSteps)
	b.more <- true
	must(t, l.Flush(t.Context(), "/", nil))
	wantNames(t, l.FS, "/a", false, "sub")
	wantNames(t, l.FS, "/a/sub", true, "later")
}

// While a bucket fails, what depends on it is refused with the reason, and goes on by itself afterwards.
func TestBucketThatCannotFollow(t *testing.T) {
	b := newSlowBucket(allSteps)
	l := alone(t, nil, map[string]ufs.UFS{"mem://root": b})
	put(t, b, "a/x", "x")
	wantNames(t, l.FS, "/a", false, "x")
	b.fail(outage("mem://root"))
	must(t, l.Rename(t.Context(), "/a", "/b"))
	want(t, l.Remove(t.Context(), "/b/x", client.RemoveOptions{}), syscall.EIO, "503 Service Unavailable")
	wantNames(t, l.FS, "/b", true, "x")
	b.fail(nil)
	wait.Until(t, "the bucket follows", func() bool { return has(t, b, "b/x") && !has(t, b, "a") })
	wait.Until(t, "the file can be removed", func() bool { return l.Remove(t.Context(), "/b/x", client.RemoveOptions{}) == nil })
}

// Whenever a leader goes, the next one finishes what the bucket has to do, and nobody sees a name twice or not at all.
func TestLeadersFinishMoves(t *testing.T) {
	b := newSlowBucket(0)
	q := newQuorum(t)
	q.root = b
	for i := range 3 {
		q.start(i, nil, 0, 1, 2)
	}
	f := q.client(0, 1, 2)
	q.awaitVoters(f, 0, 1, 2)
	files := []string{"0", "1", "2"}
	for _, name := range files {
		put(t, b, "a/"+name, name)
	}
	wantNames(t, f, "/a", false, files...)
	q.elect(f, 0)
	must(t, f.Rename(t.Context(), "/a", "/b"))
	var steps []string
	for {
		at := ""
		wait.Until(t, "the bucket gets further", func() bool {
			select {
			case at = <-b.reached:
				return true
			default:
				return !has(t, b, "a")
			}
		})
		wantNames(t, f, "/", true, "b")
		wantNames(t, f, "/b", true, files...)
		if at == "" {
			break
		}
		steps = append(steps, at)
		_, done, _ := strings.Cut(at, " ")
		further, err := strconv.Atoi(done)
		must(t, err)
		b.allow(further + 1) // so the next leader gets one step further with the same
		q.elect(f, len(steps)%3)
	}
	for _, name := range files {
		if !has(t, b, "b/"+name) {
			t.Errorf("the bucket has no b/%s", name)
		}
	}
	if !slices.Contains(steps, "copy 4") || !slices.Contains(steps, "remove 1") {
		t.Errorf("leaders went at %v", steps)
	}
}
