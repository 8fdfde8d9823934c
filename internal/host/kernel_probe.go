package host

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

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
