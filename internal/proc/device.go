package proc

import (
	"encoding/binary"
	"io"

	"golang.org/x/sys/unix"
)

// FORMERLY Package device reads the device number of a mount from the memory that its processes share.

// The layout of the shared memory, as far as other processes rely on it.
const (
	MountMemoryName   = "goosefs-mount" // of the memfd
	MountMemoryFormat = 3               // in its first four bytes, once a process has mapped it
	DeviceOffset      = 1097760
	DeviceSize        = 24
)

// RecordedDevice returns the device number, as in mountinfo. It is empty if none is recorded, or the memory has another format.
func RecordedDevice(memory io.ReaderAt) string {
	var format [4]byte
	var text [DeviceSize]byte
	_, _ = memory.ReadAt(format[:], 0) // the file may end early
	if f := binary.NativeEndian.Uint32(format[:]); f != 0 && f != MountMemoryFormat {
		return ""
	}
	n, _ := memory.ReadAt(text[:], DeviceOffset)
	return unix.ByteSliceToString(text[:n])
}
