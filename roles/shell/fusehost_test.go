package shell

import (
	"testing"

	"goosefs/internal/proc"
)

func TestOnlyOurMountsAreDetached(t *testing.T) {
	for m, want := range map[proc.Mount]bool{
		{Type: "fuse.goosefs-fuse", Source: "any name"}:                    true,
		{Type: "erofs", Source: "/tmp/goosefs-frozen-7-12/files/metadata"}: true,
		{Type: "erofs", Source: "/dev/loop0"}:                              false,
		{Type: "fuse.sshfs", Source: "host:/goosefs-frozen-7"}:             false,
		{Type: "tmpfs", Source: "goosefs-fuse"}:                            false,
	} {
		if got := isOurs(m); got != want {
			t.Errorf("%+v is ours: %t", m, got)
		}
	}
}
