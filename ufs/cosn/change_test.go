package cosn

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/test/costest"
	"goosefs/test/need"
	"goosefs/test/objecttest"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

func succeed(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func hands(s *costest.Server) ufstest.Fixture {
	return ufstest.Fixture{
		Modeless: true,
		Put:      func(_ testing.TB, name string, data []byte) { s.Put(name, data) },
		Mkdir:    func(_ testing.TB, name string) { s.Put(name+"/", nil) },
		Remove:   func(_ testing.TB, name string) { s.Remove(name) },
	}
}

func TestChanges(t *testing.T) {
	need.Long(t, "uses much processor time")
	s := costest.Start(t)
	_, port, _ := net.SplitHostPort(s.Suffix)
	p := objecttest.Start(t, net.JoinHostPort("127.0.0.1", port))
	objecttest.Changes(t, p, func(t *testing.T) (object.Options, ufstest.Fixture) {
		s.Clear()
		through := owners(s)
		through[suffix] = "cos.localhost:" + p.Port
		opt, err := configure("cosn://"+s.Bucket, through, nil)
		succeed(t, err)
		return opt, hands(s)
	})
}

// other is the test server as a store with the protocol of S3. By itself it ignores conditions.
type other struct {
	*costest.Server
	u *object.UFS

	mu   sync.Mutex
	hook func(http.ResponseWriter, *http.Request) bool // as Server.Fault
}

func startOther(t *testing.T, change func(*object.Options)) *other {
	s := &other{Server: costest.Start(t)}
	s.Fault = func(w http.ResponseWriter, r *http.Request) bool {
		s.mu.Lock()
		hook := s.hook
		s.mu.Unlock()
		return hook != nil && hook(w, r)
	}
	opt, err := configure("cosn://"+s.Bucket, owners(s.Server), nil)
	succeed(t, err)
	opt.Conditional, opt.Forbids, opt.Retry = true, false, ufs.Retry{Base: time.Millisecond}
	opt.Listings = object.UnknownListings
	if change != nil {
		change(&opt)
	}
	s.u, err = object.New(opt)
	succeed(t, err)
	t.Cleanup(func() { s.u.Close() })
	return s
}

func (s *other) on(hook func(http.ResponseWriter, *http.Request) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hook = hook
}

func (s *other) put(t *testing.T, name, text string) ufs.Object {
	t.Helper()
	s.Put(name, []byte(text))
	info, err := s.u.Stat(t.Context(), name)
	succeed(t, err)
	return ufs.Object{Name: name, Version: info.Version}
}

func (s *other) want(t *testing.T, name, text string) {
	t.Helper()
	if got, _ := s.Get(name); string(got) != text {
		t.Errorf("%s has %.40q, want %.40q", name, got, text)
	}
}

func refuse(w http.ResponseWriter, status int, code string) bool {
	costest.Refuse(w, status, code, "as planned")
	return true
}

// peek reads the body of a request, and leaves it.
func peek(r *http.Request) []byte {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body
}

func changes(r *http.Request) bool { return r.Method != http.MethodGet && r.Method != http.MethodHead }

// honor checks the conditions of a request that names objects of one part.
func (s *other) honor(w http.ResponseWriter, r *http.Request) bool {
	differs := func(key, etag string) bool {
		data, there := s.Get(key)
		return etag != "" && (!there || etag != fmt.Sprintf(`"%x"`, md5.Sum(data)))
	}
	if r.URL.Query().Has("delete") {
		var list struct{ Object []struct{ Key, ETag string } }
		xml.Unmarshal(peek(r), &list)
		if len(list.Object) == 1 && differs(list.Object[0].Key, list.Object[0].ETag) {
			fmt.Fprintf(w, "<DeleteResult><Error><Key>%s</Key><Code>PreconditionFailed</Code></Error></DeleteResult>", list.Object[0].Key)
			return true
		}
	}
	key := r.URL.Path[1:]
	if _, there := s.Get(key); changes(r) && (there && r.Header.Get("If-None-Match") == "*" || differs(key, r.Header.Get("If-Match"))) {
		return refuse(w, 412, "PreconditionFailed")
	}
	return false
}

// Some stores fail If-None-Match over a delete marker. That key is written without the condition, and all others keep it.
func TestConditionThatFailsForOneKey(t *testing.T) {
	for _, names := range [][]string{{"deleted"}, {"first", "deleted"}} {
		s := startOther(t, nil)
		s.on(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == "/deleted" && r.Header.Get("If-None-Match") != "" {
				return refuse(w, 412, "PreconditionFailed")
			}
			if r.URL.Path == "/raced" && changes(r) {
				s.Put("raced", []byte("theirs"))
			}
			return s.honor(w, r)
		})
		for _, name := range names {
			_, err := s.u.PutFile(t.Context(), ufstest.Draft(name, ""), []byte("ours"))
			succeed(t, err)
			s.want(t, name, "ours")
		}
		_, err := s.u.PutFile(t.Context(), ufstest.Draft("raced", ""), []byte("ours"))
		if ufs.Errno(err) != syscall.EEXIST {
			t.Errorf("after %v, a write that another program overtakes: %v", names, err)
		}
		s.want(t, "raced", "theirs")
	}
}

