package cosn

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/test/costest"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// What a file system cannot show is left out, and hides nothing beside it.
func TestKeys(t *testing.T) {
	s := costest.Start(t)
	for _, key := range []string{
		"t/a", "t/a/x", // the directory is shown
		"t/a-1", "t/a.txt", "t/b//x", "t/b/y", "t//x", "t/./x", "t/../x", "t/c/../x", "t/d/", "t/line\nbreak", "t/\xff\xfe", "t/bell\x07/x", "t/" + strings.Repeat("l", 300), "t/z",
	} {
		s.Put(key, []byte(key))
	}
	for i := range 2500 { // "a" and "a/" are pages apart
		s.Put(fmt.Sprintf("t/a-%04d", i), nil)
	}
	u := mount(t, s, "")
	all, err := ufstest.Collect(t.Context(), u, "t")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for name, info := range all {
		if info.Dir {
			name += "/"
		}
		if strings.HasPrefix(name, "a-") && name != "a-1" {
			continue
		}
		names = append(names, name)
		if now, err := u.Stat(t.Context(), "t/"+info.Name); err != nil || now != info {
			t.Errorf("%s: listed as %+v, Stat says %+v, %v", name, info, now, err)
		}
	}
	slices.Sort(names)
	if want := []string{"a-1", "a.txt", "a/", "b/", "c/", "d/", "z"}; !slices.Equal(names, want) || len(all) != len(want)+2500 {
		t.Errorf("listed %d: %q, want %q", len(all), names, want)
	}
	if b, err := ufstest.Collect(t.Context(), u, "t/b"); err != nil || len(b) != 1 || b["y"].Size == 0 {
		t.Errorf("%v, %v", b, err)
	}
	seen := map[string]bool{}
	omitted := map[string]int{} // by directory
	for info, err := range u.ListAll(t.Context(), "t") {
		if info.Omitted != nil {
			omitted[info.Name]++
			continue
		}
		if err != nil || seen[info.Name] {
			t.Fatalf("%+v, %v", info, err)
		}
		seen[info.Name] = true
	}
	for _, name := range []string{"a", "a/x", "a-1", "a.txt", "b", "b/y", "c", "d", "z"} {
		if !seen[name] {
			t.Errorf("%s is not in the tree", name)
		}
	}
	if len(seen) != 9+2500 {
		t.Errorf("the tree has %d names", len(seen))
	}
	if want := "map[:8 b/:1 c/:1]"; fmt.Sprint(omitted) != want {
		t.Errorf("the keys that are left out are in %v, want %s", omitted, want)
	}
}

// A directory costs one request for each thousand names, and none for each name.
func TestRequests(t *testing.T) {
	s := costest.Start(t)
	for i := range 10_000 {
		s.Put(fmt.Sprintf("d/%05d", i), nil)
	}
	u := mount(t, s, "")
	all, err := ufstest.Collect(t.Context(), u, "d")
	if err != nil || len(all) != 10_000 || s.Asked("LIST") > 11 || s.Asked("HEAD") != 0 || s.Asked("GET") != 0 {
		t.Errorf("%d names, %v, by %d LIST, %d HEAD, %d GET", len(all), err, s.Asked("LIST"), s.Asked("HEAD"), s.Asked("GET"))
	}
}

func write(t *testing.T, u ufs.UFS, name string, data []byte) {
	t.Helper()
	w, err := ufs.Create(t.Context(), u, name, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(data); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// An object above what the store copies at once is moved in parts; a directory of more than a page, whole.
func TestRenameLarge(t *testing.T) {
	s := costest.Start(t)
	opt, err := configure("cosn://"+s.Bucket, owners(s), nil)
	if err != nil {
		t.Fatal(err)
	}
	opt.MostCopy = 2 << 20
	u, err := object.New(opt)
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	data := ufstest.Bytes(5<<20 + 7)
	write(t, u, "large", data)
	before, err := u.Stat(t.Context(), "large")
	if err != nil {
		t.Fatal(err)
	}
	after, err := u.MoveFile(t.Context(), ufs.Object{Name: "large", Version: before.Version}, ufs.Object{Name: "moved"})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := ufstest.Read(t.Context(), u, "moved", after.Version, 0, after.Size); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if again, err := u.MoveFile(t.Context(), ufs.Object{Name: "large", Version: before.Version}, ufs.Object{Name: "moved"}); err != nil || again != after {
		t.Errorf("%+v, %v", again, err)
	}
	for i := range 1500 {
		s.Put(fmt.Sprintf("d/%04d/f", i), []byte{1})
	}
	if err := ufstest.Rename(t.Context(), u, "d", "e"); err != nil {
		t.Fatal(err)
	}
	if all, err := ufstest.Collect(t.Context(), u, "e"); err != nil || len(all) != 1500 {
		t.Errorf("%d, %v", len(all), err)
	}
	_, err = u.Stat(t.Context(), "d")
	ufstest.WantErrno(t, err, syscall.ENOENT)
}

// Uploads that nobody completes are swept when they are old by the mount's own measure; Abort leaves none.
func TestSweep(t *testing.T) {
	s := costest.Start(t)
	u := mount(t, s, "")
	for range 2 {
		w := begin(t, u)
		if s.Uploads() != 1 {
			t.Fatalf("%d uploads", s.Uploads())
		}
		if err := w.Abort(); err != nil || s.Uploads() != 0 {
			t.Errorf("%v, %d uploads are left", err, s.Uploads())
		}
	}
	w := begin(t, u) // and its writer dies
	for _, test := range []struct {
		clean string // the mount's option
		age   time.Duration
		want  int
	}{{"", -time.Hour, 0}, {"0", -time.Hour, 0}, {"1h", -time.Hour, 0}, {"1ms", time.Hour, 0}, {"1ms", -time.Hour, 1}} {
		options := owners(s)
		options[cleanAge] = test.clean
		u, err := New("cosn://"+s.Bucket, options, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer u.Close()
		if n, err := u.Sweep(t.Context(), test.age); n != test.want || err != nil || s.Uploads() != 1-test.want {
			t.Errorf("%+v: %d, %v, %d uploads are left", test, n, err, s.Uploads())
		}
	}
	w.Abort()
}

// begin writes enough that an upload is on its way.
func begin(t *testing.T, u ufs.UFS) *ufs.Writer {
	t.Helper()
	w, err := ufs.Create(t.Context(), u, "f", 0o644)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(ufstest.Bytes(3 << 20)); err != nil {
		t.Fatal(err)
	}
	return w
}
