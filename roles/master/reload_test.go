package master_test

import (
	"io/fs"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/ufs"
)

// New credentials for all under file systems count at once for mounts in use. Wrong ones are refused, and change nothing.
func TestReload(t *testing.T) {
	t.Parallel()
	var right, opened atomic.Value
	right.Store("old")
	configured := func(secret string) *conf.Conf {
		c, _, err := conf.Load(conf.Input{EtcDir: t.TempDir(), Env: func(string) string { return "" }, Args: []string{"aws.secretKey=" + secret}})
		must(t, err)
		return c
	}
	source := mem.New()
	put(t, source, "f", "data")
	m := alone(t, func(o *master.Options) {
		inner := o.OpenUFS
		o.UFSOptions = map[string]string{"aws.secretKey": "old"}
		o.OpenUFS = func(uri string, options map[string]string) (ufs.UFS, string, error) {
			if secret := options["aws.secretKey"]; uri == "mem://keyed" {
				if secret != right.Load() {
					return nil, "", &fs.PathError{Op: "open", Path: uri, Err: syscall.EACCES}
				}
				opened.Store(secret)
			}
			return inner(uri, options)
		}
	}, map[string]ufs.UFS{"mem://keyed": source})
	must(t, m.Mount(t.Context(), "/k", "mem://keyed", client.MountOptions{}))
	stat(t, m.FS, "/k/f")
	want(t, m.Reload(configured("new")), syscall.EACCES, "/k does not accept the new options")
	put(t, source, "g", "data")
	wantNames(t, m.FS, "/k", true, "f", "g")
	right.Store("new")
	must(t, m.Reload(configured("new")))
	put(t, source, "h", "data")
	wantNames(t, m.FS, "/k", true, "f", "g", "h")
	if opened.Load() != "new" {
		t.Errorf("it was opened with %v", opened.Load())
	}
}
