package writeback

import (
	"bytes"
	"errors"
	"net/http"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// copySite is a cluster on a bucket that has the file "a".
type copySite struct {
	*host
	bucket *standin.Bucket
	files  *draft.Files
	a      client.Info
	data   []byte

	copied func() error // is called after the first copy. Its error takes the place of the answer
	once   sync.Once
}

func (s *copySite) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := s.bucket.RoundTrip(r)
	if standin.Parse(r).Op == standin.Copy && s.copied != nil {
		first := false
		if s.once.Do(func() { first = true }); first {
			if err := s.copied(); err != nil {
				return nil, err
			}
		}
	}
	return answer, err
}

func onCopySite(t *testing.T, name string, run func(*testing.T, *copySite)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &copySite{host: &host{t: t}, bucket: standin.New(standin.Store("amazon")), data: ufstest.Bytes(2 << 20)}
			s.bucket.Put("a", s.data)
			s.cluster = rolestest.Start(t, rolestest.Options{
				Simulated: true, Masters: 1, Workers: 1, Root: "mem://store", BlockSize: 1 << 20, Permissions: true, Auth: auth.Options{Scheme: auth.SIMPLE},
				OpenUFS: func(string, map[string]string) (ufs.UFS, string, error) {
					u, err := object.New(standInOptions("amazon", s))
					return u, "s3", err
				},
			})
			fs := s.cluster.ClientOn(0, func(c *client.Config) { c.Node, c.NoShortCircuit = "", true })
			s.actor = &actor{fs: fs, ctx: client.WithDefaultWriteType(t.Context(), client.AsyncThrough), kind: client.AsyncThrough}
			s.files, s.a = draft.New(fs, draft.Options{Dir: t.TempDir(), Type: client.AsyncThrough}), s.listed("/")["a"]
			run(t, s)
		})
	})
}

func (s *copySite) link(path string) error {
	_, err := s.files.Link(s.ctx, s.a.FileNumber(), path)
	return err
}

func (s *copySite) create(path string) *draft.File {
	f, err := s.files.Create(s.ctx, path, 0o666)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(f.Close)
	return f
}

func (s *copySite) want(key string, data []byte, downloaded bool) {
	s.t.Helper()
	if o := s.bucket.Objects()[key]; o == nil || !bytes.Equal(o.Data, data) || s.bucket.Asked(standin.Get) > 0 != downloaded {
		s.t.Errorf("%s has other bytes, or the bucket had %d reads; it has %q", key, s.bucket.Asked(standin.Get), s.bucket.Keys())
	}
}

func TestBucketCopiesALink(t *testing.T) {
	t.Parallel()
	onCopySite(t, "between pending changes", func(t *testing.T, s *copySite) {
		s.bucket.Put("b", []byte("old"))
		s.listed("/")
		s.did(s.fs.Chmod(s.ctx, "/a", 0o600), s.fs.Replace(s.ctx, "/a", "/moved"), s.fs.Remove(s.ctx, "/b", client.RemoveOptions{}),
			s.link("/b"), s.link("/a"), s.fs.Remove(s.ctx, "/moved", client.RemoveOptions{}))
		s.want("a", s.data, false)
		s.want("b", s.data, false)
		if b, seen := s.listed("/")["b"], newHost(t, s.bucket, false).listed("/"); b.Links != 2 || b.FileNumber() != s.a.FileNumber() || seen["b"].Mode != 0o600 || len(seen) != 2 {
			t.Errorf("the link is %+v, and another cluster sees %+v", b, seen)
		}
	})
	onCopySite(t, "refused", func(t *testing.T, s *copySite) {
		s.bucket.Refuse = func(r standin.Request) *standin.Refusal {
			if r.Op == standin.Copy {
				return &standin.Refusal{Status: http.StatusForbidden, Code: "AccessDenied"}
			}
			return nil
		}
		s.did(s.link("/b"))
		s.want("b", s.data, true)
	})
	onCopySite(t, "lost answer", func(t *testing.T, s *copySite) {
		s.copied = func() error { return syscall.ECONNRESET }
		s.did(s.link("/b"))
		s.want("b", s.data, false)
	})
	onCopySite(t, "restart of the leader", func(t *testing.T, s *copySite) {
		copied, linked := make(chan struct{}), make(chan error)
		s.copied = func() error { close(copied); time.Sleep(5 * time.Second); return syscall.ECONNRESET }
		go func() { linked <- s.link("/b") }()
		<-copied
		s.cluster.StopMaster(0)
		s.cluster.StartMaster(0)
		s.did(<-linked)
		if s.want("b", s.data, false); s.bucket.Asked(standin.Copy) != 1 || s.listed("/")["b"].Links != 2 {
			t.Errorf("%d copies, or the name is no link", s.bucket.Asked(standin.Copy))
		}
	})
	onCopySite(t, "original removed during a long copy", func(t *testing.T, s *copySite) {
		copied, linked := make(chan struct{}), make(chan error)
		s.copied = func() error { close(copied); time.Sleep(4 * time.Minute); return nil }
		go func() { linked <- s.link("/b") }()
		<-copied
		s.did(s.fs.Remove(s.ctx, "/a", client.RemoveOptions{}), <-linked)
		s.want("b", s.data, false)
	})
	for name, meddle := range map[string]func(*standin.Bucket){
		"name taken":        func(b *standin.Bucket) { b.Put("b", []byte("theirs")) },
		"original replaced": func(b *standin.Bucket) { b.Put("a", []byte("theirs")) },
		"original gone":     func(b *standin.Bucket) { b.Delete("a") },
	} {
		onCopySite(t, name, func(t *testing.T, s *copySite) {
			meddle(s.bucket)
			before := s.bucket.Objects()["b"]
			_, err := s.fs.CopyStored(s.ctx, s.a, client.Info{Path: "/b"}, client.AsyncThrough)
			if s.did(); !errors.Is(err, errors.ErrUnsupported) || s.bucket.Objects()["b"] != before {
				t.Errorf("%v, and the bucket has %q", err, s.bucket.Keys())
			}
		})
	}
}

