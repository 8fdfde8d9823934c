package ufstest

import (
	"syscall"
	"testing"

	"goosefs/ufs"
)

// Tree lists all that is below a directory, by path. It wants each entry once, and each directory right before all that is below it.
func Tree(t testing.TB, u ufs.Flat, dir string) map[string]ufs.Info {
	t.Helper()
	all := map[string]ufs.Info{}
	in := "" // the deepest directory that the listing has not left
	for info, err := range u.ListAll(t.Context(), dir) {
		must(t, err)
		if ufs.Errno(info.Omitted) == syscall.EILSEQ {
			continue
		}
		parent := ufs.Parent(info.Name)
		for in != "" && in != parent {
			in = ufs.Parent(in)
		}
		if _, twice := all[info.Name]; twice || in != parent {
			t.Fatalf("%s comes twice (%v), or not within its directory", info.Name, twice)
		}
		if all[info.Name] = info; info.Dir {
			in = info.Name
		}
	}
	return all
}
