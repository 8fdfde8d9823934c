package snapshots

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/roles/mount"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// overFolder starts a cluster over a folder that has d/a and d/sub/b.
func overFolder(t *testing.T, o rolestest.Options) (s *site, put func(name, text string), folder string) {
	t.Parallel()
	folder = t.TempDir()
	put = func(name, text string) {
		p := filepath.Join(folder, name)
		must(t, errors.Join(os.MkdirAll(filepath.Dir(p), 0o755), os.WriteFile(p, []byte(text), 0o644)))
	}
	put("d/a", "one")
	put("d/sub/b", "two")
	return start(t, o, folder, nil), put, folder
}

func TestWithoutVersions(t *testing.T) {
	s, put, folder := overFolder(t, rolestest.Options{})
	ctx := t.Context()
	must(t, s.write("/m/d/pending", "three", client.AsyncThrough))
	must(t, s.write("/m/d/empty", "", client.AsyncThrough))
	must(t, s.fs.Symlink(ctx, "sub/b", "/m/d/link", client.SymlinkOptions{}))
	want := files{"a": "one", "sub/b": "two", "pending": "three", "empty": "", "link": "-> sub/b"}
	s.says(0, "snapshot create /m/d loose", "4 files", "3 of its files are safe from changes only while they are cached", "--pin")
	s.says(0, "snapshot create --pin /m/d pinned", "cached and pinned")
	s.says(255, "snapshot create /m/d loose", "already")
	s.says(0, "snapshot verify loose", "has all 4 files")

	put("d/a", "ONE")
	put("d/new", "four")
	must(t, os.Remove(filepath.Join(folder, "d/sub/b")))
	s.says(0, "fs ls -R -f /") // compares all with the source
	s.has("/.snapshots/pinned", want)
	if text, err := s.read("/.snapshots/loose/a"); !errors.Is(err, syscall.ESTALE) {
		t.Errorf("a file that has changed reads as %q, %v", text, err)
	}
	s.says(1, "snapshot verify loose", "gone         a\n", "gone         sub/b\n", "lacks 2 of the 4 files")
	wait.Until(t, "the workers to report", func() bool {
		found, err := s.fs.VerifySnapshot(ctx, "pinned")
		return err == nil && found.GetCached() == 2
	})
	s.says(0, "snapshot create /m/d later")
	if said := s.says(0, "snapshot diff loose later"); said != "M a\n+ new\n- sub/b\n" {
		t.Errorf("the differences:\n%s", said)
	}

	s.says(255, "snapshot restore --overwrite loose /m/d/a", "was not restored")
	s.says(255, "snapshot restore pinned /m/d", "/m/d/a is another version, and stays", "Restored 1 file")
	s.has("/m/d", files{"a": "ONE", "sub/b": "two", "pending": "three", "empty": "", "link": "-> sub/b", "new": "four"})
	s.says(0, "snapshot restore --overwrite pinned /m/d/a")
	if text, err := os.ReadFile(filepath.Join(folder, "d/a")); string(text) != "one" {
		t.Errorf("the folder has %q, %v", text, err)
	}
	s.says(0, "snapshot restore pinned /m/copy")
	s.has("/m/copy", want)

	s.says(0, "snapshot rm pinned")
	if settings, err := s.fs.PathSettings(ctx); err != nil || settings.Of("/.snapshots/pinned").Pinned {
		t.Errorf("the pin has stayed, %v", err)
	}
	s.says(0, "snapshot ls", "loose", "later", "unversioned")
	s.says(0, "fs checkConsistency /.snapshots")
}

