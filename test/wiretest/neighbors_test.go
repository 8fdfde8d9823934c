package wiretest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/host"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/need"

	"golang.org/x/sys/unix"
)

const neighborID = 4321

// asUser is loopback for another user of this host: the sockets are that user's.
type asUser struct {
	wire.TCP
	uid int
}

func (n asUser) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
		c.Control(func(fd uintptr) { err = unix.Fchown(int(fd), n.uid, n.uid) })
		return err
	}}
	return d.DialContext(ctx, "tcp", addr)
}

// oneHost is a pair on loopback, and a folder that is mounted at /m.
func oneHost(t *testing.T, permissions bool) (p *pair, folder string, owner, neighbor *client.FS) {
	need.Root(t)
	p = &pair{masterNet: wire.TCP{}, workerNet: wire.TCP{}, host: "127.26.0.1", permissions: permissions}
	for i := range p.ports {
		p.ports[i] = host.ReservePort(t)
	}
	p.start(t)
	folder = t.TempDir()
	must(t, os.Chmod(filepath.Dir(folder), 0o755))
	for _, f := range []struct {
		name string
		mode fs.FileMode
	}{{"/", 0o755}, {"public", 0o644}, {"private", 0o600}, {"closed/", 0o700}, {"closed/sub/", 0o755}, {"closed/sub/f", 0o644}, {"tmp/", 0o777 | fs.ModeSticky}, {"tmp/roots", 0o644}} {
		if at := filepath.Join(folder, f.name); strings.HasSuffix(f.name, "/") {
			must(t, errors.Join(os.MkdirAll(at, 0o700), os.Chmod(at, f.mode)))
		} else {
			must(t, errors.Join(os.WriteFile(at, []byte(f.name), 0o600), os.Chmod(at, f.mode)))
		}
	}
	owner, neighbor = p.client(t, wire.TCP{}, superuser), p.client(t, asUser{uid: neighborID}, superuser)
	must(t, owner.Mount(t.Context(), "/m", folder, client.MountOptions{Shared: true}))
	return p, folder, owner, neighbor
}

func denied(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "Permission denied") {
		t.Errorf("%s: %v, want it denied", what, err)
	}
}

func second[T any](_ T, err error) error { return err }

// The neighbor says that it is the superuser. The kernel knows better.
func TestNeighborGainsNoFileOfTheHost(t *testing.T) {
	for _, permissions := range []bool{false, true} {
		t.Run(fmt.Sprint("permissions=", permissions), func(t *testing.T) {
			p, folder, owner, neighbor := oneHost(t, permissions)
			ctx, through := t.Context(), client.CreateOptions{Type: client.CacheThrough}
			must(t, owner.Mount(ctx, "/sub", folder+"/closed/sub", client.MountOptions{Shared: true}))
			for _, path := range []string{"/m/private", "/m/closed/sub/f", "/sub/f"} {
				must(t, second(readPath(t, owner, path))) // so it is cached
				denied(t, path, second(readPath(t, neighbor, path)))
				denied(t, path+" by its id", second(readInfo(t, neighbor, statOf(t, owner, path))))
			}
			denied(t, "mount", neighbor.Mount(ctx, "/n", folder, client.MountOptions{}))
			denied(t, "backup", second(neighbor.Backup(ctx, t.TempDir())))
			denied(t, "credentials", second(neighbor.Source(ctx, statOf(t, owner, "/m/public").ID)))
			denied(t, "create", store(t, neighbor, "/m/new", "x", through))
			denied(t, "remove", neighbor.Remove(ctx, "/m/public", client.RemoveOptions{}))
			denied(t, "remove from a sticky directory", neighbor.Remove(ctx, "/m/tmp/roots", client.RemoveOptions{}))
			denied(t, "rename", neighbor.Rename(ctx, "/m/private", "/m/tmp/mine"))
			denied(t, "chmod", neighbor.Chmod(ctx, "/m/private", 0o644))
			denied(t, "a job", second(neighbor.StartCopy(ctx, "/m", "/copy", client.CopyOptions{})))
			journal, err := wire.Dial(asUser{uid: neighborID}, p.address(1))
			must(t, err)
			defer journal.Close()
			denied(t, "the journal", wire.FromStatus("", "", second(clusterpb.NewRaftClient(journal).Meet(ctx, &clusterpb.Peer{}))))

			if got, err := readPath(t, neighbor, "/m/public"); got != "public" || err != nil {
				t.Errorf("read %q, %v", got, err)
			}
			must(t, neighbor.Mkdir(ctx, "/m/tmp/own", client.MkdirOptions{}))
			must(t, store(t, neighbor, "/m/tmp/own/f", "own", through))
			must(t, neighbor.Chmod(ctx, "/m/tmp/own/f", 0o600))
			if got, err := readPath(t, neighbor, "/m/tmp/own/f"); got != "own" || err != nil || statOf(t, owner, "/m/tmp/own/f").Owner == superuser {
				t.Errorf("read %q, %v, of %s", got, err, statOf(t, owner, "/m/tmp/own/f").Owner)
			}
			must(t, neighbor.Remove(ctx, "/m/tmp/own", client.RemoveOptions{Recursive: true}))

			link := folder + "/tmp/link"
			must(t, errors.Join(os.Symlink("../closed/sub/f", link), os.Lchown(link, neighborID, -1)))
			denied(t, "through a link", second(readPath(t, neighbor, "/m/tmp/link")))
			must(t, os.Remove(link))
			denied(t, "through a link that is gone", second(readPath(t, neighbor, "/m/tmp/link")))
			must(t, errors.Join(os.WriteFile(link, nil, 0o644), os.Chown(link, neighborID, -1)))
			denied(t, "through a link that is replaced", second(readPath(t, neighbor, "/m/tmp/link")))

			must(t, os.Chmod(folder+"/public", 0o600)) // the namespace does not hear of it
			denied(t, "after a chmod on the host", second(readPath(t, neighbor, "/m/public")))
		})
	}
}

