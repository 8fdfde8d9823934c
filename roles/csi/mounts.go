package csi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"time"

	"goosefs/fuse"
	"goosefs/internal/proc"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"golang.org/x/sys/unix"
)

// mounts are those of this node. A mount begins when a server asks for it, and ends when it has neither a server nor pods that use it.
type mounts struct {
	folder   string // the mount NAMESPACE/NAME is at NAMESPACE/NAME/goosefs-fuse below it
	outlives bool   // a mount can go on without its server, see [fuse.CanOutlive]
	log      *slog.Logger

	mu      sync.Mutex // guards what mounts have, too
	all     map[string]*mount
	changed chan struct{} // closed when a mount gets or loses a server that answers

	showing sync.Map // the targets at which volumes are being mounted
}

type mount struct {
	name, point string
	turn        chan struct{} // has an element while somebody serves the mount, or ends it: only they change the next two
	connection  *fuse.Connection
	words       *clusterpb.MountWords // that the mount began with
	serves      bool                  // there is a server that answers
}

func newMounts(folder string, outlives bool, log *slog.Logger) *mounts {
	return &mounts{folder: folder, outlives: outlives, log: log, all: map[string]*mount{}, changed: make(chan struct{})}
}

// mountFolder is the last part of a mount point.
const mountFolder = "goosefs-fuse"

