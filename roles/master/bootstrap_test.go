package master_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/master"
	"goosefs/roles/master/offline"
	"goosefs/test/mem"
	"goosefs/test/rolestest"
	"goosefs/ufs"
)

// Without an under file system, / needs no folder of any host: every leader lists it, and the cache keeps what was written for it.
func TestRootWithoutUnderFileSystem(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{NoRoot: true, Workers: 1})
	f := c.Client()
	write := func(path string, o client.CreateOptions) error {
		w, err := f.CreateFile(t.Context(), path, o)
		if err != nil {
			return err
		}
		if _, err := w.Write([]byte("result")); err != nil {
			return err
		}
		return w.Close()
	}
	must(t, write("/result", client.CreateOptions{Type: client.MustCache}))
	must(t, write("/dir/result", client.CreateOptions{Default: client.MustCache, Recursive: true}))
	want(t, f.Persist(t.Context(), "/result"), syscall.EINVAL, "distributedMv")
	must(t, f.Mount(t.Context(), "/data", t.TempDir(), client.MountOptions{}))
	must(t, write("/data/result", client.CreateOptions{Default: client.CacheThrough}))
	if i := stat(t, f, "/data/result"); i.Persistence != "PERSISTED" {
		t.Errorf("a file in a mount is %s", i.Persistence)
	}

	c.StopMaster(c.Leader())
	for _, path := range []string{"/result", "/dir/result"} {
		if i := stat(t, f, path); i.Persistence != "NOT_PERSISTED" || i.Length != 6 {
			t.Errorf("%s is %s with %d bytes", path, i.Persistence, i.Length)
		}
	}
	wantNames(t, f, "/", false, "data", "dir", "result")
}

// A root that is configured later is mounted while / is empty; what is in / by then stays.
func TestRootConfiguredLater(t *testing.T) {
	for _, written := range []bool{false, true} {
		c := rolestest.Start(t, rolestest.Options{NoRoot: true, Masters: 1, Workers: 1})
		f := c.Client()
		if written {
			must(t, f.Mkdir(t.Context(), "/result", client.MkdirOptions{}))
		}
		c.StopMaster(0)
		c.Root = t.TempDir()
		c.StartMaster(0)
		if i := stat(t, f, "/"); i.MountPoint == written {
			t.Errorf("with entries in /: %v; / is a mount: %v", written, i.MountPoint)
		}
		if written {
			stat(t, f, "/result")
		}
	}
}

// Check reads the folders of a running master, and refuses what its start would.
func TestCheck(t *testing.T) {
	t.Parallel()
	q, f := three(t)
	at := func(name string) master.Options {
		return master.Options{
			Name: name, Masters: []master.Member{{Journal: name + journal(0)[len(hostOf(0)):]}},
			JournalDir: filepath.Join(q.folder(0), "journal"), MetaDir: filepath.Join(q.folder(0), "meta"),
		}
	}
	j, err := master.Check(at(hostOf(0)))
	if slices.Sort(j.Members); err != nil || j.Cluster != leading(t, f).ID || !slices.Equal(j.Members, []string{journal(0), journal(1), journal(2)}) {
		t.Errorf("%+v: %v", j, err)
	}
	j, err = master.Check(at("other"))
	if want(t, err, syscall.EINVAL, "this master has moved"); !j.Moved {
		t.Errorf("%+v", j)
	}
	must(t, os.WriteFile(filepath.Join(q.folder(0), "journal", "OUT-OF-SERVICE"), nil, 0o600))
	_, err = master.Check(at(hostOf(0)))
	want(t, err, syscall.EBADMSG, "out of service")
}

// A staged backup is restored once. The namespace counts as used from its first change on.
func TestStagedBackup(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	var o master.Options
	note := func(started *master.Options) { o = started.WithDefaults() }
	unused := func() bool {
		j, err := master.Check(o)
		must(t, err)
		return j.Unused()
	}
	q.start(0, note, 0)
	f := q.client(0)
	stat(t, f, "/")
	if !unused() {
		t.Error("a new namespace counts as used")
	}
	must(t, f.Mkdir(t.Context(), "/d", client.MkdirOptions{CacheOnly: true}))
	if unused() {
		t.Error("a namespace with a directory counts as unused")
	}
	b, err := f.Backup(t.Context(), q.dir)
	must(t, err)
	q.stop(0)
	must(t, os.RemoveAll(o.JournalDir))
	if j, err := master.Check(o); err != nil || !j.Stranded {
		t.Errorf("without its journal: %+v, %v", j, err)
	}
	must(t, os.Mkdir(o.JournalDir, 0o700))
	must(t, os.Rename(b.Path, offline.StagedBackup(o.JournalDir)))
	q.start(0, nil, 0)
	stat(t, q.client(0), "/d")
	_, err = os.Stat(offline.StagedBackup(o.JournalDir))
	want(t, err, syscall.ENOENT, "")
}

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
