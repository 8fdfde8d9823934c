package fuse

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"unsafe"

	"goosefs/internal/client"
	"goosefs/internal/filelock"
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
	device   [proc.DeviceSize]byte // see [recordDevice]
	_        atomic.Bool           // release 0.7 uses it

	histories atomic.Uint32 // that have ended
	history   [64]byte      // the name of the present one, padded with zeros; empty: not known yet

	// A mount that release 0.7 has taken over may have these set. The kernel cannot be switched back.
	noOpenAfter atomic.Int32 // not 0: the kernel keeps the locks
	noOpen      atomic.Bool  // it sends no more OPEN requests

	openDirs atomic.Int64 // see readdir.go

	lostLeases atomic.Uint64 // session plus this names the lease of the locks, see under_lock.go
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

// openFiles are the files that are open in the mount, whichever process opened them.
type openFiles struct {
	mu    sync.Mutex
	kept  *kept  // nil: the mount has ended
	reach uint64 // each file is in one of so many slots from its first, so a search ends there
}

// newOpenFiles goes on with the files that earlier processes have noted.
func newOpenFiles(k *kept, process uint64) *openFiles {
	o := &openFiles{kept: k}
	if process > 1 {
		o.reach = openProbes
	}
	return o
}

func (o *openFiles) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept.unmap()
	o.kept = nil
}

// slotLocked finds the file of a node, or with add a place for it. nil: there is none.
func (o *openFiles) slotLocked(node uint64, add bool) *keptFile {
	if o.kept == nil {
		return nil
	}
	slot := func(i uint64) *keptFile { return &o.kept.open[(node*golden>>32+i)%openSlots] }
	for i := range o.reach {
		if s := slot(i); s.node.Load() == node {
			return s
		}
	}
	for i := uint64(0); add && i < openProbes; i++ {
		if s := slot(i); s.node.Load() == 0 {
			*s, o.reach = keptFile{}, max(o.reach, i+1)
			s.node.Store(node)
			return s
		}
	}
	return nil
}

// opened notes a handle. backing is what the kernel calls the worker's file that it reads itself, or 0: that is so for all who have
// the file open, or for none. So pass, which gives the kernel such a file, is called for the first of them only. noted is false if
// there are too many open files: then pass may not be called for this one until it is closed.
func (o *openFiles) opened(node, request uint64, pass func() int32) (backing int32, noted bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.slotLocked(node, true)
	if s == nil {
		return 0, false
	}
	if o.kept.carriedOut(request) {
		return s.backing, true
	}
	if s.backing == 0 && s.streams == 0 {
		s.backing = pass()
	}
	if s.backing != 0 {
		s.passed++
	} else {
		s.streams++
	}
	o.kept.carryOut(request)
	return s.backing, true
}

