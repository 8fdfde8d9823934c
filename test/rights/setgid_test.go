package rights

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/need"
)

// All that is made in a directory with the set-group-ID bit gets its group. The mode of a copy is the one that is safe with that group.
func TestNewFilesInheritTheGroup(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	defer syscall.Umask(syscall.Umask(0o022))
	users, local := accounts(t), filepath.Join(t.TempDir(), "f")
	s, ctx := newSite(t, users), t.Context()
	s.makeOriginals("/from")
	s.makeOriginals("/out/moving")
	must(t, s.admin.Mkdir(ctx, "/team", client.MkdirOptions{}))
	must(t, s.admin.SetAttributes(ctx, "/team", client.Attributes{Mode: new(uint32(0o2770)), Owner: new("daemon"), Group: new("bin")}))
	must(t, errors.Join(os.WriteFile(local, nil, 0o640), os.Chown(local, users[0].uid, users[1].gid)))

	for _, words := range [][]string{
		{"copyFromLocal", local, "/team/local"}, {"cp", "-R", "/from", "/team/cp"}, {"touch", "/team/touched"}, {"mkdir", "/team/a/b"},
	} {
		must(t, s.run("daemon", words...))
	}
	if out := s.request("daemon", "PUT", "team/s3/f"); out.failed {
		t.Fatal(out.text)
	}
	for from, to := range map[string]string{"/from": "/team/job", "/out/moving": "/team/moved"} {
		if out := s.job("daemon", func(ctx context.Context, f *client.FS) (client.Job, error) {
			return f.StartCopy(ctx, from, to, client.CopyOptions{Move: from != "/from"})
		}); out.failed {
			t.Fatal(out.text)
		}
	}
	for p, mode := range map[string]uint32{
		"local": 0o640, "touched": 0o644, "a": 0o2755, "a/b": 0o2755, "s3": 0o2755, "s3/f": 0o644,
		"cp": 0o2755, "cp/other-group": 0o640, "cp/own-group": 0o600, "cp/team": 0o2700,
		"job": 0o2755, "job/other-group": 0o640, "job/own-group": 0o600, "job/team": 0o2700,
	} {
		if is := s.stat("/team/" + p); is.Owner != "daemon" || is.Group != "bin" || is.Mode != mode {
			t.Errorf("%s is %s:%s %o, want daemon:bin %o", p, is.Owner, is.Group, is.Mode, mode)
		}
	}
	for _, o := range originals() {
		if is := s.stat("/team/moved" + o.path); is.Group != o.group || o.acl == "" && is.Mode&0o777 != o.mode&0o777 {
			t.Errorf("%s is moved with the group %s and the mode %o, want %s and %o", o.path, is.Group, is.Mode, o.group, o.mode)
		}
	}
}
