package object

import (
	"bytes"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"

	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

func TestCut(t *testing.T) {
	l := layout{shortest: 5, longest: 64}
	for _, test := range []struct{ filled, n, topUp, copied int64 }{
		{0, 4, 0, 0}, {0, 5, 0, 5}, {0, 64, 0, 64}, {0, 65, 0, 60}, {0, 69, 0, 64}, {0, 1000, 0, 64},
		{1, 8, 0, 0}, {1, 9, 4, 5}, {5, 5, 0, 5}, {7, 4, 0, 0}, {7, 20, 0, 20},
	} {
		if topUp, copied := l.cut(test.filled, test.n); topUp != test.topUp || copied != test.copied {
			t.Errorf("%+v: tops up %d, copies %d", test, topUp, copied)
		}
	}
	if _, copied := (layout{shortest: 5, longest: 4}).cut(0, 100); copied != 0 {
		t.Errorf("copies %d bytes, where the store copies less than a part", copied)
	}
}

// Long ranges are copied whole, in parts that a store takes.
func TestLayoutOfLongRanges(t *testing.T) {
	for _, test := range []struct {
		partSize, n int64
		most        int
	}{{8 << 20, 20 << 20, 1}, {8 << 20, 20<<30 + 1, 321}, {5 << 20, 1 << 40, 10_000}, {5 << 20, 4 << 40, 10_000}, {8 << 20, 5 << 40, 10_000}, {1 << 30, 9 << 40, 10_000}} {
		count := 0
		for left := test.n; left > 0; count++ {
			_, copied := layoutOf(test.partSize, count, 5<<30).cut(0, left)
			if copied < 5<<20 || copied > 5<<30 || count == test.most {
				t.Fatalf("%+v: part %d has %d bytes", test, count+1, copied)
			}
			left -= copied
		}
	}
}

func TestShortestPartsHoldTerabytes(t *testing.T) {
	var size int64
	for count := range 10_000 {
		size += layoutOf(8<<20, count, 5<<30).shortest
	}
	if size < 4800<<30 {
		t.Errorf("10,000 parts hold %d GiB", size>>30)
	}
}

func TestFiveTerabytesFitEachProfile(t *testing.T) {
	t.Parallel()
	const length = 5_000_000_000_000
	for _, profile := range Profiles() {
		for _, size := range []int64{1 << 20, 5 << 20, 8 << 20, 512 << 20, 1 << 30} {
			known := planParts(size, length, profile.EqualParts)
			if l := known.layout(0, profile.MostCopy); l.shortest*mostParts < length || l.longest > mostPart || known.written(mostParts-1) != known.Part {
				t.Errorf("%s: %+v has the layout %+v", profile.Name, known, l)
			}
			for _, plan := range []partPlan{known, planParts(size, -1, profile.EqualParts)} {
				if plan.Equal && plan.Length == 0 && size < 512<<20 {
					continue // such a stream needs the larger size as an option
				}
				var sizes partSizes
				for count, left := 0, int64(length); left > 0; count++ {
					part := min(left, plan.written(count))
					sizes.add(part)
					if count == mostParts || part > mostPart || sizes.uneven && (plan.Equal || plan.Length > 0) {
						t.Fatalf("%s, %+v: part %d has %d bytes", profile.Name, plan, count+1, part)
					}
					left -= part
				}
			}
		}
	}
}

func TestTooManyParts(t *testing.T) {
	t.Parallel()
	u := mountStandIn(t, standin.New(standin.Store("r2")), "r2")
	d := ufstest.Draft("f", "")
	d.Size = 50 << 40
	_, err := u.Begin(t.Context(), d)
	ufstest.WantErrno(t, err, syscall.EFBIG)

	w := u.newUpload(t.Context(), "f")
	w.id, w.count, w.part = "1", mostParts, []byte("x")
	ufstest.WantErrno(t, w.settle(t.Context()), syscall.EFBIG)
}

// A spliced upload has parts of different sizes, until the store refuses that.
func TestEqualPartsAreLearned(t *testing.T) {
	t.Parallel()
	b, data := standin.New(standin.Rules{EqualParts: true}), ufstest.Bytes(3<<20+5)
	b.Put("old", data)
	u, ctx := mountStandIn(t, b, "generic"), t.Context()
	old, err := u.Stat(ctx, "old")
	noError(t, err)
	d := ufstest.Draft("new", "")
	d.Size = int64(1 + len(data))
	write := func() error {
		upload, err := u.Begin(ctx, d)
		noError(t, err)
		w, err := u.Fill(ctx, d.Name, upload)
		noError(t, err)
		_, err = w.Write([]byte("x"))
		noError(t, err, w.(ufs.Splicer).Splice(ctx, ufs.Object{Name: "old", Version: old.Version}, 0, old.Size))
		receipt, err := w.Finish(ctx)
		noError(t, err)
		_, err = u.Complete(ctx, d, upload, receipt)
		return err
	}
	ufstest.WantErrno(t, write(), syscall.ENOENT)
	noError(t, write())
	if !bytes.Equal(b.Objects()["new"].Data, append([]byte("x"), data...)) || b.Uploads() != 0 {
		t.Errorf("the object has other bytes, or %d uploads stay", b.Uploads())
	}
}

// moveLarge moves an object that takes three parts.
func moveLarge(t *testing.T, b *standin.Bucket, store http.RoundTripper, profile string, data []byte) error {
	t.Helper()
	b.Put("a", data)
	u := mountStandIn(t, store, profile, func(o *Options) { o.MostCopy = standin.LeastPart })
	u.partCopies = make(chan struct{}, 1) // in order
	a, err := u.Stat(t.Context(), "a")
	noError(t, err)
	_, err = u.MoveFile(t.Context(), ufs.Object{Name: "a", Version: a.Version}, ufs.Object{Name: "b"})
	if b.Uploads() != 0 {
		t.Errorf("%d uploads stay", b.Uploads())
	}
	return err
}

func TestLargeMoveWithoutConditionsOfParts(t *testing.T) {
	t.Parallel()
	data := ufstest.Bytes(2*standin.LeastPart + 1)
	for _, test := range []struct {
		store, profile string
		reads          int
	}{{"r2", "r2", 0}, {"r2", "generic", 0}, {"google", "generic", 1}} {
		synctest.Test(t, func(t *testing.T) {
			b := standin.New(standin.Store(test.store))
			noError(t, moveLarge(t, b, b, test.profile, data))
			if !bytes.Equal(b.Objects()["b"].Data, data) || b.Asked(standin.Get) != test.reads {
				t.Errorf("%+v: the copy has other bytes, or took %d reads", test, b.Asked(standin.Get))
			}
		})
	}
}

func TestLargeMoveOfAnObjectThatChanges(t *testing.T) {
	t.Parallel()
	data := ufstest.Bytes(2*standin.LeastPart + 1)
	for putBack, want := range map[bool]syscall.Errno{false: syscall.ESTALE, true: syscall.EAGAIN} {
		synctest.Test(t, func(t *testing.T) {
			b := standin.New(standin.Store("r2"))
			meddling := roundTripper(func(r *http.Request) (*http.Response, error) {
				switch part := r.URL.Query().Get("partNumber"); {
				case part == "2":
					b.Put("a", make([]byte, len(data)))
				case part == "3" && putBack:
					b.Put("a", data)
				}
				return b.RoundTrip(r)
			})
			ufstest.WantErrno(t, moveLarge(t, b, meddling, "r2", data), want)
			wantKeys(t, b, "a")
		})
	}
}
