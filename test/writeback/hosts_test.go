package writeback

import (
	"bytes"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// host is a cluster of its own on a bucket that it shares with others.
type host struct {
	*actor
	t            *testing.T
	cluster      *rolestest.Cluster
	noAttributes bool // from the master's next start on
}

func newHost(t *testing.T, b *standin.Bucket, noAttributes bool) *host {
	h := &host{t: t, noAttributes: noAttributes}
	h.cluster = rolestest.Start(t, rolestest.Options{
		Simulated: true, Masters: 1, Workers: 1, Root: "mem://store", BlockSize: 1 << 20,
		OpenUFS: func(string, map[string]string) (ufs.UFS, string, error) {
			opt := standInOptions("amazon", b)
			opt.NoAttributes = h.noAttributes
			u, err := object.New(opt)
			return u, "s3", err
		},
	})
	fs := h.cluster.ClientOn(0, func(c *client.Config) { c.Node, c.NoShortCircuit = "", true })
	h.actor = &actor{fs: fs, ctx: client.WithDefaultWriteType(t.Context(), client.AsyncThrough), kind: client.AsyncThrough}
	return h
}

// did checks the results of some calls, and waits until the bucket has them.
func (h *host) did(errs ...error) {
	h.t.Helper()
	for _, err := range append(errs, h.fs.Flush(h.ctx, "/", nil)) {
		if err != nil {
			h.t.Fatal(err)
		}
	}
	time.Sleep(2 * time.Second)
}

func (h *host) symlink(target, path string) error {
	return h.fs.Symlink(h.ctx, target, path, client.SymlinkOptions{})
}

// listed lists a directory of the bucket anew.
func (h *host) listed(dir string) map[string]client.Info {
	h.t.Helper()
	all := map[string]client.Info{}
	for info, err := range h.fs.List(h.ctx, dir, client.StatOptions{Sync: true}) {
		if err != nil {
			h.t.Fatal(err)
		}
		all[info.Name] = info
	}
	return all
}

func (h *host) wantUnstored(path string, want client.Unstored) {
	h.t.Helper()
	got, err := h.fs.Unstored(h.ctx, path)
	if (got.Example == "") != (want == client.Unstored{}) {
		h.t.Errorf("the example is %q", got.Example)
	}
	if got.Example = ""; got != want || err != nil {
		h.t.Errorf("not stored below %s: %+v, want %+v: %v", path, got, want, err)
	}
}

func TestRunningHostFollowsLinksAndAttributes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket := standin.New(standin.Store("amazon"))
		bucket.Put("theirs", []byte("x"))
		time.Sleep(time.Minute)
		a, b := newHost(t, bucket, false), newHost(t, bucket, false)
		a.did(a.stream("script", []byte("x")), a.stream("becomes-link", []byte("x")), a.symlink("one", "/latest"), a.symlink("x", "/goes"))
		before := b.listed("/")
		a.listed("/") // which probes the file of the other program, once
		heads := bucket.Asked(standin.Head)
		a.listed("/")
		b.listed("/")
		if more := bucket.Asked(standin.Head) - heads; more > 0 {
			t.Errorf("listings of what is known take %d HEADs", more)
		}

		a.did(a.fs.Chmod(a.ctx, "/script", 0o755), a.fs.Chmod(a.ctx, "/theirs", 0), a.fs.Remove(a.ctx, "/goes", client.RemoveOptions{}),
			a.symlink("two", "/new"), a.fs.Replace(a.ctx, "/new", "/latest"), a.symlink("x", "/new"), a.fs.Replace(a.ctx, "/new", "/becomes-link"))
		now := b.listed("/")
		if script := now["script"]; script.Mode != 0o755 || script.ID != before["script"].ID || now["theirs"].Mode != 0 {
			t.Errorf("after chmod on another host: %+v, %+v", script, now["theirs"])
		}
		if now["latest"].Symlink != "two" || now["becomes-link"].Symlink != "x" || len(now) != 4 {
			t.Errorf("after links have changed on another host: %+v", now)
		}
	})
}

