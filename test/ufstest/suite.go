// Package ufstest is the suite that every kind of under file system passes, and
// under file systems that misbehave as planned (Faulty, Slow), for the tests of whoever uses one.
// The part of the suite that goosefs check also runs is in package contract.
//
// A kind's test is one call:
//
//	func TestSuite(t *testing.T) {
//		ufstest.Run(t, func(t *testing.T) ufstest.Fixture { … })
//	}
package ufstest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/contract"
)

// Fixture is one empty source, seen from both sides: through the UFS, and by its owner.
type Fixture struct {
	UFS ufs.UFS

	// The owner's hands. Put makes a file and the folders above it; putting a name
	// again must be a change that the source can show.
	Put    func(t testing.TB, name string, data []byte)
	Mkdir  func(t testing.TB, name string)
	Remove func(t testing.TB, name string)

	// Hidden says which names this source does not show or cannot serve; nil: none.
	Hidden func(name string) bool

	// Cannot says why a test's scene cannot be set up at this source, by the test's name.
	Cannot map[string]string

	Modeless bool // the source keeps no permissions
	Kept     bool // the source keeps what was replaced or removed: it can be read by its version
	Blocks   bool // uploads are blocks that are staged for a name: they cannot be canceled, and any write of the name ends them
}

// scene returns the fixture as the tests of package contract take it.
func (f Fixture) scene(t testing.TB) contract.Scene {
	changer, _ := f.UFS.(ufs.Changer)
	return contract.Scene{T: t, UFS: f.UFS, Changer: changer, Kept: f.Kept, Owner: contract.Owner{
		Put:    func(name string, data []byte) { f.Put(t, name, data) },
		Mkdir:  func(name string) { f.Mkdir(t, name) },
		Remove: func(name string) { f.Remove(t, name) },
	}}
}

// wantMode is whether a mode is the one that was given.
func (f Fixture) wantMode(got, given fs.FileMode) bool {
	return got == given || f.Modeless && got == 0
}

