package writeback

import (
	"encoding/binary"
	"fmt"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/ufs"
	"goosefs/ufs/file"
)

func (r *folderRun) wantOwners(name, want string) {
	r.t.Helper()
	r.must(r.fs.Drain(r.ctx, "/", time.Minute, nil))
	var s syscall.Stat_t
	r.must(syscall.Stat(r.dir+name, &s))
	info, err := r.fs.Stat(r.ctx, name, client.StatOptions{})
	r.must(err)
	host, shown := fmt.Sprintf("%d:%d %o", s.Uid, s.Gid, s.Mode&0o7777), fmt.Sprintf("%s:%s %o", info.Owner, info.Group, info.Mode)
	if host != want || shown != want {
		r.t.Errorf("%s is %s in the folder and %s in the namespace, want %s", name, host, shown, want)
	}
}

func TestFolderAndNamespaceAgreeOnOwners(t *testing.T) {
	need.Root(t)
	synctest.Test(t, func(t *testing.T) {
		r := newFolderRunOver(t, func(u *file.UFS) ufs.UFS { return u })
		chown := func(name, owner string) { r.must(r.fs.SetAttributes(r.ctx, name, client.Attributes{Owner: &owner})) }
		r.must(os.Chown(r.dir, 4001, 4002))
		r.must(os.Chmod(r.dir, 0o770|os.ModeSetgid))
		r.restart()
		r.wantOwners("/", "4001:4002 2770")

		r.write("f", 0, []byte("one"))
		chown("/f", "4003") // while it is pending
		r.wantOwners("/f", "4003:4002 644")
		chown("/f", "4004")
		r.wantOwners("/f", "4004:4002 644")
		r.write("f", 3, []byte("two"))
		chown("/f", "4005") // while an edit is pending
		r.wantOwners("/f", "4005:4002 644")

		r.must(r.fs.Mkdir(r.ctx, "/new", client.MkdirOptions{}))
		chown("/new", "4003")
		r.wantOwners("/new", "4003:4002 2755")
	})
}

func TestNamespaceFollowsADefaultList(t *testing.T) {
	need.Root(t)
	synctest.Test(t, func(t *testing.T) {
		r := newFolderRunOver(t, func(u *file.UFS) ufs.UFS { return u })
		list := binary.LittleEndian.AppendUint32(nil, 2)
		for _, entry := range []uint64{0x01 | 7<<16, 0x04 | 5<<16, 0x20} { // u::rwx,g::r-x,o::-
			list = binary.LittleEndian.AppendUint64(list, entry)
		}
		r.must(syscall.Setxattr(r.dir+"/d", "system.posix_acl_default", list, 0))
		r.write("d/f", 0, []byte("one"))
		r.must(r.fs.Drain(r.ctx, "/", time.Minute, nil))
		time.Sleep(time.Second)
		r.wantFile("d/f", []byte("one"), 0o640)
		if info, err := r.fs.Stat(r.ctx, "/d/f", client.StatOptions{}); err != nil || info.Mode != 0o640 {
			t.Errorf("the namespace has the mode %o: %v", info.Mode, err)
		}
	})
}
