package rights

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/user"
	"path"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"goosefs/test/program"

	"golang.org/x/sys/unix"
)

// account is a user of this host, with a group of the same name. A mount shows only owners that the host has.
type account struct {
	name     string
	uid, gid int
	also     *account // whose group it is in too
}

func accounts(t *testing.T) (all []*account) {
	for _, name := range []string{"daemon", "bin", "sys"} {
		u, err := user.Lookup(name)
		program.Need(t, err)
		g, err := user.LookupGroup(name)
		program.Need(t, err)
		uid, _ := strconv.Atoi(u.Uid)
		gid, _ := strconv.Atoi(g.Gid)
		all = append(all, &account{name: name, uid: uid, gid: gid})
	}
	for i, a := range all {
		a.also = all[max(i, 1)]
	}
	return all
}

// in runs do in a directory, on a thread that has the account's rights and ends afterwards.
func (a *account) in(dir string, do func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		err := unix.Unshare(unix.CLONE_FS)
		for _, step := range []func() error{
			func() error { return unix.Chdir(dir) }, func() error { return unix.Setgroups([]int{a.gid, a.also.gid}) },
			func() error { return unix.Setfsgid(a.gid) }, func() error { return unix.Setfsuid(a.uid) },
		} {
			if err == nil {
				err = step()
			}
		}
		if err != nil {
			panic(err) // it must not count as a refusal
		}
		err = do()
		unix.Chdir("/") // or a mount would be busy until the thread has ended
		done <- err
	}()
	return <-done
}

// node is a file or directory. No name is a part of another.
type node struct {
	path         string // relative, and below the top directory
	dir          bool
	mode         uint32
	owner, group *account
	acl          *acl
}

// acl is what a list has beyond the mode.
type acl struct {
	user, group                          *account
	userRights, groupRights, owningGroup uint32
}

const top = "top"

// randomTree has each directory before what is in it.
func randomTree(r *rand.Rand, users []*account, size int) []node {
	anybody := func() *account { return users[r.IntN(len(users))] }
	rights := func() uint32 { return []uint32{7, 7, 7, 7, 7, 7, 5, 5, 3, 1, 6, 4, 0}[r.IntN(13)] }
	tree, dirs := []node{{path: top, dir: true, mode: 0o1777, owner: anybody(), group: anybody()}}, []string{top}
	for i := range size {
		n := node{
			path: path.Join(dirs[r.IntN(len(dirs))], fmt.Sprintf("n%dx", i)), dir: i < 3 || r.IntN(4) == 0,
			mode: rights()<<6 | rights()<<3 | rights(), owner: anybody(), group: anybody(),
		}
		if r.IntN(4) == 0 {
			n.acl = &acl{anybody(), anybody(), rights(), rights(), rights()}
		}
		if n.dir {
			n.mode |= uint32(r.IntN(2)) * unix.S_ISVTX
			dirs = append(dirs, n.path)
		}
		tree = append(tree, n)
	}
	return tree
}

func letters(rights uint32) string { return fs.FileMode(rights & 7).String()[7:] }

// aclText is the list as setfacl takes it.
func (n node) aclText() string {
	a := n.acl
	return fmt.Sprintf("user::%s,user:%s:%s,group::%s,group:%s:%s,mask::%s,other::%s", letters(n.mode>>6), a.user.name, letters(a.userRights),
		letters(a.owningGroup), a.group.name, letters(a.groupRights), letters(n.mode>>3), letters(n.mode))
}

// aclXattr is the list as Linux stores it.
func (n node) aclXattr() []byte {
	a, b := n.acl, binary.LittleEndian.AppendUint32(nil, 2)
	for i, e := range []struct {
		rights uint32
		id     int
	}{{n.mode >> 6, -1}, {a.userRights, a.user.uid}, {a.owningGroup, -1}, {a.groupRights, a.group.gid}, {n.mode >> 3, -1}, {n.mode, -1}} {
		b = binary.LittleEndian.AppendUint16(b, 1<<i)
		b = binary.LittleEndian.AppendUint16(b, uint16(e.rights&7))
		b = binary.LittleEndian.AppendUint32(b, uint32(e.id))
	}
	return b
}

func describe(tree []node) string {
	var b strings.Builder
	for _, n := range tree {
		fmt.Fprintf(&b, "%s dir=%v %04o %s:%s", n.path, n.dir, n.mode, n.owner.name, n.group.name)
		if n.acl != nil {
			b.WriteString(" " + n.aclText())
		}
		b.WriteString("\n")
	}
	return b.String()
}

// plant makes the tree anew in a local folder.
func plant(t *testing.T, folder string, tree []node) {
	must(t, os.RemoveAll(filepath.Join(folder, top)))
	for _, n := range tree {
		p := filepath.Join(folder, n.path)
		if n.dir {
			must(t, os.Mkdir(p, 0o700))
		} else {
			must(t, os.WriteFile(p, []byte("x"), 0o600))
		}
		must(t, os.Chown(p, n.owner.uid, n.group.gid))
		must(t, unix.Chmod(p, n.mode))
		if n.acl != nil {
			program.Need(t, unix.Setxattr(p, "system.posix_acl_access", n.aclXattr(), 0))
		}
	}
}

// localFiles are the paths of the files in a folder.
func localFiles(t *testing.T, folder string) (files []string) {
	must(t, fs.WalkDir(os.DirFS(folder), top, func(p string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, p)
		}
		return err
	}))
	return files
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
