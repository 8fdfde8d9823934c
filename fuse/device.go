package fuse

import (
	"os"
	"unsafe"

	"goosefs/fuse/mountinfo"

	"golang.org/x/sys/unix"
)

// A path does not identify a mount: after umount -l it goes on for its open files, and another mount can take its place. So its device
// number is in the memory that its processes share. The kernel gives that number to no other mount while this one lasts.

const deviceAt = int64(unsafe.Offsetof(kept{}.device))

// recordedDevice returns the device number of a mount, as in mountinfo. It is empty if only older versions have served the mount.
func recordedDevice(memory *os.File) string {
	var text [len(kept{}.device)]byte
	n, _ := memory.ReadAt(text[:], deviceAt) // the file may end early
	return unix.ByteSliceToString(text[:n])
}

// recordDevice returns the recorded device number. Without one, it records that of the goosefs mount at point, if there is one.
func recordDevice(memory *os.File, point string) string {
	if dev := recordedDevice(memory); dev != "" {
		return dev
	}
	top, _, err := mountinfo.At(point)
	if err != nil || top.Type != Type {
		return ""
	}
	_, _ = memory.WriteAt([]byte(top.Dev), deviceAt) // otherwise the next process tries
	return top.Dev
}