func TestRefusals(t *testing.T) {
	s, put, _ := overFolder(t, rolestest.Options{})
	ctx := t.Context()
	s.says(0, "snapshot create --store /m/d v", "/m/d/.goosefs-snapshot-v.jsonl.gz")
	s.says(0, "snapshot store v")
	s.says(0, "snapshot import /m/d v")
	for what, err := range map[string]error{
		"write":  s.write("/.snapshots/v/new", "x", client.MustCache),
		"forget": s.fs.Remove(ctx, "/.snapshots/v/a", client.RemoveOptions{CacheOnly: true}),
		"update": s.fs.UpdateMount(ctx, "/.snapshots/v", client.MountOptions{}),
		"mount":  s.fs.Mount(ctx, "/.snapshots/v/in", t.TempDir(), client.MountOptions{}),
		"invent": s.fs.Mount(ctx, "/other", "snapshot:///m/d", client.MountOptions{}),
	} {
		if !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s: %v", what, err)
		}
	}
	s.says(255, "snapshot create /m/none w", "does not exist")
	s.says(255, "snapshot create /m/d/a w", "not a directory")
	s.says(255, "snapshot create / w", "in no source")
	s.says(255, "snapshot create /.snapshots/v w", "a snapshot or a frozen state already")
	s.says(255, "snapshot import /m/d w", "no list of a snapshot w")
	put("d/.goosefs-snapshots/w.jsonl.gz", "something else")
	s.says(255, "snapshot import /m/d w", "no valid list")
	s.says(255, "snapshot create --sync --store /m/d w", "is another list")
	s.has("/.snapshots/w", files{"a": "one", "sub/b": "two"})

	must(t, s.write("/m/d/volatile", "x", client.MustCache))
	_, err := s.fs.Create(ctx, "/m/d/open", client.CreateOptions{Type: client.MustCache})
	must(t, err)
	s.says(255, "snapshot create /m/d flawed", "/m/d/volatile: left out", "/m/d/open: left out", "not one moment")
	s.says(0, "snapshot ls", "inexact")
	s.says(255, "snapshot restore --delete flawed /m/d", "is inexact")
	s.says(255, "snapshot create --at now /m/d past", "keeps no past")
	must(t, s.fs.Mount(ctx, "/m/d/inner", t.TempDir(), client.MountOptions{}))
	s.says(255, "snapshot create /m/d nested", "Another source is mounted at /m/d/inner")
}

func TestSourceIsMountedAgain(t *testing.T) {
	s, _, folder := overFolder(t, rolestest.Options{})
	s.says(0, "snapshot create /m/d v")
	s.says(0, "fs unmount /m")
	s.says(0, "fs mount /m "+t.TempDir())
	s.says(1, "snapshot verify v", "is not mounted")
	s.says(0, "fs unmount /m")
	s.says(0, "fs mount /m "+folder)
	s.says(0, "fs load --bandwidth 100MB /.snapshots/v") // as a job
	s.has("/.snapshots/v", files{"a": "one", "sub/b": "two"})
}

func TestRights(t *testing.T) {
	s, put, _ := overFolder(t, rolestest.Options{Permissions: true, Auth: auth.Options{Scheme: auth.SIMPLE}})
	ctx := t.Context()
	for _, name := range []string{"own", "shared", "barred", "nobodys"} {
		put("d/"+name, name)
	}
	must(t, s.fs.SetAttributes(ctx, "/m/d/own", client.Attributes{Owner: new("alice"), Mode: new(uint32(0o600))}))
	must(t, s.fs.SetAttributes(ctx, "/m/d/nobodys", client.Attributes{Mode: new(uint32(0))}))
	s.says(0, "fs chmod 600 /m/d/shared")
	s.says(0, "fs setfacl -m user:alice:r-- /m/d/shared")
	s.says(0, "fs setfacl -m user:alice:--- /m/d/barred")
	s.says(0, "fs chmod 755 /m")
	s.says(0, "snapshot create --store /m/d v")
	alice, bob := s.as("alice"), s.as("bob")
	check := func() {
		t.Helper()
		for name, may := range map[string][2]bool{"a": {true, true}, "own": {true, false}, "shared": {true, false}, "barred": {false, true}, "nobodys": {}} {
			for i, user := range []*site{alice, bob} {
				if _, err := user.read("/.snapshots/v/" + name); may[i] && err != nil || !may[i] && !errors.Is(err, fs.ErrPermission) {
					t.Errorf("%s reads %s: %v", user.user, name, err)
				}
			}
		}
	}
	check()
	s.says(0, "snapshot rm v")
	s.says(0, "snapshot import /m/d v")
	check()
	alice.says(0, "snapshot ls", "/m/d")
	alice.says(255, "snapshot create /m/d mine")
	alice.says(255, "snapshot rm v")
	s.says(0, "fs mkdir /m/home")
	s.says(0, "fs chown alice /m/home")
	alice.says(0, "snapshot restore --to /m/home/own v /m/d/own")
	alice.says(255, "snapshot restore --to /m/home/barred v /m/d/barred")
	alice.has("/m/home", files{"own": "own"})

	s.hasMode("/m/d/.goosefs-snapshot-v.jsonl.gz", 0o600)
	alice.says(0, "snapshot create --store /m/home mine", "1 files")
	alice.says(0, "snapshot verify mine")
	bob.says(1, "snapshot verify mine", "superuser")
	bob.says(255, "snapshot store mine", "superuser")
	bob.says(255, "snapshot rm mine", "superuser")
	alice.says(0, "snapshot rm mine")
	alice.says(255, "snapshot import /m/home mine", "superuser")
	must(t, s.fs.Mkdir(ctx, "/m/home/closed", client.MkdirOptions{Mode: 0o700}))
	alice.says(255, "snapshot create /m/home mine", "Permission denied")

	s.says(0, "fs chmod 700 /m")
	s.says(0, "fs setfacl -m user:alice:--x /m")
	s.says(0, "snapshot create /m/d hidden")
	alice.has("/.snapshots/hidden/sub", files{"b": "two"})
	s.says(0, "snapshot restore hidden /m/d")
	s.hasMode("/m/d", 0o755)
	if _, err := bob.read("/.snapshots/hidden/a"); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("a file behind a closed directory: %v", err)
	}
}

