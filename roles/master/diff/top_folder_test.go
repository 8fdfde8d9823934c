package diff

import (
	"io/fs"
	"testing"

	"goosefs/metastore"
	"goosefs/ufs"
)

func TestFollowedTop(t *testing.T) {
	taken := map[string][]byte{TopXattr: []byte(TopRights{0o700, "bob", "domain users"}.String())}
	for name, c := range map[string]struct {
		n    metastore.Inode
		want TopRights
	}{
		"new":        {metastore.Inode{Mode: 0o755, Owner: "admin", Group: "admin"}, TopRights{0o2750, "ann", "payroll"}},
		"touched":    {metastore.Inode{Mode: 0o755, Owner: "root", Group: "root", ChangeTime: 1}, TopRights{0o2750, "ann", "payroll"}},
		"followed":   {metastore.Inode{Mode: 0o700, Owner: "bob", Group: "domain users", Xattr: taken}, TopRights{0o2750, "ann", "payroll"}},
		"chown":      {metastore.Inode{Mode: 0o755, Owner: "bob", Group: "root", ChangeTime: 1}, TopRights{0o2750, "bob", "payroll"}},
		"chmod":      {metastore.Inode{Mode: 0o700, Owner: "root", Group: "root", ChangeTime: 1}, TopRights{0o2700, "ann", "payroll"}},
		"wide chmod": {metastore.Inode{Mode: 0o777, Owner: "root", Group: "root", ChangeTime: 1}, TopRights{0o2770, "ann", "payroll"}},
	} {
		folder := ufs.Info{Dir: true, Mode: 0o750 | fs.ModeSetgid, Owner: "ann", Group: "payroll"}
		if got, _ := FollowedTop(RightsOfTop(&c.n), UnchangedTop(&c.n, "root", "root"), folder); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
