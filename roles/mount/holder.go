package mount

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse"
	"goosefs/fuse/queue"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/proc"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/csi"
	"goosefs/roles/daemon"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

// A mount outlives the process that serves it: goosefs fuse mounts, holds the connection to the kernel, and starts itself again as
// a child that serves. When the child dies, hangs or is told to end, another one goes on; programs wait for a moment. After an
// upgrade of the program it is the new one. The holder never uses the mount: it would wait for itself.
// Where the kernel lets no child take over, the holder ends the connection and mounts again.

const (
	holdCommand = "serve-mount"
	heldPoint   = "GOOSEFS_HELD_MOUNT" // the mount point, for the child; its descriptors 3 to 5 are the connection, and a pipe with a byte in it when it is to stop
	handedOver  = 75                   // exit code of a child that was told to end, but not by the holder
	leftUnsent  = 74                   // exit code of a child whose mount has ended with [queue.ErrUnsent]
	serverTries = 5                    // children in a row that do not serve for serverLives: something that they all meet ends them
	serverLives = 100 * time.Millisecond
	childEvery  = 100 * time.Millisecond // how the child is
	pausedAfter = 10 * childEvery        // between two looks: the holder was paused, and so was its child
)

// errStuckServer is for a child that was killed while it told the kernel of a change. The kernel may have that wait for an answer that
// only the next child can give.
var errStuckServer = errors.New("the process was killed and waits for the next one")

var errHandedOver = errors.New("another process goes on with the mount")

// errClusterFailed, as the cause of its context, ends a mount without unmounting it. Programs that go on then get errors, and do not write
// into the folder below.
var errClusterFailed = errors.New("its cluster has failed, so the mount stays dead until it is unmounted or mounted again")

// heldMount is a mount that this process has taken.
type heldMount struct {
	*fuse.Connection
	root  string
	raw   []string // mount options
	env   []string // variables for the child
	stays bool     // when this process is told to stop: others have the connection
	leave func()
	ready func() // called once, when the first child serves; may be nil
	// unmounted is called once, if the kernel has let go of the mount and its child still works; may be nil.
	unmounted func()
}

// holdMount takes a mount, and has children serve it until the process is told to stop, or somebody unmounts.
func holdMount(ctx context.Context, e daemon.Env, take func(context.Context, *conf.Conf, *slog.Logger) (heldMount, error)) error {
	daemon.SurviveLostReader()
	h := &mountHolder{}
	for _, which := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR1} { // always, for they would end a process that does not want them
		defer daemon.OnSignal(func() { h.signal(which) }, which)()
	}
	cfg, err := e.Load(conf.RoleFuse, daemon.Warnings(os.Stderr))
	if err != nil {
		return err
	}
	log := daemon.Logger(cfg, os.Stderr)
	daemon.LogSettings(conf.RoleFuse, cfg, log)
	if !e.Supervised {
		defer daemon.Publish(conf.RoleFuse, cfg, log)()
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	ctx, second, end := e.StopSignals(ctx)
	defer end()
	held, err := take(ctx, cfg, log)
	if err != nil {
		return err
	}
	h.heldMount = held
	defer publishMount(cfg, held.Point, held.root)()
	defer func() { h.leave() }()
	defer daemon.TrimMemorySoon()()
	relay, err := daemon.ManagerFromEnv(os.Getenv, os.Getpid()).NewRelay()
	if err != nil {
		return err
	}
	hearing, over := context.WithCancel(context.Background())
	defer over()
	go relay.Run(hearing, func() bool { return ctx.Err() != nil })
	args := append([]string{"goosefs", holdCommand}, e.Properties...)
	if e.Supervised {
		args = append(args, "--supervised")
	}
	for _, o := range held.raw {
		args = append(args, "-o", o)
	}
	h.relay, h.log, h.program, h.args = relay, log, serverProgram{installed: program}, append(args, "--", held.Point, held.root)
	for failures := 0; ; {
		err := h.serve(ctx, second)
		switch {
		case context.Cause(ctx) == errClusterFailed:
			h.Abort()
			return errClusterFailed
		case err == nil, h.stays && ctx.Err() != nil && err != errStuckServer:
			return nil
		case errors.Is(err, daemon.ErrSecondSignal):
			return err
		case exitedWith(err, leftUnsent):
			return queue.ErrUnsent
		case !h.Resumable() && (h.stays || isHanded(h.Point) || ctx.Err() != nil || !h.Alive()): // the driver mounts anew, or nobody wants the mount
			h.Abort()
			return err
		case relay.Served() > serverLives, killed(err), err == errStuckServer: // which says nothing of the program
			if failures = 0; handed(err) {
				h.program.tryAgain()
			}
		default:
			h.program.failed()
		}
		if failures++; failures == serverTries {
			if !h.stays {
				h.Abort()
			}
			return fmt.Errorf("gave up the mount at %s: %d processes in a row could not serve it: %w", h.Point, failures, err)
		}
		if handed(err) {
			log.Info("the process that served the mount was told to end: starting the installed program", "at", h.Point)
		} else {
			log.Warn("the process that served the mount has ended: starting another one", "at", h.Point, "err", err)
		}
		if !h.Resumable() {
			if err := h.remount(func() (heldMount, error) { return take(ctx, cfg, log) }); err != nil {
				return err
			}
		}
	}
}

