package object

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/test/costest"
	"goosefs/test/ufstest"
	"goosefs/test/wait"
	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// spliced is a mount with parts of 1 MiB, of a store that has one object.
type spliced struct {
	*costest.Server
	t    *testing.T
	u    *UFS
	old  ufs.Object
	data []byte

	copies atomic.Int32 // requests for ranges that can be parts
	tests  atomic.Int32 // requests for other ranges
}

// fault may answer a request in place of the store.
type fault func(s *spliced, w http.ResponseWriter, r *http.Request) bool

func isAnyCopy(r *http.Request) bool { return r.Header.Get("X-Amz-Copy-Source") != "" }

// isLongCopy tells the copies of more than one byte.
func isLongCopy(r *http.Request) bool {
	var first, last int
	_, err := fmt.Sscanf(r.Header.Get("X-Amz-Copy-Source-Range"), "bytes=%d-%d", &first, &last)
	return err == nil && last > first
}

func isLongRead(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Header.Get("Range") != "" && r.Header.Get("Range") != "bytes=0-0"
}

func refuse(w http.ResponseWriter, status int, code string) bool {
	costest.Refuse(w, status, code, "as planned")
	return true
}

func startSpliced(t *testing.T, size int, opt Options, f fault) *spliced {
	s := &spliced{Server: costest.Start(t), t: t, data: ufstest.Bytes(size)}
	s.Fault = func(w http.ResponseWriter, r *http.Request) bool {
		if isLongCopy(r) {
			s.copies.Add(1)
		} else if isAnyCopy(r) {
			s.tests.Add(1)
		}
		return f != nil && f(s, w, r)
	}
	opt.URI, opt.Bucket, opt.Endpoint, opt.Region, opt.Lookup = "cosn://"+s.Bucket, s.Bucket, s.Suffix, "r", minio.BucketLookupDNS
	opt.Plain, opt.ListV1, opt.PartSize, opt.Retry = true, true, 1<<20, ufs.Retry{Attempts: 2, Base: time.Millisecond}
	opt.Credentials = credentials.NewStaticV4(s.ID, s.Secret, "")
	var err error
	if s.u, err = New(opt); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.u.Close() })
	s.Put("f", s.data)
	s.old = ufs.Object{Name: "f", Version: pin{size: int64(size), etag: fmt.Sprintf("%x", md5.Sum(s.data))}.version()}
	return s
}

// change fills an upload with a range that can be copied, new bytes, and a range that must be read.
func (s *spliced) change(name string, over ufs.Version) *ufstest.Splicing {
	return ufstest.BeginSplicing(s.t, s.u, name, over).Splice(s.old, s.data, 3, 1<<20).Write([]byte("new")).Splice(s.old, s.data, 9, 1000)
}

func (s *spliced) land(w *ufstest.Splicing) {
	s.t.Helper()
	w.Land()
	if got, _ := s.Get(w.Draft.Name); !bytes.Equal(got, w.Want) {
		s.t.Fatalf("the store has %d bytes, and not the %d that were appended", len(got), len(w.Want))
	}
}

// claimCopy answers a copy as a success, without making the part.
func claimCopy(w http.ResponseWriter) bool {
	io.WriteString(w, `<CopyPartResult><ETag>"other"</ETag></CopyPartResult>`)
	return true
}

func TestSpliceAtStoresThatCopyBadly(t *testing.T) {
	always := func(status int, code string) fault {
		return func(_ *spliced, w http.ResponseWriter, r *http.Request) bool {
			return isAnyCopy(r) && refuse(w, status, code)
		}
	}
	long := func(status int, code string) fault {
		return func(_ *spliced, w http.ResponseWriter, r *http.Request) bool {
			return isLongCopy(r) && refuse(w, status, code)
		}
	}
	for name, test := range map[string]struct {
		fault         fault
		tests, copies int32 // in two uploads
	}{
		"copies well":              {nil, 2, 2},
		"does not implement it":    {always(501, "NotImplemented"), 1, 0},
		"forbids it":               {always(403, "AccessDenied"), 2, 0},
		"finds no condition met":   {always(412, "PreconditionFailed"), 4, 0},
		"refuses the real copies":  {long(400, "InvalidRequest"), 2, 2},
		"fails at the real copies": {long(500, "InternalError"), 2, 4},
		"fails within a success":   {long(200, "InternalError"), 2, 4},
		"takes it for a write":     {func(_ *spliced, _ http.ResponseWriter, r *http.Request) bool { return isAnyCopy(r) }, 1, 0},
		"ignores the condition":    {func(_ *spliced, w http.ResponseWriter, r *http.Request) bool { return isAnyCopy(r) && claimCopy(w) }, 1, 0},
		"answers without an ETag": {func(_ *spliced, w http.ResponseWriter, r *http.Request) bool {
			if isLongCopy(r) {
				io.WriteString(w, "<CopyPartResult></CopyPartResult>")
			}
			return isLongCopy(r)
		}, 2, 4},
		"ignores the range": {func(s *spliced, w http.ResponseWriter, r *http.Request) bool {
			return isAnyCopy(r) && s.tests.Load() > 1 && claimCopy(w)
		}, 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := startSpliced(t, 2<<20, Options{}, test.fault)
			s.land(s.change("a", ""))
			s.land(s.change("b", ""))
			if s.tests.Load() != test.tests || s.copies.Load() != test.copies {
				t.Errorf("%d tests and %d copies, want %d and %d", s.tests.Load(), s.copies.Load(), test.tests, test.copies)
			}
		})
	}
}

