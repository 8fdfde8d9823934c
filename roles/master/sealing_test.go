package master_test

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/manifest"
	"goosefs/internal/secrets"
	"goosefs/roles/apply"
	"goosefs/roles/master"
	"goosefs/roles/worker"
	"goosefs/test/marker"
	"goosefs/test/mem"
	"goosefs/test/program"
	"goosefs/test/wait"
	"goosefs/ufs"
)

const (
	secret     = "xylophone"
	guardedURI = "mem://ann:" + secret + "@web/d"
)

// vault is masters whose under file systems open only with the right secrets. Each master has a key file of its own.
type vault struct {
	*quorum
	keys   string // folder
	bucket ufs.UFS
	log    program.Output
	wrong  atomic.Value // what an under file system was opened with, if that was sealed
}

func newVault(t *testing.T) *vault {
	v := &vault{quorum: newQuorum(t), keys: t.TempDir(), bucket: mem.New()}
	put(t, v.bucket, "f", "data")
	t.Cleanup(func() {
		if text := v.log.String(); strings.Contains(text, secret) || v.wrong.Load() != nil {
			t.Errorf("a source was opened with %v; the log has the secret: %v", v.wrong.Load(), strings.Contains(text, secret))
		}
	})
	return v
}

func bucketOptions() client.MountOptions {
	return client.MountOptions{
		Options: map[string]string{"aws.secretKey": secret, "pin": secret, "proxy": "http://bob:" + secret + "@proxy/", "region": "here"},
		Secrets: []string{"pin"},
	}
}

func (v *vault) open(uri string, options map[string]string) (ufs.UFS, string, error) {
	right := uri == guardedURI || uri == "mem://root" && options["password"] == secret || uri == "mem://gone"
	if uri == "mem://bucket" {
		right = true
		for name, value := range bucketOptions().Options {
			right = right && options[name] == value
		}
	}
	for _, text := range []string{uri, options["aws.secretKey"], options["pin"], options["proxy"], options["password"]} {
		if secrets.HoldsSealed(text) {
			v.wrong.Store(text)
		}
	}
	if !right {
		return nil, "", &fs.PathError{Op: "open", Path: secrets.MaskURI(uri), Err: syscall.EACCES}
	}
	if uri == "mem://root" {
		return v.root, "mem", nil
	}
	return v.bucket, "mem", nil
}

func (v *vault) keyFile(i int) string { return filepath.Join(v.keys, hostOf(i)) }

// setKeys replaces the key file of some masters.
func (v *vault) setKeys(keys []byte, masters ...int) {
	for _, i := range masters {
		must(v.t, os.WriteFile(v.keyFile(i)+".new", keys, 0o600))
		must(v.t, os.Rename(v.keyFile(i)+".new", v.keyFile(i)))
	}
}

// options are those of master i with its key file, and then edited.
func (v *vault) options(i int, edits ...func(*master.Options)) func(*master.Options) {
	return func(o *master.Options) {
		o.KeyFile, o.SecretsEvery, o.OpenUFS, o.RootOptions = v.keyFile(i), 20*time.Millisecond, v.open, map[string]string{"password": secret}
		o.Log, o.JournalBallast = slog.New(slog.NewTextHandler(&v.log, &slog.HandlerOptions{Level: slog.LevelDebug})), 4096
		quickRetries(o)
		for _, edit := range edits {
			edit(o)
		}
	}
}

func withoutKey(o *master.Options) { o.KeyFile = "" }

func (v *vault) mountAll(f *client.FS) {
	v.t.Helper()
	must(v.t, f.Mount(v.t.Context(), "/bucket", "mem://bucket", bucketOptions()))
	must(v.t, f.Mount(v.t.Context(), "/web", guardedURI, client.MountOptions{}))
}

// usable wants that all under file systems can be read.
func (v *vault) usable(f *client.FS) {
	v.t.Helper()
	mounts, err := f.Mounts(v.t.Context())
	must(v.t, err)
	for _, m := range mounts {
		if m.Type != "mem" {
			v.t.Errorf("%s is of the type %s", m.Path, m.Type)
		}
	}
	stat(v.t, f, "/bucket/f")
}