func TestDirectoriesKeepTheOrderOfTheirTimes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket, order := standin.New(standin.Store("amazon")), []string{"step-9", "step-100", "step-20", "step-3"}
		a := newHost(t, bucket, false)
		for i, name := range order {
			made := a.fs.Mkdir(a.ctx, "/tmp", client.MkdirOptions{})
			if i%2 == 1 { // so that it is moved in the bucket
				a.did(made)
			}
			a.did(made, a.stream("tmp/model", []byte(name)), a.fs.Rename(a.ctx, "/tmp", "/"+name))
		}
		dirs := newHost(t, bucket, false).listed("/")
		if !slices.IsSortedFunc(order, func(x, y string) int { return dirs[x].Modified.Compare(dirs[y].Modified.Add(-time.Second)) }) {
			t.Errorf("the times are out of order: %+v", dirs)
		}
	})
}

// Links that were made for the namespace alone stay there, and are reported.
func TestLinksOfTheNamespaceAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket := standin.New(standin.Store("amazon"))
		a := newHost(t, bucket, true)
		a.did(a.stream("file", nil), a.symlink("file", "/link"), a.symlink(wire.SpecialTarget+"fifo", "/pipe"))
		a.wantUnstored("/", client.Unstored{Links: 1, Specials: 1})
		a.cluster.StopMaster(0)
		a.noAttributes = false
		a.cluster.StartMaster(0)
		time.Sleep(time.Minute)
		a.wantUnstored("/", client.Unstored{Links: 1, Specials: 1})

		a.did(a.fs.Symlink(client.WithDefaultWriteType(a.ctx, client.MustCache), "file", "/cached", client.SymlinkOptions{}))
		if bucket.Objects()["cached"] != nil {
			t.Error("a link for the cache alone is in the bucket")
		}
	})
}

func TestWhatABucketLacksIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket, large := standin.New(standin.Store("amazon")), map[string][]byte{"large": bytes.Repeat([]byte("x"), 4096)}
		bucket.Put("archived", []byte("x"))
		bucket.Refuse = func(r standin.Request) *standin.Refusal {
			if r.Op == standin.Copy && r.Key == "archived" {
				return &standin.Refusal{Status: http.StatusForbidden, Code: "InvalidObjectState"}
			}
			return nil
		}
		a := newHost(t, bucket, false)
		a.did(a.stream("f", nil), a.fs.Chmod(a.ctx, "/f", 0o700), a.fs.SetXattr(a.ctx, "/f", large), a.fs.Chmod(a.ctx, "/archived", 0o700))
		a.wantUnstored("/", client.Unstored{Attributes: 2})
		if got := a.listed("/"); len(got["f"].Xattr["large"]) == 0 || got["archived"].Mode != 0o700 {
			t.Errorf("a listing has taken attributes away: %+v", got)
		}
		if got := newHost(t, bucket, false).listed("/")["f"]; got.Mode != 0o700 {
			t.Errorf("the attributes that fit are not stored: %+v", got)
		}
		a.did(a.fs.SetXattr(a.ctx, "/f", nil, "large"))
		a.wantUnstored("/f", client.Unstored{})
	})
}

func TestBucketGivesNoSettingsOrDevices(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket := standin.New(standin.Store("amazon"))
		bucket.Put(".goosefs-attrs-0/", nil)
		bucket.Put("device", []byte(wire.SpecialTarget+"block"), "X-Amz-Meta-Mode", "41471")
		bucket.Put("setuid", nil, "X-Amz-Meta-Mode", "36333", "X-Amz-Meta-Xattr", `{"user.goosefs.paths":"eA==","user.innerWriteType":"eA==","user.own":"eA=="}`)
		got := newHost(t, bucket, false).listed("/")
		if got["device"].Symlink != "" || got["setuid"].Mode != 0o755 || len(got["setuid"].Xattr) != 1 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestLaterWriteLetsARemovalPassAConflict(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket := standin.New(standin.Store("amazon"))
		bucket.Put("one/next", []byte("ours"))
		bucket.Put("two/old", []byte("x"))
		a := newHost(t, bucket, false)
		step := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		a.listed("/one")
		step(nil)
		bucket.Put("one/config", []byte("theirs"))
		step(a.fs.Rename(a.ctx, "/one/next", "/one/config")) // which is parked, and not tried again
		step(a.fs.Remove(a.ctx, "/two/old", client.RemoveOptions{}))
		if bucket.Objects()["two/old"] == nil {
			t.Fatal("the removal has not waited for what may be its successor")
		}
		step(a.stream("two/new", []byte("x")))
		if bucket.Objects()["two/old"] != nil {
			t.Error("the removal still waits")
		}
	})
}
