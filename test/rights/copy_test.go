package rights

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"goosefs/internal/client"
	"goosefs/test/need"
)

// original is an entry of a tree of the user daemon, with the mode that its copy must have.
type original struct {
	path, group, acl string
	mode, copy       uint32
}

func originals() []original {
	return []original{
		{"", "daemon", "", 0o755, 0o755},
		{"/private", "daemon", "", 0o600, 0o600},
		{"/read-only", "daemon", "", 0o444, 0o444},
		{"/program", "daemon", "", 0o4777, 0o755},
		{"/own-group", "daemon", "", 0o640, 0o640},
		{"/other-group", "bin", "", 0o640, 0o600},
		{"/denies", "daemon", "user:sys:---", 0o644, 0o600},
		{"/mask", "daemon", "user:bin:r--", 0o600, 0o600},
		{"/closed/", "daemon", "", 0o700, 0o700},
		{"/closed/f", "daemon", "", 0o644, 0o644},
		{"/team/", "daemon", "", 0o750, 0o750},
		{"/hr/", "daemon", "user:sys:---", 0o755, 0o700},
		{"/hr/f", "daemon", "", 0o644, 0o644},
	}
}

func (s *site) makeOriginals(top string) {
	for _, o := range originals() {
		p := top + strings.TrimSuffix(o.path, "/")
		if o.path == "" || strings.HasSuffix(o.path, "/") {
			must(s.t, s.admin.Mkdir(s.t.Context(), p, client.MkdirOptions{}))
		} else {
			w, err := s.admin.CreateFile(s.t.Context(), p, client.CreateOptions{Type: client.CacheThrough})
			must(s.t, err)
			_, err = w.Write([]byte("x"))
			must(s.t, errors.Join(err, w.Close()))
		}
		must(s.t, s.admin.SetAttributes(s.t.Context(), p, client.Attributes{Mode: &o.mode, Owner: new("daemon"), Group: &o.group}))
		if o.acl != "" {
			must(s.t, s.run("", "setfacl", "-m", o.acl, p))
		}
	}
}

func (s *site) stat(p string) client.Info {
	s.t.Helper()
	info, err := s.admin.Stat(s.t.Context(), strings.TrimSuffix(p, "/"), client.StatOptions{})
	must(s.t, err)
	return info
}

