package file_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/file"

	"golang.org/x/sys/unix"
)

// listFor is an access control list that lets a user read and write, and the group read.
func listFor(user uint32) []byte {
	list := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range [][3]uint32{{0x01, 6, 0}, {0x02, 6, user}, {0x04, 4, 0}, {0x10, 6, 0}, {0x20, 0, 0}} {
		list = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(list, e[0]|e[1]<<16), e[2])
	}
	return list
}

// rights is all that an edit keeps.
func rights(t *testing.T, path string) string {
	t.Helper()
	var s syscall.Stat_t
	must(t, syscall.Stat(path, &s))
	buffer := make([]byte, 4096)
	n, err := unix.Listxattr(path, buffer)
	must(t, err)
	all := fmt.Sprintf("%d:%d %o %d", s.Uid, s.Gid, s.Mode&0o7777, s.Nlink)
	for _, name := range slices.Sorted(strings.FieldsFuncSeq(string(buffer[:n]), func(r rune) bool { return r == 0 })) {
		n, err := unix.Getxattr(path, name, buffer)
		must(t, err)
		all += fmt.Sprintf(" %s=%x", name, buffer[:n])
	}
	return all
}

func editOf(t *testing.T, u *file.UFS, name string) ufs.Draft {
	t.Helper()
	old, err := u.Stat(t.Context(), name)
	must(t, err)
	d := ufstest.Draft(name, old.Version)
	d.Edit, d.Mode = true, 0o666
	return d
}

func filled(t *testing.T, u *file.UFS, d ufs.Draft, content []byte) (upload, receipt string) {
	t.Helper()
	upload, err := u.Begin(t.Context(), d)
	must(t, err)
	f, err := u.Fill(t.Context(), d.Name, upload)
	must(t, err)
	_, err = f.Write(content)
	must(t, err)
	receipt, err = f.Finish(t.Context())
	must(t, err)
	return upload, receipt
}

func wantBytes(t *testing.T, path string, want []byte) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%s has %d bytes that are not the %d wanted: %v", path, len(got), len(want), err)
	}
}

func wantNothingHidden(t *testing.T, dir string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	must(t, err)
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return ufs.IsStaged(e.Name()) }) {
		t.Fatalf("hidden files are left: %v", entries)
	}
}

func TestEditKeepsWhatItDoesNotChange(t *testing.T) {
	old := bytes.Repeat([]byte("old "), 3000)
	edits := [][]byte{slices.Concat(old, []byte("more")), slices.Concat(old[:5000], []byte("x"), old[5001:]), old[:4099], []byte("new"), nil}
	for name, prepare := range map[string]func(t *testing.T, f string) (other string, err error){
		"mode": func(_ *testing.T, f string) (string, error) { return f, os.Chmod(f, 0o440) },
		"list": func(_ *testing.T, f string) (string, error) {
			return f, unix.Setxattr(f, "system.posix_acl_access", listFor(2002), 0)
		},
		"attribute": func(_ *testing.T, f string) (string, error) {
			return f, unix.Setxattr(f, "user.origin", []byte("hr"), 0)
		},
		"other name": func(t *testing.T, f string) (string, error) {
			outside := t.TempDir() + "/other"
			return outside, os.Link(f, outside)
		},
		"symbolic link": func(_ *testing.T, f string) (string, error) {
			return f + "2", errors.Join(os.Rename(f, f+"2"), os.Symlink("f2", f))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			u := mount(t, dir)
			put(t, dir+"/f", string(old))
			_ = os.Chown(dir+"/f", 2001, 2100)                                   // as root
			_ = unix.Setxattr(dir, "system.posix_acl_default", listFor(2003), 0) // where there are lists
			other, err := prepare(t, dir+"/f")
			if err != unix.EOPNOTSUPP {
				must(t, err)
			}
			before := rights(t, dir+"/f")
			for i, content := range slices.Concat(edits, edits) {
				d := editOf(t, u, "f")
				var info ufs.Info
				if i < len(edits) {
					info, err = u.PutFile(t.Context(), d, content)
				} else {
					upload, receipt := filled(t, u, d, content)
					info, err = u.Complete(t.Context(), d, upload, receipt)
				}
				must(t, err)
				if now, _ := u.Stat(t.Context(), "f"); now.Version != info.Version || now.Version == d.Over || rights(t, dir+"/f") != before {
					t.Fatalf("edit %d: version %s, told %s; it had %s, and has %s", i, now.Version, info.Version, before, rights(t, dir+"/f"))
				}
				wantBytes(t, other, content)
				wantNothingHidden(t, dir)
			}
		})
	}
}

func TestModeOfAnEdit(t *testing.T) {
	for _, linked := range []bool{false, true} {
		dir := t.TempDir()
		u := mount(t, dir)
		put(t, dir+"/f", "old")
		if linked {
			must(t, os.Link(dir+"/f", dir+"/g"))
		}
		must(t, syscall.Chmod(dir+"/f", 0o6750))
		for i, want := range []fs.FileMode{0o750, 0o666, 0o666} {
			d := editOf(t, u, "f")
			if d.Chmod = i == 1; i == 2 { // the file is gone, so the draft's mode is all that is known
				must(t, os.Remove(dir+"/f"))
			}
			_, err := u.PutFile(t.Context(), d, []byte{byte(i)})
			must(t, err)
			if got, _ := os.Stat(dir + "/f"); got.Mode() != want {
				t.Errorf("linked %v, edit %d: mode %v, want %v", linked, i, got.Mode(), want)
			}
		}
	}
}