// ownMount takes the mount that a process which died has left in store, or mounts. A nil store is the service manager.
func ownMount(mountpoint, root string, raw []string, store ConnectionStore) func(context.Context, *conf.Conf, *slog.Logger) (heldMount, error) {
	if store == nil {
		store = mountStore{daemon.ManagerFromEnv(os.Getenv, os.Getpid()), strings.Join(append([]string{mountpoint, root}, raw...), "\x00")}
	}
	first := true // the descriptors can be taken only once
	return func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (held heldMount, err error) {
		var connection *fuse.Connection
		if first {
			connection, first = store.Take(mountpoint), false
		}
		if connection == nil {
			connection, err = withClient(ctx, cfg, log, func(fs *client.FS) (*fuse.Connection, error) {
				defer fs.Close()
				return fuse.Attach(ctx, fuse.FromClient(fs), mountpoint, mountOptions(cfg, log, root, raw))
			})
		} else {
			log.Info("going on with the mount of a process that died", "at", mountpoint)
		}
		if err != nil {
			return heldMount{}, err
		}
		if err := store.Put(connection); err != nil {
			log.Warn("the service manager does not keep the mount: it ends if this process dies", "err", err)
		}
		return heldMount{Connection: connection, root: root, raw: raw, leave: func() {
			store.Drop()
			connection.Close()
		}}, nil
	}
}

// handed says whether a child was told to end, as for an upgrade.
func handed(err error) bool { return exitedWith(err, handedOver) }

func exitedWith(err error, code int) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == code
}

// killed says whether somebody killed a process, or the kernel did, for its memory.
func killed(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return false
	}
	status, ok := exit.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGKILL
}

// mountHolder holds a mount.
type mountHolder struct {
	heldMount
	relay   *daemon.NotifyRelay
	log     *slog.Logger
	program serverProgram
	args    []string
	child   atomic.Pointer[os.Process] // that serves the mount; nil: none does now
	stuck   int                        // the id in /proc of the last one that was killed and waits for the next: it has to go before this process can
}

// remount replaces a mount that no other child can serve.
func (h *mountHolder) remount(take func() (heldMount, error)) error {
	h.log.Warn("this kernel lets no process take over a mount: mounting again; open files are lost", "at", h.Point)
	h.Abort()
	h.leave()
	h.leave = func() {}
	next, err := take()
	if err == nil {
		h.Connection, h.leave = next.Connection, next.leave
	}
	return err
}

// signal passes a signal on.
func (h *mountHolder) signal(which syscall.Signal) {
	if child := h.child.Load(); child != nil {
		child.Signal(which)
	}
}

