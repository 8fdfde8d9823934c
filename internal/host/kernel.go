package host

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// FORMERLY Package kernel finds out what this host's Linux can do. It tries each ability, and never reads the version: vendors backport features,
// and filters of system calls hide them. Everything works from Linux 4.18 on; docs/reference/limits.md says what the later abilities are worth.

// The names of the abilities.
const (
	LargeRequests = "FUSE large requests"
	ExpireOnly    = "FUSE expire-only"
	Cachestat     = "cachestat"
	DirectMmap    = "FUSE mmap with direct_io"
	Passthrough   = "FUSE passthrough"
	Resend        = "FUSE resend"
)

// KernelAbility is something that not every supported kernel has.
type KernelAbility struct {
	Name    string
	Since   string // the version of mainline Linux
	Without string // what users notice
	flag    uint64 // in FUSE_INIT; 0 for a system call
}

// KernelAbilities returns all of them, the oldest first.
func KernelAbilities() []KernelAbility {
	return []KernelAbility{
		{LargeRequests, "4.20", "mounts read and write 128 KiB at a time instead of 1 MiB", 1 << 22},
		{ExpireOnly, "6.5", "a mount asks the masters about each name that may have changed", 1 << 35},
		{Cachestat, "6.5", "reads from the cache take a little more CPU time", 0},
		{DirectMmap, "6.6", "mounts ignore the option direct_io, so that files can be mapped", 1 << 36},
		{Passthrough, "6.9", "cached files are read through the mount, not directly from the worker's disk", 1 << 37},
		{Resend, "6.9", "open files are lost when the process of a mount crashes or is upgraded", 1 << 39},
	}
}

// FuseInit is FUSE_INIT with its header: the first request of a connection, in which the kernel offers its abilities.
type FuseInit []byte

// FuseInitBuffer is the size of the read that takes an [FuseInit]. The kernel demands 8 KiB at least.
const FuseInitBuffer = 8192 + 104

// ReadFuseInit reads the first request of a new connection.
func ReadFuseInit(device int) (FuseInit, error) {
	request := make(FuseInit, FuseInitBuffer)
	for {
		if n, err := unix.Read(device, request); err != unix.EINTR {
			return request[:max(n, 0)], err
		}
	}
}

// Has reports whether the kernel offers an ability of FUSE.
func (r FuseInit) Has(name string) bool {
	for _, a := range KernelAbilities() {
		if a.Name == name {
			return r.Flags()&a.flag != 0
		}
	}
	return false
}

// Flags returns all that the kernel offers.
func (r FuseInit) Flags() uint64 {
	const flagsAt, extended = 52, 1 << 30 // fuse_init_in.flags, which flags2 follows with FUSE_INIT_EXT
	if len(r) < flagsAt+4 {
		return 0
	}
	flags := uint64(binary.NativeEndian.Uint32(r[flagsAt:]))
	if flags&extended != 0 && len(r) >= flagsAt+8 {
		flags |= uint64(binary.NativeEndian.Uint32(r[flagsAt+4:])) << 32
	}
	return flags
}
