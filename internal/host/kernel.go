package host

import (
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// To find out what this host's Linux can do, each ability is tried, and the version is never read: vendors backport features,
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

// ProbeKernel reports which abilities the host has, by their names. Those that this process cannot try are left out: all of them without
// /dev/fuse, and some without the right to mount. It mounts nothing at any path.
func ProbeKernel() map[string]bool {
	has := map[string]bool{}
	device, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return has
	}
	defer unix.Close(device)
	switch offer, err := connect(device); err {
	case nil:
		for _, a := range KernelAbilities() {
			has[a.Name] = offer.Has(a.Name)
		}
	case unix.ENOSYS: // fsopen is older than these
		has = map[string]bool{ExpireOnly: false, DirectMmap: false, Passthrough: false, Resend: false}
	default: // both came with version 7.40 of the protocol
		known := knowsBackingFiles(device)
		has[Passthrough], has[Resend] = known, known
	}
	const noFile = 1<<31 - 1
	has[Cachestat] = unix.Cachestat(noFile, &unix.CachestatRange{}, &unix.Cachestat_t{}, 0) == unix.EBADF
	return has
}

// NamesConnections reports whether /proc shows the connection of each descriptor of /dev/fuse that has one. It is false if this process
// cannot try that.
func NamesConnections() bool {
	device, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(device)
	if _, err := connect(device); err != nil {
		return false
	}
	info, _ := os.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(device))
	return strings.Contains(string(info), "fuse_connection:")
}

// connect creates a FUSE file system that is attached nowhere, and ends it when it has sent its first request.
func connect(device int) (FuseInit, error) {
	config, err := unix.Fsopen("fuse", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, err
	}
	defer unix.Close(config)
	options := map[string]string{"fd": strconv.Itoa(device), "rootmode": "40000", "user_id": strconv.Itoa(unix.Geteuid()), "group_id": strconv.Itoa(unix.Getegid())}
	for name, value := range options {
		if err := unix.FsconfigSetString(config, name, value); err != nil {
			return nil, err
		}
	}
	if err := unix.FsconfigCreate(config); err != nil {
		return nil, err
	}
	return ReadFuseInit(device)
}

// knowsBackingFiles reports whether the device tells FUSE_DEV_IOC_BACKING_CLOSE from an unknown request. That needs no privilege.
func knowsBackingFiles(device int) bool {
	const backingClose, unknown = 0x4004e502, 0x4004e5ff
	return unix.IoctlSetPointerInt(device, backingClose, 0) != unix.IoctlSetPointerInt(device, unknown, 0)
}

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
