package master_test

import (
	"io/fs"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/ufs"
)

// The settings of a mount are changed while it stays. Its secrets are shown nowhere, and need not be known to change the rest.
func TestUpdateMount(t *testing.T) {
	t.Parallel()
	source := mem.New()
	put(t, source, "f", "data")
	var opened atomic.Value
	m := alone(t, func(o *master.Options) {
		inner := o.OpenUFS
		o.OpenUFS = func(uri string, options map[string]string) (ufs.UFS, string, error) {
			if uri == "mem://keyed" && options["x.secret.key"] != "right" {
				return nil, "", &fs.PathError{Op: "open", Path: uri, Err: syscall.EACCES}
			}
			if uri == "mem://keyed" {
				opened.Store(options)
			}
			return inner(uri, options)
		}
	}, map[string]ufs.UFS{"mem://keyed": source})
	f, ctx := m.FS, t.Context()
	options := map[string]string{"x.secret.key": "right", "appid": "hidden", "region": "shown"}
	must(t, f.Mount(ctx, "/k", "mem://keyed", client.MountOptions{Options: options, Secrets: []string{"appid"}}))
	wantTable := func(want string) {
		t.Helper()
		if got := table(t, f); got != "/ mem://root mem false map[]\n"+want {
			t.Errorf("mounts:\n%s", got)
		}
	}
	wantTable("/k mem://keyed mem false map[appid:****** region:shown x.secret.key:******]\n")
	id := stat(t, f, "/k/f").ID

	want(t, f.UpdateMount(ctx, "/k", client.MountOptions{Options: map[string]string{"x.secret.key": "wrong"}}), syscall.EACCES, "cannot mount mem://keyed at /k")
	wantTable("/k mem://keyed mem false map[appid:****** region:shown x.secret.key:******]\n")

	must(t, f.UpdateMount(ctx, "/k", client.MountOptions{ReadOnly: true, Secrets: []string{"new"},
		Options: map[string]string{"x.secret.key": "******", "appid": "******", "region": "other", "new": "hidden"}}))
	wantTable("/k mem://keyed mem true map[appid:****** new:****** region:other x.secret.key:******]\n")
	if last := opened.Load().(map[string]string); last["x.secret.key"] != "right" || last["appid"] != "hidden" || last["new"] != "hidden" {
		t.Errorf("it was opened with %v", last)
	}
	if now := stat(t, f, "/k/f").ID; now != id {
		t.Errorf("the file was %d and is %d", id, now)
	}
	want(t, f.UpdateMount(ctx, "/nothing", client.MountOptions{}), syscall.ENOENT, "")
}
