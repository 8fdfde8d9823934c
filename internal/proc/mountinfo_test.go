package proc

import (
	"fmt"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	all, err := parse(`22 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw,discard
36 22 0:31 / /mnt/a\040b\134c rw,nosuid shared:7 master:3 - fuse.goosefs-fuse goosefs-fuse rw,user_id=0
37 22 0:32 / /x ro - tmpfs none ro
`)
	if err != nil || len(all) != 3 {
		t.Fatal(all, err)
	}
	if want := (Mount{Dev: "0:31", Point: `/mnt/a b\c`, Type: "fuse.goosefs-fuse", Source: "goosefs-fuse"}); all[1] != want {
		t.Errorf("%+v", all[1])
	}
	if all[2].Type != "tmpfs" {
		t.Errorf("%+v", all[2])
	}
	for _, bad := range []string{"22 1 254:0 / / rw\n", "22 1 254:0 / / rw shared:1 -\n", "x\n"} {
		if _, err := parse(bad); err == nil {
			t.Errorf("%q is read", bad)
		}
	}
	for escaped, want := range map[string]string{`a\0`: `a\0`, `a\040`: "a ", `with\040space\134`: `with space\`} {
		if got := unescape(escaped); got != want {
			t.Errorf("%s: %q, want %q", escaped, got, want)
		}
	}
}

func TestAt(t *testing.T) {
	if m, ok, err := MountAt("/proc"); err != nil || !ok || m.Type != "proc" {
		t.Errorf("/proc is %+v, %t, %v", m, ok, err)
	}
	if m, ok, err := MountAt(t.TempDir()); err != nil || ok {
		t.Errorf("a plain folder is %+v, %t, %v", m, ok, err)
	}
}

// The kernel lists mounts by age, and a younger one can be put beneath an older one.
func TestLastIsOnTop(t *testing.T) {
	type line struct {
		id, parent int
		source     string
	}
	for name, c := range map[string]struct {
		lines []line
		want  string
	}{
		"on top":          {[]line{{2, 1, "a"}, {3, 2, "b"}}, "ab"},
		"beneath":         {[]line{{2, 3, "a"}, {3, 1, "b"}}, "ba"},
		"twice beneath":   {[]line{{2, 4, "a"}, {3, 1, "b"}, {4, 3, "c"}}, "bca"},
		"beneath, on top": {[]line{{2, 3, "a"}, {3, 1, "b"}, {4, 2, "c"}}, "bac"},
		"covered stack":   {[]line{{2, 1, "a"}, {3, 2, "b"}, {5, 4, "c"}}, "abc"},
		"its own parent":  {[]line{{1, 1, "a"}, {2, 1, "b"}}, "ab"},
	} {
		var table, got strings.Builder
		for _, l := range c.lines {
			fmt.Fprintf(&table, "%d %d 0:31 / /mnt rw - tmpfs %s rw\n", l.id, l.parent, l.source)
		}
		all, err := parse(table.String())
		for _, m := range all {
			got.WriteString(m.Source)
		}
		if err != nil || got.String() != c.want {
			t.Errorf("%s: %s, %v, want %s", name, &got, err, c.want)
		}
	}
}
