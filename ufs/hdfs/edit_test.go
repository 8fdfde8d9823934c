package hdfs

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/ufstest"
	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
)

func TestEditKeepsWhatItDoesNotChange(t *testing.T) {
	c := start(t)
	path, given := c.folder(t)
	u := mount(t, "hdfs://pair"+path, given)
	c.do(t, "acl", path, "default:user:eve:rwx")
	for _, name := range []string{"plain", "listed"} {
		c.put(t, path+"/"+name, []byte("one"))
		c.do(t, "chown", path+"/"+name, "ann", "payroll")
	}
	c.do(t, "acl", path+"/plain", "-")
	c.do(t, "chmod", path+"/plain", "640")
	c.do(t, "acl", path+"/listed", "user:bob:rw-,group::r--,other::---")
	must(t, u.ask(t.Context(), "set", "", func(c *hdfs.Client) error { return c.SetXAttr(path+"/listed", "user.origin", "hr") }))
	edit := func(u *UFS, name string, chmod bool) error {
		old, err := u.Stat(t.Context(), name)
		must(t, err)
		d := ufstest.Draft(name, old.Version)
		d.Edit, d.Chmod, d.Mode = true, chmod, 0o604
		_, err = u.PutFile(t.Context(), d, []byte(fmt.Sprint("after ", old.Version)))
		return err
	}
	for _, name := range []string{"plain", "listed"} {
		before := c.do(t, "rights", path+"/"+name)
		must(t, u.CheckEdit(t.Context(), name))
		must(t, edit(u, name, false))
		if after := c.do(t, "rights", path+"/"+name); after != before || !strings.Contains(before, "ann payroll") {
			t.Errorf("%s had %s, and has %s", name, before, after)
		}
	}
	must(t, edit(u, "plain", true))
	if got := c.do(t, "rights", path+"/plain"); !strings.HasPrefix(got, "ann payroll rw----r--") {
		t.Errorf("after an edit with a chmod: %s", got)
	}

	c.do(t, "chmod", path, "777")
	given[optionUser] = "bob"
	bob, before := mount(t, "hdfs://pair"+path, given), c.do(t, "sum", path+"/listed")
	ufstest.WantErrno(t, bob.CheckEdit(t.Context(), "listed"), syscall.EACCES)
	if err := edit(bob, "listed", false); !ufs.Refused(err) || c.do(t, "sum", path+"/listed") != before {
		t.Errorf("an edit that cannot keep the owner: %v", err)
	}
	if swept, err := u.Sweep(t.Context(), 0); swept > 0 || err != nil {
		t.Errorf("%d hidden files were left: %v", swept, err)
	}
}