// The thread has another user, and ends with the test.
func TestEditOfAnotherUsersFile(t *testing.T) {
	need.Root(t)
	dir := t.TempDir()
	must(t, errors.Join(os.Chmod(dir, 0o777), os.Chmod(dir+"/..", 0o755)))
	u := mount(t, dir)
	for name, mode := range map[string]fs.FileMode{"shared": 0o660, "closed": 0o640} {
		put(t, dir+"/"+name, "old")
		must(t, errors.Join(os.Chown(dir+"/"+name, 2002, 2100), os.Chmod(dir+"/"+name, mode)))
	}
	put(t, dir+"/fixed/f", "old")
	must(t, os.Chmod(dir+"/fixed/f", 0o666))
	runtime.LockOSThread()
	become := func(call, id uintptr) {
		if _, _, errno := unix.RawSyscall(call, id, id, 0); errno != 0 {
			t.Fatal(errno)
		}
	}
	become(unix.SYS_SETRESGID, 2100)
	become(unix.SYS_SETRESUID, 2001)
	defer become(unix.SYS_SETRESUID, 0)
	must(t, u.CheckEdit(t.Context(), "shared"))
	ufstest.WantErrno(t, u.CheckEdit(t.Context(), "closed"), syscall.EACCES)
	ufstest.WantErrno(t, u.CheckEdit(t.Context(), "fixed/f"), syscall.EACCES)
	before := rights(t, dir+"/shared")
	_, err := u.PutFile(t.Context(), editOf(t, u, "shared"), []byte("new"))
	must(t, err)
	wantBytes(t, dir+"/shared", []byte("new"))
	if after := rights(t, dir+"/shared"); after != before {
		t.Errorf("it had %s, and has %s", before, after)
	}
	if _, err := u.PutFile(t.Context(), editOf(t, u, "closed"), []byte("new")); !ufs.Refused(err) {
		t.Errorf("an edit of a file that may only be read: %v", err)
	}
	wantBytes(t, dir+"/closed", []byte("old"))
	wantNothingHidden(t, dir)
}

// notes is the log of a caller, which can end the try.
type notes struct {
	receipt string
	step    func() error
}

func (n *notes) Note(receipt string) error {
	if err := n.step(); err != nil {
		return err
	}
	n.receipt = receipt
	return n.step()
}

// A try ends at each step of an edit in place. The next one finishes it, unless another program has written meanwhile.
func TestInterruptedEditInPlace(t *testing.T) {
	old := bytes.Repeat([]byte("o"), 1<<20+5000)
	for _, size := range []int{1<<20 + 100, 1<<20 + 9000} {
		content, torn := bytes.Repeat([]byte("n"), size), 0
		for last, ended := 0, true; ended; last++ {
			for _, foreign := range []bool{false, true} {
				dir := t.TempDir()
				u := mount(t, dir)
				put(t, dir+"/f", string(old))
				must(t, os.Link(dir+"/f", dir+"/g"))
				d := editOf(t, u, "f")
				upload, receipt := filled(t, u, d, content)
				ctx, end := context.WithCancel(t.Context())
				steps, log := 0, &notes{receipt: receipt}
				log.step = func() error {
					if steps++; steps > last {
						end()
					}
					return ctx.Err()
				}
				d.Noter = log
				_, err := u.Complete(ufs.WithGuard(ctx, func() { _ = log.step() }), d, upload, receipt)
				end()
				ended, log.step = err != nil, func() error { return nil }
				now, _ := os.ReadFile(dir + "/g")
				if !bytes.Equal(now, old) && !bytes.Equal(now, content) {
					torn++
					ufstest.WantErrno(t, u.Cancel(t.Context(), d, upload), syscall.EBUSY)
					if swept, err := u.Sweep(t.Context(), 0); swept > 0 || err != nil {
						t.Fatalf("%d files of the edit were swept: %v", swept, err)
					}
					if foreign {
						now[10] = 'x'
						must(t, os.WriteFile(dir+"/g", now, 0))
						_, err := u.Landed(t.Context(), d, log.receipt)
						ufstest.WantErrno(t, err, syscall.EEXIST)
						must(t, u.Cancel(t.Context(), d, upload))
						wantBytes(t, dir+"/g", now)
						wantNothingHidden(t, dir)
						continue
					}
				}
				if _, err = u.Landed(t.Context(), d, log.receipt); ufs.Errno(err) == syscall.ENOENT {
					_, err = u.Complete(t.Context(), d, upload, log.receipt)
				}
				must(t, err)
				wantBytes(t, dir+"/g", content)
				wantNothingHidden(t, dir)
			}
		}
		if torn == 0 {
			t.Error("no try ended between two writes")
		}
	}
}

func TestEditsOfTwoNamesDoNotMix(t *testing.T) {
	dir := t.TempDir()
	u := mount(t, dir)
	put(t, dir+"/f", "old")
	must(t, os.Link(dir+"/f", dir+"/g"))
	first, second := editOf(t, u, "f"), editOf(t, u, "g")
	first.Noter = &notes{step: func() error {
		if _, err := u.PutFile(t.Context(), second, []byte("second")); err == nil {
			t.Error("both have written")
		}
		return nil
	}}
	_, err := u.PutFile(t.Context(), first, []byte("first"))
	must(t, err)
	wantBytes(t, dir+"/g", []byte("first"))
	wantNothingHidden(t, dir)
}
