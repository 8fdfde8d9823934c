package mount

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/test/need"
	"goosefs/test/rolestest"

	"golang.org/x/sys/unix"
)

// writable is a mount of a cluster that takes writes.
func writable(t *testing.T, c *rolestest.Cluster) string {
	t.Helper()
	dir, _ := showAs(t, c.Client(), fuse.Options{Writable: true, UID: -1, GID: -1})
	return dir
}

// tree is all that is below a folder: names, kinds, modes and bytes.
func tree(t *testing.T, root string) (lines []string) {
	t.Helper()
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil || p == root {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		line := fmt.Sprint(strings.TrimPrefix(p, root), " ", info.Mode())
		switch {
		case info.Mode().IsRegular():
			b, err := os.ReadFile(p)
			if err != nil {
				return err
			}
			line += fmt.Sprintf(" %d %x", info.Size(), hash(b))
		case info.Mode()&fs.ModeSymlink != 0:
			to, err := os.Readlink(p)
			if err != nil {
				return err
			}
			line += " " + to
		}
		lines = append(lines, line)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

func hash(b []byte) (h uint64) {
	for _, c := range b {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return h
}

// errnoOf is the errno in an error, 0 for none.
func errnoOf(err error) (errno syscall.Errno) {
	if err != nil && !errors.As(err, &errno) {
		return syscall.EIO
	}
	return errno
}

// both does the same in the mount and in a local folder, which must answer the same.
type both struct {
	t           *testing.T
	mount, real string
	step        int
}

func (b both) do(what string, op func(root string) error) {
	b.t.Helper()
	want, got := op(b.real), op(b.mount)
	if errnoOf(want) != errnoOf(got) {
		b.t.Fatalf("step %d, %s: %v, and in a local folder %v", b.step, what, got, want)
	}
}

// Random operations of programs have the same results as in a local folder, and another mount shows the same in the end.
func TestWritesAreLikeLocalOnes(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: 1 << 20, Quota: 512 << 20})
	mount, other, real := writable(t, c), writable(t, c), t.TempDir()
	random := rand.New(rand.NewPCG(7, 1))
	dirs := []string{"/", "/a", "/a/b", "/c"}
	some := func() string { return dirs[random.IntN(len(dirs))] + "/" + string(rune('p'+random.IntN(6))) }
	b := both{t: t, mount: mount, real: real}
	type pair struct{ mount, real *os.File }
	var open []pair
	defer func() {
		for _, o := range open {
			o.mount.Close()
			o.real.Close()
		}
	}()
	for b.step = range 700 {
		p, q, seed := some(), some(), random.Uint64()
		switch k := random.IntN(34); {
		case k < 3:
			d := dirs[1+random.IntN(len(dirs)-1)]
			b.do("mkdir "+d, func(r string) error { return os.Mkdir(r+d, 0o755) })
		case k < 9:
			size := []int{0, 10, 5000, 300_000}[random.IntN(4)]
			b.do("write "+p, func(r string) error { return os.WriteFile(r+p, randomBytes(seed, size), 0o640) })
		case k < 12:
			b.do("append "+p, func(r string) error {
				f, err := os.OpenFile(r+p, os.O_APPEND|os.O_WRONLY, 0)
				if err != nil {
					return err
				}
				_, err = f.Write(randomBytes(seed, 777))
				return errors.Join(err, f.Close())
			})
		case k < 14:
			b.do("create anew "+p, func(r string) error {
				f, err := os.OpenFile(r+p, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
				if err != nil {
					return err
				}
				return f.Close()
			})
		case k < 17:
			b.do("rename "+p+" "+q, func(r string) error { return os.Rename(r+p, r+q) })
		case k < 18:
			from, to := dirs[1+random.IntN(len(dirs)-1)], dirs[1+random.IntN(len(dirs)-1)]
			b.do("rename "+from+" "+to, func(r string) error { return os.Rename(r+from, r+to) })
		case k < 20:
			b.do("remove "+p, func(r string) error { return unix.Unlink(r + p) })
		case k < 21:
			d := dirs[1+random.IntN(len(dirs)-1)]
			b.do("rmdir "+d, func(r string) error { return unix.Rmdir(r + d) })
		case k < 22:
			b.do("symlink "+p, func(r string) error { return os.Symlink("to/"+q, r+p) })
		case k < 24:
			b.do("chmod "+p, func(r string) error { return unix.Fchmodat(unix.AT_FDCWD, r+p, uint32(seed)&0o777|0o600, 0) })
		case k < 25:
			b.do("truncate "+p, func(r string) error { return os.Truncate(r+p, int64(seed%100_000)) })
		case k < 28 && len(open) < 8:
			x, errX := os.OpenFile(mount+p, os.O_RDWR, 0)
			y, errY := os.OpenFile(real+p, os.O_RDWR, 0)
			if errnoOf(errX) != errnoOf(errY) {
				t.Fatalf("step %d, open %s: %v, and in a local folder %v", b.step, p, errX, errY)
			}
			if errX == nil {
				open = append(open, pair{x, y})
			}
		case k < 33 && len(open) > 0: // of a file that may be removed or replaced by now
			i := random.IntN(len(open))
			o, off := open[i], int64(seed%50_000)
			_, errX := o.mount.WriteAt(randomBytes(seed, 3000), off)
			_, errY := o.real.WriteAt(randomBytes(seed, 3000), off)
			if errX != nil || errY != nil {
				t.Fatalf("step %d, write: %v, %v", b.step, errX, errY)
			}
			got, want := all(t, o.mount), all(t, o.real)
			if !bytes.Equal(got, want) {
				t.Fatalf("step %d: %s has %d bytes, want %d", b.step, o.mount.Name(), len(got), len(want))
			}
			if k < 30 {
				if err := errors.Join(o.mount.Close(), o.real.Close()); err != nil {
					t.Fatal(err)
				}
				open = slices.Delete(open, i, i+1)
			}
		}
		if b.step%100 == 99 {
			if got, want := tree(t, mount), tree(t, real); !slices.Equal(got, want) {
				t.Fatalf("step %d: the mount shows\n%s\nwant\n%s", b.step, strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		}
	}
	for _, o := range open {
		if err := errors.Join(o.mount.Close(), o.real.Close()); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := tree(t, other), tree(t, real); !slices.Equal(got, want) {
		t.Errorf("another mount shows\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func all(t *testing.T, f *os.File) []byte {
	t.Helper()
	b, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<30))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// What cannot be is refused at the call.
func TestRefusedWrites(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir := writable(t, c)
	if err := os.WriteFile(dir+"/f", []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(dir+"/f", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for what, c := range map[string]struct{ got, want error }{
		"a hole":            {unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 1), syscall.EOPNOTSUPP},
		"an exchange":       {unix.Renameat2(unix.AT_FDCWD, dir+"/f", unix.AT_FDCWD, dir+"/f", unix.RENAME_EXCHANGE), nil},
		"over what is":      {unix.Renameat2(unix.AT_FDCWD, dir+"/f", unix.AT_FDCWD, dir+"/f", unix.RENAME_NOREPLACE), syscall.EEXIST},
		"a file in nothing": {os.WriteFile(dir+"/none/f", nil, 0o644), syscall.ENOENT},
	} {
		if errnoOf(c.got) != errnoOf(c.want) {
			t.Errorf("%s: %v, want %v", what, c.got, c.want)
		}
	}
	readOnly, _ := showAs(t, rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}).Client(), fuse.Options{})
	if err := os.WriteFile(readOnly+"/f", nil, 0o644); errnoOf(err) != syscall.EROFS {
		t.Errorf("a mount without writes: %v", err)
	}
}

// Programs that write as people's do: archives, repositories, databases, editors.
func TestProgramsWrite(t *testing.T) {
	need.Installed(t, "tar", "git", "rsync", "sed", "python3")
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Quota: 512 << 20})
	dir, home := writable(t, c), t.TempDir()
	for _, p := range []struct{ needs, script string }{
		{"tar", `mkdir -p $HOME/s/d/e && seq 2000 > $HOME/s/a && seq 9 > $HOME/s/d/b && ln -s ../a $HOME/s/d/l && chmod 700 $HOME/s/d/b && touch -d 2020-02-02 $HOME/s/a &&
			tar -C $HOME/s -cf $HOME/s.tar . && mkdir tar && tar -C tar -xpf $HOME/s.tar && tar -C tar -df $HOME/s.tar && cp -a tar copy && diff -r tar copy && rm -r copy`},
		{"git", `export GIT_CONFIG_GLOBAL=$HOME/git GIT_AUTHOR_NAME=a GIT_AUTHOR_EMAIL=a@b GIT_COMMITTER_NAME=a GIT_COMMITTER_EMAIL=a@b
			git config --global --add safe.directory '*' && git init -q $HOME/r && seq 3000 > $HOME/r/f && git -C $HOME/r add f && git -C $HOME/r commit -qm one &&
			git clone -q $HOME/r clone && cd clone && seq 5 > g && git add g && git commit -qm two && git gc -q && git fsck --strict && git checkout -q HEAD~1 && test ! -e g &&
			git checkout -q - && test "$(git status --porcelain)" = ""`},
		{"rsync", `rsync -a $HOME/s/ synced && seq 2001 > $HOME/s/a && rsync -a $HOME/s/ synced && diff -r $HOME/s synced && rsync -a --inplace --no-whole-file $HOME/s/ synced && test -z "$(rsync -ani $HOME/s/ synced)"`},
		{"sed", `seq 10 > edited && sed -i s/5/five/ edited && grep -q five edited && seq 3 >> edited && test $(wc -l < edited) = 13`},
		{"python3", `python3 - <<'END'
import sqlite3, mmap, os, tempfile, zipfile, json, struct
for mode in "delete", "truncate", "wal":
    db = sqlite3.connect(mode + ".db"); db.execute("pragma journal_mode=" + mode); db.execute("create table t(a)")
    for i in range(5):
        with db: db.executemany("insert into t values(?)", [(j,) for j in range(100)])
    try:
        with db: db.execute("delete from t"); raise KeyError
    except KeyError: pass
    db.close(); db = sqlite3.connect(mode + ".db")
    assert db.execute("select count(*) from t").fetchone() == (500,) and db.execute("pragma integrity_check").fetchone() == ("ok",)
    db.close()
with open("mapped", "wb+") as f:
    f.truncate(1 << 20)
    with mmap.mmap(f.fileno(), 0) as m: m[5000:5005] = b"hello"; m.flush()
with open("mapped", "rb") as f: f.seek(5000); assert f.read(5) == b"hello"
with tempfile.TemporaryFile(dir=".") as f: f.write(b"x" * 9999); f.seek(0); assert len(f.read()) == 9999
with zipfile.ZipFile("torch.pt.tmp", "w") as z: z.writestr("data.pkl", b"1" * 100); z.writestr("data/0", os.urandom(3 << 20))
os.replace("torch.pt.tmp", "torch.pt"); assert zipfile.ZipFile("torch.pt").testzip() is None
head = json.dumps({"w": {"dtype": "U8", "shape": [1 << 20], "data_offsets": [0, 1 << 20]}}).encode()
with open("model.safetensors", "wb") as f: f.write(struct.pack("<Q", len(head)) + head + bytes(1 << 20))
assert os.stat("model.safetensors").st_size == 8 + len(head) + (1 << 20)
END`},
	} {
		cmd := exec.Command("sh", "-ec", `cd "$0"; `+p.script, dir) // not cmd.Dir: until the exec this process may be unable to answer
		cmd.Env = append(os.Environ(), "HOME="+home)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", p.needs, err, out)
		}
	}
}
