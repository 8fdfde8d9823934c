package writeback

import (
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
)

const modeHeader = "X-Amz-Meta-Mode"

// withForeignFile gives the site the private file d/f of another program, beside a newer one without a mode. So goosefs reads none.
func (s *copySite) withForeignFile(data []byte) (f client.Info, header map[string]string) {
	header = map[string]string{
		modeHeader: "100600", "X-Amz-Meta-Uid": "7", "X-Amz-Meta-Xattr": "%7B%22user.a%22%3A%22eA%3D%3D%22%7D", "X-Amz-Tagging": "team=a",
		"X-Amz-Acl": "public-read", "Cache-Control": "no-store",
	}
	var pairs []string
	for name, value := range header {
		pairs = append(pairs, name, value)
	}
	s.bucket.Put("d/f", data, pairs...)
	time.Sleep(2 * time.Second)
	s.bucket.Put("d/plain", nil)
	s.listed("/")
	if f = s.listed("/d")["f"]; f.Mode != 0o644 {
		s.t.Fatalf("the mode %o has been read", f.Mode)
	}
	return f, header
}

func (s *copySite) wantHeader(key string, want map[string]string) {
	s.t.Helper()
	for name, value := range want {
		if got := s.bucket.Objects()[key].Header.Get(name); got != value {
			s.t.Errorf("%s of %s is %q, want %q", name, key, got, value)
		}
	}
}

// change opens a file, and publishes what do has done to it.
func (s *copySite) change(info client.Info, do func(*draft.File) error) error {
	f := s.files.Open(info)
	defer f.Close()
	return errors.Join(do(f), f.Publish(s.ctx, info.Path))
}

func appendLine(f *draft.File) error {
	_, err := f.Append([]byte("more\n"), 0)
	return err
}

func TestEditKeepsWhatWasNotRead(t *testing.T) {
	t.Parallel()
	link := func(s *copySite, f client.Info) error {
		_, err := s.files.Link(s.ctx, f.FileNumber(), "/g")
		return err
	}
	for name, c := range map[string]struct {
		key string
		do  func(*copySite, client.Info) error
	}{
		"append twice": {"d/f", func(s *copySite, f client.Info) error {
			s.did(s.change(f, appendLine))
			return s.change(f, appendLine)
		}},
		"rewrite": {"d/f", func(s *copySite, f client.Info) error {
			return s.change(f, func(f *draft.File) error { return errors.Join(f.Truncate(0), appendLine(f)) })
		}},
		"append and rename": {"a", func(s *copySite, f client.Info) error {
			return errors.Join(s.change(f, appendLine), s.fs.Replace(s.ctx, f.Path, "/a"))
		}},
		"copy into it": {"d/f", func(s *copySite, f client.Info) error {
			return s.change(f, func(f *draft.File) error {
				return errors.Join(f.Truncate(0), f.CopyFrom(s.ctx, s.a.FileNumber(), 0, s.a.Length, false))
			})
		}},
		"link": {"g", link},
		"link and remove": {"g", func(s *copySite, f client.Info) error {
			return errors.Join(link(s, f), s.fs.Remove(s.ctx, f.Path, client.RemoveOptions{}))
		}},
		"link and append": {"g", func(s *copySite, f client.Info) error { return errors.Join(link(s, f), s.change(f, appendLine)) }},
	} {
		for _, size := range []int{10, 2 << 20} {
			onCopySite(t, fmt.Sprint(name, " ", size), func(t *testing.T, s *copySite) {
				f, header := s.withForeignFile(make([]byte, size))
				s.did(c.do(s, f))
				s.wantHeader(c.key, header)
				if now := s.listed(path.Dir("/" + c.key))[path.Base(c.key)]; now.Mode != 0o600 {
					t.Errorf("the mode %o is shown", now.Mode)
				}
			})
		}
	}
}

func TestModeOfAnEdit(t *testing.T) {
	t.Parallel()
	onCopySite(t, "set to the usual one", func(t *testing.T, s *copySite) {
		f, _ := s.withForeignFile(nil)
		s.did(s.change(f, appendLine), s.fs.Chmod(s.ctx, f.Path, 0o640), s.fs.Chmod(s.ctx, f.Path, 0o644), s.change(f, appendLine))
		s.wantHeader("d/f", map[string]string{modeHeader: "0100644", "X-Amz-Meta-Uid": "7"})
	})
	onCopySite(t, "set by another program since it was read", func(t *testing.T, s *copySite) {
		s.bucket.Put("f", nil, modeHeader, "100666")
		f := s.listed("/")["f"]
		s.bucket.Put("f", nil, modeHeader, "100600")
		s.did(s.change(f, appendLine))
		s.wantHeader("f", map[string]string{modeHeader: "100600"})
	})
}

func TestFileThatTakesANameInheritsNothing(t *testing.T) {
	t.Parallel()
	write := func(s *copySite, path string) error {
		f := s.create(path)
		return errors.Join(appendLine(f), f.Publish(s.ctx, path), appendLine(f), f.Publish(s.ctx, path))
	}
	for name, replace := range map[string]func(*copySite) error{
		"after a removal": func(s *copySite) error {
			return errors.Join(s.fs.Remove(s.ctx, "/d/f", client.RemoveOptions{}), write(s, "/d/f"))
		},
		"by a rename": func(s *copySite) error { return errors.Join(write(s, "/d/new"), s.fs.Replace(s.ctx, "/d/new", "/d/f")) },
	} {
		onCopySite(t, name, func(t *testing.T, s *copySite) {
			s.withForeignFile(nil)
			s.did(replace(s))
			s.wantHeader("d/f", map[string]string{"X-Amz-Tagging": "", "X-Amz-Acl": "", "X-Amz-Meta-Uid": "", "X-Amz-Meta-Xattr": ""})
		})
	}
}

func TestEditThatWouldLoseTagsIsParked(t *testing.T) {
	t.Parallel()
	onCopySite(t, "append", func(t *testing.T, s *copySite) {
		f, header := s.withForeignFile(nil)
		s.bucket.DeniesTags = true
		if err := errors.Join(s.change(f, appendLine), s.fs.Flush(s.ctx, "/", nil)); err == nil || !strings.Contains(err.Error(), "s3:GetObjectTagging") {
			t.Errorf("the flush says %v", err)
		}
		s.wantHeader("d/f", header)
	})
}