// serve runs one child. It returns nil when the mount has ended.
func (h *mountHolder) serve(ctx context.Context, second <-chan struct{}) error {
	stop, told, err := os.Pipe()
	if err != nil {
		return err
	}
	defer told.Close()
	child := exec.Command(h.program.next())
	child.Args, child.Stdout, child.Stderr = h.args, os.Stdout, os.Stderr
	child.Env = append(append(h.relay.Environment(os.Environ()), heldPoint+"="+h.Point), h.env...)
	child.ExtraFiles = []*os.File{h.Device, h.Kept, stop}
	h.relay.Begin()
	err = child.Start()
	stop.Close()
	if err != nil {
		return err
	}
	h.child.Store(child.Process)
	defer h.child.Store(nil)
	procID, ended := proc.ID(child.Process.Pid), make(chan error, 1)
	go func() { ended <- child.Wait() }()
	stopping, tick := ctx.Done(), time.NewTicker(childEvery)
	defer tick.Stop()
	var first <-chan struct{}
	if h.ready != nil {
		first = h.relay.Ready()
	}
	looked := time.Now()
	for last, leaves := proc.Runs, false; ; {
		if h.stays && stopping == nil && !leaves && proc.ServerStateOf(h.stuck) != proc.Stuck {
			leaves = child.Process.Signal(syscall.SIGTERM) == nil
		}
		select {
		case err := <-ended:
			return err
		case <-first:
			h.ready()
			h.ready, first = nil, nil
		case <-stopping:
			if context.Cause(ctx) == errClusterFailed {
				h.Abort()
				told.Close() // as if this process had died
			} else if !h.stays {
				told.Write([]byte{1})
			}
			stopping = nil
		case <-second:
			child.Process.Kill()
			<-ended
			return daemon.ErrSecondSignal
		case <-tick.C:
			if h.unmounted != nil && !h.Connected() {
				h.unmounted()
				h.unmounted = nil
			}
			silent, gap := h.relay.Silent(), time.Since(looked) // in this order, so that a pause that ends in between is in the gap
			if looked = looked.Add(gap); gap > pausedAfter || proc.Paused(procID) {
				h.relay.Excuse(gap)
				silent = false
			}
			before := last
			last = proc.ServerStateOf(procID)
			unmounts := stopping == nil && !h.stays // a child says nothing while it waits for open files
			switch {
			case last == proc.Stuck && before == last: // not just on its way out
				h.stuck = procID
				return errStuckServer
			case last == proc.Stopped && before == last && h.Resumable(), silent && !unmounts: // not just with this one, from a terminal
				h.log.Error("the process that serves the mount hangs: ending it", "pid", child.Process.Pid, "stopped", last == proc.Stopped)
				child.Process.Kill()
			}
		}
	}
}

// ServeHeldCommand is what the holder starts.
func ServeHeldCommand(e daemon.Env) *cli.Command {
	return &cli.Command{
		Name: holdCommand, Hidden: true, Usage: "serve a mount that goosefs fuse holds",
		Description: "goosefs fuse runs this by itself.\n\nExamples:\n  goosefs serve-mount -- /mnt/goosefs /",
		Flags:       []cli.Flag{&cli.StringSliceFlag{Name: "o"}, &cli.BoolFlag{Name: "supervised", Hidden: true}},
		Action: func(c *cli.Context) error {
			point := os.Getenv(heldPoint)
			if point == "" {
				return cli.Exit("goosefs fuse runs this by itself; to mount, run: goosefs fuse MOUNTPOINT", 2)
			}
			if c.Bool("supervised") {
				e = daemon.Supervise(e)
			}
			err := serveHeld(c.Context, e, point, c.Args().Get(1), c.StringSlice("o"))
			if errors.Is(err, errHandedOver) {
				return cli.Exit("", handedOver)
			}
			if errors.Is(err, queue.ErrUnsent) {
				return cli.Exit(err, leftUnsent)
			}
			return daemon.Exit(err)
		},
	}
}

