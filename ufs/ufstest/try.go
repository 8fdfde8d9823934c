package ufstest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"

	"goosefs/ufs"
)

// Try runs one test of [Run] or [RunChanger] outside of go test, on an empty source, and returns its first complaint. The source's own calls
// stand in for its owner. A test that does not apply gives [errors.ErrUnsupported].
func Try(ctx context.Context, name string, u ufs.UFS) error {
	t, f := &trial{ctx: ctx}, ownHands(u)
	var test sync.WaitGroup
	test.Add(1)
	go func() { // which a fatal complaint ends
		defer test.Done()
		defer t.cleanUp()
		changer, able := u.(ufs.Changer)
		if i := slices.IndexFunc(readTests(), func(test readTest) bool { return test.name == name }); i >= 0 {
			readTests()[i].run(t, f)
		} else if i := slices.IndexFunc(changerTests(), func(test changerTest) bool { return test.name == name }); i >= 0 && able {
			changerTests()[i].run(scene{t: t, ctx: ctx, f: f, c: changer})
		} else {
			t.Skip()
		}
	}()
	test.Wait()
	return t.complaint
}

// ownHands changes a source through itself.
func ownHands(u ufs.UFS) Fixture {
	f := Fixture{UFS: u, Modeless: true, Kept: true, mayNotAbort: true}
	f.Mkdir = func(t testing.TB, name string) { must(t, ufs.MkdirAll(t.Context(), u, name)) }
	f.Put = func(t testing.TB, name string, data []byte) {
		if dir := ufs.Parent(name); dir != "" {
			f.Mkdir(t, dir)
		}
		w, err := u.Create(t.Context(), name, 0o644)
		must(t, err)
		if _, err := w.Write(data); err != nil {
			must(t, errors.Join(err, w.Abort()))
		}
		must(t, errorOf(w.Commit(t.Context())))
	}
	f.Remove = func(t testing.TB, name string) {
		if err := u.Remove(t.Context(), name); ufs.Errno(err) != syscall.ENOTEMPTY {
			must(t, err)
			return
		}
		entries, err := Collect(t.Context(), u, name)
		must(t, err)
		for entry := range entries {
			f.Remove(t, name+"/"+entry)
		}
		must(t, u.Remove(t.Context(), name))
	}
	return f
}

// trial has those methods of a test that the suites call.
type trial struct {
	testing.TB // nil
	ctx        context.Context

	mu        sync.Mutex
	complaint error
	cleanups  []func()
}

func (t *trial) complain(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.complaint = cmp.Or(t.complaint, err)
}

func (t *trial) cleanUp() {
	for _, f := range t.cleanups {
		defer f()
	}
}

func (t *trial) Helper()                           {}
func (t *trial) Context() context.Context          { return t.ctx }
func (t *trial) Cleanup(f func())                  { t.cleanups = append(t.cleanups, f) }
func (t *trial) Errorf(format string, args ...any) { t.complain(fmt.Errorf(format, args...)) }
func (t *trial) Fatalf(format string, args ...any) { t.Errorf(format, args...); runtime.Goexit() }
func (t *trial) Skip(...any)                       { t.complain(errors.ErrUnsupported); runtime.Goexit() }

func (t *trial) Fatal(args ...any) {
	if err, is := args[0].(error); is && len(args) == 1 {
		t.Fatalf("%w", err)
	}
	t.Fatalf("%s", fmt.Sprint(args...))
}