// A proxy runs as root, and its user gets only what the host grants that user.
func TestUserOfProxyGainsNoFileOfTheHost(t *testing.T) {
	_, folder, owner, _ := oneHost(t, false)
	ctx, user := t.Context(), owner.For("ann")
	defer user.Close()
	must(t, second(readPath(t, owner, "/m/private")))
	denied(t, "read", second(readPath(t, user, "/m/private")))
	denied(t, "list", second(user.ListObjects(ctx, &clusterpb.ListObjectsRequest{Path: "/m/closed/sub", Limit: 10})))
	denied(t, "list from above", second(user.ListObjects(ctx, &clusterpb.ListObjectsRequest{Path: "/m", Prefix: "closed", Limit: 10})))
	denied(t, "keys", second(user.FindAccessKey(ctx, "any")))
	put := func(path string) error {
		file, err := user.Reserve(ctx)
		must(t, err)
		return second(user.PutObject(ctx, &clusterpb.PutObjectRequest{
			Path: path, Bytes: &clusterpb.NewBytes{Id: file.ID, Size: 1, Content: []byte("x")}, Description: &clusterpb.ObjectDescription{Etag: "e"},
		}))
	}
	for _, path := range []string{"/m/public", "/m/tmp/roots", "/m/new", "/m/new/below"} {
		denied(t, "put "+path, put(path))
		denied(t, "upload "+path, second(user.StartMultipart(ctx, &clusterpb.StartMultipartRequest{Path: path})))
	}
	denied(t, "directory", user.MarkDirectory(ctx, &clusterpb.MarkDirectoryRequest{Path: "/m/closed", Description: &clusterpb.ObjectDescription{Etag: "e"}}))
	for _, path := range []string{"/m/public", "/m/tmp/roots"} {
		denied(t, "delete "+path, user.DeleteObject(ctx, &clusterpb.DeleteObjectRequest{Path: path}))
	}
	must(t, put("/m/tmp/own/below"))
	must(t, user.DeleteObject(ctx, &clusterpb.DeleteObjectRequest{Path: "/m/tmp/own/below"}))
	must(t, owner.Flush(ctx, "/", func(client.Backlog) {}))
	if left, err := os.ReadDir(folder + "/tmp"); len(left) != 1 || err != nil {
		t.Errorf("the folder has %v, %v", left, err)
	}
}

// Without permissions, what is no file of the host is everybody's, as before.
func TestNeighborKeepsOtherFiles(t *testing.T) {
	_, _, owner, neighbor := oneHost(t, false)
	must(t, store(t, owner, "/cached", "cached", client.CreateOptions{Mode: 0o600}))
	if got, err := readPath(t, neighbor, "/cached"); got != "cached" || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
	must(t, store(t, neighbor, "/other", "other", client.CreateOptions{}))
	must(t, neighbor.Remove(t.Context(), "/cached", client.RemoveOptions{}))
}

// A descriptor shows a whole file, and that of a pack many. So only those get one who can read the cache itself.
func TestNeighborGetsNoDescriptor(t *testing.T) {
	p, _, _, _ := oneHost(t, false)
	must(t, errors.Join(os.Chmod(filepath.Dir(p.socket), 0o755), os.Chmod(p.socket, 0o666)))
	for _, uid := range []int{0, neighborID} {
		answered := make(chan error)
		go func() {
			runtime.LockOSThread() // the thread ends with this goroutine
			unix.RawSyscall(unix.SYS_SETRESUID, ^uintptr(0), uintptr(uid), ^uintptr(0))
			conn, err := wire.DialHandouts(p.socket)
			if err != nil {
				t.Error(err)
			} else {
				defer conn.Close()
				wire.SendPacket(conn, &clusterpb.HandoutRequest{Pack: &clusterpb.PackRequest{Id: 1, Open: clusterpb.PackRequest_RECORDS}}, nil)
				_, err = wire.ReceivePacket(conn, &clusterpb.HandoutReply{})
			}
			answered <- err
		}()
		if err := <-answered; (err == nil) != (uid == 0) {
			t.Errorf("user %d: %v", uid, err)
		}
	}
}
