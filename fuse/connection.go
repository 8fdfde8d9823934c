package fuse

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"unsafe"

	"goosefs/internal/client"
	"goosefs/internal/host"
	"goosefs/internal/proc"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Connection is a mount that outlives the processes which serve it, one after the other, by [Serve]. Programs notice nothing but
// that calls wait for the next one. Whoever holds the connection must not use the mount: without a process that serves it, it
// would wait for itself.
type Connection struct {
	Point  string
	Device *os.File // /dev/fuse
	Kept   *os.File // what the processes share
}

// Attach mounts, with nobody to serve the mount yet. Errors are those of [Mount]. Without a tree, the caller knows that it has o.Root.
func Attach(ctx context.Context, tree Tree, mountpoint string, o Options) (*Connection, error) {
	o, _, err := o.WithDefaults()
	if err != nil {
		return nil, err
	}
	at, err := checkPoint(ctx, mountpoint, o)
	if err != nil {
		return nil, err
	}
	if tree != nil {
		if err := CheckRoot(ctx, tree, o.Root); err != nil {
			return nil, err
		}
		if o.ReadOnly, err = checkWrites(ctx, tree, o); err != nil {
			return nil, err
		}
	}
	kept, err := newKept()
	if err != nil {
		return nil, &fs.PathError{Op: "mount", Path: at.point, Err: err}
	}
	fd, err := takePoint(ctx, at.point, o)
	if err != nil {
		kept.Close()
		return nil, err
	}
	recordDevice(kept, at.point)
	return &Connection{Point: at.point, Device: os.NewFile(uintptr(fd), "/dev/fuse"), Kept: kept}, nil
}

// CheckRoot says why a path cannot be shown by a mount.
func CheckRoot(ctx context.Context, tree Tree, root string) error {
	info, err := tree.Stat(ctx, root, client.StatOptions{})
	if err == nil && !info.Dir {
		err = &fs.PathError{Op: "mount", Path: root, Err: syscall.ENOTDIR}
	}
	return err
}

// Close ends the mount, unless a process still serves it. Programs that use it get errors until somebody mounts there again, or
// unmounts.
func (c *Connection) Close() error { return errors.Join(c.Device.Close(), c.Kept.Close()) }

// Abort ends the mount for good, also if a process that was killed still has the connection: programs get errors, and none hangs.
func (c *Connection) Abort() {
	if at, ok, err := proc.MountAt(c.Point); err == nil && ok && c.Alive() {
		proc.Abort(at)
	}
}

// Abandon is for a process that is about to exit without unmounting. If no other process can take over, it ends the connection: otherwise
// a thread that waits in the kernel would keep it open, and the mount's callers could not even be killed. Open files stay unpublished, as
// after a crash. It then acts like [Mounted.Hush].
func (m *Mounted) Abandon(ctx context.Context) {
	if at, ok, _ := proc.MountAt(m.at.point); ok && at.Dev == m.dev && !m.outlives {
		m.abandoned.Store(true)
		proc.Abort(at)
	}
	m.Hush(ctx)
}

// Alive says whether the mount is still at its mount point, without using it.
func (c *Connection) Alive() bool {
	at, ok, mountErr := proc.MountAt(c.Point)
	dev := proc.RecordedDevice(c.Kept)
	shown := mountErr == nil && ok && at.Type == Type && (dev == "" || dev == at.Dev)
	return (shown || attachment{point: c.Point}.handed()) && connected(int(c.Device.Fd()))
}

// Connected reports whether the kernel still uses the connection, as it does after an unmount while files are open.
func (c *Connection) Connected() bool { return connected(int(c.Device.Fd())) }

// connected reports whether the kernel still uses a descriptor of /dev/fuse.
func connected(fd int) bool {
	poll := []unix.PollFd{{Fd: int32(fd)}}
	_, err := unix.Poll(poll, 0)
	return (err == nil || err == unix.EINTR) && poll[0].Revents&(unix.POLLERR|unix.POLLHUP|unix.POLLNVAL) == 0
}

// CanOutlive reports whether the kernel lets a mount outlive the process that serves it: before Linux 6.9 it does not send again what
// that process had read.
func CanOutlive() bool { return host.ProbeKernel()[host.Resend] }

// Resumable reports whether another process can serve the connection: the kernel has offered that, or none has begun to.
func (c *Connection) Resumable() bool {
	k, err := mapKept(c.Kept)
	if err != nil {
		return true // the next process reports what is wrong
	}
	defer k.unmap()
	return len(k.offer()) == 0 || k.offer().Has(host.Resend)
}

// Serve serves a mount, whether or not another process has served it. It must be alone.
func Serve(ctx context.Context, tree Tree, c *Connection, o Options) (*Mounted, error) {
	defer runtime.KeepAlive(c) // or the garbage collector may close the device before the server has its own descriptor
	o, _, err := o.WithDefaults()
	if err != nil {
		return nil, err
	}
	m, err := newMounted(tree, attachment{point: c.Point, helper: helperOf(os.Geteuid())}, o, c.Kept)
	if err != nil {
		return nil, err
	}
	if err := m.readOffer(int(c.Device.Fd())); err != nil {
		return nil, err
	}
	m.outlives = m.kept.offer().Has(host.Resend)
	if err := m.view().takeOver(ctx); err != nil {
		return nil, err
	}
	server, err := m.serve(int(c.Device.Fd()))
	if err != nil {
		return nil, err
	}
	m.start(server)
	return m, nil
}

