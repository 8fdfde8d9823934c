package objecttest

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// Changes runs the tests of a bucket as a [ufs.Changer]. open gives the options of a mount of an empty folder through the proxy, and the
// owner's hands.
func Changes(t *testing.T, p *Proxy, open func(t *testing.T) (object.Options, ufstest.Fixture)) {
	mount := func(t *testing.T) (*object.UFS, ufstest.Fixture) {
		opt, f := open(t)
		opt.Retry = ufs.Retry{Attempts: 4, Base: time.Millisecond}
		u, err := object.New(opt)
		check(t, err)
		t.Cleanup(func() { p.Plan(0, nil); u.Close() })
		f.UFS = u
		return u, f
	}
	t.Run("LostAnswers", func(t *testing.T) {
		ufstest.RunChanger(t, func(t *testing.T) ufstest.Fixture {
			_, f := mount(t)
			p.Plan(-1, everyOtherChange())
			return f
		})
	})
	t.Run("RequestsOfPuts", func(t *testing.T) {
		opt, _ := open(t)
		u, _ := mount(t)
		requestsOfPuts(t, u, p, opt.Forbids && opt.ForbidLapses)
	})
	t.Run("BytesOfSplices", func(t *testing.T) {
		u, f := mount(t)
		bytesOfSplices(t, u, f, p)
	})
	t.Run("RequestsOfRemovals", func(t *testing.T) {
		u, f := mount(t)
		requestsOfRemovals(t, u, f, p)
	})
	t.Run("RefusedRemovals", func(t *testing.T) {
		u, _ := mount(t)
		refusedRemovals(t, u, p)
	})
}

