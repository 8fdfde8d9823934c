package objecttest

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

func quiet() *log.Logger { return log.New(io.Discard, "", 0) }

// Faults runs the tests of faults. opt are the options of a mount through the proxy; f has the owner's hands.
func Faults(t *testing.T, opt object.Options, f ufstest.Fixture, p *Proxy) {
	mount := func(idle time.Duration) *object.UFS {
		opt.IdleTimeout, opt.PartSize = idle, 5<<20
		opt.Retry = ufs.Retry{Attempts: 3, Base: time.Millisecond}
		u, err := object.New(opt)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { u.Close() })
		return u
	}
	f.UFS = mount(time.Minute)
	impatient := mount(200 * time.Millisecond) // for silence only: a busy machine is no silent store
	data := ufstest.Bytes(100_000)
	f.Put(t, "f", data)
	info, err := f.UFS.Stat(t.Context(), "f")
	if err != nil {
		t.Fatal(err)
	}
	reads := []struct {
		name  string
		spoil func(*http.Response)
		once  syscall.Errno // what comes of one such answer; 0: the right bytes
		ever  syscall.Errno // if all answers are such
	}{
		{"500", Status(500, "InternalError"), 0, syscall.EIO},
		{"503 SlowDown", Status(503, "SlowDown"), 0, syscall.EAGAIN},
		{"429", Page(429), 0, syscall.EAGAIN},
		{"502 from a proxy", Page(502), 0, syscall.EIO},
		{"404 from a proxy", Page(404), syscall.EIO, syscall.EIO},
		{"403", Status(403, "AccessDenied"), syscall.EACCES, syscall.EACCES},
		{"archived", Status(403, "InvalidObjectState"), syscall.EACCES, syscall.EACCES},
		{"silence within the body", Stall(30_000), 0, 0}, // each answer brings some bytes
		{"silence before the body", Stall(0), 0, syscall.ETIMEDOUT},
		{"a body cut short", Cut(5_000), 0, 0},
		{"no body", Cut(0), 0, syscall.EIO},
		{"another range", Header("Content-Range", "bytes 0-49999/100000"), 0, syscall.EIO},
		{"another length", Header("Content-Range", "bytes 20000-69999/100001"), 0, syscall.EIO},
		{"no range", Header("Content-Range", ""), 0, syscall.EIO},
		{"the whole object", Whole(data), syscall.EIO, syscall.EIO},
		{"a longer body", Longer(1000), 0, syscall.EIO},
		{"compressed on the way", Compressed, 0, syscall.EIO},
		{"another ETag", Header("ETag", `"another"`), syscall.ESTALE, syscall.ESTALE},
		{"no ETag", Header("ETag", ""), syscall.EIO, syscall.EIO},
	}
	for _, test := range reads {
		for times, want := range map[int]syscall.Errno{1: test.once, -1: test.ever} {
			t.Run(fmt.Sprintf("read/%s/%d", test.name, times), func(t *testing.T) {
				p.Plan(times, On(http.MethodGet, Object, test.spoil))
				defer p.Plan(0, nil)
				u := mount(time.Minute) // a refusal slows a whole mount down
				if strings.HasPrefix(test.name, "silence") {
					u = impatient
				}
				got, err := ufstest.Read(t.Context(), u, "f", info.Version, 20_000, 50_000)
				if p.Hits() == 0 {
					t.Fatal("no answer was spoiled")
				}
				if want == 0 && (err != nil || !bytes.Equal(got, data[20_000:70_000])) {
					t.Errorf("%d bytes, %v", len(got), err)
				} else if want != 0 {
					ufstest.WantErrno(t, err, want)
				}
				if !bytes.HasPrefix(data[20_000:], got) {
					t.Error("wrong bytes")
				}
			})
		}
	}
	for name, spoil := range map[string]func(*http.Response){
		"500": Status(500, "InternalError"), "404 from a proxy": Page(404), "no bucket": Status(404, "NoSuchBucket"), "503": Status(503, "SlowDown"),
	} {
		t.Run("list/"+name, func(t *testing.T) { // never "not found": that would delete metadata
			p.Plan(-1, On(http.MethodGet, Listing, spoil))
			defer p.Plan(0, nil)
			u := mount(time.Minute)
			_, err := u.Stat(t.Context(), "f")
			ufstest.WantErrno(t, err, syscall.EIO, syscall.EAGAIN)
			_, err = ufstest.Collect(t.Context(), u, "")
			ufstest.WantErrno(t, err, syscall.EIO, syscall.EAGAIN)
		})
	}
	t.Run("ChangeWhileRead", func(t *testing.T) { changeWhileRead(t, f, p) })
	t.Run("LostAnswers", func(t *testing.T) { lostAnswers(t, f, p) })
}

// changeWhileRead replaces an object in the middle of a read that has to be taken up again.
func changeWhileRead(t *testing.T, f ufstest.Fixture, p *Proxy) {
	old := ufstest.Bytes(300_000)
	f.Put(t, "changing", old)
	info, err := f.UFS.Stat(t.Context(), "changing")
	if err != nil {
		t.Fatal(err)
	}
	p.Plan(1, On(http.MethodGet, Object, Cut(100_000)))
	defer p.Plan(0, nil)
	r, err := f.UFS.Open(t.Context(), "changing", info.Version, 0, info.Size)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	f.Put(t, "changing", ufstest.Bytes(300_001))
	got, err := io.ReadAll(r)
	ufstest.WantErrno(t, err, syscall.ESTALE)
	if !bytes.HasPrefix(old, got) {
		t.Error("bytes of two versions")
	}
	f.Remove(t, "changing")
	_, err = ufstest.Read(t.Context(), f.UFS, "changing", info.Version, 0, 10)
	ufstest.WantErrno(t, err, syscall.ENOENT, syscall.ESTALE)
}

// lostAnswers has the store do what it is asked, and the answer never come: whoever asks again finds it done.
func lostAnswers(t *testing.T, f ufstest.Fixture, p *Proxy) {
	ctx := t.Context()
	defer p.Plan(0, nil)
	w, err := ufs.Create(ctx, f.UFS, "created", 0o644)
	if err != nil {
		t.Fatal(err)
	}
	data := ufstest.Bytes(11 << 20)
	if _, err := w.Write(data); err != nil {
		t.Fatal(err)
	}
	p.Plan(1, On(http.MethodPost, Completion, Lose))
	info, err := w.Commit(ctx)
	if err != nil || p.Hits() != 1 || info.Size != int64(len(data)) {
		t.Errorf("%+v, %v, with %d answers lost", info, err, p.Hits())
	}
}