// takeOver learns what other processes told the kernel. The first one finds the root.
func (m *view) takeOver(ctx context.Context) error {
	m.freeAbandonedDrafts()
	m.abandonOutdatedDrafts()
	if err := m.resumeDrafts(); err != nil {
		return err
	}
	for _, node := range m.nodes.nodes() {
		m.inodes.remember(node)
	}
	if m.handles.process > 1 {
		m.inherit(ctx) // masters may be away
	} else if err := m.findRoot(ctx); err != nil {
		return err
	}
	m.recoverDrafts(ctx)
	return nil
}

// helperOf is the program that unmounts for a user; root needs none.
func helperOf(uid int) string {
	if uid == 0 {
		return ""
	}
	return findHelper()
}

// offer returns the kernel's first request; it is empty until a process has read that.
func (k *kept) offer() host.FuseInit { return k.init[:k.initLen.Load()] }

// readOffer learns the abilities of the kernel, and adapts the options to them.
func (m *Mounted) readOffer(connection int) error {
	if len(m.kept.offer()) == 0 {
		resend(connection) // a process may have read it and died before it was kept
		offer, err := host.ReadFuseInit(connection)
		if err != nil {
			return &fs.PathError{Op: "mount", Path: m.at.point, Err: fmt.Errorf("the kernel does not begin: %w", err)}
		}
		m.kept.initLen.Store(uint32(copy(m.kept.init[:], offer)))
	}
	if m.opts.DirectIO && !m.kept.offer().Has(host.DirectMmap) {
		m.log.Info("ignoring the option direct_io: with it, this kernel cannot map files")
		if m.opts.DirectIO = false; m.opts.MaxReadAhead < 0 { // which would now mean one request for each page
			m.opts.MaxReadAhead = maxRequest
		}
	}
	return nil
}

// connect starts go-fuse's server on the connection of a mount.
//
// go-fuse reads the kernel's first request from a descriptor, answers it, and tells the file system before it reads on. The
// kernel sends that request once for all processes. So the descriptor is a socket at first, in which the request lies. When go-fuse
// has answered, the connection takes its place.
func (k *kept) connect(raw gofuse.RawFileSystem, connection int, o *gofuse.MountOptions) (*gofuse.Server, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(pair[1])
	if _, err := unix.Write(pair[1], k.offer()); err != nil {
		return nil, errors.Join(err, unix.Close(pair[0]))
	}
	if reply := k.negotiated(); len(reply) > 0 { // go-fuse parses requests by the capabilities of its own reply
		o.DisabledCapabilities |= ^reply.fields().Flags64()
	}
	s := &standIn{RawFileSystem: raw, kept: k, connection: connection, pair: pair, idMaps: o.IDMappedMount}
	o.IDMappedMount = false // go-fuse's reply is the one that is recorded
	server, err := gofuse.NewServer(s, "/dev/fd/"+strconv.Itoa(pair[0]), o)
	return server, errors.Join(err, s.err)
}

// standIn puts the connection in the place of the socket.
type standIn struct {
	gofuse.RawFileSystem
	kept       *kept
	connection int
	pair       [2]int
	idMaps     bool // see [initReply.allowingIDMaps]
	err        error
}

// Init is called when the first request was answered.
func (s *standIn) Init(server *gofuse.Server) {
	s.err = s.replace()
	s.RawFileSystem.Init(server)
}

func (s *standIn) replace() error {
	answer := make([]byte, len(s.kept.reply))
	n, err := unix.Read(s.pair[1], answer)
	if err != nil {
		return err
	}
	if err := s.kept.negotiate(answer[:n]); err != nil {
		return err
	}
	reply := s.kept.negotiated()
	if s.idMaps {
		reply = reply.allowingIDMaps()
	}
	// The first process may have died just before it answered. Otherwise the kernel knows no such request.
	if _, err := unix.Write(s.connection, reply); err != nil && err != unix.ENOENT {
		return err
	}
	if err := unix.Dup3(s.connection, s.pair[0], unix.O_CLOEXEC); err != nil {
		return err
	}
	resend(s.pair[0])
	return nil
}

// resend has the kernel send again what a process read and did not answer. Before Linux 6.9 the callers wait for a signal.
func resend(connection int) {
	header := gofuse.OutHeader{Length: uint32(unsafe.Sizeof(gofuse.OutHeader{})), Status: -gofuse.NOTIFY_RESEND}
	unix.Write(connection, unsafe.Slice((*byte)(unsafe.Pointer(&header)), header.Length))
}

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

// adopt returns the options as they were negotiated, and the names of those that differ.
func (k *kept) adopt(o Options) (adopted Options, differing []string) {
	reply := k.negotiated()
	if len(reply) == 0 {
		return o, nil
	}
	adopted = o
	adopted.MaxRead, adopted.MaxBackground = int(reply.fields().MaxWrite), int(reply.fields().MaxBackground)
	adopted.ACL = reply.has(gofuse.CAP_POSIX_ACL)
	adopted.Writable = reply.has(gofuse.CAP_ATOMIC_O_TRUNC)
	adopted.ReadOnly = !adopted.Writable
	if k.noOpenAfter.Load() == 0 { // only no_open leaves the locks to the kernel then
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