func TestBucketCopiesIntoAFile(t *testing.T) {
	t.Parallel()
	const first = 3 << 19
	onCopySite(t, "in two requests", func(t *testing.T, s *copySite) {
		f, a := s.create("/b"), s.a.FileNumber()
		if err := f.CopyFrom(s.ctx, a, 0, first, false); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("a part of a file: %v", err)
		}
		s.did(f.CopyFrom(s.ctx, a, 0, first, true), f.CopyFrom(s.ctx, a, first, s.a.Length-first, false), f.Publish(s.ctx, "/b"))
		if s.want("b", s.data, false); s.bucket.Asked(standin.Copy) != 1 || s.bucket.Asked(standin.Part) != 0 {
			t.Error("the file was stored again")
		}
	})
	onCopySite(t, "without the second request", func(t *testing.T, s *copySite) {
		f := s.create("/b")
		s.did(f.CopyFrom(s.ctx, s.a.FileNumber(), 0, first, true), f.Publish(s.ctx, "/b"))
		s.want("b", s.data[:first], s.bucket.Asked(standin.Get) > 0)
	})
	onCopySite(t, "over a pending version", func(t *testing.T, s *copySite) {
		f := s.create("/b")
		_, err := f.WriteAt([]byte("old"), 0)
		s.did(err, f.Publish(s.ctx, "/b"), f.Truncate(0), f.CopyFrom(s.ctx, s.a.FileNumber(), 0, s.a.Length, false), f.Publish(s.ctx, "/b"))
		s.want("b", s.data, false)
	})
	onCopySite(t, "as permissions and write types allow", func(t *testing.T, s *copySite) {
		s.did(s.stream("b", []byte("old")))
		bob, b := s.cluster.ClientOf("bob"), s.listed("/")["b"]
		for _, test := range []struct {
			a, b    uint32
			kind    client.WriteType
			allowed bool
		}{{0o600, 0o666, client.AsyncThrough, false}, {0o644, 0o644, client.AsyncThrough, false}, {0o644, 0o666, client.MustCache, false}, {0o644, 0o666, client.AsyncThrough, true}} {
			s.did(s.fs.Chmod(s.ctx, "/a", test.a), s.fs.Chmod(s.ctx, "/b", test.b))
			_, err := bob.CopyStored(t.Context(), s.a, b, test.kind)
			if (err == nil) != test.allowed || bytes.Equal(s.bucket.Objects()["b"].Data, s.data) != test.allowed {
				t.Errorf("%+v: %v", test, err)
			}
		}
		if _, err := bob.CopyStored(t.Context(), s.a, b, client.AsyncThrough); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("over a version that is gone: %v", err)
		}
	})
}