func TestStoresWithoutConditions(t *testing.T) {
	need.Long(t, "uses much processor time")
	for name, status := range map[string]int{"ignores": 0, "501": 501, "400": 400, "never met": 412} {
		t.Run(name, func(t *testing.T) {
			ufstest.RunChanger(t, func(t *testing.T) ufstest.Fixture {
				s := startOther(t, nil)
				s.on(func(w http.ResponseWriter, r *http.Request) bool {
					match := changes(r) && r.Header.Get("If-Match") != ""
					if status == 412 {
						return match && refuse(w, status, "PreconditionFailed")
					}
					conditional := match || r.Header.Get("If-None-Match") != "" || r.URL.Query().Has("delete") && bytes.Contains(peek(r), []byte("ETag"))
					return status != 0 && conditional && refuse(w, status, "NotImplemented")
				})
				f := hands(s.Server)
				f.UFS = s.u
				return f
			})
		})
	}
}

// A copy in parts has another ETag than its source.
func TestLargeCopies(t *testing.T) {
	s := startOther(t, func(opt *object.Options) { opt.MostCopy = 1 << 20 })
	ctx, text := t.Context(), string(ufstest.Bytes(2<<20+1))
	from, to := s.put(t, "f", text), s.put(t, "d/f", "old")
	_, err := s.u.MoveFile(ctx, from, ufs.Object{Name: to.Name})
	ufstest.WantErrno(t, err, syscall.EEXIST)
	for range 2 {
		_, err = s.u.MoveFile(ctx, from, to)
		succeed(t, err)
	}
	succeed(t, s.u.MoveDir(ctx, "d", "e", nil), s.u.MoveDir(ctx, "d", "e", nil))
	if kept, err := s.u.RemoveMoved(ctx, "d", "e", nil); kept != 0 || err != nil || s.Uploads() != 0 {
		t.Errorf("%d objects and %d uploads stay, %v", kept, s.Uploads(), err)
	}
	s.want(t, "e/f", text)
	succeed(t, s.u.RemoveFiles(ctx, []ufs.Object{{Name: "e/f", Version: from.Version}})...)
}

// Another program writes after goosefs has compared, right before the request arrives.
func TestConditionsCloseTheRace(t *testing.T) {
	for name, call := range map[string]func(context.Context, *other, ufs.Object, ufs.Object) error{
		"put": func(ctx context.Context, s *other, _, to ufs.Object) error {
			_, err := s.u.PutFile(ctx, ufstest.Draft(to.Name, to.Version), []byte("ours"))
			return err
		},
		"move": func(ctx context.Context, s *other, from, to ufs.Object) error {
			_, err := s.u.MoveFile(ctx, from, to)
			return err
		},
		"complete": func(ctx context.Context, s *other, _, to ufs.Object) error {
			return upload(ctx, s.u, ufstest.Draft(to.Name, to.Version))
		},
		"remove": func(ctx context.Context, s *other, _, to ufs.Object) error {
			return s.u.RemoveFiles(ctx, []ufs.Object{to})[0]
		},
	} {
		for _, known := range []bool{true, name == "remove"} {
			s := startOther(t, nil)
			from, to := s.put(t, "from", "from"), ufs.Object{Name: "f"}
			if known {
				to = s.put(t, "f", "old")
			}
			s.on(func(w http.ResponseWriter, r *http.Request) bool {
				if query := r.URL.Query(); changes(r) && !query.Has("uploads") && !query.Has("partNumber") {
					s.Put("f", []byte("theirs"))
				}
				return s.honor(w, r)
			})
			ufstest.WantErrno(t, call(t.Context(), s, from, to), syscall.EEXIST, syscall.ESTALE)
			s.want(t, "f", "theirs")
		}
	}
}

func upload(ctx context.Context, u ufs.Changer, d ufs.Draft) error {
	handle, err := u.Begin(ctx, d)
	if err != nil {
		return err
	}
	w, err := u.Fill(ctx, d.Name, handle)
	if err != nil {
		return err
	}
	w.Write([]byte("uploaded")) // Finish reports its error
	receipt, err := w.Finish(ctx)
	if err == nil {
		_, err = u.Complete(ctx, d, handle, receipt)
	}
	return err
}

func TestSourceChangesBeforeItsCopy(t *testing.T) {
	s := startOther(t, nil)
	from := s.put(t, "d/from", "ours")
	change := func(text string) {
		s.on(func(w http.ResponseWriter, r *http.Request) bool {
			if changes(r) {
				s.Put(from.Name, []byte(text))
			}
			return s.honor(w, r)
		})
	}
	change("theirs")
	_, err := s.u.MoveFile(t.Context(), from, ufs.Object{Name: "to"})
	ufstest.WantErrno(t, err, syscall.ESTALE)
	s.want(t, "to", "")
	change("again")
	succeed(t, s.u.MoveDir(t.Context(), "d", "e", nil))
	s.want(t, "e/from", "again")
}

