// Package contract tests whether a source keeps the promises of [ufs.UFS] and [ufs.Changer]. It has those tests that goosefs check runs
// against a user's store. The suites in test/ufstest run them, and more, against every kind of source.
package contract

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
)

// T is the part of testing.TB that the tests call. The program does not link that package.
type T interface {
	Helper()
	Context() context.Context
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Test is one test, which needs an empty source.
type Test struct {
	Name string
	Run  func(Scene)
}

// Try runs one test outside of go test, on an empty source, and returns its first complaint. The source's own calls stand in for its
// owner. A test that does not apply gives [errors.ErrUnsupported].
func Try(ctx context.Context, name string, u ufs.UFS) error {
	tests := slices.Concat(ReadTests(), ChangeTests())
	i := slices.IndexFunc(tests, func(test Test) bool { return test.Name == name })
	changer, able := u.(ufs.Changer)
	if i < 0 || !able {
		return errors.ErrUnsupported
	}
	t := &trial{ctx: ctx}
	s := Scene{T: t, UFS: u, Changer: changer, Kept: true, mayNotAbort: true}
	mkdir := func(name string) {
		_, err := u.Stat(ctx, name)
		if ufs.Errno(err) == syscall.ENOENT {
			err = changer.PutDir(ctx, name, 0o755)
		}
		s.must(err)
	}
	put := func(name string, data []byte) {
		if dir := ufs.Parent(name); dir != "" {
			mkdir(dir)
		}
		_, err := Write(ctx, u, name, data)
		s.must(err)
	}
	s.Owner = Owner{Put: put, Mkdir: mkdir, Remove: func(name string) { s.must(RemoveAll(ctx, u, name)) }}
	var test sync.WaitGroup
	test.Add(1)
	go func() { // which a fatal complaint ends
		defer test.Done()
		tests[i].Run(s)
	}()
	test.Wait()
	return t.complaint
}

// trial is the [T] of Try. It is for one goroutine.
type trial struct {
	ctx       context.Context
	complaint error
}

func (t *trial) Helper()                  {}
func (t *trial) Context() context.Context { return t.ctx }

func (t *trial) Errorf(format string, args ...any) {
	t.complaint = cmp.Or(t.complaint, fmt.Errorf(format, args...))
}

// Fatalf keeps an error that is the whole complaint, so that its errno and its advice can be judged.
func (t *trial) Fatalf(format string, args ...any) {
	if len(args) == 1 && format == "%v" {
		if err, is := args[0].(error); is {
			t.complaint = cmp.Or(t.complaint, err)
		}
	}
	t.Errorf(format, args...)
	runtime.Goexit()
}

// WantErrno fails the test unless err is a PathError with one of the errnos and a full path.
func WantErrno(t T, err error, want ...syscall.Errno) {
	t.Helper()
	var path *fs.PathError
	switch {
	case err == nil:
		t.Fatalf("no error, want %v", want)
	case !errors.As(err, &path):
		t.Fatalf("%T is not a PathError: %v", err, err)
	case !slices.Contains(want, ufs.Errno(err)):
		t.Fatalf("errno %d (%v), want %v: %v", ufs.Errno(err), ufs.Errno(err), want, err)
	case !strings.Contains(path.Path, "/"):
		t.Fatalf("the error does not name the full path: %v", err)
	}
}

// Collect lists a directory by name.
func Collect(ctx context.Context, u ufs.UFS, name string) (map[string]ufs.Info, error) {
	all := map[string]ufs.Info{}
	for info, err := range u.List(ctx, name) {
		if err != nil {
			return all, err
		}
		if info.Omitted != nil {
			continue
		}
		if _, twice := all[info.Name]; twice {
			return all, fmt.Errorf("%q was listed twice", info.Name)
		}
		all[info.Name] = info
	}
	return all, nil
}

// Read reads a range of one version.
func Read(ctx context.Context, u ufs.UFS, name string, v ufs.Version, off, n int64) ([]byte, error) {
	r, err := u.Open(ctx, name, v, off, n)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// Bytes are n bytes in which no two ranges of 8 look alike.
func Bytes(n int) []byte {
	random := rand.New(rand.NewPCG(uint64(n), 99))
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(random.Uint32())
	}
	return b
}

// Draft is that of a new write.
func Draft(name string, over ufs.Version) ufs.Draft {
	return ufs.Draft{Name: name, Over: over, Token: cryptorand.Text(), Size: -1, Mode: 0o640, ModTime: time.Unix(1_500_000_000, 0)}
}

// Write makes a file, in place of whatever file has the name.
func Write(ctx context.Context, u ufs.UFS, name string, data []byte) (ufs.Info, error) {
	w, err := ufs.Create(ctx, u, name, 0o644)
	if err != nil {
		return ufs.Info{}, err
	}
	if _, err := w.Write(data); err != nil {
		return ufs.Info{}, errors.Join(err, w.Abort())
	}
	return w.Commit(ctx)
}

// RemoveAll removes a file, or a directory with all that is in it.
func RemoveAll(ctx context.Context, u ufs.UFS, name string) error {
	c, err := ufs.ChangerOf(u)
	if err != nil {
		return err
	}
	if err := c.Remove(ctx, name); ufs.Errno(err) != syscall.ENOTEMPTY {
		return err
	}
	entries, err := Collect(ctx, u, name)
	if err != nil {
		return err
	}
	for entry := range entries {
		if err := RemoveAll(ctx, u, name+"/"+entry); err != nil {
			return err
		}
	}
	return c.Remove(ctx, name)
}
