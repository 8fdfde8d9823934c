package history

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/wait"
)

func wantVersion(t *testing.T, reader string, f file, version int, got []byte, err error) {
	t.Helper()
	if err != nil || !bytes.Equal(got, f.content(version)) {
		t.Errorf("%s reads %s of %s, want version %d", reader, describe(got, err), f.name, version)
	}
}

// wantOldOrStale checks the read of a file that was opened at its second version.
func wantOldOrStale(t *testing.T, reader string, f file, got []byte, err error) {
	t.Helper()
	if !errors.Is(err, syscall.ESTALE) || !bytes.HasPrefix(f.content(2), got) {
		wantVersion(t, reader, f, 2, got, err)
	}
}

func readAll(f *os.File) ([]byte, error) { return io.ReadAll(io.NewSectionReader(f, 0, 1<<40)) }

func wantMounted(t *testing.T, reader, dir string, version int) {
	t.Helper()
	for _, f := range files() {
		got, err := os.ReadFile(filepath.Join(dir, f.path()))
		wantVersion(t, reader, f, version, got, err)
	}
}

// Readers of all kinds have seen the second version of each file when the history ends. The third has the same length, and where a new
// history allows it the same id, number and revision.
func TestReadsAcrossTheEndOfAHistory(t *testing.T) {
	forEachEnd(t, func(t *testing.T, s *site, e end, endHistory func()) {
		ctx := t.Context()
		readOnly, _ := s.mount(fuse.Options{})
		writable, _ := s.mount(fuse.Options{Raw: []string{"rw"}})
		unread, _ := s.mount(fuse.Options{Passthrough: -1}) // the kernel has no pages of its files
		noOpen, _ := s.mount(fuse.Options{NoOpen: true})
		for _, dir := range []string{readOnly, writable, noOpen} {
			wantMounted(t, "a mount", dir, 2)
		}
		type openFile struct {
			file
			reader string
			fd     *os.File
		}
		var open []openFile
		var versions []*client.File
		proxy, etags := s.proxy(), map[file]string{}
		proxy.logIn()
		for _, f := range files() {
			for reader, dir := range map[string]string{"read-only": readOnly, "writable": writable, "unread": unread, "no_open": noOpen} {
				open = append(open, openFile{f, reader, s.open(filepath.Join(dir, f.path()), os.O_RDONLY)})
			}
			version, err := s.fs.Open(ctx, f.path())
			s.must(err)
			defer version.Close()
			versions = append(versions, version)
			var got []byte
			got, etags[f] = proxy.do(http.MethodGet, f.path(), nil)
			wantVersion(t, "the proxy", f, 2, got, nil)
		}
		directory, err := os.OpenRoot(filepath.Join(readOnly, "data"))
		s.must(err)
		defer directory.Close()

		endHistory()

		proxy.logIn()
		for _, f := range files() { // which also has the worker cache the third version
			wantVersion(t, "fs cat", f, 3, s.command("fs", "cat", f.path()), nil)
			got, etag := proxy.do(http.MethodGet, f.path(), nil)
			wantVersion(t, "the proxy", f, 3, got, nil)
			if etag == etags[f] {
				t.Errorf("two versions of %s have the ETag %s", f.name, etag)
			}
			got, err := directory.ReadFile(f.name)
			wantVersion(t, "an open directory", f, 3, got, err)
		}
		for _, dir := range []string{readOnly, writable, unread} {
			wantMounted(t, "a new open", dir, 3)
		}
		for _, f := range files() { // the kernel opens these without asking
			wait.Until(t, "a mount with no_open shows "+f.name, func() bool {
				got, err := os.ReadFile(filepath.Join(noOpen, f.path()))
				if err == nil && bytes.Equal(got, f.content(3)) {
					return true
				}
				wantOldOrStale(t, "no_open", f, got, err)
				return false
			})
		}
		for _, o := range open {
			got, err := readAll(o.fd)
			wantOldOrStale(t, "an open file, "+o.reader+",", o.file, got, err)
			wait.Until(t, "fstat tells a follower to open "+o.name+" again", func() bool {
				_, err := o.fd.Stat()
				return errors.Is(err, syscall.ESTALE)
			})
			if err := o.fd.Close(); err != nil {
				t.Errorf("close of %s, %s: %v", o.name, o.reader, err)
			}
		}
		for i, f := range files() {
			got := make([]byte, f.length)
			n, err := versions[i].ReadAt(ctx, got, 0)
			wantOldOrStale(t, "a client's open file", f, got[:n], err)
		}
		wantMounted(t, "an open after the last close", readOnly, 3)
	})
}

// A recovery keeps the ids of versions, so a file that is open stays readable if the recovery has not lost its version.
func TestOpenFileOutlivesARecovery(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	dir, _ := s.mount(fuse.Options{Passthrough: -1})
	f := files()[1]
	open := s.open(filepath.Join(dir, f.path()), os.O_RDONLY)
	loseTail(s)()
	s.cluster.WaitForWorkers(1)
	wantMounted(t, "a new open", dir, 1)
	got, err := readAll(open)
	wantVersion(t, "an open file", f, 1, got, err)
}

