package write

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/client"
	"goosefs/draft"
	"goosefs/roles/rolestest"
	"goosefs/test/wait"
)

// unannounced fills a new directory until the masters have not heard of a new file. That one is open, and has the bytes "ours".
func unannounced(t *testing.T, f *client.FS, files *draft.Files, dir string) (d *draft.File) {
	t.Helper()
	if err := f.Mkdir(t.Context(), dir, client.MkdirOptions{CacheOnly: true}); err != nil {
		t.Fatal(err)
	}
	as, made := draft.NewFile{Directory: stat(t, f, dir).ID, Mode: 0o640, Owner: "ann", Replace: true}, 0
	wait.Until(t, "a file is unannounced", func() bool {
		var err error
		made++
		if d, err = files.CreateAs(t.Context(), fmt.Sprint(dir, "/", made), as); err == nil {
			_, err = d.WriteAt([]byte("ours"), 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		return d.Unannounced()
	})
	return d
}

// What happens to a file before the masters hear of it.
func TestUnannouncedFile(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize, NameLease: time.Second})
	f, other, ctx := c.Client(), c.Client(), t.Context()
	closeAs := func(t *testing.T, d *draft.File, path string, want []byte) {
		t.Helper()
		if err := d.Publish(ctx, d.Info().Path); err != nil {
			t.Fatal(err)
		}
		same(t, other, path, want)
	}
	for what, test := range map[string]func(t *testing.T, d *draft.File, dir, path string){
		"closed": func(t *testing.T, d *draft.File, _, path string) {
			before := d.Info()
			closeAs(t, d, path, []byte("ours"))
			if now := stat(t, other, path); now.Mode != before.Mode || now.Owner != "ann" || before.Owner != "ann" || !now.Modified.Equal(before.Modified) {
				t.Errorf("its program saw %+v, and others see %+v", before, now)
			}
		},
		"kept open": func(t *testing.T, d *draft.File, _, path string) {
			wait.Until(t, "it is announced", func() bool { return !d.Unannounced() })
			same(t, other, path, nil)
			closeAs(t, d, path, []byte("ours"))
		},
		"long": func(t *testing.T, d *draft.File, _, path string) {
			data := randomBytes(1, mib)
			if _, err := d.WriteAt(data, 0); err != nil {
				t.Fatal(err)
			}
			closeAs(t, d, path, data)
		},
		"made by another client": func(t *testing.T, d *draft.File, _, path string) {
			if _, err := other.Publish(ctx, client.Publication{Path: path, Over: client.OverAnyFile}); err != nil {
				t.Fatal(err)
			}
			closeAs(t, d, path, []byte("ours"))
		},
		"directory moved": func(t *testing.T, d *draft.File, dir, _ string) {
			if err := other.Rename(ctx, dir, "/moved"); err != nil {
				t.Fatal(err)
			}
			closeAs(t, d, "/moved/"+d.Info().Name, []byte("ours"))
		},
		"directory removed": func(t *testing.T, d *draft.File, dir, path string) {
			if err := other.Remove(ctx, dir, client.RemoveOptions{Recursive: true}); err != nil {
				t.Fatal(err)
			}
			if err := d.Publish(ctx, path); d.Unannounced() != errors.Is(err, syscall.ENOENT) { // if it was announced in time, it stays removed
				t.Errorf("close: %v", err)
			}
		},
	} {
		t.Run(what, func(t *testing.T) {
			d := unannounced(t, f, draft.New(f, draft.Options{}), "/"+what)
			defer d.Close()
			test(t, d, "/"+what, d.Info().Path)
		})
	}
}

// A process is killed before it tells the masters of a file, or before it notes that it has.
func TestUnannouncedFileOutlivesItsProcess(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := rolestest.Start(t, rolestest.Options{Simulated: true, Masters: 1, Workers: 1})
		for _, told := range []bool{false, true} {
			f, dir := c.Client(), t.TempDir()
			files, next := draft.New(f, draft.Options{}), draft.New(c.Client(), draft.Options{})
			if err := files.Resume(dir, nil); err != nil {
				t.Fatal(err)
			}
			d := unannounced(t, f, files, fmt.Sprint("/", told))
			path := d.Info().Path
			journal, err := os.ReadFile(dir + "/journal")
			if told {
				err = errors.Join(err, d.Publish(t.Context(), path))
			}
			f.Close()
			if err := errors.Join(err, os.WriteFile(dir+"/journal", journal, 0o600), next.Resume(dir, map[int64]bool{d.Number(): true})); err != nil {
				t.Fatal(err)
			}
			if err := next.Number(d.Number()).Publish(t.Context(), path); err != nil {
				t.Fatal(err)
			}
			same(t, c.Client(), path, []byte("ours"))
		}
	})
}

// A name that was added is never taken for free, whichever client added it and how.
func TestAddedNameIsNotKnownAbsent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := rolestest.Start(t, rolestest.Options{Simulated: true, Masters: 1, Workers: 1})
		f, ctx := c.Client(), t.Context()
		for how, add := range map[string]func(by *client.FS, dir string) error{
			"touch": func(by *client.FS, dir string) error { return by.Touch(ctx, dir+"/new") },
			"mkdir": func(by *client.FS, dir string) error {
				return by.Mkdir(ctx, dir+"/new/d", client.MkdirOptions{Recursive: true})
			},
			"symlink": func(by *client.FS, dir string) error {
				return by.Symlink(ctx, "1", dir+"/new", client.SymlinkOptions{})
			},
			"rename": func(by *client.FS, dir string) error { return by.Rename(ctx, dir+"/1", dir+"/new") },
			"tree": func(by *client.FS, dir string) error {
				return errors.Join(by.Touch(ctx, dir+"-next/new"), by.Rename(ctx, dir, dir+"-old"), by.Rename(ctx, dir+"-next", dir))
			},
		} {
			for i, by := range []*client.FS{f, c.Client()} {
				dir := fmt.Sprint("/", how, i)
				unannounced(t, f, draft.New(f, draft.Options{}), dir).Close()
				if err := add(by, dir); err != nil || f.KnownAbsent(dir+"/new") {
					t.Errorf("%s/new is taken for free; %v", dir, err)
				}
			}
		}
	})
}

// A file shows nothing of the one that had its data file before.
func TestDataFileIsUsedAgain(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	files := draft.New(c.Client(), draft.Options{})
	if err := files.Resume(t.TempDir(), nil); err != nil {
		t.Fatal(err)
	}
	for _, hole := range []int{0, 50} {
		path, data := fmt.Sprint("/f", hole), bytes.Repeat([]byte("x"), 100-hole-hole/2)
		d, err := files.Create(t.Context(), path, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = d.WriteAt(data, int64(hole))
		if err := errors.Join(err, d.Publish(t.Context(), path)); err != nil {
			t.Fatal(err)
		}
		d.Close()
		same(t, c.Client(), path, append(make([]byte, hole), data...))
	}
}

// A marker such as _SUCCESS is in the under file system when it is closed, like other files.
func TestEmptyFileIsWrittenThrough(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	d, err := draft.New(c.Client(), draft.Options{Type: client.CacheThrough}).Create(t.Context(), "/_SUCCESS", 0)
	if err == nil {
		err = d.Publish(t.Context(), "/_SUCCESS")
	}
	if err != nil {
		t.Fatal(err)
	}
	inFolder(t, c, "/_SUCCESS", nil)
}
