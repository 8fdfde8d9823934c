package fuse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"goosefs/internal/client/activity"
	"goosefs/internal/host/pagecache"
	"goosefs/internal/meter"
	"goosefs/internal/proc"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Mounted is a mount that is being served. It has what lasts as long as the mount; what it knows of the cluster is in a [view].
type Mounted struct {
	opts        Options
	log         *slog.Logger
	maxListed   int // nodes, see [maxNodes]
	maxUsed     int
	crowded     atomic.Bool // programs have read more files than that
	at          attachment
	dev         string // device number of the mount, as in mountinfo; empty if it is not known
	notifier    *notifier
	callers     *callerWatcher
	owners      *owners
	writers     writerGroups
	stats       counters
	took        meter.ByName // answers to the kernel, by operation
	activity    activity.Hub
	passthrough passthrough
	buffers     pagecache.Buffers
	openEnded   bool // see [kept].noOpen
	views       views
	abandoned   atomic.Bool // see [Mounted.Abandon]
	outlives    bool        // the mount outlives this process

	// What outlives this process, if the mount does; see [Connection].
	kept   *kept
	open   *openFiles
	nodes  *nodeTable
	places *dirPlaces

	ended  chan struct{} // closed when all our goroutines have ended
	endErr error         // set before ended is closed

	image string // where the image of a frozen state is mounted, see [MountFrozen]; empty for other mounts

	hidden chan struct{} // closed when Unmount took the mount point from view, with files open

	unmounting sync.Mutex // one Unmount at a time
}

// Mount shows a tree at a mount point and returns when it can be used. ctx bounds this call only; the mount lasts until
// it is unmounted, by Unmount or by others.
//
// Errors are one line that says what to do. The dead mount of a goosefs that was killed is replaced.
func Mount(ctx context.Context, tree Tree, mountpoint string, o Options) (*Mounted, error) {
	o, ignored, err := o.WithDefaults()
	if err != nil {
		return nil, err
	}
	if len(ignored) > 0 {
		o.Log.Warn("ignoring mount options that have no effect", "options", ignored)
	}
	at, err := checkPoint(ctx, mountpoint, o)
	if err != nil {
		return nil, err
	}
	if o.ReadOnly, err = checkWrites(ctx, tree, o); err != nil {
		return nil, err
	}
	memory, err := newKept()
	if err != nil {
		return nil, &fs.PathError{Op: "mount", Path: at.point, Err: err}
	}
	m, err := newMounted(tree, at, o, memory)
	if err != nil {
		memory.Close()
		return nil, err
	}
	if err := m.view().findRoot(ctx); err != nil {
		m.forgetAll()
		return nil, err
	}
	fd, err := takePoint(ctx, at.point, o)
	if err != nil {
		m.forgetAll()
		return nil, err
	}
	var server *gofuse.Server
	if err = m.readOffer(fd); err == nil {
		server, err = m.serve(fd)
	}
	if unix.Close(fd); err != nil { // the server has its own copy
		m.forgetAll()
		return nil, errors.Join(err, at.detach(context.Background(), true))
	}
	m.start(server)
	m.log.Info("mounted", "path", o.Root, "at", at.point, "options", helperOptions(o))
	return m, nil
}

// newMounted prepares to serve a mount. memory is what its processes share; it is closed when the mount has ended.
func newMounted(tree Tree, at attachment, o Options, memory *os.File) (*Mounted, error) {
	k, err := mapKept(memory)
	if err != nil {
		return nil, err
	}
	o, differing := k.adopt(o)
	if len(differing) > 0 {
		o.Log.Warn("some options keep their earlier values: to change them, unmount and mount again", "at", at.point, "options", differing)
	}
	process := k.servers.Add(1)
	nodes, err := newNodeTable(memory, k, process)
	if err != nil {
		k.unmap()
		return nil, err
	}
	m := &Mounted{
		opts: o, log: o.Log, at: at, owners: ownersFor(o, os.Geteuid(), os.Getegid()), ended: make(chan struct{}), hidden: make(chan struct{}),
		kept: k, open: newOpenFiles(k, uint64(process)), nodes: nodes,
	}
	m.maxListed, m.maxUsed = maxNodes(o.Memory)
	m.buffers.Bytes = min(o.Memory, defaultMemory) / 8
	m.openEnded = k.noOpen.Load()
	m.callers = newCallerWatcher(func() bool { return connected(m.notifier.fd) })
	m.places = newDirPlaces(m, process)
	m.views.source = tree
	m.views.current.Store(m.newView(process))
	return m, nil
}

// forgetAll gives back the memory that processes of the mount share, when no other one will come.
func (m *Mounted) forgetAll() {
	m.closeViews()
	m.nodes.close()
	m.open.close()
	m.nodes.file.Close()
}

