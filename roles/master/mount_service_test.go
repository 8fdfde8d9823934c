package master_test

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/manifest"
	"goosefs/roles/apply"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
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

func readOnly(o *master.Options) { o.ReadOnly, o.RootUFS = true, "" }

// wantUnchangeable tries each kind of change on a mount that has the file f and the directory d.
func wantUnchangeable(t *testing.T, f *client.FS, at string) {
	t.Helper()
	ctx, file := t.Context(), stat(t, f, at+"/f")
	id, err := f.Reserve(ctx)
	must(t, err)
	second := func(_ any, err error) error { return err }
	through, empty := client.CacheThrough, client.NewBytes{ID: id.ID}
	for name, err := range map[string]error{
		"remove":           f.Remove(ctx, at+"/f", client.RemoveOptions{}),
		"remove a tree":    f.Remove(ctx, at+"/d", client.RemoveOptions{Recursive: true}),
		"rename":           f.Rename(ctx, at+"/f", at+"/g"),
		"move out":         f.Rename(ctx, at+"/f", "/outside"),
		"mkdir":            f.Mkdir(ctx, at+"/e/e", client.MkdirOptions{Recursive: true, AllowExists: true}),
		"create":           second(f.Create(ctx, at+"/e/g", client.CreateOptions{Recursive: true})),
		"symlink":          f.Symlink(ctx, "f", at+"/l", client.SymlinkOptions{}),
		"link":             second(f.Link(ctx, file, at+"/l", empty, through)),
		"replace":          second(f.Publish(ctx, client.Publication{Path: at + "/f", Over: client.OverAnyFile, Default: through})),
		"replace by id":    second(f.Publish(ctx, client.Publication{Path: "/outside", Over: client.OverThisFile, Replaces: file.ID, Default: through})),
		"publish by id":    second(f.Publish(ctx, client.Publication{Path: "/outside", Directory: stat(t, f, at+"/d").ID, Default: through})),
		"truncate":         second(f.Patch(ctx, "/outside", client.Patch{Number: cmp.Or(file.Number, file.ID), Bytes: empty, Cut: new(int64(0)), Default: through})),
		"chmod":            f.Chmod(ctx, at+"/f", 0o777),
		"chmod from above": f.SetAttributes(ctx, "/", client.Attributes{Mode: new(uint32(0o777)), Recursive: true}),
		"acl":              f.SetACL(ctx, at+"/f", client.ACLRemoveAll, nil, false),
		"move job":         second(f.StartCopy(ctx, at+"/f", "/outside", client.CopyOptions{Move: true})),
		"copy job":         second(f.StartCopy(ctx, at+"/f", at+"/g", client.CopyOptions{})),
		"ttl from above":   f.ChangeSettings(ctx, "/", client.SettingsChange{TTL: new(time.Millisecond), Action: new(client.TTLDelete)}),
		"ttl":              f.SetNamespacePolicy(ctx, at[1:], client.NamespacePolicy{TTL: new(time.Millisecond), Action: new(client.TTLDelete)}),
	} {
		if !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s in %s: %v", name, at, err)
		}
	}
}

func dataset(t *testing.T) ufs.UFS {
	source := mem.New()
	put(t, source, "f", "data")
	put(t, source, "d/f", "data")
	return source
}

// No call changes a source, makes its mount writable, or gets a writable one.
func TestReadOnlyMaster(t *testing.T) {
	t.Parallel()
	source := dataset(t)
	f, ctx := alone(t, readOnly, map[string]ufs.UFS{"mem://data": source}).FS, t.Context()
	must(t, f.Mount(ctx, "/a", "mem://data", client.MountOptions{}))
	wantUnchangeable(t, f, "/a")
	want(t, f.Remove(ctx, "/a/f", client.RemoveOptions{}), syscall.EROFS, "goosefs.master.readonly is true")

	want(t, f.SetUFSMode(ctx, "mem://data", client.UFSReadWrite), syscall.EROFS, "cannot be made writable")
	want(t, f.UpdateNamespace(ctx, "a", client.NamespaceChange{ReadOnly: new(false)}), syscall.EROFS, "cannot be made writable")
	must(t, f.UpdateMount(ctx, "/a", client.MountOptions{Shared: true}))
	must(t, f.Mount(ctx, "/b", "mem://data", client.MountOptions{Shared: true}))
	must(t, f.CreateNamespace(ctx, "c", "mem://data", client.NamespaceOptions{Shared: true}))
	mounts, err := f.Mounts(ctx)
	must(t, err)
	for _, m := range mounts {
		if wantUnchangeable(t, f, m.Path); !m.ReadOnly {
			t.Errorf("%s is shown as writable", m.Path)
		}
	}

	// What leaves the sources alone goes on.
	must(t, f.Mkdir(ctx, "/a/d", client.MkdirOptions{AllowExists: true}))
	must(t, f.Remove(ctx, "/a/d", client.RemoveOptions{Recursive: true, CacheOnly: true}))
	must(t, f.Free(ctx, "/a", true))
	must(t, f.Mkdir(ctx, "/outside", client.MkdirOptions{}))
	must(t, f.Flush(ctx, "/", nil))
	wantNames(t, f, "/a", true, "d", "f")
	if !has(t, source, "d/f") {
		t.Error("d/f has left the source")
	}
}