func serveHeld(ctx context.Context, e daemon.Env, point, root string, raw []string) error {
	files := make([]*os.File, 3)
	for i := range files {
		syscall.CloseOnExec(3 + i)
		files[i] = os.NewFile(uintptr(3+i), "held")
	}
	connection, stop := &fuse.Connection{Point: point, Device: files[0], Kept: files[1]}, files[2]
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	told := make(chan struct{})
	var served atomic.Pointer[fuse.Mounted]
	go func() {
		if n, _ := stop.Read(make([]byte, 1)); n == 0 {
			exitWithoutHolder(served.Load())
		}
		close(told)
		cancel()
	}()
	e.Held = true
	return e.Run(ctx, conf.RoleFuse, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (daemon.Service, error) {
		return withClient(ctx, cfg, log, func(fs *client.FS) (daemon.Service, error) {
			o := mountOptions(cfg, log, root, raw)
			if driver := os.Getenv(heldDriver); driver != "" {
				o.Backing = &csi.Backing{Socket: driver, Name: os.Getenv(heldName)}
				o.WriterGroups = func() []uint32 { return csi.WriterGroups(point) }
			}
			fs.Introduce(point, e.Build.Name())
			m, err := fuse.Serve(ctx, fuse.FromClient(fs), connection, o)
			if err != nil {
				return daemon.Service{}, err
			}
			served.Store(m)
			s := mountService(e, fs, m, point, cfg, log)
			unmount := s.Stop
			s.Stop = func() error {
				select {
				case <-told:
					return unmount()
				case <-time.After(toldWithin):
					return errHandedOver
				}
			}
			return s, nil
		})
	})
}

// exitWithoutHolder ends a child whose holder is gone. Programs wait, or get errors, until somebody mounts again. m may be nil.
func exitWithoutHolder(m *fuse.Mounted) {
	ctx, stop := context.WithTimeout(context.Background(), hushWait)
	defer stop()
	if m != nil {
		m.Abandon(ctx)
	}
	os.Exit(1)
}

// hushWait is longer than a request waits for a silent host.
const hushWait = 5 * time.Second

// toldWithin is how long after a signal that went to holder and child the holder has the child stop.
const toldWithin = 300 * time.Millisecond

// withClient opens a client, and logs if no master answers it for a while. The client is closed if do fails.
func withClient[T any](ctx context.Context, cfg *conf.Conf, log *slog.Logger, do func(*client.FS) (T, error)) (result T, err error) {
	if err := daemon.AwaitCertificate(ctx, cfg, pki.Client, log); err != nil {
		return result, err
	}
	o, err := daemon.ClientConfig(cfg, log)
	if err != nil {
		return result, err
	}
	budget, _ := mountMemory(cfg)
	o.ReadAheadTotal = budget.Cache / 2
	o.RememberMasters(rosterFolder(cfg))
	fs, err := client.New(o)
	if err != nil {
		return result, err
	}
	fs.FollowMasters(ctx)
	go daemon.KeepCertificate(ctx, o.Network, fs.Masters(), log)
	daemon.VouchForUsers(ctx, cfg, o.Network, log)
	waits := time.AfterFunc(masterSilent, func() {
		log.Warn("waiting for a master: none has answered yet", "masters", cfg.MasterAddresses())
	})
	defer waits.Stop()
	if result, err = do(fs); err != nil {
		fs.Close()
		if ctx.Err() != nil {
			err = fmt.Errorf("stopped before a master of %s answered", strings.Join(cfg.MasterAddresses(), ", "))
		}
	}
	return result, err
}

// rosterFolder is where a mount remembers the masters: the work folder if it may write there, and else the user's cache folder.
func rosterFolder(cfg *conf.Conf) string {
	work := cfg.String("goosefs.work.dir")
	if cache, err := os.UserCacheDir(); err == nil && unix.Access(work, unix.W_OK) != nil {
		return filepath.Join(cache, "goosefs")
	}
	return work
}

// ownProgram is what this process runs. It is there, though its file may be gone.
const ownProgram = "/proc/self/exe"

// serverProgram chooses what the holder of a mount starts: the installed program, unless that very file has failed to serve.
type serverProgram struct {
	installed string      // the path where an upgrade puts the new one
	started   fs.FileInfo // the file that was there at the last start; nil: none
	unfit     fs.FileInfo // the file that failed; nil: none
}