// Programs have written to open files, and clients hold reserved ids, when the history ends.
func TestWritesAcrossTheEndOfAHistory(t *testing.T) {
	forEachEnd(t, func(t *testing.T, s *site, e end, endHistory func()) {
		ctx := t.Context()
		dir, _ := s.mount(fuse.Options{Raw: []string{"rw"}, WriteType: client.MustCache})
		var unpublished []*os.File
		for _, f := range files() {
			flags := os.O_RDWR
			if f.length == small {
				flags |= os.O_TRUNC
			}
			open := s.open(filepath.Join(dir, f.path()), flags)
			_, err := open.WriteString("unpublished")
			s.must(err)
			unpublished = append(unpublished, open)
		}
		locked := s.open(filepath.Join(dir, files()[2].path()), os.O_RDONLY)
		s.must(syscall.Flock(int(locked.Fd()), syscall.LOCK_SH))
		proxy := s.proxy()
		proxy.logIn()
		proxy.do(http.MethodPut, "/data/put", []byte("reserves ids"))
		reserved, err := s.fs.Reserve(ctx)
		s.must(err)
		directory, err := os.OpenRoot(filepath.Join(dir, "data"))
		s.must(err)
		defer directory.Close()

		endHistory()

		for _, open := range unpublished {
			if err := open.Sync(); !errors.Is(err, syscall.ESTALE) {
				t.Errorf("fsync of %s: %v", open.Name(), err)
			}
			if _, err := open.WriteString("more"); !errors.Is(err, syscall.ESTALE) {
				t.Errorf("write to %s: %v", open.Name(), err)
			}
			if err := open.Close(); !errors.Is(err, syscall.ESTALE) {
				t.Errorf("close of %s: %v", open.Name(), err)
			}
		}
		if !e.keepsVersions {
			w := s.fs.Fill(ctx, reserved, client.MustCache)
			if _, err := w.Write([]byte("late")); !errors.Is(err, syscall.ESTALE) {
				t.Errorf("a write under an id of the old cluster: %v", err)
			}
			s.must(w.Cancel())
			reserved.Length = 4
			if _, err := s.fs.Publish(ctx, client.Publication{Path: "/data/late", Written: reserved, Content: []byte("late")}); !errors.Is(err, syscall.ESTALE) {
				t.Errorf("a publication under an id of the old cluster: %v", err)
			}
		}
		for _, f := range files() {
			wantVersion(t, "fs cat", f, 3, s.command("fs", "cat", f.path()), nil)
		}
		wantMounted(t, "the mount", dir, 3)
		s.must(syscall.Flock(int(s.open(locked.Name(), os.O_RDONLY).Fd()), syscall.LOCK_EX|syscall.LOCK_NB))

		fresh := file{name: "fresh", length: large}
		s.must(directory.WriteFile(fresh.name, fresh.content(3), 0o644))
		s.must(directory.Rename(fresh.name, "renamed"))
		wantVersion(t, "fs cat", fresh, 3, s.command("fs", "cat", "/data/renamed"), nil)
		proxy.logIn()
		proxy.do(http.MethodPut, "/data/object", fresh.content(3))
		wantVersion(t, "fs cat", fresh, 3, s.command("fs", "cat", "/data/object"), nil)
		if names := s.list(); slices.Contains(names, "late") || slices.Contains(names, fresh.name) {
			t.Errorf("/data has %v", names)
		}
	})
}

// A working directory is usable again when the new cluster has its path, even if that comes later. From then on it follows renames.
func TestDirectoryIsAdopted(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	dir, _ := s.mount(fuse.Options{})
	directory, err := os.OpenRoot(filepath.Join(dir, "data"))
	s.must(err)
	defer directory.Close()
	source, away := filepath.Join(s.options.Root, "data"), filepath.Join(t.TempDir(), "data")
	s.must(os.Rename(source, away))
	s.restartEmpty(0)
	s.cluster.WaitForWorkers(1)
	wait.Until(t, "the directory is gone", func() bool {
		_, err := os.Stat(filepath.Join(dir, "data"))
		return errors.Is(err, syscall.ENOENT)
	})

	s.must(os.Mkdir(filepath.Join(s.options.Root, "another"), 0o755))
	s.must(os.Rename(away, source))
	s.command("fs", "ls", "-f", "/")
	f := files()[0]
	got, err := directory.ReadFile(f.name)
	wantVersion(t, "an open directory", f, 1, got, err)
	shown, err := directory.Stat(".")
	s.must(err)
	known, err := s.fs.Stat(t.Context(), "/data", client.StatOptions{})
	s.must(err)
	if ino := shown.Sys().(*syscall.Stat_t).Ino; ino != uint64(known.FileNumber()) {
		t.Errorf("the directory has the inode number %d here, and %d on other hosts", ino, known.FileNumber())
	}

	s.must(s.fs.Rename(t.Context(), "/data", "/moved"))
	f = files()[1]
	got, err = directory.ReadFile(f.name)
	wantVersion(t, "a moved directory", f, 1, got, err)
}

// A restart of all masters elects a leader in the same history. Caches, open files and unpublished writes stay.
func TestRestartEndsNoHistory(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	dir, _ := s.mount(fuse.Options{Raw: []string{"rw"}})
	wantMounted(t, "the mount", dir, 1)
	reader := s.open(filepath.Join(dir, files()[0].path()), os.O_RDONLY)
	open := s.open(filepath.Join(dir, "data", "open"), os.O_CREATE|os.O_WRONLY)
	_, err := open.WriteString("before, ")
	s.must(err)
	cached := s.cluster.Workers[0].Used()

	for i := range s.cluster.Masters {
		s.cluster.StopMaster(i)
	}
	for i := range s.cluster.Masters {
		s.cluster.StartMaster(i)
	}
	s.cluster.WaitForWorkers(1)

	if now := s.cluster.Workers[0].Used(); now < cached {
		t.Errorf("the worker had %d bytes, and has %d", cached, now)
	}
	wantMounted(t, "the mount", dir, 1)
	if _, err := reader.Stat(); err != nil {
		t.Errorf("the kernel's inode, and so its pages, have been given up: %v", err)
	}
	_, err = open.WriteString("after")
	s.must(errors.Join(err, open.Close()))
	if got := s.command("fs", "cat", "/data/open"); string(got) != "before, after" {
		t.Errorf("the file that was open has %q", got)
	}
}