// nodes lists those that are open.
func (o *openFiles) nodes() (nodes []uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range o.kept.open {
		if node := o.kept.open[i].node.Load(); node != 0 {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// has says whether a node is open for reading.
func (o *openFiles) has(node uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.slotLocked(node, false) != nil
}

// passed says whether the kernel reads a worker's file for a node.
func (o *openFiles) passed(node uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.slotLocked(node, false)
	return s != nil && s.backing != 0
}

// released notes the end of a handle. unused is the kernel's number of a worker's file that nobody reads any more, or 0.
func (o *openFiles) released(node, request uint64, passed bool) (unused int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.slotLocked(node, false)
	if s == nil || o.kept.carriedOut(request) {
		return 0
	}
	if passed {
		if s.passed--; s.passed <= 0 {
			unused, s.backing = s.backing, 0
		}
	} else {
		s.streams--
	}
	if s.passed <= 0 && s.streams <= 0 {
		s.node.Store(0)
	}
	o.kept.carryOut(request)
	return unused
}

// forgotten notes that the kernel has no inode of a node any more, so that nobody has it open. Usually that is known: unused is as
// in released if processes that died left more.
func (o *openFiles) forgotten(node uint64) (unused int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.slotLocked(node, false)
	if s == nil {
		return 0
	}
	unused = s.backing
	s.node.Store(0)
	return unused
}

// lockSlots is how many locks the programs of one mount can have.
const lockSlots = 1 << 12

// keptLock is a lock that a program has, for the next process of the mount.
type keptLock struct {
	node                         atomic.Uint64 // 0: nobody has it
	file                         [16]byte      // as the masters call it
	program, handle, first, last uint64
	pid, kind                    uint32
}

const (
	lockExclusive = 1 << iota
	lockFlock
	lockLost // the slot has a [loss]: one of its lockers, and upTo as first
)

// lockTable has the locks of a mount's programs, and keeps them in the shared memory.
type lockTable struct {
	kept    *kept // nil: the mount has ended
	session uint64
	files   map[uint64]*lockedFile // by node
	losses  map[uint64]*loss       // by node, while it is open
	losing  []uint64               // nodes whose losses are not complete
	free    []int                  // slots
}

type lockedFile struct {
	file    client.LockedFile
	locks   []filelock.Lock
	handles map[uint64]uint64 // by which a program took its last lock by fcntl
	slots   []int
	holders map[filelock.Owner]holder
}

// newLockTable goes on with the locks that earlier processes have noted, but for those of nodes that are void.
func newLockTable(k *kept, void func(node uint64) bool) *lockTable {
	t := &lockTable{kept: k, session: k.session.Load(), files: make(map[uint64]*lockedFile), losses: make(map[uint64]*loss)}
	for i := range k.locks {
		s := &k.locks[i]
		node := s.node.Load()
		if node == 0 || void(node) {
			s.node.Store(0)
			t.free = append(t.free, i)
			continue
		}
		if s.kind&lockLost != 0 {
			if t.losses[node] == nil {
				t.losses[node] = &loss{}
			}
			lost := t.losses[node]
			lost.upTo, lost.lockers, lost.slots = max(lost.upTo, s.first), append(lost.lockers, s.handle), append(lost.slots, i)
			continue
		}
		f := t.files[node]
		if f == nil {
			f = &lockedFile{file: client.LockedFile(s.file[:]), handles: make(map[uint64]uint64)}
			t.files[node] = f
		}
		l := filelock.Lock{
			Owner:     filelock.Owner{Session: t.session, Program: s.program, Flock: s.kind&lockFlock != 0},
			Exclusive: s.kind&lockExclusive != 0, First: s.first, Last: s.last, PID: s.pid,
		}
		f.locks = filelock.With(f.locks, l) // a process that died may have left it twice
		f.slots = append(f.slots, i)
		if !l.Flock {
			f.handles[l.Program] = s.handle
		}
	}
	return t
}

// room says whether there is some for one more lock, which may part another one.
func (t *lockTable) room() bool { return len(t.free) > 2 }

// set gives the file of a node other locks. The new ones are there before the old ones go.
func (t *lockTable) set(node uint64, f *lockedFile, locks []filelock.Lock) {
	if t.kept == nil {
		return
	}
	f.locks = locks
	var slots []int
	for _, l := range locks {
		s := t.takeSlot(&slots)
		if s == nil {
			break // the next process will not know of it
		}
		copy(s.file[:], f.file)
		s.program, s.handle, s.first, s.last, s.pid, s.kind = l.Program, f.handles[l.Program], l.First, l.Last, l.PID, 0
		if l.Exclusive {
			s.kind |= lockExclusive
		}
		if l.Flock {
			s.kind |= lockFlock
		}
		s.node.Store(node)
	}
	t.freeSlots(f.slots)
	f.slots = slots
	if len(locks) == 0 {
		delete(t.files, node)
	} else {
		t.files[node] = f
	}
}

// takeSlot adds a free slot to a list, and returns it; nil: there is none.
func (t *lockTable) takeSlot(slots *[]int) *keptLock {
	if len(t.free) == 0 {
		return nil
	}
	i := t.free[len(t.free)-1]
	t.free, *slots = t.free[:len(t.free)-1], append(*slots, i)
	return &t.kept.locks[i]
}

func (t *lockTable) freeSlots(slots []int) {
	for _, i := range slots {
		t.kept.locks[i].node.Store(0)
	}
	t.free = append(t.free, slots...)
}

// lose replaces the locks of a node by a [loss].
func (t *lockTable) lose(node, upTo uint64) {
	next := &loss{upTo: upTo}
	if old := t.losses[node]; old != nil {
		next.lockers = slices.Clone(old.lockers)
	}
	f := t.files[node]
	if f == nil {
		f = &lockedFile{}
	}
	for _, l := range f.locks {
		if l.Flock {
			next.lockers = append(next.lockers, l.Program)
		} else {
			next.lockers = append(next.lockers, f.handles[l.Program])
		}
	}
	t.setLoss(node, next)
	t.set(node, f, nil)
}

// setLoss gives a node another loss, or none. The new one is there before the old one goes.
func (t *lockTable) setLoss(node uint64, next *loss) {
	if t.kept == nil {
		return
	}
	old := t.losses[node]
	delete(t.losses, node)
	if next != nil {
		next.lockers = slices.Compact(slices.Sorted(slices.Values(append(next.lockers, 0)))) // no handle is 0, and upTo needs a slot
		for _, handle := range next.lockers {
			if s := t.takeSlot(&next.slots); s != nil {
				s.kind, s.handle, s.first = lockLost, handle, next.upTo
				s.node.Store(node)
			}
		}
		t.losses[node] = next
	}
	if old != nil {
		t.freeSlots(old.slots)
	}
}

// all are the locks of the mount, as the masters are told of them.
func (t *lockTable) all() map[client.LockedFile][]filelock.Lock {
	all := make(map[client.LockedFile][]filelock.Lock)
	for _, f := range t.files {
		all[f.file] = append(all[f.file], f.locks...)
	}
	return all
}
