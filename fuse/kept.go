package fuse

import (
	"fmt"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"goosefs/internal/host"
	"goosefs/internal/proc"
	"goosefs/internal/wire/history"

	"golang.org/x/sys/unix"
)

// A mount can be served by one process after the other, see [Connection]. What the next one must know is in memory that they
// share: a file without a name, which the first one makes. A process can be killed between any two instructions, so each
// change is whole at any moment, or does no harm by half.

// keptFormat is that of the shared memory. A process that does not know it cannot go on with the mount.
const keptFormat = proc.MountMemoryFormat

const (
	openSlots  = 1 << 15
	openProbes = 64 // slots that a file can be in

	doneRequests = 1 << 12 // requests that are noted: more than are under way
	requestStep  = 2       // from one number of a request to the next
)

// kept is the part of the shared memory that has a fixed size. The rows of nodes follow, see node_rows.go, and the places of readdir.
type kept struct {
	format   uint32
	servers  atomic.Uint32 // that served the mount so far
	initLen  atomic.Uint32
	replyLen atomic.Uint32
	init     [8192]byte // what the kernel said first
	reply    [8192]byte // and was answered: that holds as long as the mount
	open     [openSlots]keptFile
	done     [doneRequests]atomic.Uint64
	rows     atomic.Uint64 // where they begin and end
	session  atomic.Uint64 // the mount, to masters who keep its locks
	locks    [lockSlots]keptLock
	device   [proc.DeviceSize]byte // see device.go
	_        atomic.Bool           // release 0.7 uses it

	histories atomic.Uint32 // that have ended
	history   [64]byte      // the name of the present one, padded with zeros; empty: not known yet

	// A mount that release 0.7 has taken over may have these set. The kernel cannot be switched back.
	noOpenAfter atomic.Int32 // not 0: the kernel keeps the locks
	noOpen      atomic.Bool  // it sends no more OPEN requests

	openDirs atomic.Int64 // see places.go

	lostLeases atomic.Uint64 // session plus this names the lease of the locks, see lost_locks.go
}

// presentHistory returns the number and the name of the history that the mount is in.
func (k *kept) presentHistory() (uint32, history.Name) {
	return k.histories.Load() % histories, history.Name(unix.ByteSliceToString(k.history[:]))
}

// nameHistory records the name of the present history.
func (k *kept) nameHistory(name history.Name) {
	var padded [len(k.history)]byte
	copy(padded[:], name)
	k.history = padded
}

// beginHistory records that another history has begun. The number comes first: if the process dies before the name is whole, the next one
// is refused and counts once more, but never takes old nodes for new ones.
func (k *kept) beginHistory(name history.Name) {
	k.histories.Add(1)
	k.nameHistory(name)
}

// keptFile is a file that is open in the mount. How it is read is decided for all who have it open, see direct.go.
type keptFile struct {
	node            atomic.Uint64 // 0: nobody
	backing         int32         // what the kernel calls the worker's file
	passed, streams int32         // handles that the kernel reads itself, and others
}

// resentBit marks a request that the kernel sends again because the process that read it died. It may have been carried out.
const resentBit = 1 << 63

// carryOut notes that a request was carried out, and has yet to be answered.
func (k *kept) carryOut(request uint64) {
	request &^= resentBit
	k.done[request/requestStep%doneRequests].Store(request)
}

// carriedOut says whether another process did.
func (k *kept) carriedOut(request uint64) bool {
	sent := request &^ resentBit
	return request != sent && k.done[sent/requestStep%doneRequests].Load() == sent
}

// newKept makes the shared memory of a mount.
func newKept() (*os.File, error) {
	if err := host.CheckMountLimits(256); err != nil {
		return nil, err
	}
	fd, err := unix.MemfdCreate(proc.MountMemoryName, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("no shared memory: %w", err)
	}
	return os.NewFile(uintptr(fd), "kept"), nil
}

// mapKept maps the shared memory. A new file is empty.
func mapKept(file *os.File) (*kept, error) {
	size := int(unsafe.Sizeof(kept{}))
	var st unix.Stat_t
	err := unix.Fstat(int(file.Fd()), &st)
	if err == nil && st.Size < int64(size) {
		err = unix.Ftruncate(int(file.Fd()), int64(size))
	}
	if err != nil {
		return nil, err
	}
	b, err := unix.Mmap(int(file.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	k := (*kept)(unsafe.Pointer(unsafe.SliceData(b)))
	if k.format == 0 {
		k.format = keptFormat
		k.session.Store(rand.Uint64())
	}
	if k.format != keptFormat {
		k.unmap()
		return nil, fmt.Errorf("the mount was begun by another version of goosefs (format %d, this one has %d): %w",
			k.format, keptFormat, syscall.EPROTONOSUPPORT)
	}
	return k, nil
}

func (k *kept) unmap() {
	unix.Munmap(unsafe.Slice((*byte)(unsafe.Pointer(k)), unsafe.Sizeof(*k)))
}

// giveBack empties a part of the shared memory. What cannot be given back costs memory, and nothing else.
func giveBack(file *os.File, from, size int64) {
	_ = unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, from, size)
}