func TestWritingNeedsNoRightToDelete(t *testing.T) {
	s := startOther(t, nil)
	s.on(func(w http.ResponseWriter, r *http.Request) bool {
		return (r.Method == http.MethodDelete || r.URL.Query().Has("delete")) && refuse(w, 403, "AccessDenied")
	})
	info, err := s.u.PutFile(t.Context(), ufstest.Draft("f", s.put(t, "f", "old").Version), []byte("new"))
	succeed(t, err, upload(t.Context(), s.u, ufstest.Draft("f", info.Version)))
	s.want(t, "f", "uploaded")
	if s.Asked("DELETE") != 0 || s.Uploads() != 0 {
		t.Errorf("%d removals, %d uploads", s.Asked("DELETE"), s.Uploads())
	}
}

func TestMoveDirResumesAndCopiesMarkersLast(t *testing.T) {
	s := startOther(t, nil)
	for _, name := range []string{"d/_SUCCESS", "d/a", "d/sub/_SUCCESS", "d/sub/b", "d/z"} {
		s.Put(name, []byte(name))
	}
	s.on(func(w http.ResponseWriter, r *http.Request) bool {
		return changes(r) && r.URL.Path == "/e/z" && refuse(w, 403, "InvalidObjectState")
	})
	ufstest.WantErrno(t, s.u.MoveDir(t.Context(), "d", "e", nil), syscall.EACCES)
	s.want(t, "e/_SUCCESS", "")
	s.on(func(_ http.ResponseWriter, r *http.Request) bool {
		if changes(r) && r.URL.Path == "/e/_SUCCESS" {
			for _, name := range []string{"a", "sub/_SUCCESS", "sub/b", "z"} {
				s.want(t, "e/"+name, "d/"+name)
			}
		}
		return false
	})
	succeed(t, s.u.MoveDir(t.Context(), "d", "e", nil))
	s.want(t, "e/_SUCCESS", "d/_SUCCESS")
}

func TestArchived(t *testing.T) {
	s := startOther(t, nil)
	s.Put("d/a", []byte("a"))
	s.Put("d/cold", []byte("cold"))
	s.on(func(w http.ResponseWriter, r *http.Request) bool {
		if !objecttest.Listing(r) || r.Context().Value(s) != nil {
			return false
		}
		answer := httptest.NewRecorder()
		s.ServeHTTP(answer, r.WithContext(context.WithValue(r.Context(), s, true)))
		text := strings.ReplaceAll(answer.Body.String(), "<StorageClass>STANDARD</StorageClass>", "")
		io.WriteString(w, strings.ReplaceAll(text, "cold</Key>", "cold</Key><StorageClass>ARCHIVE</StorageClass>"))
		return true
	})
	all, err := ufstest.Collect(t.Context(), s.u, "d")
	if err != nil || all["a"].Archived || !all["cold"].Archived {
		t.Errorf("%+v, %v", all, err)
	}
	ufstest.WantErrno(t, s.u.MoveDir(t.Context(), "d", "e", nil), syscall.EACCES)
	s.want(t, "e/a", "")
}

// More than a page of keys, of which some are removed, and the rest is moved.
func TestLargeDirectory(t *testing.T) {
	s := startOther(t, nil)
	for i := range 2100 {
		s.Put(fmt.Sprintf("d/%04d", i), nil)
	}
	all, err := ufstest.Collect(t.Context(), s.u, "d")
	succeed(t, err)
	var files []ufs.Object
	for i := 1100; i < 2100; i++ {
		files = append(files, ufs.Object{Name: fmt.Sprint("d/", i), Version: all[fmt.Sprint(i)].Version})
	}
	succeed(t, s.u.RemoveFiles(t.Context(), files[:1])...)
	succeed(t, s.u.RemoveFiles(t.Context(), files)...)
	if n := s.Asked("LIST") + s.Asked("HEAD") + s.Asked("POST"); n > 12 {
		t.Errorf("%d requests", n)
	}
	var steps []int
	succeed(t, s.u.MoveDir(t.Context(), "d", "e", func(done int) error { steps = append(steps, done); return nil }))
	kept, err := s.u.RemoveMoved(t.Context(), "d", "e", nil)
	succeed(t, err)
	if all, err = ufstest.Collect(t.Context(), s.u, "e"); len(all) != 1100 || kept != 0 || !slices.Equal(slices.Compact(steps), []int{0, 1000, 1100}) {
		t.Errorf("%d moved, %d kept, steps %v, %v", len(all), kept, steps, err)
	}
}

// Each of two removals sees the other's file.
func TestDirectoryOutlivesTwoRemovals(t *testing.T) {
	s := startOther(t, nil)
	var arrived, wait sync.WaitGroup
	arrived.Add(2)
	files := []ufs.Object{s.put(t, "d/a", "a"), s.put(t, "d/b", "b")}
	s.on(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Has("delete") {
			arrived.Done()
			arrived.Wait()
		}
		return false
	})
	for i := range files {
		wait.Go(func() {
			if err := s.u.RemoveFiles(t.Context(), files[i:i+1])[0]; err != nil {
				t.Error(err)
			}
		})
	}
	wait.Wait()
	_, err := s.u.Stat(t.Context(), "d")
	succeed(t, err)
}