func check(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// everyOtherChange spoils every second answer to each request that the store has carried out, in one of two ways.
func everyOtherChange() Fault {
	seen, spoiled := map[string]int{}, 0
	return func(r *http.Response) bool {
		method, query := r.Request.Method, r.Request.URL.Query()
		if method == http.MethodGet || method == http.MethodHead || query.Has("uploads") || r.StatusCode >= 300 {
			return false
		}
		key := method + r.Request.URL.String()
		if seen[key]++; seen[key]%2 == 0 {
			return false
		}
		if spoiled++; spoiled%2 == 0 && !query.Has("partNumber") {
			Lose(r)
		} else {
			Status(500, "InternalError")(r)
		}
		return true
	}
}

// atMost wants f to make no more than a number of requests.
func atMost(t *testing.T, p *Proxy, most int, what string, f func()) {
	t.Helper()
	p.Plan(-1, func(*http.Response) bool { return true })
	if f(); p.Hits() > most {
		t.Errorf("%s: %d requests, want at most %d", what, p.Hits(), most)
	}
}

func requestsOfPuts(t *testing.T, u *object.UFS, p *Proxy, comparesFirst bool) {
	var info ufs.Info
	put := func(name string, over ufs.Version) func() {
		return func() {
			var err error
			info, err = u.PutFile(t.Context(), ufstest.Draft(name, over), []byte(name+string(over)))
			check(t, err)
		}
	}
	atMost(t, p, 3, "the first new file", put("d/a", ""))
	ofNewFile := 1
	if comparesFirst {
		ofNewFile = 2
	}
	atMost(t, p, ofNewFile, "a new file", put("d/b", ""))
	atMost(t, p, 3, "the first rewritten file", put("d/b", info.Version))
	atMost(t, p, 2, "a rewritten file", put("d/b", info.Version))
	atMost(t, p, 1, "a directory", func() { check(t, u.PutDir(t.Context(), "d/e/f", 0o755)) })
}

func requestsOfRemovals(t *testing.T, u *object.UFS, f ufstest.Fixture, p *Proxy) {
	const dirs, each = 5, 12
	var names []string
	files := make([]ufs.Object, dirs*each)
	var wait sync.WaitGroup
	for i := range files {
		wait.Go(func() {
			name := fmt.Sprintf("top/d%d/f%d", i/each, i)
			info, err := u.PutFile(t.Context(), ufstest.Draft(name, ""), []byte(name))
			if files[i] = (ufs.Object{Name: name, Version: info.Version}); err != nil {
				t.Error(err)
			}
		})
		if i%each == 0 {
			names = append(names, fmt.Sprint("top/d", i/each))
		}
	}
	wait.Wait()
	ofFiles, ofDirs := 2*dirs+1, dirs+4
	if u.ListsLate() { // a HEAD for each file and each marker, and a listing and HEADs for each directory in another one
		ofFiles, ofDirs = ofFiles+len(files), ofDirs+4*dirs+1
	}
	atMost(t, p, ofFiles, "files", func() { check(t, u.RemoveFiles(t.Context(), files)...) })
	atMost(t, p, ofDirs, "directories", func() { check(t, u.RemoveDirs(t.Context(), append(names, "top"))...) })
	if left, err := ufstest.Collect(t.Context(), f.UFS, ""); len(left) > 0 || err != nil {
		t.Errorf("left: %v, %v", left, err)
	}
}

func refusedRemovals(t *testing.T, u *object.UFS, p *Proxy) {
	oneKey := func(code string) func(*http.Response) {
		return func(r *http.Response) {
			replace(r, []byte("<DeleteResult><Error><Key>f</Key><Code>"+code+"</Code></Error></DeleteResult>"))
		}
	}
	for i, test := range []struct {
		spoil func(*http.Response)
		want  syscall.Errno
	}{
		{Status(403, "AccessDenied"), syscall.EACCES}, {Page(403), syscall.EACCES}, {oneKey("AccessDenied"), syscall.EACCES},
		{oneKey("PreconditionFailed"), syscall.ESTALE}, {oneKey("NoSuchKey"), 0}, {oneKey("InvalidArgument"), syscall.EIO},
		{Status(200, "InternalError"), syscall.EIO},
	} {
		p.Plan(0, nil)
		info, err := u.PutFile(t.Context(), ufstest.Draft("f", ""), []byte(strings.Repeat("x", i)))
		check(t, err)
		p.Plan(-1, On(http.MethodPost, Object, test.spoil))
		if err := u.RemoveFiles(t.Context(), []ufs.Object{{Name: "f", Version: info.Version}})[0]; ufs.Errno(err) != test.want {
			t.Errorf("answer %d: %v, want %v", i, err, test.want)
		}
	}
}

// bytesOfSplices counts the bodies that pass the proxy while a file of 20 MiB is changed in part. The mount has written the file itself.
func bytesOfSplices(t *testing.T, u *object.UFS, f ufstest.Fixture, p *Proxy) {
	const little = 8 << 10 // the new bytes, and the XML of requests and answers
	w := ufstest.BeginSplicing(t, u, "f", "").Write(ufstest.Bytes(20 << 20))
	old := w.Land()
	change := func(what string, most int64, fill func(from ufs.Object, data []byte)) {
		var sent, received int64
		p.Plan(-1, func(r *http.Response) bool {
			if sent += r.Request.ContentLength; r.Request.Method != http.MethodHead {
				received += max(r.ContentLength, 0)
			}
			return true
		})
		data := w.Want
		w = ufstest.BeginSplicing(t, u, "f", old.Version)
		fill(old, data)
		old = w.Land()
		t.Logf("%s: %d requests", what, p.Hits())
		p.Plan(0, nil)
		t.Logf("%s: %d bytes sent, %d received", what, sent, received)
		if sent > most || received > most {
			t.Errorf("%s: want at most %d bytes each way", what, most)
		}
		w.Check(f.UFS)
	}
	change("100 bytes appended", little, func(from ufs.Object, data []byte) {
		w.Splice(from, data, 0, len(data)).Write(ufstest.Bytes(100))
	})
	change("100 bytes changed, the rest in pieces", 5<<20+little, func(from ufs.Object, data []byte) {
		for off := 0; off < 8<<20; off += 1 << 19 {
			w.Splice(from, data, off, 1<<19)
		}
		w.Write(ufstest.Bytes(100)).Splice(from, data, 8<<20+100, len(data)-8<<20-100)
	})
}
