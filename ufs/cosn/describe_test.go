package cosn

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"

	"github.com/minio/minio-go/v7/pkg/encrypt"
)

const (
	sse    = "X-Amz-Server-Side-Encryption"
	kmsKey = sse + "-Aws-Kms-Key-Id"
	class  = "X-Amz-Storage-Class"
)

type headers = map[string]string

func (s *other) described(t *testing.T, name string, as headers) ufs.Object {
	o, header := s.put(t, name, "old"), http.Header{}
	for name, value := range as {
		header.Set(name, value)
	}
	s.Describe(name, header)
	return o
}

func (s *other) wantHeaders(t *testing.T, key string, want headers) {
	t.Helper()
	for _, e := range s.Entries() {
		if e.Key != key {
			continue
		}
		for name, value := range want {
			if got := e.Header.Get(name); got != value {
				t.Errorf("%s of %s is %.40q, want %.40q", name, key, got, value)
			}
		}
		return
	}
	t.Errorf("%s is not there", key)
}

func edit(o ufs.Object) ufs.Draft {
	d := ufstest.Draft(o.Name, o.Version)
	d.Edit = true
	return d
}

// The mount's own encryption and class are for new files.
func TestObjectsKeepTheirDescription(t *testing.T) {
	kept := headers{
		sse: "aws:kms", kmsKey: "key1", sse + "-Bucket-Key-Enabled": "true", class: "STANDARD_IA", "Content-Type": "text/x-own",
		"Cache-Control": "no-store", "Content-Encoding": "gzip", "X-Amz-Meta-Owner": "ann", "X-Amz-Meta-Expires": "never",
	}
	ofTheBytes := headers{"X-Amz-Meta-Mtime": "1.5", "X-Amz-Meta-Md5chksum": "x"}
	for name, change := range map[string]func(context.Context, *other, ufs.Object) error{
		"move": func(ctx context.Context, s *other, o ufs.Object) error {
			_, err := s.u.MoveFile(ctx, o, ufs.Object{Name: "e/f.html"})
			return err
		},
		"move of the directory": func(ctx context.Context, s *other, _ ufs.Object) error {
			s.Put("first/f", nil) // the store shows that a copy keeps its ETag
			succeed(t, s.u.MoveDir(ctx, "first", "second", nil))
			return s.u.MoveDir(ctx, "d", "e", nil)
		},
		"move by Rename": func(ctx context.Context, s *other, _ ufs.Object) error { return ufstest.Rename(ctx, s.u, "d", "e") },
		"put": func(ctx context.Context, s *other, o ufs.Object) error {
			_, err := s.u.PutFile(ctx, edit(o), []byte("new"))
			return err
		},
		"upload": func(ctx context.Context, s *other, o ufs.Object) error {
			return upload(ctx, s.u, edit(o))
		},
	} {
		for _, mostCopy := range []int64{0, 3} {
			t.Run(name, func(t *testing.T) {
				s := startOther(t, func(opt *object.Options) {
					opt.Encryption, opt.Storage, opt.MostCopy = encrypt.NewSSE(), "OTHER", mostCopy<<20
				})
				want := maps.Clone(kept)
				maps.Copy(want, ofTheBytes)
				o := s.described(t, "d/f.html", want)
				if mostCopy > 0 { // it is copied in parts
					header := s.Entries()[0].Header
					o = s.put(t, o.Name, string(ufstest.Bytes(3<<20+1)))
					s.Describe(o.Name, header)
				}
				succeed(t, change(t.Context(), s, o))
				if strings.HasPrefix(name, "move") {
					s.wantHeaders(t, "e/f.html", want)
					return
				}
				for name := range ofTheBytes {
					want[name] = ""
				}
				s.wantHeaders(t, o.Name, want)
			})
		}
	}
}

func TestDescriptionOfNewBytes(t *testing.T) {
	s := startOther(t, func(opt *object.Options) { opt.Encryption, opt.Storage = encrypt.NewSSE(), "OTHER" })
	put := func(o ufs.Object, text string) ufs.Object {
		info, err := s.u.PutFile(t.Context(), edit(o), []byte(text))
		succeed(t, err)
		return ufs.Object{Name: o.Name, Version: info.Version}
	}
	put(ufs.Object{Name: "a.HTML"}, "")
	s.wantHeaders(t, "a.HTML", headers{"Content-Type": "text/html", sse: "AES256", class: "OTHER"})
	succeed(t, upload(t.Context(), s.u, ufstest.Draft("b.png", "")))
	s.wantHeaders(t, "b.png", headers{"Content-Type": "image/png"})

	temporary := put(ufs.Object{Name: ".c.json.Xq7zT2"}, "{}")
	s.wantHeaders(t, temporary.Name, headers{"Content-Type": "application/octet-stream"})
	moved, err := s.u.MoveFile(t.Context(), temporary, ufs.Object{Name: "c.json"})
	succeed(t, err)
	s.wantHeaders(t, "c.json", headers{"Content-Type": "application/json"})
	put(ufs.Object{Name: "c.json", Version: moved.Version}, "[]")
	s.wantHeaders(t, "c.json", headers{"X-Amz-Meta-Goosefs-Was": ""}) // else the new bytes would pass for the old ones

	put(s.described(t, "packed", headers{"Content-Encoding": "gzip", class: "GLACIER"}), "\x1f\x8b...")
	s.wantHeaders(t, "packed", headers{"Content-Encoding": "gzip", class: "OTHER"})

	// The store takes 2 KiB of metadata.
	long := strings.Repeat("x", 2040)
	full := s.described(t, "full", headers{"X-Amz-Meta-A": "a", "X-Amz-Meta-B": long})
	_, err = s.u.MoveFile(t.Context(), full, ufs.Object{Name: "moved"})
	succeed(t, err)
	s.wantHeaders(t, "moved", headers{"X-Amz-Meta-B": long, "X-Amz-Meta-Goosefs-Was": ""})
	put(full, "new")
	s.wantHeaders(t, "full", headers{"X-Amz-Meta-A": "a", "X-Amz-Meta-B": long, "X-Amz-Meta-Goosefs-Token": ""})
}

