package fuse

import (
	"fmt"
	"os/exec"
	"testing"

	"goosefs/internal/client"
)

// TestAccessLists: a mode cannot say what a list does. Without the option acl nobody may read what the list does not allow; with it
// the kernel obeys the list.
func TestAccessLists(t *testing.T) {
	needRoot(t)
	const member = "12001" // of the group 12345
	nobody, err := exec.Command("id", "-u", "nobody").Output()
	if err != nil {
		t.Fatalf("the user nobody: %v", err)
	}
	reads := func(path, uid, gid string) bool {
		return exec.Command("setpriv", "--reuid", uid, "--regid", gid, "--clear-groups", "cat", path).Run() == nil
	}
	for _, c := range []struct {
		o             Options
		member, named bool
	}{
		{Options{AllowOther: true, UID: -1, GID: -1}, false, false},
		{Options{AllowOther: true, UID: -1, GID: -1, ACL: true}, false, true},
	} {
		tree := newMemTree()
		tree.put("/f", []byte("x"))
		tree.update("/f", func(i *client.Info) {
			i.Owner, i.Group, i.Mode = "0", "12345", 0o640 // the mask is r
			i.ACL = []client.ACLEntry{
				{Kind: client.ACLOwner, Rights: 6}, {Kind: client.ACLNamedUser, Name: "nobody", Rights: 4},
				{Kind: client.ACLOwningGroup, Rights: 0}, {Kind: client.ACLMask, Rights: 4}, {Kind: client.ACLOther, Rights: 0},
			}
		})
		dir, _ := mounted(t, tree, c.o)
		must := func(what string, got, want bool) {
			t.Helper()
			if got != want {
				t.Errorf("acl=%t: %s reads it: %t", c.o.ACL, what, got)
			}
		}
		must("a member of the group", reads(dir+"/f", member, "12345"), c.member)
		must("the named user", reads(dir+"/f", fmt.Sprint(string(nobody[:len(nobody)-1])), "12003"), c.named)
		must("root", reads(dir+"/f", "0", "0"), true)
	}
}