func (v *vault) backup(f *client.FS) string {
	v.t.Helper()
	b, err := f.Backup(v.t.Context(), v.t.TempDir())
	must(v.t, err)
	return b.Path
}

func (v *vault) awaitAbsent(text string) {
	v.t.Helper()
	wait.Until(v.t, "no master stores "+text, func() bool { return len(marker.Find(v.t, text, v.dir)) == 0 })
}

func (v *vault) awaitProblemWith(f *client.FS, text string) {
	v.t.Helper()
	wait.Until(v.t, "doctor says: "+text, func() bool {
		return slices.ContainsFunc(leading(v.t, f).Problems, func(line string) bool { return strings.Contains(line, text) })
	})
}

func keyID(t *testing.T, key []byte) string {
	k, err := secrets.ParseKeys(key)
	must(t, err)
	return k.IDs()[0]
}

// No call puts a secret on the disk of a master that has a key: not one that fails, nor one that changes options.
func TestSecretsAreSealed(t *testing.T) {
	t.Parallel()
	v, ctx := newVault(t), t.Context()
	v.setKeys(secrets.NewKey(), 0)
	v.start(0, v.options(0), 0)
	f := v.client(0)
	v.mountAll(f)
	want(t, f.Mount(ctx, "/again", guardedURI, client.MountOptions{}), syscall.EEXIST, "overlaps")
	want(t, f.UpdateMount(ctx, "/none", bucketOptions()), syscall.ENOENT, "")
	mounts, err := f.Mounts(ctx)
	must(t, err)
	must(t, f.UpdateMount(ctx, "/bucket", client.MountOptions{Shared: true, Options: mounts[1].Options})) // as they are shown
	must(t, f.UpdateNamespace(ctx, "bucket", client.NamespaceChange{Options: map[string]string{"token": secret, "other": secret}, Secrets: []string{"other"}}))
	must(t, f.CreateNamespace(ctx, "space", "mem://gone", client.NamespaceOptions{Options: map[string]string{"password": secret}}))
	must(t, f.SetUFSMode(ctx, guardedURI, client.UFSNoAccess))
	must(t, f.SetUFSMode(ctx, secrets.MaskURI(guardedURI), client.UFSReadOnly))
	v.usable(f)
	access, err := f.IssueAccessKey(ctx, "ann")
	must(t, err)
	if found := append(marker.Find(t, secret, v.backup(f)), marker.Find(t, secret, v.dir)...); len(found) > 0 || strings.Contains(v.log.String(), "rewrote") {
		t.Errorf("the secret is in %v; or a new cluster had to purge", found)
	}

	// What is in a backup is of no use to a caller.
	db, err := os.ReadFile(filepath.Join(v.folder(0), "meta", "metastore.db"))
	must(t, err)
	sealed := regexp.MustCompile(`ann:(goosefs-sealed[^@]*)@`).FindSubmatch(db)[1]
	stolen := map[string]string{"pin": string(sealed)}
	want(t, f.Mount(ctx, "/x", "mem://ann:"+string(sealed)+"@web/d", client.MountOptions{Shared: true}), syscall.EINVAL, "give the secret itself")
	want(t, f.UpdateMount(ctx, "/web", client.MountOptions{Options: stolen}), syscall.EINVAL, "give the secret itself")
	want(t, f.UpdateNamespace(ctx, "web", client.NamespaceChange{Options: stolen}), syscall.EINVAL, "give the secret itself")

	// Without its file the master goes on with what it has, and stores no new secret. A new file loses nothing.
	must(t, os.Remove(v.keyFile(0)))
	v.awaitProblemWith(f, "cannot read its key for secrets")
	must(t, f.UpdateMount(ctx, "/bucket", bucketOptions()))
	want(t, f.UpdateMount(ctx, "/space", client.MountOptions{Options: map[string]string{"password": "new"}}), syscall.EIO, "cannot read its key")
	id, _ := secrets.SealedWith(string(sealed))
	v.setKeys(secrets.NewKey(), 0)
	v.awaitAbsent("." + id + ".")
	v.stop(0)
	v.start(0, v.options(0), 0)
	v.usable(f)
	if found, err := f.FindAccessKey(ctx, access.ID); found.Secret != access.Secret || found.User != "ann" || err != nil || len(marker.Find(t, access.Secret, v.dir)) > 0 {
		t.Errorf("the access key is lost, or stored in clear: %v", err)
	}
}

