package shell

import (
	"io/fs"
	"os"
	"strconv"
	"sync"
	"syscall"

	"goosefs/internal/host"
	"goosefs/internal/rights"
)

// localRights tells who may use the files of this host. It remembers the names of groups.
type localRights struct{ groups sync.Map }

func (l *localRights) of(path string, info fs.FileInfo) rights.File {
	stat := info.Sys().(*syscall.Stat_t)
	group, known := l.groups.Load(stat.Gid)
	if !known {
		number := strconv.FormatUint(uint64(stat.Gid), 10)
		group = number
		if name, err := host.GroupName(number); err == nil {
			group = name
		}
		l.groups.Store(stat.Gid, group)
	}
	return rights.File{Dir: info.IsDir(), Mode: stat.Mode & 0o7777, Group: group.(string), ACL: rights.HostACL(path)}
}

// widen gives a new local copy its final mode.
func (l *localRights) widen(made *os.File, rule rights.Copying, original rights.File) error {
	if !rule.MayWiden(original) {
		return nil
	}
	info, err := made.Stat()
	if err != nil {
		return err
	}
	is := l.of(made.Name(), info)
	if mode := rule.Final(original, is); mode != is.Mode {
		_ = syscall.Fchmod(int(made.Fd()), mode) // some file systems have no modes
	}
	return nil
}