// Images of snapshots are made for read-only datasets, too.
func TestReadOnlyMasterKeepsFrozenStates(t *testing.T) {
	t.Parallel()
	root := dataset(t)
	states, err := frozen.New(frozen.DirURI, nil, nil)
	must(t, err)
	sources := map[string]ufs.UFS{"mem://root": root, "mem://data": dataset(t), frozen.DirURI: states}
	f, ctx := alone(t, func(o *master.Options) { o.ReadOnly = true }, sources).FS, t.Context()
	mkdir := func(p string) error { return f.Mkdir(ctx, p, client.MkdirOptions{Recursive: true}) }
	want(t, mkdir(frozen.Dir+"/d"), syscall.EROFS, "")

	must(t, f.Mount(ctx, frozen.Dir, frozen.DirURI, client.MountOptions{}))
	must(t, f.SetAttributes(ctx, frozen.Dir, client.Attributes{Mode: new(uint32(0o700))}))
	want(t, mkdir(frozen.Dir+"x"), syscall.EROFS, "")
	want(t, f.Unmount(ctx, frozen.Dir), syscall.EROFS, "stays mounted")
	must(t, f.Mount(ctx, frozen.Dir+"/source", "mem://data", client.MountOptions{}))
	want(t, mkdir(frozen.Dir+"/source/e"), syscall.EROFS, "")
	want(t, f.Remove(ctx, frozen.Dir, client.RemoveOptions{Recursive: true}), syscall.EBUSY, "")
	if has(t, root, frozen.Dir[1:]) {
		t.Error("the source has the directory of frozen states")
	}
}

// A manifest may have a mount deep inside another one. The directories between them stay out of the source.
func TestReadOnlyMasterMountsInsideMounts(t *testing.T) {
	t.Parallel()
	outer, sources := dataset(t), []manifest.Mount{{MountPoint: "mem://outer", Path: "/a"}, {MountPoint: "mem://inner", Path: "/a/x/y/b"}}
	f := alone(t, readOnly, map[string]ufs.UFS{"mem://outer": outer, "mem://inner": dataset(t)}).FS
	must(t, apply.Perform(t.Context(), f, apply.Decide(nil, sources, nil), t.Logf))
	must(t, f.Flush(t.Context(), "/", nil))
	wantNames(t, f, "/a", true, "d", "f", "x")
	wantNames(t, f, "/a/x/y/b", true, "d", "f")
	if has(t, outer, "x") {
		t.Error("x was made in the source")
	}
}

// A change that was checked before its path became a mount is not applied in that mount.
func TestReadOnlyMasterWhileMounting(t *testing.T) {
	t.Parallel()
	source := dataset(t)
	f, ctx := alone(t, readOnly, map[string]ufs.UFS{"mem://data": source}).FS, t.Context()
	var removers sync.WaitGroup
	done := make(chan struct{})
	for range 4 {
		removers.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if f.Remove(ctx, "/a/f", client.RemoveOptions{}) == nil || f.Mkdir(ctx, "/a/new", client.MkdirOptions{}) == nil {
					t.Error("a change of the mount was accepted")
					return
				}
			}
		})
	}
	for range 20 {
		if err := errors.Join(f.Mount(ctx, "/a", "mem://data", client.MountOptions{}), f.Unmount(ctx, "/a")); err != nil {
			t.Error(err)
		}
	}
	close(done)
	removers.Wait()
}

// The option also holds for mounts that were made without it, and leaves no trace. A change that was acknowledged before is stored.
func TestReadOnlyMasterComesAndGoes(t *testing.T) {
	t.Parallel()
	source, dir, ctx := dataset(t), t.TempDir(), t.Context()
	run := func(name string, readOnly bool, do func(*testing.T, *client.FS)) {
		t.Run(name, func(t *testing.T) {
			do(t, alone(t, func(o *master.Options) {
				o.ReadOnly, o.RootUFS, o.JournalDir, o.MetaDir = readOnly, "", filepath.Join(dir, "journal"), filepath.Join(dir, "meta")
			}, map[string]ufs.UFS{"mem://data": source}).FS)
		})
	}
	run("before", false, func(t *testing.T, f *client.FS) {
		must(t, f.Mount(ctx, "/a", "mem://data", client.MountOptions{}))
		_, err := f.Publish(ctx, client.Publication{Path: "/a/pending", Default: client.AsyncThrough, Unfinished: true})
		must(t, err)
	})
	run("with", true, func(t *testing.T, f *client.FS) {
		wantUnchangeable(t, f, "/a")
		must(t, f.Flush(ctx, "/", nil))
		if !has(t, source, "pending") {
			t.Error("the pending file is not stored")
		}
	})
	run("after", false, func(t *testing.T, f *client.FS) { must(t, f.Remove(ctx, "/a/f", client.RemoveOptions{})) })
}