// Secrets that were stored in clear are sealed when the last master has the key, and leave all disks. A master without the key
// lets another lead.
func TestStoredSecretsAreSealed(t *testing.T) {
	t.Parallel()
	v, ctx := newVault(t), t.Context()
	for i := range 3 {
		v.start(i, v.options(i, withoutKey), 0, 1, 2)
	}
	f := v.client(0, 1, 2)
	v.awaitVoters(f, 0, 1, 2)
	must(t, f.Mount(ctx, "/gone", "mem://gone", bucketOptions()))
	must(t, f.Unmount(ctx, "/gone"))
	v.mountAll(f)
	key := secrets.NewKey()
	v.setKeys(key, 0, 1, 2)
	for i := range 3 {
		v.stop(i)
		v.start(i, v.options(i), 0, 1, 2)
		v.awaitAvailable(f, i)
		if v.usable(f); i == 1 && (len(marker.Find(t, secret, v.backup(f))) == 0 || len(marker.Find(t, "goosefs-sealed", v.dir)) > 0) {
			t.Fatal("secrets are sealed while a master lacks the key")
		}
	}
	v.awaitAbsent(secret)
	if found := marker.Find(t, secret, v.backup(f)); len(found) > 0 {
		t.Errorf("the secret is in %v", found)
	}
	v.awaitHealth(f)

	v.stop(0)
	v.start(0, v.options(0, withoutKey), 0, 1, 2)
	v.awaitAvailable(f, 0)
	v.awaitProblemWith(f, "Master q0:9202 does not have the key "+keyID(t, key))
	_, _ = f.Elect(ctx, journal(0)) // it may hand over before the answer
	wait.Until(t, "q0 hands over", func() bool {
		leader := leading(t, f).Leader
		return strings.Contains(v.log.String(), "has a key for secrets that this one lacks") && leader != "" && leader != address(0)
	})
	v.usable(f)
}

// While the key is lost, pending files are kept and can be read. They arrive when the credentials are given again.
func TestLostKeyKeepsPendingWrites(t *testing.T) {
	t.Parallel()
	v, ctx := newVault(t), t.Context()
	key := secrets.NewKey()
	v.setKeys(key, 0)
	v.start(0, v.options(0), 0)
	w, err := worker.Start(worker.Options{
		Host: "w", Port: 9203, Masters: []string{address(0)}, Report: 20 * time.Millisecond, Network: v.net.Host("w"), OpenUFS: v.open,
		Cache: blockcache.Options{Tiers: []blockcache.Tier{{Alias: "SSD", Dirs: []blockcache.Dir{{Path: t.TempDir(), Quota: 64 << 20}}}}},
	})
	must(t, err)
	defer w.Close()
	f := v.client(0)
	awaitWorker := func() {
		wait.Until(t, "the worker reports", func() bool { all, _ := f.Workers(ctx); return len(all) == 1 && all[0].Live })
	}
	write := func(p string) {
		file, err := f.CreateFile(ctx, p, client.CreateOptions{Type: client.AsyncThrough})
		must(t, err)
		_, err = file.Write([]byte(p))
		must(t, errors.Join(err, file.Close()))
	}
	v.mountAll(f)
	v.usable(f)
	wantNames(t, f, "/bucket", false, "f")
	v.stop(0)
	v.start(0, v.options(0, func(o *master.Options) { // the store is away
		o.OpenUFS = func(uri string, _ map[string]string) (ufs.UFS, string, error) { return nil, "", outage(uri) }
	}), 0)
	awaitWorker()
	write("/bucket/before")
	v.stop(0)
	v.setKeys(secrets.NewKey(), 0)
	v.start(0, v.options(0), 0)
	awaitWorker()

	remedy := "give the credentials again: goosefs fs updateMount --option aws.secretKey=VALUE --option pin=VALUE --option proxy=VALUE /bucket"
	v.awaitProblemWith(f, remedy)
	write("/bucket/after")
	read(t, f, "/bucket/before", []byte("/bucket/before"))
	want(t, f.Rename(later(t), "/bucket/before", "/bucket/b"), syscall.EIO, remedy)
	x, err := f.Open(ctx, "/bucket/f")
	must(t, err)
	defer x.Close()
	if _, err := x.ReadAt(ctx, make([]byte, 4), 0); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("reading from a locked mount: %v", err)
	}
	want(t, f.UpdateMount(ctx, "/bucket", client.MountOptions{Options: map[string]string{"aws.secretKey": secret, "pin": "******"}}), syscall.EIO, "--option pin=VALUE")

	must(t, f.UpdateMount(ctx, "/bucket", bucketOptions()))
	wait.Until(t, "the pending files arrive", func() bool {
		return content(t, v.bucket, "before") == "/bucket/before" && content(t, v.bucket, "after") == "/bucket/after"
	})
	read(t, f, "/bucket/f", []byte("data"))
	current, err := os.ReadFile(v.keyFile(0))
	must(t, err)
	v.setKeys(append(current, key...), 0) // the key is found again, for /web
	v.awaitAbsent("." + keyID(t, key) + ".")
	v.usable(f)
}

