package fuse

import (
	"encoding/binary"
	"fmt"
	"slices"
	"syscall"
	"unsafe"

	"goosefs/internal/host"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// The kernel sends INIT once, and the first reply holds as long as the mount. A later process may have other defaults or another
// configuration, so it adopts that reply. Most fields, such as max_background, only tune the kernel and ask nothing of the process.

// initReply is a reply to INIT, with its header.
type initReply []byte

// fields decodes the reply. Those that it lacks are zero.
func (r initReply) fields() *gofuse.InitOut {
	var message struct {
		gofuse.OutHeader
		gofuse.InitOut
	}
	copy(unsafe.Slice((*byte)(unsafe.Pointer(&message)), unsafe.Sizeof(message)), r)
	return &message.InitOut
}

func (r initReply) has(capability uint64) bool { return r.fields().Flags64()&capability != 0 }

// allowingIDMaps returns the reply with which the kernel allows id-mapped mounts of this one, as containers in user namespaces need them.
//
// Only requests that make a file then carry a user and a group, and no others are asked for theirs. So this asks nothing of a process, and
// is not recorded. The kernel demands default_permissions for it.
func (r initReply) allowingIDMaps() initReply {
	const flags2 = unsafe.Sizeof(gofuse.OutHeader{}) + unsafe.Offsetof(gofuse.InitOut{}.Flags2)
	const flags = unsafe.Sizeof(gofuse.OutHeader{}) + unsafe.Offsetof(gofuse.InitOut{}.Flags)
	r, fields := slices.Clone(r), r.fields()
	binary.NativeEndian.PutUint32(r[flags:], fields.Flags|gofuse.CAP_INIT_EXT)
	binary.NativeEndian.PutUint32(r[flags2:], fields.Flags2|gofuse.CAP_ALLOW_IDMAP>>32)
	return r
}

// negotiated returns the reply that holds for the mount. It is empty until a process has chosen one.
func (k *kept) negotiated() initReply { return k.reply[:k.replyLen.Load()] }

// adopt returns the options as they were negotiated, and the names of those that differ. canLock is true if the tree has locks.
func (k *kept) adopt(o Options, canLock bool) (adopted Options, differing []string) {
	reply := k.negotiated()
	if len(reply) == 0 {
		return o, nil
	}
	adopted = o
	adopted.MaxRead, adopted.MaxBackground = int(reply.fields().MaxWrite), int(reply.fields().MaxBackground)
	adopted.ACL = reply.has(gofuse.CAP_POSIX_ACL)
	adopted.Writable = reply.has(gofuse.CAP_ATOMIC_O_TRUNC)
	adopted.ReadOnly = !adopted.Writable
	if canLock && k.noOpenAfter.Load() == 0 { // only no_open leaves the locks to the kernel then
		adopted.NoOpen = !reply.has(gofuse.CAP_POSIX_LOCKS)
	}
	adopted.NoOpen = adopted.NoOpen && adopted.ReadOnly && !reply.has(gofuse.CAP_PASSTHROUGH)
	adopted.DirectIO = o.DirectIO && !adopted.NoOpen
	if passes := reply.has(gofuse.CAP_PASSTHROUGH); passes && o.Passthrough < 0 {
		adopted.Passthrough = passthroughFrom
	} else if adopted.NoOpen || !passes && k.offer().Has(host.Passthrough) {
		adopted.Passthrough = -1
	}
	note := func(name string, differs bool) {
		if differs {
			differing = append(differing, name)
		}
	}
	note("rw", adopted.Writable != o.Writable)
	note("acl", adopted.ACL != o.ACL)
	note("no_open", adopted.NoOpen != o.NoOpen)
	note("passthrough", adopted.Passthrough != o.Passthrough)
	note("max_read", adopted.MaxRead != o.MaxRead)
	note("max_background", adopted.MaxBackground != o.MaxBackground)
	return adopted, differing
}

// negotiate records the reply of the first process. For a later one, it returns an error if the kernel may send requests that a server
// with this reply cannot handle, as after a downgrade.
func (k *kept) negotiate(reply initReply) error {
	if len(k.negotiated()) == 0 {
		k.replyLen.Store(uint32(copy(k.reply[:], reply)))
	}
	const remedy = "unmount it, and mount again"
	first, own := k.negotiated().fields(), reply.fields()
	if lacking := first.Flags64() &^ own.Flags64(); lacking != 0 {
		return fmt.Errorf("the mount uses FUSE capabilities (%#x) that this version of goosefs lacks: %s: %w", lacking, remedy, syscall.EPROTO)
	}
	if first.MaxWrite > own.MaxWrite {
		return fmt.Errorf("the mount has requests of %d bytes, more than fs.fuse.max_pages_limit now allows: %s: %w", first.MaxWrite, remedy, syscall.EPROTO)
	}
	return nil
}
