package file_test

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"unicode/utf8"

	"goosefs/test/ufstest"
	"goosefs/ufs"
)

// Names that are not UTF-8 are read and changed in their escaped form. Nothing that goes over the wire has their bytes.
func TestNamesThatAreNotUTF8(t *testing.T) {
	const rawDir, dir, name = "/\xb2\xe2", "%{B2E2}", "caf%{E9}"
	base, ctx := t.TempDir(), t.Context()
	must(t, os.Mkdir(base+rawDir, 0o755))
	put(t, base+rawDir+"/caf\xe9", "old")
	u := mount(t, base)
	wantRaw := func(raw, want string) {
		t.Helper()
		if got, err := os.ReadFile(base + rawDir + "/" + raw); err != nil || string(got) != want {
			t.Fatalf("%q has %q, %v", raw, got, err)
		}
	}

	all, err := ufstest.Collect(ctx, u, dir)
	must(t, err)
	old := all[name]
	if got, err := ufstest.Read(ctx, u, dir+"/"+name, old.Version, 0, 3); err != nil || string(got) != "old" {
		t.Fatalf("%q, %v; listed %v", got, err, all)
	}
	_, err = u.Stat(ctx, dir+"/none%{FF}")
	ufstest.WantErrno(t, err, syscall.ENOENT)
	if !strings.Contains(err.Error(), dir+"/none%{FF}") {
		t.Errorf("%q", err)
	}

	d := ufstest.Draft(dir+"/"+name, old.Version)
	handle, err := u.Begin(ctx, d)
	must(t, err)
	filler, err := u.Fill(ctx, d.Name, handle)
	must(t, err)
	must(t, filler.(ufs.Splicer).Splice(ctx, ufs.Object{Name: d.Name, Version: old.Version}, 0, 3))
	_, err = filler.Write([]byte("er"))
	must(t, err)
	receipt, err := filler.Finish(ctx)
	must(t, err)
	info, err := u.Complete(ctx, d, handle, receipt)
	if err != nil || info.Name != name || !utf8.ValidString(handle) {
		t.Fatalf("%+v, handle %q, %v", info, handle, err)
	}
	wantRaw("caf\xe9", "older")

	moved := ufs.Object{Name: dir + "/%{FF}"}
	info, err = u.MoveFile(ctx, ufs.Object{Name: d.Name, Version: info.Version}, moved)
	must(t, err)
	moved.Version = info.Version
	link, err := u.PutLink(ctx, ufstest.Draft(dir+"/link", ""), "%{FF}")
	must(t, err)
	wantRaw("link", "older")
	for _, err := range append(u.RemoveFiles(ctx, []ufs.Object{{Name: dir + "/link", Version: link}, moved}), u.RemoveDirs(ctx, []string{dir})...) {
		must(t, err)
	}
	if left, err := os.ReadDir(base); err != nil || len(left) != 0 {
		t.Errorf("%v, %v", left, err)
	}
}
