package master_test

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/roles/master/offline"
)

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