func TestSpliceOfASourceThatFails(t *testing.T) {
	before := func(fits func(*http.Request) bool, act func(*spliced)) fault {
		return func(s *spliced, _ http.ResponseWriter, r *http.Request) bool {
			if fits(r) {
				act(s)
			}
			return false
		}
	}
	replace := func(s *spliced) { s.Put("f", make([]byte, len(s.data))) }
	remove := func(s *spliced) { s.Remove("f") }
	for name, test := range map[string]struct {
		fault fault
		want  syscall.Errno
	}{
		"replaced before a copy": {before(isLongCopy, replace), syscall.ESTALE},
		"removed before a copy":  {before(isLongCopy, remove), syscall.ESTALE},
		"replaced before a read": {before(isLongRead, replace), syscall.ESTALE},
		"removed before a read":  {before(isLongRead, remove), syscall.ESTALE},
		"a read breaks off": {func(s *spliced, w http.ResponseWriter, r *http.Request) bool {
			if isLongRead(r) {
				want, _ := parsePin(s.old.Version)
				w.Header().Set("ETag", `"`+want.etag+`"`)
				w.Header().Set("Last-Modified", "Sat, 03 Feb 2024 04:05:16 GMT")
				w.Header().Set("Content-Range", fmt.Sprintf("bytes 9-1008/%d", want.size))
				w.Header().Set("Content-Length", "1000")
				w.WriteHeader(http.StatusPartialContent)
			}
			return isLongRead(r)
		}, syscall.EIO},
	} {
		t.Run(name, func(t *testing.T) {
			ufstest.WantErrno(t, startSpliced(t, 2<<20, Options{}, test.fault).change("g", "").Finish(), test.want)
		})
	}
	for name, act := range map[string]func(*spliced){"replaced during a copy": replace, "removed during a copy": remove} {
		t.Run(name, func(t *testing.T) {
			s := startSpliced(t, 2<<20, Options{}, func(s *spliced, w http.ResponseWriter, r *http.Request) bool {
				before(isLongCopy, act)(s, w, r)
				return isLongCopy(r) && claimCopy(w)
			})
			ufstest.WantErrno(t, ufstest.BeginSplicing(t, s.u, "g", "").Splice(s.old, s.data, 0, 2<<20).Finish(), syscall.ESTALE)
		})
	}
}

func TestSpliceCopiesPartsAtOnce(t *testing.T) {
	all := make(chan struct{})
	arrived := sync.OnceFunc(func() { close(all) })
	s := startSpliced(t, 6<<20, Options{MostCopy: 1 << 20}, func(s *spliced, _ http.ResponseWriter, r *http.Request) bool {
		if s.copies.Load() >= 4 {
			arrived()
		}
		if isLongCopy(r) {
			select {
			case <-all:
			case <-time.After(wait.Limit):
				t.Error("a copy is not joined by three more")
			}
		}
		return false
	})
	s.land(ufstest.BeginSplicing(t, s.u, "f", s.old.Version).Splice(s.old, s.data, 0, 6<<20))
	if s.copies.Load() != 6 {
		t.Errorf("%d copies, want 6", s.copies.Load())
	}
}

func TestSpliceAroundScatteredChanges(t *testing.T) {
	const size, step = 4 << 20, 4 << 10
	s := startSpliced(t, size, Options{}, nil)
	w := ufstest.BeginSplicing(t, s.u, "f", s.old.Version)
	for off := 0; off < size; off += step {
		w.Splice(s.old, s.data, off, step-16).Write([]byte("changed.")).Skip(8)
	}
	s.land(w)
	if s.Asked("GET") != 5 || s.Asked("PUT") != 4 {
		t.Errorf("%d GETs and %d PUTs for 4 parts", s.Asked("GET"), s.Asked("PUT"))
	}
}

func TestSpliceEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s := startSpliced(t, 8<<20, Options{MostCopy: 1 << 20, Parallel: 1}, func(_ *spliced, _ http.ResponseWriter, r *http.Request) bool {
		if isLongCopy(r) {
			cancel()
			<-r.Context().Done()
		}
		return isLongCopy(r)
	})
	upload, err := s.u.Begin(ctx, ufstest.Draft("g", ""))
	if err != nil {
		t.Fatal(err)
	}
	w, err := s.u.Fill(ctx, "g", upload)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Abort()
	splicer := w.(ufs.Splicer)
	errs := []error{splicer.Splice(ctx, s.old, 0, 8<<20), splicer.Skip(1), splicer.Splice(t.Context(), s.old, 0, 1), nil, nil}
	_, errs[3] = w.Write([]byte("x"))
	_, errs[4] = w.Finish(t.Context())
	for i, err := range errs {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestSpliceIsNotReadAfterAnAbort(t *testing.T) {
	s := startSpliced(t, 100, Options{}, nil)
	f := &filler{w: s.u.newUpload(t.Context(), "g"), sources: map[ufs.Object]*source{}}
	if err := f.Splice(t.Context(), s.old, 0, 100); err != nil {
		t.Fatal(err)
	}
	f.Abort()
	_, err := f.Finish(t.Context())
	ufstest.WantErrno(t, err, syscall.EBADF)
}

// The store confirms CRC32C for uploads, and gives none to copied parts.
func TestSpliceWithoutChecksumsOfCopies(t *testing.T) {
	const algorithmHeader = "X-Amz-Checksum-Algorithm"
	var offers, reads atomic.Int32
	s := startSpliced(t, leastPart, Options{CRC32C: true}, func(_ *spliced, w http.ResponseWriter, r *http.Request) bool {
		if algorithm := r.Header.Get(algorithmHeader); algorithm != "" {
			offers.Add(1)
			w.Header().Set(algorithmHeader, algorithm)
		}
		if isLongRead(r) {
			reads.Add(1)
		}
		return false
	})
	for i, test := range []struct {
		name          string
		over          ufs.Version
		offers, reads int32
	}{
		{"gone", s.old.Version, 1, 2}, // nothing can be learned
		{"new", "", 1, 2},
		{"f", s.old.Version, 1, 1},
		{"f", s.old.Version, 0, 1},
	} {
		s.Put("f", s.data)
		s.land(s.change(test.name, test.over))
		if o, r := offers.Swap(0), reads.Swap(0); o != test.offers || r != test.reads || s.Uploads() != 0 {
			t.Errorf("upload %d: %d offers of CRC32C, %d reads, %d uploads stay", i, o, r, s.Uploads())
		}
	}
}

func TestSourceWithoutETagIsNotCopied(t *testing.T) {
	s := startSpliced(t, 1, Options{}, nil)
	s.u.ranges.learn(honored)
	if from := (&source{u: s.u.uploader, name: "f", pin: pin{size: 1 << 30, modified: 1}, testing: make(chan struct{}, 1)}); from.copies(t.Context(), 1) {
		t.Error("a copy would have no condition")
	}
}

// MinIO confirms CRC32C for an upload, and then refuses each copy into it, because that brings no checksum.
func TestCopiesAtAStoreThatWantsTheirChecksums(t *testing.T) {
	const algorithmHeader = "X-Amz-Checksum-Algorithm"
	var summed atomic.Bool // the last upload
	s := startSpliced(t, leastPart, Options{CRC32C: true}, func(_ *spliced, w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Has("uploads") {
			summed.Store(r.Header.Get(algorithmHeader) != "")
			w.Header().Set(algorithmHeader, r.Header.Get(algorithmHeader))
		}
		return isAnyCopy(r) && summed.Load() && refuse(w, http.StatusBadRequest, "InvalidArgument")
	})
	d := ufstest.Draft("f", s.old.Version)
	d.Size = leastPart
	upload, err := s.u.Begin(t.Context(), d)
	if err != nil {
		t.Fatal(err)
	}
	copier, err := s.u.CopierOf(t.Context(), upload, s.old)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := copier.Copy(t.Context(), 0, 0, leastPart); err != nil || s.Uploads() != 1 {
		t.Errorf("the copy: %v; %d uploads", err, s.Uploads())
	}
	s.Put("f", []byte("other"))
	ufstest.WantErrno(t, copier.Confirm(t.Context()), syscall.ESTALE)
}