// mountName is NAMESPACE/NAME, as Kubernetes allows them. So it leads nowhere but below the folder.
var mountName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?/[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`)

func (t *mounts) named(name string) (*mount, error) {
	if !mountName.MatchString(name) {
		return nil, fmt.Errorf("%q does not name a mount: write NAMESPACE/NAME", name)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.all[name]
	if m == nil {
		m = &mount{name: name, point: filepath.Join(t.folder, name, mountFolder), turn: make(chan struct{}, 1)}
		t.all[name] = m
	}
	return m, nil
}

// listen talks to servers until the listener is closed.
func (t *mounts) listen(l *net.UnixListener) error {
	for {
		conn, err := l.AcceptUnix()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			if err := t.talk(conn); err != nil {
				t.log.Warn("a mount has no server", "err", err)
				wire.SendPacket(conn, &clusterpb.MountReply{Error: err.Error()}, nil)
			}
		}()
	}
}

// talk has a server serve a mount for as long as it stays.
func (t *mounts) talk(conn *net.UnixConn) error {
	var r clusterpb.MountRequest
	left, err := receiveConnection(conn, &r)
	if err != nil {
		return err
	}
	defer func() {
		if left != nil {
			left.Close()
		}
	}()
	m, err := t.named(r.Name)
	if err != nil {
		return err
	}
	if r.Backing {
		return t.back(conn, m)
	}
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		conn.Read(make([]byte, 1))
	}()
	if r.End {
		return t.endNow(conn, m)
	}
	select {
	case m.turn <- struct{}{}: // the one before it has left
	case <-gone:
		return nil
	}
	defer func() { <-m.turn }()
	if m.connection != nil && !m.connection.Alive() {
		t.drop(m)
	}
	switch {
	case m.connection != nil:
	case left != nil && left.Point == m.point && left.Alive():
		t.hold(m, left, r.Words)
		left = nil
		t.log.Info("a server has given its mount back", "mount", m.name)
	case r.Held:
		return fmt.Errorf("the mount %s that its server gives back has ended", m.name)
	default:
		if err := t.begin(m, &r); err != nil {
			return err
		}
	}
	if r.Held {
		err = wire.SendPacket(conn, &clusterpb.MountReply{Point: m.point, Words: m.words}, nil)
	} else {
		err = sendConnection(conn, &clusterpb.MountReply{Point: m.point, Words: m.words}, m.connection)
	}
	if !t.outlives {
		t.drop(m)
	}
	if err == nil {
		t.log.Info("a mount has a server", "mount", m.name)
		go t.awaitAnswer(m, gone, int(r.MaxReadAhead))
		<-gone
		t.log.Info("the server of a mount has left", "mount", m.name)
	}
	t.tell(m, false, nil)
	t.endUnused(m)
	return nil
}

// begin mounts. A dead mount that is there is replaced.
func (t *mounts) begin(m *mount, r *clusterpb.MountRequest) error {
	if err := os.MkdirAll(filepath.Dir(m.point), 0o755); err != nil {
		return err
	}
	if err := os.Mkdir(m.point, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	connection, err := fuse.Attach(context.Background(), nil, m.point, fuse.Options{
		FsName: r.Source, Writable: r.Writable, NoExec: r.NoExec, AllowOther: r.AllowOther, MaxRead: int(r.MaxRead), Log: t.log,
	})
	if err != nil {
		return err
	}
	t.hold(m, connection, r.Words)
	return nil
}

// hold keeps the connection of a mount.
func (t *mounts) hold(m *mount, c *fuse.Connection, words *clusterpb.MountWords) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m.connection, m.words = c, words
}

// drop closes it.
func (t *mounts) drop(m *mount) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m.connection.Close()
	m.connection = nil
}

// awaitAnswer asks the mount, which answers as soon as its server can.
func (t *mounts) awaitAnswer(m *mount, gone <-chan struct{}, readAhead int) {
	if unix.Statfs(m.point, new(unix.Statfs_t)) != nil {
		return
	}
	if at, ok, err := proc.MountAt(m.point); err == nil && ok && readAhead > 0 {
		// The kernel reads ahead 128 KiB by itself, and servers have no right to change that.
		if err := os.WriteFile("/sys/class/bdi/"+at.Dev+"/read_ahead_kb", []byte(strconv.Itoa(readAhead/1024)), 0); err != nil {
			t.log.Warn("cannot change the read-ahead of the kernel", "err", err)
		}
	}
	t.tell(m, true, gone)
}

// tell tells those who wait for a mount, unless the server that it was to be about is gone.
func (t *mounts) tell(m *mount, serves bool, gone <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-gone:
		return
	default:
	}
	m.serves = serves
	close(t.changed)
	t.changed = make(chan struct{})
}

// await waits until a mount can be used, and tells where it is.
func (t *mounts) await(ctx context.Context, name string) (point string, err error) {
	for {
		t.mu.Lock()
		m, changed := t.all[name], t.changed
		serves := m != nil && m.serves
		t.mu.Unlock()
		if serves {
			return m.point, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// endUnused ends a mount that no pod uses. It is for whose turn it is.
func (t *mounts) endUnused(m *mount) {
	all, err := proc.Mounts()
	if err != nil {
		t.log.Error("cannot tell whether pods use a mount", "mount", m.name, "err", err)
		return
	}
	if users := len(usersOf(m.point, all)); users > 0 {
		t.log.Info("a mount waits for its next server", "mount", m.name, "volumes", users)
		return
	}
	t.end(m)
}

// usersOf are the places where a mount is shown to pods.
func usersOf(point string, all []proc.Mount) (users []string) {
	dev := ""
	for _, m := range all {
		if m.Point == point && m.Type == fuse.Type {
			dev = m.Dev
		}
	}
	for _, m := range all {
		if dev != "" && m.Dev == dev && m.Point != point {
			users = append(users, m.Point)
		}
	}
	return users
}

// end takes a mount away. Programs that use it get errors.
func (t *mounts) end(m *mount) {
	at, mounted, err := proc.MountAt(m.point)
	if mounted = err == nil && mounted && at.Type == fuse.Type; !mounted && m.connection == nil {
		return
	}
	if mounted {
		if err := unix.Unmount(m.point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
			t.log.Error("cannot unmount", "at", m.point, "err", err)
		}
	}
	if m.connection != nil {
		t.drop(m)
	}
	t.log.Info("a mount has ended", "mount", m.name)
}

// endNow ends a mount that programs may use, when its server has left.
func (t *mounts) endNow(conn *net.UnixConn, m *mount) error {
	select {
	case m.turn <- struct{}{}:
	case <-time.After(leaveWithin):
		return fmt.Errorf("%s is still served", m.name)
	}
	defer func() { <-m.turn }()
	t.end(m)
	return wire.SendPacket(conn, &clusterpb.MountReply{Point: m.point}, nil)
}

const leaveWithin = 10 * time.Second

// released is called when a pod no longer uses a volume. A mount that only that pod has kept ends.
func (t *mounts) released() {
	t.mu.Lock()
	var unserved []*mount
	for _, m := range t.all {
		if !m.serves {
			unserved = append(unserved, m)
		}
	}
	t.mu.Unlock()
	for _, m := range unserved {
		select {
		case m.turn <- struct{}{}:
			t.endUnused(m)
			<-m.turn
		default: // its server begins
		}
	}
}

// servesDevice reports whether the mount with a device number has a server that answers.
func (t *mounts) servesDevice(dev string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.all {
		if at, there, err := proc.MountAt(m.point); m.serves && err == nil && there && at.Dev == dev {
			return true
		}
	}
	return false
}

// driverWait outlasts the replacement of a driver's pod.
const driverWait = time.Minute

// endMount is [End] that waits for a driver while the mount is there. The next driver would not know of it, and nobody asks again.
func endMount(ctx context.Context, folder, name string) error {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return err
	}
	for until, said := time.Now().Add(driverWait), false; ; said = true {
		asking, cancel := context.WithTimeout(ctx, 2*leaveWithin)
		err := End(asking, filepath.Join(folder, Socket), name)
		cancel()
		if err == nil || ctx.Err() != nil || time.Now().After(until) {
			return err
		}
		if at, there, _ := proc.MountAt(filepath.Join(folder, name, mountFolder)); !there || at.Type != fuse.Type {
			return err
		}
		if !said {
			slog.Info("waiting for the driver of the node", "err", err)
		}
		time.Sleep(dialEvery)
	}
}