// serve begins to answer the kernel on the connection of a mount.
func (m *Mounted) serve(fd int) (server *gofuse.Server, err error) {
	m.notifier, err = newNotifier(fd, m.opts)
	if err != nil {
		return nil, err
	}
	o := m.serverOptions(m.view().locks != nil)
	o.IDMappedMount = m.kept.offer().Flags()&gofuse.CAP_ALLOW_IDMAP != 0 && !m.at.handed() // a helper may not have set default_permissions
	if server, err = m.kept.connect(newRouter(m), fd, o); err == nil {
		err = holdPages(server, !m.opts.ReadOnly)
	}
	if err != nil {
		m.notifier.close()
		return nil, &fs.PathError{Op: "mount", Path: m.at.point, Err: fmt.Errorf("%w (%v)", syscall.EIO, err)}
	}
	return server, nil
}

// serverOptions decide the reply to INIT. A capability that a release has negotiated must stay available to its successors, see connection.go.
func (m *Mounted) serverOptions(locks bool) *gofuse.MountOptions {
	o := &gofuse.MountOptions{
		MaxBackground: m.opts.MaxBackground,
		MaxWrite:      m.opts.MaxRead, // of reads, too
		MaxReadAhead:  max(m.opts.MaxReadAhead, 1),
		EnableLocks:   locks,
		EnableAcl:     m.opts.ACL,
		Logger:        slog.NewLogLogger(m.log.Handler(), slog.LevelWarn),
		// A megabyte and its header do not fit into a pipe: every read would be tried, logged and copied.
		DisableSplice: true,
		// The mount says when pages are outdated, see follow.go.
		ExplicitDataCacheControl: true,
		ExtraCapabilities:        gofuse.CAP_DIRECT_IO_ALLOW_MMAP | gofuse.CAP_READDIRPLUS_AUTO,
	}
	if !m.opts.ReadOnly {
		o.ExtraCapabilities |= gofuse.CAP_ATOMIC_O_TRUNC // or it comes like truncate(2), which others see at once
		// Or the kernel asks for security.capability before each write. See [node.dropPrivileges].
		o.ExtraCapabilities |= gofuse.CAP_HANDLE_KILLPRIV_V2
	}
	if m.opts.Passthrough < 0 {
		o.DisabledCapabilities = gofuse.CAP_PASSTHROUGH // with it, the kernel would not build other file systems on this one
	}
	if m.outlives {
		o.ExtraCapabilities |= gofuse.CAP_HAS_RESEND
	}
	return o
}

// start runs the goroutines of the mount: go-fuse's, and those of its view. All end when the kernel has let go.
func (m *Mounted) start(server *gofuse.Server) {
	first := m.startViews()
	served := make(chan struct{})
	go func() {
		defer close(served)
		server.Serve()
	}()
	if first.handles.process == 1 && !m.at.handed() { // a process that is killed while it uses its own mount holds up the next one
		waitUntilServing(m.at.point)
	}
	m.dev = recordDevice(m.nodes.file, m.at.point)
	if m.opts.MaxReadAhead > 0 && m.at.helper == "" && m.dev != "" {
		m.raiseReadAhead()
	}
	go func() {
		<-served
		m.stopViews()
		m.notifier.close()
		m.endErr = m.aborted()
		m.forgetAll()
		m.log.Info("unmounted", "at", m.at.point)
		close(m.ended)
	}()
}

// waitUntilServing waits until the mount answers, and makes the kernel learn by the way that we have nothing to poll: a Go
// program that opens our files would otherwise ask for it, on a thread that we may need to answer.
func waitUntilServing(point string) {
	const understood = "/.go-fuse-epoll-hack" // by go-fuse, which then answers by itself
	fd, err := unix.Open(point+understood, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return // not ours to read; that only costs the shortcut
	}
	defer unix.Close(fd)
	unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
}

// raiseReadAhead lets the kernel read ahead further than the 128 KiB that it allows by itself. Only root may.
func (m *Mounted) raiseReadAhead() {
	kb := strconv.Itoa(m.opts.MaxReadAhead / 1024)
	if err := os.WriteFile("/sys/class/bdi/"+m.dev+"/read_ahead_kb", []byte(kb), 0); err != nil {
		m.log.Debug("cannot change the read-ahead of the kernel", "err", err)
	}
}

// aborted says if serving ended though the mount is still there: its connection was cut.
func (m *Mounted) aborted() error {
	if e, ok, err := proc.MountAt(m.at.point); err != nil || !ok || e.Type != Type {
		return nil
	}
	if err := unix.Statfs(m.at.point, new(unix.Statfs_t)); err == unix.ENOTCONN {
		return &fs.PathError{Op: "serve", Path: m.at.point, Err: syscall.ENOTCONN}
	}
	return nil
}

// Wait returns when the mount has ended: it was unmounted, by whomever, and the last file open on it was closed, or
// Unmount gave up waiting for that. ENOTCONN says that the kernel's connection was cut and the mount point is dead.
// It also fails if the masters lack changes that have returned under [Options.LazySync].
func (m *Mounted) Wait() error {
	select {
	case <-m.ended:
		return cmp.Or(m.endErr, m.views.current.Load().unsentError())
	case <-m.hidden:
		return m.views.current.Load().unsentError()
	}
}

