package object

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

const roundTrip = 100 * time.Millisecond // of simulated time

// putInParts writes an object whose copy gets another ETag.
func putInParts(b *standin.Bucket, data []byte, keys ...string) {
	for _, key := range keys {
		b.Put(key, data)
	}
	objects := b.Objects()
	for _, key := range keys {
		objects[key].ETag += "-1"
	}
}

func TestMoveOfADirectoryFillsTheWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, keys := standin.New(standin.Store("amazon")), make([]string, 1500)
		for i := range keys {
			keys[i] = fmt.Sprintf("a/%04d", i)
		}
		putInParts(b, []byte("old"), keys...)
		var copied atomic.Int64
		u := mountStandIn(t, roundTripper(func(r *http.Request) (*http.Response, error) {
			time.Sleep(roundTrip)
			if request := standin.Parse(r); request.Op == standin.Copy && request.Key == "b/0900" {
				if time.Sleep(20 * roundTrip); copied.Load() < int64(len(keys)-1) {
					t.Errorf("only %d objects were copied during one slow copy", copied.Load())
				}
			} else if request.Op == standin.Copy {
				copied.Add(1)
			}
			return b.RoundTrip(r)
		}), "amazon")
		noError(t, u.MoveDir(t.Context(), "a", "b", nil))
		b.Put("a/0001", []byte("new")) // by another program
		b.Put("b/0002", []byte("new"))
		kept, err := u.RemoveMoved(t.Context(), "a", "b", nil)
		if objects := b.Objects(); err != nil || kept != 2 || len(objects) != len(keys)+2 || objects["a/0001"] == nil || objects["a/0002"] == nil {
			t.Errorf("%d objects, %d of them kept, %v", len(objects), kept, err)
		}
		for op, most := range map[standin.Op]int{standin.Head: len(keys) + 6, standin.Copy: len(keys) + 1, standin.List: 10, standin.DeleteMany: 2} {
			if b.Asked(op) > most {
				t.Errorf("%d requests %s, want at most %d", b.Asked(op), op, most)
			}
		}
	})
}

func TestMoveOfADirectoryNeedsBothListings(t *testing.T) {
	t.Parallel()
	for _, refused := range []string{"a/", "b/"} {
		b := standin.New(standin.Store("amazon"))
		b.Put("a/f", []byte("f"))
		b.Refuse = func(r standin.Request) *standin.Refusal {
			if r.Op == standin.List && r.Key == refused {
				return &standin.Refusal{Status: http.StatusForbidden, Code: "AccessDenied"}
			}
			return nil
		}
		u := mountStandIn(t, b, "amazon")
		ufstest.WantErrno(t, u.MoveDir(t.Context(), "a", "b", nil), syscall.EACCES)
		_, err := u.RemoveMoved(t.Context(), "a", "b", nil)
		ufstest.WantErrno(t, err, syscall.EACCES)
		wantKeys(t, b, "a/f")
	}
}

func TestCopyPartSize(t *testing.T) {
	t.Parallel()
	for size, least := range map[int64]int64{2 << 30: 60, 100 << 30: link.MaxRequests * 9 / 10, 5 << 40: link.MaxRequests} {
		if part := (Options{}).withDefaults().copyPartSize(size); size/part < least || size/part >= mostParts || size%part == 0 {
			t.Errorf("%d bytes are copied in parts of %d", size, part)
		}
	}
}

func TestLargeObjectIsCopiedInParts(t *testing.T) {
	t.Parallel()
	data := ufstest.Bytes(17 << 20)
	for _, test := range []struct {
		name, tags string
		refused    standin.Op
		atPart     func(*standin.Bucket, *http.Request)
		whole      bool
		want       syscall.Errno
	}{
		{name: "all at once"},
		{name: "tagged", tags: "<Tag><Key>k</Key><Value>v</Value></Tag>"},
		{name: "parts refused", refused: standin.Part, whole: true},
		{name: "completion refused", refused: standin.Complete, whole: true},
		{name: "ranges ignored", atPart: func(_ *standin.Bucket, r *http.Request) { r.Header.Set("X-Amz-Copy-Source-Range", "bytes=0-1048575") }, whole: true},
		{name: "source replaced", atPart: func(b *standin.Bucket, _ *http.Request) { b.Put("a", nil) }, want: syscall.ESTALE},
		{name: "target taken", atPart: func(b *standin.Bucket, _ *http.Request) { b.Put("b", nil) }, want: syscall.EEXIST},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := standin.New(standin.Store("amazon"))
			putInParts(b, data, "a")
			b.Refuse = func(r standin.Request) *standin.Refusal {
				if r.Op == test.refused {
					return &standin.Refusal{Status: http.StatusBadRequest, Code: "InvalidPart"}
				}
				return nil
			}
			u := mountStandIn(t, roundTripper(func(r *http.Request) (*http.Response, error) {
				if time.Sleep(roundTrip); r.URL.Query().Has("tagging") {
					w := httptest.NewRecorder()
					fmt.Fprintf(w, "<Tagging><TagSet>%s</TagSet></Tagging>", test.tags)
					return w.Result(), nil
				}
				if standin.Parse(r).Op == standin.Part && test.atPart != nil {
					test.atPart(b, r)
				}
				return b.RoundTrip(r)
			}), "amazon")
			a, err := u.Stat(t.Context(), "a")
			noError(t, err)
			began := time.Now()
			_, err = u.MoveFile(t.Context(), ufs.Object{Name: "a", Version: a.Version}, ufs.Object{Name: "b"})
			switch trips := time.Since(began) / roundTrip; {
			case ufs.Errno(err) != test.want || b.Uploads() != 0 || b.Asked(standin.Get) != 0:
				t.Errorf("%s: %v, %d uploads stay, %d reads", test.name, err, b.Uploads(), b.Asked(standin.Get))
			case err != nil:
			case !bytes.Equal(b.Objects()["b"].Data, data) || (b.Asked(standin.Copy) > 0) != test.whole || !test.whole && trips > 9:
				t.Errorf("%s: other bytes, or %d whole copies, or %d round trips", test.name, b.Asked(standin.Copy), trips)
			case test.tags != "":
				wantHeader(t, b, "b", map[string]string{tagsHeader: "k=v"})
			}
		})
	}
}
