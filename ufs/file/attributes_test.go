package file_test

import (
	"os"
	"strings"
	"testing"

	"goosefs/test/need"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/file"

	"golang.org/x/sys/unix"
)

// ways are those in which a new file gets its name.
var ways = map[string]func(*testing.T, *file.UFS, ufs.Draft){
	"small": func(t *testing.T, u *file.UFS, d ufs.Draft) {
		_, err := u.PutFile(t.Context(), d, []byte("new"))
		must(t, err)
	},
	"upload": func(t *testing.T, u *file.UFS, d ufs.Draft) {
		upload, receipt := filled(t, u, d, []byte("new"))
		_, err := u.Complete(t.Context(), d, upload, receipt)
		must(t, err)
	},
	"move": func(t *testing.T, u *file.UFS, d ufs.Draft) {
		to := ufs.Object{Name: d.Name, Version: d.Over}
		d.Name, d.Over = "temporary", ""
		info, err := u.PutFile(t.Context(), d, []byte("new"))
		must(t, err)
		_, err = u.MoveFile(t.Context(), ufs.Object{Name: d.Name, Version: info.Version}, to)
		must(t, err)
	},
}

func wantRights(t *testing.T, path, want string) {
	t.Helper()
	if got := rights(t, path); got != want {
		t.Errorf("%s has %s, want %s", path, got, want)
	}
}

func TestNewFileGetsItsOwner(t *testing.T) {
	need.Root(t)
	for way, write := range ways {
		for owner, want := range map[ufs.Owner]string{
			{User: "4001", Group: "4002"}:                  "4001:4002 755 1",
			{User: "no-such-user", Group: "4002"}:          "0:4002 755 1",
			{User: "no-such-user", Group: "no-such-group"}: "0:0 755 1",
		} {
			dir, d := t.TempDir(), ufstest.Draft("f", "")
			d.Owner, d.Mode = owner, 0o755|os.ModeSetuid|os.ModeSetgid
			write(t, mount(t, dir), d)
			t.Log(way)
			wantRights(t, dir+"/f", want)
		}
	}
}

func TestOnlyOwnWorkIsGivenAway(t *testing.T) {
	need.Root(t)
	dir, owner := t.TempDir(), ufs.Owner{User: "4001", Group: "4002"}
	u := mount(t, dir)
	must(t, os.Mkdir(dir+"/old", 0o700))
	put(t, dir+"/target", "bytes")
	for _, name := range []string{"old", "new"} {
		must(t, u.PutDirFor(t.Context(), name, 0o770, owner))
	}
	link := ufstest.Draft("link", "")
	link.Owner = owner
	_, err := u.PutLink(t.Context(), link, "target")
	must(t, err)
	ufstest.WantErrno(t, u.Chown(t.Context(), ufs.Object{Name: "target", Version: "another"}, owner), unix.ESTALE)
	for name, want := range map[string]uint32{"old": 0, "new": 4001, "link": 4001, "target": 0} {
		var s unix.Stat_t
		if must(t, unix.Lstat(dir+"/"+name, &s)); s.Uid != want {
			t.Errorf("%s belongs to %d, want %d", name, s.Uid, want)
		}
	}
}

func TestNewFileObeysTheDefaultList(t *testing.T) {
	need.Root(t)
	for way, write := range ways {
		t.Run(way, func(t *testing.T) {
			dir, d := t.TempDir(), ufstest.Draft("f", "")
			must(t, unix.Setxattr(dir, "system.posix_acl_default", listFor(4001), 0))
			u := mount(t, dir)
			d.Mode = 0o775
			write(t, u, d)
			must(t, u.PutDir(t.Context(), "d", 0o775))
			must(t, os.WriteFile(dir+"/direct", nil, 0o775))
			must(t, os.Mkdir(dir+"/directdir", 0o775))
			wantRights(t, dir+"/f", rights(t, dir+"/direct"))
			wantRights(t, dir+"/d", rights(t, dir+"/directdir"))
		})
	}
}

func TestFileRenamedOverItsLikeGetsItsList(t *testing.T) {
	need.Root(t)
	for way, write := range ways {
		for name, c := range map[string]struct {
			list   []byte
			change func(*ufs.Draft)
			kept   bool
		}{
			"alike":         {listFor(4003), func(*ufs.Draft) {}, true},
			"no list":       {nil, func(*ufs.Draft) {}, true},
			"another owner": {listFor(4003), func(d *ufs.Draft) { d.Owner.User = "4005" }, false},
			"another mode":  {listFor(4003), func(d *ufs.Draft) { d.Mode = 0o600 }, false},
			"removed first": {listFor(4003), func(d *ufs.Draft) { d.AfterRemoval = true }, way == "move"},
		} {
			t.Run(way+"/"+name, func(t *testing.T) {
				dir := t.TempDir()
				must(t, os.WriteFile(dir+"/f", []byte("older"), 0o644))
				must(t, os.Chown(dir+"/f", 4001, 4002))
				if c.list != nil {
					must(t, unix.Setxattr(dir+"/f", "system.posix_acl_access", c.list, 0))
				}
				must(t, unix.Setxattr(dir, "system.posix_acl_default", listFor(4004), 0))
				u, before := mount(t, dir), rights(t, dir+"/f")
				old, err := u.Stat(t.Context(), "f")
				must(t, err)
				d := ufstest.Draft("f", old.Version)
				d.Mode, d.Owner = old.Mode, ufs.Owner{User: old.Owner, Group: old.Group}
				c.change(&d)
				write(t, u, d)
				// a30f and a40f are 4003 and 4004 in a list.
				if after := rights(t, dir+"/f"); c.kept && after != before || !c.kept && (strings.Contains(after, "a30f") || !strings.Contains(after, "a40f")) {
					t.Errorf("it had %s, and has %s", before, after)
				}
			})
		}
	}
}