// next is the path of the program to start now.
func (p *serverProgram) next() string {
	var err error
	if p.started, err = os.Stat(p.installed); err != nil || p.unfit != nil && sameProgram(p.started, p.unfit) {
		return ownProgram
	}
	return p.installed
}

// failed notes that the last process could not serve.
func (p *serverProgram) failed() { p.unfit = p.started }

// tryAgain gives the installed program another chance: what it lacked may be there by now.
func (p *serverProgram) tryAgain() { p.unfit = nil }

// sameProgram looks at more than the inode, whose number the next file may get.
func sameProgram(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.Mode() == b.Mode() && a.ModTime().Equal(b.ModTime())
}

// ConnectionStore keeps the connection of a mount, so that it outlives the process that holds it.
type ConnectionStore interface {
	Take(mountpoint string) *fuse.Connection // nil: there is none that can be served
	Put(*fuse.Connection) error
	Drop()
}

// mountStore keeps a connection with the service manager.
type mountStore struct {
	manager daemon.Manager
	mount   string // says what is mounted where, and how
}

// names are those of the two files of a connection. A mount of something else has others.
func (s mountStore) names() (device, kept string) {
	h := fnv.New64a()
	h.Write([]byte(s.mount))
	return fmt.Sprintf("device-%x", h.Sum64()), fmt.Sprintf("kept-%x", h.Sum64())
}

// Take gives the connection that a process of the same service left when it died, or nil. Files of other mounts are closed, which
// ends these.
func (s mountStore) Take(mountpoint string) *fuse.Connection {
	files := daemon.StoredFiles(os.Getenv, os.Getpid())
	device, kept := s.names()
	c := &fuse.Connection{Point: mountpoint, Device: files[device], Kept: files[kept]}
	if c.Device != nil && c.Kept != nil && c.Alive() {
		if c.Resumable() {
			return c
		}
		c.Abort()
	}
	for name, file := range files {
		file.Close()
		s.manager.Drop(name)
	}
	return nil
}

func (s mountStore) Put(c *fuse.Connection) error {
	device, kept := s.names()
	return errors.Join(s.manager.Store(device, c.Device), s.manager.Store(kept, c.Kept))
}

func (s mountStore) Drop() {
	device, kept := s.names()
	s.manager.Drop(device)
	s.manager.Drop(kept)
}

// What the child has to know of a driver's mount.
const (
	heldDriver = "GOOSEFS_HELD_DRIVER" // the socket
	heldName   = "GOOSEFS_HELD_NAME"   // of the mount
)

// driversMount takes a mount of the driver that has its mounts in a folder. The driver keeps the mount while no process serves it.
func driversMount(folder, name, root string, raw []string) func(context.Context, *conf.Conf, *slog.Logger) (heldMount, error) {
	return func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (heldMount, error) {
		o, _, err := mountOptions(cfg, log, root, raw).WithDefaults()
		if err != nil {
			return heldMount{}, err
		}
		_, err = withClient(ctx, cfg, log, func(fs *client.FS) (any, error) {
			defer fs.Close()
			return nil, fuse.CheckRoot(ctx, fuse.FromClient(fs), o.Root)
		})
		if err != nil {
			return heldMount{}, err
		}
		socket := filepath.Join(folder, csi.Socket)
		holder, err := csi.Take(ctx, socket, &clusterpb.MountRequest{
			Name: name, Words: &clusterpb.MountWords{Path: o.Root, Options: raw},
			Source: o.FsName, Writable: o.Writable, NoExec: o.NoExec, AllowOther: o.AllowOther, MaxRead: int32(o.MaxRead), MaxReadAhead: int32(o.MaxReadAhead),
		}, log)
		if err != nil {
			return heldMount{}, err
		}
		return heldMount{Connection: holder.Connection, root: holder.Words.Path, raw: holder.Words.Options, stays: true, leave: holder.Leave,
			env: []string{heldDriver + "=" + socket, heldName + "=" + name}}, nil
	}
}