// Folder gives the owner's hands for sources that are served from a local folder.
// Each Put gets a time of change of its own, in whole seconds and well in the past.
func Folder(dir string) Fixture {
	var mu sync.Mutex
	clock := time.Now().Add(-48 * time.Hour).Truncate(time.Second)
	at := func(name string) string { return filepath.Join(dir, filepath.FromSlash(name)) }
	return Fixture{
		Put: func(t testing.TB, name string, data []byte) {
			t.Helper()
			mu.Lock()
			defer mu.Unlock()
			clock = clock.Add(time.Second)
			must(t, os.MkdirAll(filepath.Dir(at(name)), 0o755))
			// A new file under the old name, never a rewritten one: that is how datasets are published.
			must(t, os.WriteFile(at(name)+".new", data, 0o644))
			must(t, os.Chtimes(at(name)+".new", clock, clock))
			must(t, os.Rename(at(name)+".new", at(name)))
		},
		Mkdir:  func(t testing.TB, name string) { t.Helper(); must(t, os.MkdirAll(at(name), 0o755)) },
		Remove: func(t testing.TB, name string) { t.Helper(); must(t, os.RemoveAll(at(name))) },
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// OddNames are names that are legal and easily broken on the way through links,
// percent signs and entities.
func OddNames() []string {
	return []string{
		"plain.txt", "a b.txt", " lead", "trail ", "100%.txt", "percent%41.txt", "%2e%2e", "h#sh", "q?mark",
		"p+lus", "ü.txt", "中文.txt", `quote"s`, "apos'", "amp&x", "amp&amp;y", "lt<gt>", "co:lon", "http:", ".dot",
		"semi;x=1", "[br]", "{brace}", "tilde~", "pipe|x", "caret^", "`tick", "eq=uals", "$dollar", "@at", "!bang",
		"*star", ",comma", "(paren)", `back\slash`, "...", "..a", "-", "index.php?C=N", strings.Repeat("long", 60),
	}
}

// readTest is a test that needs no writes but the owner's.
type readTest struct {
	name string
	run  func(t testing.TB, f Fixture)
}

func readTests() []readTest {
	tests := []readTest{{"List", testList}, {"OddNames", testOddNames}, {"BadNames", testBadNames}, {"Cancel", testCancel}, {"Concurrent", testConcurrent}}
	for _, test := range contract.ReadTests() {
		tests = append(tests, readTest{test.Name, func(t testing.TB, f Fixture) { test.Run(f.scene(t)) }})
	}
	return tests
}

// Run runs the suite; open makes a fresh, empty source each time.
func Run(t *testing.T, open func(t *testing.T) Fixture) {
	run := func(name string, test func(t *testing.T, f Fixture)) {
		t.Run(name, func(t *testing.T) {
			f := open(t)
			if why := f.Cannot[name]; why != "" {
				t.Skip("does not apply: " + why)
			}
			test(t, f)
		})
	}
	for _, test := range readTests() {
		run(test.name, func(t *testing.T, f Fixture) { test.run(t, f) })
	}
	if w, err := ufs.Create(t.Context(), open(t).UFS, "probe", 0o644); ufs.Errno(err) == syscall.EROFS {
		t.Run("ReadOnly", func(t *testing.T) { testReadOnly(t, open(t)) })
		return
	} else if err == nil {
		w.Abort()
	}
	for _, test := range writeTests() {
		run(test.name, test.run)
	}
}

func stat(t testing.TB, u ufs.UFS, name string) ufs.Info {
	t.Helper()
	info, err := u.Stat(t.Context(), name)
	must(t, err)
	return info
}

func testList(t testing.TB, f Fixture) {
	all, err := Collect(t.Context(), f.UFS, "")
	must(t, err)
	if len(all) != 0 {
		t.Fatalf("an empty source lists %v", all)
	}
	for i := range 40 {
		f.Put(t, fmt.Sprintf("many/f%02d", i), Bytes(i))
	}
	f.Put(t, "many/sub/deep", Bytes(7))
	f.Mkdir(t, "many/empty")
	all, err = Collect(t.Context(), f.UFS, "many")
	must(t, err)
	if len(all) != 42 || !all["sub"].Dir || !all["empty"].Dir {
		t.Errorf("listed %d entries: %v", len(all), all)
	}
	for i := range 40 {
		name := fmt.Sprintf("f%02d", i)
		if got, want := all[name], stat(t, f.UFS, "many/"+name); got.Size != int64(i) || got.Version != want.Version || got.Dir {
			t.Errorf("%s: listed as %+v, Stat says %+v", name, got, want)
		}
	}
	all, err = Collect(t.Context(), f.UFS, "many/empty")
	if err != nil || len(all) != 0 {
		t.Errorf("an empty folder: %v, %v", all, err)
	}
	seen := 0
	for _, err := range f.UFS.List(t.Context(), "many") {
		must(t, err)
		if seen++; seen == 3 {
			break
		}
	}
	_, err = Collect(t.Context(), f.UFS, "none")
	WantErrno(t, err, syscall.ENOENT)
	_, err = Collect(t.Context(), f.UFS, "many/f01")
	WantErrno(t, err, syscall.ENOTDIR, syscall.ENOENT, syscall.EIO, syscall.EACCES)
}

func testOddNames(t testing.TB, f Fixture) {
	want := map[string][]byte{}
	for i, name := range OddNames() {
		if f.Hidden != nil && f.Hidden(name) {
			continue
		}
		want[name] = Bytes(100 + i)
		f.Put(t, "odd &% dir/"+name, want[name])
		f.Put(t, "dirs/"+name+"/x", []byte("x"))
	}
	all, err := Collect(t.Context(), f.UFS, "odd &% dir")
	must(t, err)
	for name, data := range want {
		info, ok := all[name]
		if !ok {
			t.Errorf("%q is not listed", name)
			continue
		}
		got, err := Read(t.Context(), f.UFS, "odd &% dir/"+name, info.Version, 0, info.Size)
		if err != nil || !bytes.Equal(got, data) {
			t.Errorf("%q: read %d bytes of %d, %v", name, len(got), len(data), err)
		}
		if info := stat(t, f.UFS, "dirs/"+name); !info.Dir {
			t.Errorf("folder %q: %+v", name, info)
		}
	}
	if len(all) != len(want) {
		t.Errorf("%d entries are listed, want %d: %v", len(all), len(want), all)
	}
	dirs, err := Collect(t.Context(), f.UFS, "dirs")
	must(t, err)
	for name := range want {
		if !dirs[name].Dir {
			t.Errorf("folder %q is listed as %+v", name, dirs[name])
		}
	}
}

func testBadNames(t testing.TB, f Fixture) {
	for _, name := range []string{"..", "a/../b", "../x", "a/./b", "a//b", "nul\x00", "line\n", "\xff\xfe"} {
		_, err := f.UFS.Stat(t.Context(), name)
		WantErrno(t, err, syscall.EINVAL)
		_, err = f.UFS.Open(t.Context(), name, "v", 0, 1)
		WantErrno(t, err, syscall.EINVAL)
		_, err = Collect(t.Context(), f.UFS, name)
		WantErrno(t, err, syscall.EINVAL)
	}
	_, err := f.UFS.Stat(t.Context(), strings.Repeat("x", 300))
	WantErrno(t, err, syscall.ENAMETOOLONG)
}

func testCancel(t testing.TB, f Fixture) {
	f.Put(t, "f", Bytes(1<<20))
	info := stat(t, f.UFS, "f")
	ctx, cancel := context.WithCancel(t.Context())
	r, err := f.UFS.Open(ctx, "f", info.Version, 0, info.Size)
	must(t, err)
	defer r.Close()
	cancel()
	_, err = f.UFS.Stat(ctx, "f")
	WantErrno(t, err, syscall.ECANCELED)
	if !errors.Is(err, context.Canceled) || ufs.Retryable(err) {
		t.Errorf("a canceled call: %v, retryable %v", err, ufs.Retryable(err))
	}
	_, err = Collect(ctx, f.UFS, "")
	WantErrno(t, err, syscall.ECANCELED)
	_, err = f.UFS.Open(ctx, "f", info.Version, 0, 1)
	WantErrno(t, err, syscall.ECANCELED)
	if _, err := io.Copy(io.Discard, r); err != nil { // bytes already here may still come
		WantErrno(t, err, syscall.ECANCELED)
	}
}

func testConcurrent(t testing.TB, f Fixture) {
	const size = 200_000
	data := Bytes(size)
	f.Put(t, "f", data)
	v := stat(t, f.UFS, "f").Version
	var wait sync.WaitGroup
	for worker := range 8 {
		wait.Go(func() {
			random := rand.New(rand.NewPCG(uint64(worker), 1))
			for range 10 {
				off := random.Int64N(size)
				n := 1 + random.Int64N(size-off)
				got, err := Read(t.Context(), f.UFS, "f", v, off, n)
				if err != nil || !bytes.Equal(got, data[off:off+n]) {
					t.Errorf("%d bytes from %d: got %d bytes, %v", n, off, len(got), err)
				}
			}
		})
	}
	wait.Wait()
}

// Rename moves a file or a directory to a name that is free, by all the calls that this takes.
func Rename(ctx context.Context, u ufs.UFS, from, to string) error {
	c := u.(ufs.Changer)
	info, err := u.Stat(ctx, from)
	if err != nil {
		return err
	}
	if info.Dir {
		if err = c.MoveDir(ctx, from, to, nil); err == nil {
			_, err = c.RemoveMoved(ctx, from, to, nil)
		}
		return err
	}
	old := ufs.Object{Name: from, Version: info.Version}
	if _, err = c.MoveFile(ctx, old, ufs.Object{Name: to}); err == nil && c.Copies() {
		if err = c.RemoveFiles(ctx, []ufs.Object{old})[0]; ufs.Errno(err) == syscall.ESTALE {
			return nil // another program's new object stays
		}
	}
	return err
}

// WantErrno is [contract.WantErrno]. It and the next four spare tests a second import.
func WantErrno(t testing.TB, err error, want ...syscall.Errno) {
	t.Helper()
	contract.WantErrno(t, err, want...)
}

// Collect is [contract.Collect].
func Collect(ctx context.Context, u ufs.UFS, name string) (map[string]ufs.Info, error) {
	return contract.Collect(ctx, u, name)
}

// Read is [contract.Read].
func Read(ctx context.Context, u ufs.UFS, name string, v ufs.Version, off, n int64) ([]byte, error) {
	return contract.Read(ctx, u, name, v, off, n)
}

// Bytes is [contract.Bytes].
func Bytes(n int) []byte { return contract.Bytes(n) }

// Draft is [contract.Draft].
func Draft(name string, over ufs.Version) ufs.Draft { return contract.Draft(name, over) }