// The store answers a copy later than any other call may take.
func TestSlowCopies(t *testing.T) {
	t.Parallel()
	s := startOther(t, nil)
	from := s.put(t, "f", "bytes")
	s.Put("d/f", []byte("bytes"))
	opt, err := configure("cosn://"+s.Bucket, owners(s.Server), nil)
	succeed(t, err)
	opt.CallTimeout, opt.IdleTimeout = 2*time.Second, 2*time.Second
	u, err := object.New(opt)
	succeed(t, err)
	defer u.Close()
	var slowed [2]atomic.Bool
	s.on(func(_ http.ResponseWriter, r *http.Request) bool {
		for i, to := range []string{"/g", "/e/f"} {
			if r.Method == http.MethodPut && r.URL.Path == to && !slowed[i].Swap(true) {
				select {
				case <-r.Context().Done():
					t.Errorf("the copy to %s was given up", to)
				case <-time.After(opt.CallTimeout + 200*time.Millisecond):
				}
			}
		}
		return false
	})
	renamed := make(chan error)
	go func() { renamed <- ufstest.Rename(t.Context(), u, "d", "e") }()
	_, err = u.MoveFile(t.Context(), from, ufs.Object{Name: "g"})
	succeed(t, err, <-renamed)
	s.want(t, "g", "bytes")
	s.want(t, "e/f", "bytes")
}

// As SeaweedFS, the store takes the ETag of no object that was made of parts for the source of a copy.
func TestCopyThatTheStoreRefuses(t *testing.T) {
	s, ctx := startOther(t, nil), t.Context()
	var changing atomic.Bool
	s.on(func(w http.ResponseWriter, r *http.Request) bool {
		if changing.Load() && r.Method == http.MethodGet && r.URL.Path == "/e/b" {
			s.Put("e/b", []byte("theirs"))
		}
		return strings.Contains(r.Header.Get("X-Amz-Copy-Source-If-Match"), "-") && refuse(w, 412, "PreconditionFailed") || s.honor(w, r)
	})
	text := string(ufstest.Bytes(2<<20 + 1))
	write(t, s.u, "a.png", []byte(text))
	succeed(t, ufstest.Rename(ctx, s.u, "a.png", "b"))
	info, err := s.u.Stat(ctx, "b")
	succeed(t, err)
	_, err = s.u.MoveFile(ctx, ufs.Object{Name: "b", Version: info.Version}, ufs.Object{Name: "d/b"})
	succeed(t, err, s.u.MoveDir(ctx, "d", "e", nil))
	s.want(t, "e/b", text)
	s.wantHeaders(t, "e/b", headers{"Content-Type": "image/png"})

	changing.Store(true)
	_, err = s.u.MoveFile(ctx, ufs.Object{Name: "e/b", Version: info.Version}, ufs.Object{Name: "c"})
	ufstest.WantErrno(t, err, syscall.ESTALE)
	if _, there := s.Get("c"); there || s.Uploads() != 0 {
		t.Errorf("the copy is there (%v), or %d uploads", there, s.Uploads())
	}
}

func TestLongKeys(t *testing.T) {
	s, ctx := startOther(t, nil), t.Context()
	longest := strings.Repeat(strings.Repeat("d", 199)+"/", 4) + strings.Repeat("n", 50)
	from := s.put(t, longest, "fits")
	_, put := s.u.PutFile(ctx, ufstest.Draft(longest+"x", ""), nil)
	_, begun := s.u.Begin(ctx, ufstest.Draft(longest+"x", ""))
	_, moved := s.u.MoveFile(ctx, from, ufs.Object{Name: longest + "x"})
	top := longest[:199]
	s.Put(top+"/a", nil)
	for _, err := range []error{put, begun, moved, s.u.PutDir(ctx, longest, 0), s.u.MoveDir(ctx, top, top+"x", nil)} {
		ufstest.WantErrno(t, err, syscall.ENAMETOOLONG)
	}
	if n := s.Asked("PUT") + s.Asked("POST"); n != 0 {
		t.Errorf("%d changes were sent", n)
	}
}
