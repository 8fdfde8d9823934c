package master_test

import (
	"context"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/file"
)

// sickFile is an under file system in which one file cannot be read.
type sickFile struct {
	ufs.UFS
	name string
	why  atomic.Pointer[ufs.Reason] // nil: it is well
}

func (s *sickFile) err() error {
	if why := s.why.Load(); why != nil {
		return why
	}
	return nil
}

func (s *sickFile) Stat(ctx context.Context, name string) (ufs.Info, error) {
	if err := s.err(); name == s.name && err != nil {
		return ufs.Info{}, err
	}
	return s.UFS.Stat(ctx, name)
}

func (s *sickFile) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		for info, err := range s.UFS.List(ctx, name) {
			if why := s.err(); info.Name == s.name && why != nil {
				info = ufs.Info{Name: info.Name, Omitted: why}
			}
			if !yield(info, err) {
				return
			}
		}
	}
}

// TestOneSickFile: a file that fails spoils nothing but itself. Its directory says that it is not shown and why, who opens it is
// told the source's reason, and when it is well again it is there.
func TestOneSickFile(t *testing.T) {
	src := &sickFile{UFS: mem.New(), name: "bad"}
	for _, name := range []string{"a", "bad", "c"} {
		put(t, src.UFS, name, name)
	}
	src.why.Store(&ufs.Reason{Errno: syscall.EIO, Text: "the server answered 500", Object: true})
	m := alone(t, nil, map[string]ufs.UFS{"mem://root": src})
	wantNames(t, m.FS, "/", false, "a", "c")
	if got := string(stat(t, m.FS, "/").Xattr["goosefs.omitted"]); got != "1 entry is not shown: bad: the server answered 500" {
		t.Errorf("the directory says %q", got)
	}
	_, err := m.Stat(t.Context(), "/bad", client.StatOptions{})
	want(t, err, syscall.EIO, "the server answered 500")

	src.why.Store(nil)
	id := stat(t, m.FS, "/bad").ID
	wantNames(t, m.FS, "/", true, "a", "bad", "c")
	if got, said := stat(t, m.FS, "/").Xattr["goosefs.omitted"]; said {
		t.Errorf("the directory still says %q", got)
	}

	// A file that is known is not forgotten because the source refuses it for a while.
	src.why.Store(&ufs.Reason{Errno: syscall.EACCES, Text: "the server answered 403", Object: true})
	wantNames(t, m.FS, "/", true, "a", "bad", "c")
	if _, err := m.Stat(t.Context(), "/bad", client.StatOptions{Sync: true}); err == nil {
		t.Error("the source's refusal is not told")
	}
	if got := stat(t, m.FS, "/bad").ID; got != id {
		t.Errorf("the file has another id, %d, not %d: what was cached of it is lost", got, id)
	}
	src.why.Store(&ufs.Reason{Errno: syscall.ENOENT, Text: "the server answered 404", Object: true})
	wantNames(t, m.FS, "/", true, "a", "c")
}

// keptOpen is a local folder for several mounts.
type keptOpen struct{ *file.UFS }

func (keptOpen) Close() error { return nil }

// TestSameBytes: a new mode gives a file in a local folder another version. It keeps its id, and so what is cached of it.
func TestSameBytes(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "f"), []byte("data"), 0o644))
	src, err := file.New(dir, file.Options{})
	must(t, err)
	m := alone(t, nil, map[string]ufs.UFS{"mem://root": keptOpen{src}})
	was := stat(t, m.FS, "/f")
	change := func(mode os.FileMode) {
		t.Helper()
		must(t, os.Chmod(filepath.Join(dir, "f"), mode))
	}
	change(0o600)
	for info, err := range m.List(t.Context(), "/", client.StatOptions{Sync: true}) {
		must(t, err)
		if info.ID != was.ID || info.Mode != 0o600 {
			t.Errorf("after chmod the listing has id %d, mode %o; want %d, 600", info.ID, info.Mode, was.ID)
		}
	}
	change(0o640)
	if info, err := m.Stat(t.Context(), "/f", client.StatOptions{Sync: true}); err != nil || info.ID != was.ID || info.Mode != 0o640 {
		t.Errorf("after chmod the file has id %d, mode %o (%v); want %d, 640", info.ID, info.Mode, err, was.ID)
	}
	must(t, os.WriteFile(filepath.Join(dir, "f"), []byte("DATA"), 0o644))
	if info, err := m.Stat(t.Context(), "/f", client.StatOptions{Sync: true}); err != nil || info.ID == was.ID {
		t.Errorf("other bytes have the same id (%v)", err)
	}
}

// TestFullJournalLeavesSource: what is refused for want of space in the journal has not happened in the source either.
func TestFullJournalLeavesSource(t *testing.T) {
	src := mem.New()
	for _, name := range []string{"moved", "removed"} {
		put(t, src, name, name)
	}
	var free atomic.Int64
	free.Store(1 << 40)
	m := alone(t, func(o *master.Options) { o.FreeSpace = free.Load }, map[string]ufs.UFS{"mem://root": src})
	wantNames(t, m.FS, "/", false, "moved", "removed")
	free.Store(0)
	wait.Until(t, "the master notices that its disk is full", func() bool {
		c, err := m.Cluster(t.Context())
		return err == nil && c.Full
	})
	err := m.Rename(t.Context(), "/moved", "/moved2")
	want(t, err, syscall.ENOSPC, "full")
	err = m.Remove(t.Context(), "/removed", client.RemoveOptions{})
	want(t, err, syscall.ENOSPC, "full")
	if !has(t, src, "moved") || has(t, src, "moved2") || !has(t, src, "removed") {
		t.Error("what was refused was done in the source all the same")
	}
	put(t, src, "later", "later")
	wait.Until(t, "a name that is new in the source is found", func() bool { // the next segment is allocated in the background
		_, err := m.Stat(t.Context(), "/later", client.StatOptions{Sync: true})
		return err == nil
	})
	free.Store(1 << 40)
	wait.Until(t, "changes are taken again", func() bool { return m.Rename(t.Context(), "/moved", "/moved2") == nil })
	if !strings.Contains(strings.Join(names(t, m.FS, "/", false), " "), "moved2") {
		t.Error("the moved file is not listed")
	}
}

// phantomDirectory is a store whose lookups find a directory that its listings do not, as after all its versioned objects were deleted.
type phantomDirectory struct{ ufs.UFS }

func (p phantomDirectory) Stat(ctx context.Context, name string) (ufs.Info, error) {
	if name == "dir" {
		return ufs.Info{Name: name, Dir: true}, nil
	}
	return p.UFS.Stat(ctx, name)
}

func TestDirectoryThatOnlyALookupFindsIsEmpty(t *testing.T) {
	t.Parallel()
	store := mem.New()
	store.Put("dir/f", []byte("x"))
	m := alone(t, nil, map[string]ufs.UFS{"mem://root": phantomDirectory{store}})
	if got := below(t, m.FS, "/dir", client.StatOptions{}); len(got) != 1 {
		t.Fatalf("listed %v", got)
	}
	store.Delete("dir/f")
	store.Delete("dir")
	if got := below(t, m.FS, "/dir", client.StatOptions{Sync: true}); len(got) != 0 {
		t.Errorf("listed %v", got)
	}
}