func TestRestoreWithAndWithoutKey(t *testing.T) {
	t.Parallel()
	v, key := newVault(t), secrets.NewKey()
	v.setKeys(key, 0)
	v.start(0, v.options(0), 0)
	f := v.client(0)
	v.mountAll(f)
	v.usable(f)
	backup := v.backup(f)
	for name, key := range map[string][]byte{"the key": key, "another key": secrets.NewKey(), "no key": nil} {
		t.Run(name, func(t *testing.T) {
			v, ctx := newVault(t), t.Context()
			v.setKeys(key, 0)
			v.start(0, v.options(0, func(o *master.Options) {
				if o.Restore = backup; key == nil {
					withoutKey(o)
				}
			}), 0)
			f := v.client(0)
			if stat(t, f, "/bucket/f"); name != "the key" {
				v.awaitProblemWith(f, "give the credentials again: goosefs fs mount /web mem://ann:PASSWORD@web/d")
				want(t, f.Mount(ctx, "/web", "mem://ann:wrong@web/d", client.MountOptions{}), syscall.EACCES, "cannot mount")
				have, err := f.Mounts(ctx)
				must(t, err)
				o := bucketOptions()
				steps := apply.Decide(have, []manifest.Mount{{Name: "web", MountPoint: guardedURI}, {Name: "bucket", MountPoint: "mem://bucket", Options: o.Options, Secrets: o.Secrets}}, nil)
				must(t, apply.Perform(ctx, f, steps, t.Logf))
			}
			v.awaitHealth(f) // the root has its password from the configuration
			v.usable(f)
			if found := marker.Find(t, secret, v.dir); (len(found) > 0) != (key == nil) {
				t.Errorf("the secret is in %v", found)
			}
		})
	}
}

// A master without room for a second journal serves, and doctor says that the clear text is still there.
func TestPurgeWithoutSpace(t *testing.T) {
	t.Parallel()
	v := newVault(t)
	v.start(0, v.options(0, withoutKey), 0)
	f := v.client(0)
	v.mountAll(f)
	v.stop(0)
	var free atomic.Int64
	free.Store(2 << 20)
	v.setKeys(secrets.NewKey(), 0)
	v.start(0, v.options(0, func(o *master.Options) { o.JournalReserve, o.FreeSpace = 1<<20, free.Load }), 0)
	v.awaitProblemWith(f, "may still hold secrets in clear")
	v.usable(f)
	if v.backup(f); !strings.Contains(v.log.String(), "this backup may hold secrets in clear") {
		t.Error("no warning about the backup")
	}
	free.Store(1 << 30)
	if found := append(marker.Find(t, secret, v.backup(f)), marker.Find(t, secret, v.dir)...); len(found) > 0 {
		t.Errorf("the secret is in %v", found)
	}
	v.awaitHealth(f)
}
