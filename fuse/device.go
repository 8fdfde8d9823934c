package fuse

import (
	"os"
	"unsafe"

	"goosefs/internal/proc"
)

// A path does not identify a mount: after umount -l it goes on for its open files, and another mount can take its place. So its device
// number is in the memory that its processes share. The kernel gives that number to no other mount while this one lasts.

// The build fails here if the number has moved in the shared memory.
var _ [proc.DeviceOffset]struct{} = [unsafe.Offsetof(kept{}.device)]struct{}{}

// recordDevice returns the recorded device number. Without one, it records that of the goosefs mount at point, if there is one.
func recordDevice(memory *os.File, point string) string {
	if dev := proc.RecordedDevice(memory); dev != "" {
		return dev
	}
	top, _, err := proc.MountAt(point)
	if err != nil || top.Type != Type {
		return ""
	}
	_, _ = memory.WriteAt([]byte(top.Dev), proc.DeviceOffset) // otherwise the next process tries
	return top.Dev
}
