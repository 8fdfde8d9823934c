package memory

import (
	"errors"
	"math"
	"os"
	"runtime/debug"
	"sort"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"golang.org/x/sys/unix"
)

// Limit returns the lowest limit of the process's control group and its ancestors, or the host's memory if that is less. With an error
// it returns the host's memory.
func Limit() (int64, error) {
	host := uint64(math.MaxInt64)
	if info := new(unix.Sysinfo_t); unix.Sysinfo(info) == nil {
		host = uint64(info.Totalram) * uint64(info.Unit)
	}
	return limitOf(host, memlimit.FromCgroup)
}

func limitOf(host uint64, cgroup memlimit.Provider) (int64, error) {
	switch limit, err := cgroup(); {
	case err == nil:
		return int64(min(limit, host)), nil
	case errors.Is(err, memlimit.ErrNoLimit), errors.Is(err, memlimit.ErrNoCgroup):
		return int64(host), nil
	default:
		return int64(host), err
	}
}

// Default returns the share of a role that nobody has given one: all of the limit, within Go's soft limit.
func Default() Share {
	limit, _ := Limit() // the host's memory has to do
	return Share(limit).withinHeap(debug.SetMemoryLimit(-1))
}

// SetHeap sets Go's soft limit, unless GOMEMLIMIT has. Near it the garbage collector runs more often.
func SetHeap(bytes int64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(bytes)
	}
}

// WithinGoLimit lowers a share so that the heaps of n such roles in this process fit into GOMEMLIMIT, if that is set.
func (s Share) WithinGoLimit(n int) Share {
	if os.Getenv("GOMEMLIMIT") == "" {
		return s
	}
	return s.withinHeap(debug.SetMemoryLimit(-1) / int64(n))
}

// withinHeap inverts [Share.Heap], to a MiB.
func (s Share) withinHeap(heap int64) Share {
	if s.Heap() <= heap {
		return s
	}
	return mib * Share(max(1, sort.Search(int(s/mib), func(n int) bool { return (Share(n+1) * mib).Heap() > heap })))
}
