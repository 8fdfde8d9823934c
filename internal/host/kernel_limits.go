package host

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// CheckMountLimits returns an error if a resource limit of this process is too low for a mount that needs so many descriptors.
func CheckMountLimits(files uint64) error {
	for _, l := range []struct {
		resource               int
		least                  uint64
		what, why, flag, field string
	}{
		{unix.RLIMIT_FSIZE, 4<<40 + 4<<30, "the size of files", "its shared memory is a sparse file of over 4 TiB", "-f", "LimitFSIZE"},
		{unix.RLIMIT_AS, 7 << 30, "address space", "it reserves 7 GiB, and uses little of that", "-v", "LimitAS"},
		{unix.RLIMIT_NOFILE, files - 1, "open files", fmt.Sprint("it needs ", files), "-n", "LimitNOFILE"}, // Go raises the soft limit to one below the hard one
	} {
		var limit unix.Rlimit
		if unix.Getrlimit(l.resource, &limit) == nil && limit.Cur < l.least {
			return fmt.Errorf("the limit on %s (%d) is too low for a mount: %s; raise it by ulimit %s, or %s= in a unit", l.what, limit.Cur, l.why, l.flag, l.field)
		}
	}
	return nil
}