// Ended is closed when the kernel has let go of the mount and nothing of it runs any more.
func (m *Mounted) Ended() <-chan struct{} { return m.ended }

// Unmount takes the mount point from view at once. Files that are open stay readable: it waits until they are closed, up
// to Options.UnmountWait or until ctx ends. After that they are readable only for as long as this process runs.
func (m *Mounted) Unmount(ctx context.Context) error {
	m.unmounting.Lock()
	defer m.unmounting.Unlock()
	select {
	case <-m.ended:
		return nil
	case <-m.hidden:
		return nil
	default:
	}
	if err := m.hide(context.WithoutCancel(ctx)); err != nil {
		return &fs.PathError{Op: "unmount", Path: m.at.point, Err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, m.opts.UnmountWait)
	defer cancel()
	if m.at.handed() {
		ctx = m.untilClosed(ctx)
	}
	// The process may be killed while it waits. A program's own publication may wait for long, and holds up those of its file.
	runFor(ctx, publishWait, func() { m.view().publishOpen(func(string, error) {}) })
	select {
	case <-m.ended:
	case <-ctx.Done():
		runFor(context.Background(), publishWait, func() { m.view().publishOpen(m.unpublished) })
		if open := m.stats.openNow.Load(); open > 0 || m.opts.NoOpen { // otherwise only a helper or a bind mount keeps it
			m.log.Warn("files of the mount are still open: reads of them fail when this process ends", "at", m.at.point, "open", open)
		}
		close(m.hidden)
	}
	return nil
}

// hide takes the mount point from view, unless others did.
func (m *Mounted) hide(ctx context.Context) error {
	if m.image != "" {
		return m.hideImage()
	}
	if top, ok, _ := proc.MountAt(m.at.point); !ok || top.Dev != m.dev {
		return nil // what is there now is not known to be this mount
	}
	err := m.at.detach(ctx, false)
	if errors.Is(err, syscall.EBUSY) {
		m.log.Info("the mount is in use: it is detached, and ends when the last file is closed", "at", m.at.point,
			"by", proc.MountUsers(m.at.point), "waitsUpTo", m.opts.UnmountWait)
		err = m.at.detach(ctx, true)
	}
	if errors.Is(err, syscall.EINVAL) { // others were faster
		return nil
	}
	return err
}

// Stats counts what a mount did since it began.
type Stats struct {
	Lookups, Lists int64 // that were asked of the tree
	Opens, Open    int64 // files opened; open now
	Reads, Bytes   int64 // that reached us; what the kernel had kept does not
	Forgotten      int64 // paths that were pushed
	Failed         int64 // requests that failed but for ENOENT and ESTALE
	Watched        bool  // invalidations are being pushed
	Direct, Passed int64 // opens read from a worker's disk; descriptors of those that the kernel reads itself
	Streams        int64 // opens that would have been direct but for a reason, which the log tells (debug) and user.goosefs.read
	Spoiled        int64 // inodes that were given up, for others had changed the file on the worker's disk while it was open
	Used, Vain     int64 // files loaded ahead that were opened then, and that were not; see prefetch.go
	VainBytes      int64
}

// LogValue implements [slog.LogValuer].
func (s Stats) LogValue() slog.Value {
	return slog.GroupValue(
		slog.Int64("opens", s.Opens), slog.Int64("open", s.Open), slog.Int64("direct", s.Direct), slog.Int64("passed", s.Passed),
		slog.Int64("streams", s.Streams), slog.Int64("spoiled", s.Spoiled), slog.Int64("reads", s.Reads), slog.Int64("bytes", s.Bytes),
		slog.Int64("lookups", s.Lookups), slog.Int64("lists", s.Lists), slog.Int64("forgotten", s.Forgotten),
		slog.Int64("failed", s.Failed), slog.Bool("watched", s.Watched),
		slog.Int64("used", s.Used), slog.Int64("vain", s.Vain), slog.Int64("vainBytes", s.VainBytes),
	)
}

type counters struct {
	lookups, lists, opens, direct, streams, openNow, reads, bytes, forgotten, failed atomic.Int64
}

// Stats counts.
func (m *Mounted) Stats() Stats {
	v := m.view()
	used, vain, vainBytes := v.prefetcher.counts()
	return Stats{
		Lookups:   m.stats.lookups.Load(),
		Lists:     m.stats.lists.Load(),
		Opens:     m.stats.opens.Load(),
		Open:      m.stats.openNow.Load(),
		Reads:     m.stats.reads.Load(),
		Bytes:     m.stats.bytes.Load(),
		Forgotten: m.stats.forgotten.Load(),
		Failed:    m.stats.failed.Load(),
		Watched:   v.trust.since.Load() != 0,
		Direct:    m.stats.direct.Load(),
		Passed:    m.passthrough.passed.Load(),
		Streams:   m.stats.streams.Load(),
		Spoiled:   v.inodes.givenUp.Load(),
		Used:      used,
		Vain:      vain,
		VainBytes: vainBytes,
	}
}