func TestNoCopyIsMoreOpen(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	defer syscall.Umask(syscall.Umask(0o022))
	s, local := newSite(t, accounts(t)), t.TempDir()
	s.makeOriginals("/from")
	inCluster := func(p string) uint32 { return s.stat(p).Mode }
	onHost := func(p string) uint32 {
		var stat syscall.Stat_t
		must(t, syscall.Stat(p, &stat))
		return stat.Mode & 0o7777
	}
	expect := func(p string, got, want uint32) {
		t.Helper()
		if got != want {
			t.Errorf("%s has the mode %o, want %o", p, got, want)
		}
	}

	for _, way := range []string{"cp -R", "distributedCp"} {
		to := "/out/" + way[:2]
		run := func(from, to string) { must(t, s.run("daemon", append(strings.Fields(way), from, to)...)) }
		run("/from", to)
		for _, o := range originals() {
			expect(to+o.path, inCluster(to+o.path), o.copy)
		}

		must(t, s.run("daemon", "mkdir", to+"-open/closed"))
		run("/from/closed", to+"-open"+map[string]string{"distributedCp": "/closed"}[way])
		expect(to+"-open/closed/f", inCluster(to+"-open/closed/f"), 0o600)

		must(t, s.run("daemon", "setfacl", "-m", "default:user:sys:rwx", to+"-open"))
		run("/from/own-group", to+"-open")
		expect(to+"-open/own-group", inCluster(to+"-open/own-group"), 0o600)

		syscall.Umask(0o077)
		run("/from/program", to+"-umask")
		syscall.Umask(0o022)
		expect(to+"-umask", inCluster(to+"-umask"), 0o700)
	}

	// The folder gives the copies on the host the group of their originals.
	must(t, os.Chown(local, 0, accounts(t)[0].gid))
	must(t, syscall.Chmod(local, 0o2755))
	must(t, s.run("daemon", "copyToLocal", "/from", local))
	must(t, s.run("daemon", "copyFromLocal", local+"/from", "/out/back"))
	for _, o := range originals() {
		expect(local+"/from"+o.path, onHost(local+"/from"+o.path)&^syscall.S_ISGID, o.copy)
		expect("/out/back"+o.path, inCluster("/out/back"+o.path), o.copy)
	}
	replaced := filepath.Join(local, "replaced")
	must(t, os.WriteFile(replaced, nil, 0o600))
	must(t, s.run("daemon", "copyToLocal", "/from/read-only", replaced))
	expect(replaced, onHost(replaced), 0o400)
	must(t, os.MkdirAll(local+"/open/closed", 0o755))
	must(t, s.run("daemon", "copyToLocal", "/from/closed", local+"/open"))
	expect("a file in an open folder", onHost(local+"/open/closed/f"), 0o600)

	denies := filepath.Join(local, "denies")
	must(t, os.WriteFile(denies, nil, 0o644))
	eveOut := "\x02\x00\x00\x00\x01\x00\x06\x00\xff\xff\xff\xff\x02\x00\x00\x00\x03\x00\x00\x00\x04\x00\x04\x00\xff\xff\xff\xff" +
		"\x10\x00\x04\x00\xff\xff\xff\xff\x20\x00\x04\x00\xff\xff\xff\xff"
	must(t, syscall.Setxattr(denies, "system.posix_acl_access", []byte(eveOut), 0))
	must(t, s.run("daemon", "copyFromLocal", denies, "/out/denies"))
	expect("/out/denies", inCluster("/out/denies"), 0o600)

	var archive bytes.Buffer
	packed := tar.NewWriter(&archive)
	must(t, errors.Join(packed.AddFS(fstest.MapFS{"d/f": {Mode: 0o644}}), packed.Close(), os.WriteFile(local+"/a.tar", archive.Bytes(), 0o600)))
	must(t, errors.Join(s.run("daemon", "copyFromLocal", local+"/a.tar", "/out"), s.run("daemon", "decompress", "/out/a.tar")))
	expect("/out/d", inCluster("/out/d"), 0o700)
	expect("/out/d/f", inCluster("/out/d/f"), 0o600)

	must(t, s.run("", "cp", "-R", "-p", "/from", "/out/preserved"))
	s.clients[""] = s.admin
	for i, user := range []string{"", "daemon"} {
		from, to := fmt.Sprint("/out/moving", i), fmt.Sprint("/out/moved", i)
		s.makeOriginals(from)
		out := s.job(user, func(ctx context.Context, f *client.FS) (client.Job, error) {
			return f.StartCopy(ctx, from, to, client.CopyOptions{Move: true, Type: client.CacheThrough})
		})
		if out.failed {
			t.Fatal(out.text)
		}
	}
	for _, to := range []string{"/out/preserved", "/out/moved0", "/out/moved1"} {
		for _, o := range originals() {
			if a, b := s.stat("/from"+o.path), s.stat(to+o.path); a.Mode != b.Mode || a.Owner != b.Owner || a.Group != b.Group || !slices.Equal(a.ACL, b.ACL) {
				t.Errorf("%s is %s:%s %o %v, want %s:%s %o %v", b.Path, b.Owner, b.Group, b.Mode, b.ACL, a.Owner, a.Group, a.Mode, a.ACL)
			}
		}
	}

	// sys reads it by an entry of its list, and cannot give its group.
	must(t, s.run("", "setfacl", "-m", "user:sys:r--", "/from/other-group"))
	must(t, s.run("sys", "cp", "-p", "/from/other-group", "/out/of-sys"))
	expect("/out/of-sys", inCluster("/out/of-sys"), 0o600)
}