// The worker that puts an image's data together takes a changed file from the worker that has pinned it.
func TestImageOfFilesOnOtherWorkers(t *testing.T) {
	s, put, _ := overFolder(t, rolestest.Options{Workers: 3})
	const count = 20
	for i := range count {
		put(fmt.Sprint("d/f", i), "kept")
	}
	s.says(0, "snapshot create --pin --image /m/d v")
	for i := range count {
		put(fmt.Sprint("d/f", i), "lost")
	}
	if data, err := s.read(s.imageOf("v") + "/data"); strings.Count(data, "kept") != count {
		t.Errorf("the image has %d of the files: %v", strings.Count(data, "kept"), err)
	}
}

func (s *site) imageOf(name string) string {
	mounts, err := s.fs.Mounts(s.t.Context())
	must(s.t, err)
	return mounts[slices.IndexFunc(mounts, func(m client.MountPoint) bool { return strings.HasPrefix(m.Path, "/.frozen/"+name+"@") })].Path
}

// A mount shows the image of a snapshot, also of files that only its pin has kept.
func TestImage(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	s, put, _ := overFolder(t, rolestest.Options{})
	s.says(0, "fs chmod 600 /m/d/a")
	s.says(0, "fs setfacl -m user:alice:r-- /m/d/a")
	s.says(0, "snapshot create --pin --image /m/d v")
	put("d/a", "ONE")
	point := t.TempDir()
	m, err := fuse.MountFrozen(t.Context(), fuse.FromClient(s.fs), point, fuse.Options{Root: s.imageOf("v")})
	if reason, cannot := errors.AsType[*fuse.NoImageError](err); cannot {
		program.Need(t, reason)
	}
	must(t, err)
	if text, err := exec.Command("cat", point+"/a", point+"/sub/b").CombinedOutput(); string(text) != "onetwo" {
		t.Errorf("the image has %q, %v", text, err)
	}
	if mode, err := exec.Command("stat", "-c", "%a", point+"/a").CombinedOutput(); string(mode) != "600\n" {
		t.Errorf("the group has the rights of a named user: %s, %v", mode, err)
	}
	must(t, mount.Unmount(t.Context(), point, 0, nil, t.Logf))
	<-m.Ended()
	s.says(0, "snapshot image --load v", "goosefs fuse --snapshot v ", "Its contents are cached")
	s.says(0, "snapshot create --sync /m/d unpinned")
	put("d/a", "lost")
	s.says(255, "snapshot image --load unpinned", "the image is made, but not all of it is cached")
	s.says(0, "snapshot rm unpinned")
	s.says(0, "snapshot rm v")
	s.says(0, "fs freeze", "Nothing is frozen")
}

func TestBackupAndRestart(t *testing.T) {
	s, _, _ := overFolder(t, rolestest.Options{})
	s.says(0, "snapshot create /m/d v")
	s.StopMaster(0)
	s.StartMaster(0)
	s.WaitForWorkers(1)
	s.has("/.snapshots/v", files{"a": "one", "sub/b": "two"})
	backup, err := s.fs.Backup(t.Context(), t.TempDir())
	must(t, err)
	s.says(0, "snapshot rm v")
	s.StopMaster(0)
	must(t, os.RemoveAll(filepath.Join(s.Dir(), rolestest.MasterName(0))))
	s.Restore = backup.Path
	s.StartMaster(0)
	s.WaitForWorkers(1)
	s.as("").has("/.snapshots/v", files{"a": "one", "sub/b": "two"})
	s.says(0, "snapshot verify v")
}
