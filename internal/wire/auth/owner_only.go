package auth

import (
	"fmt"
	"html"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire"
)

// An owner-only cluster keeps its ports and its folder to the user who runs it, and root.
//
// The kernel says whose socket the other end of a connection is. A listener of [OwnerNetwork] hands on the connections of these two users as they
// are, so a server needs no check of its own, and has no call or route that could lack one. All other connections get a refusal.

// OwnerOnlyProperty is the name of the setting that asks for all this.
const OwnerOnlyProperty = "goosefs.security.owner.only"

// OwnerAdmits says whether a user is root or the one who runs this process.
func OwnerAdmits(uid uint32) bool { return uid == 0 || int(uid) == os.Geteuid() }

// OwnerNetwork is a network of TCP whose listeners admit only the users of [OwnerAdmits].
func OwnerNetwork(tcp wire.Network) wire.Network { return network{tcp, SocketOwner} }

type network struct {
	wire.Network
	owner func(local, remote *net.TCPAddr) (uid uint32, err error)
}

// Listen implements [wire.Network].
func (n network) Listen(addr string) (net.Listener, error) {
	l, err := n.Network.Listen(addr)
	if err != nil {
		return nil, err
	}
	return &listener{l, n, newRefuser(l.Addr())}, nil
}

type listener struct {
	net.Listener
	network network
	refuser *refuser
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if uid, err := l.network.owner(conn.LocalAddr().(*net.TCPAddr), conn.RemoteAddr().(*net.TCPAddr)); err == nil && OwnerAdmits(uid) {
			return conn, nil
		}
		l.refuser.take(conn)
	}
}

func (l *listener) Close() error {
	defer l.refuser.stop()
	return l.Listener.Close()
}

// Refused callers cannot use up the descriptors of the owner's process.
const (
	mostRefused = 32              // connections that wait for their answer; a further one is closed without it
	refusedFor  = 5 * time.Second // how long such a connection lasts
)

// refuser tells callers whose cluster this is. Each port of a cluster speaks HTTP/1 or gRPC, so one server answers at all of them. The refuser is
// the listener of that server.
type refuser struct {
	addr    net.Addr
	server  *http.Server
	conns   chan net.Conn
	places  chan struct{} // a token for each open connection
	closed  chan struct{}
	close   func()
	serving sync.WaitGroup
}

func newRefuser(addr net.Addr) *refuser {
	r := &refuser{addr: addr, conns: make(chan net.Conn), places: make(chan struct{}, mostRefused), closed: make(chan struct{})}
	r.close = sync.OnceFunc(func() { close(r.closed) })
	r.server = &http.Server{
		Handler: http.HandlerFunc(refuseOtherUser), Protocols: new(http.Protocols), MaxHeaderBytes: 16 << 10,
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				<-r.places
			}
		},
	}
	r.server.Protocols.SetHTTP1(true)
	r.server.Protocols.SetUnencryptedHTTP2(true)
	r.serving.Go(func() { r.server.Serve(r) }) // until stop
	return r
}

// take does not wait for the caller.
func (r *refuser) take(conn net.Conn) {
	select {
	case r.places <- struct{}{}:
	default:
		conn.Close()
		return
	}
	select {
	case r.conns <- conn:
		time.AfterFunc(refusedFor, func() { conn.Close() })
	case <-r.closed:
		conn.Close()
	}
}

func (r *refuser) stop() {
	r.server.Close()
	r.serving.Wait()
}

func (r *refuser) Accept() (net.Conn, error) {
	select {
	case conn := <-r.conns:
		return conn, nil
	case <-r.closed:
		return nil, net.ErrClosed
	}
}

func (r *refuser) Close() error {
	r.close()
	return nil
}

func (r *refuser) Addr() net.Addr { return r.addr }

// grpcPermissionDenied is a status after which no client tries again.
const grpcPermissionDenied = "7"

// refuseOtherUser answers in the form that the caller's library shows to its user.
func refuseOtherUser(w http.ResponseWriter, r *http.Request) {
	text := fmt.Sprintf("this cluster belongs to %s, and serves only that user and root on its host; to share it, start it with -D%s=false", ProcessUser(), OwnerOnlyProperty)
	switch h := w.Header(); {
	case strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc"):
		h.Set("Content-Type", "application/grpc")
		h.Set("Grpc-Status", grpcPermissionDenied)
		h.Set("Grpc-Message", url.PathEscape("Permission denied: "+text))
	case strings.HasPrefix(r.Header.Get("Authorization"), "AWS"):
		h.Set("Content-Type", "application/xml")
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>%s</Message></Error>", html.EscapeString(text))
	default:
		http.Error(w, text, http.StatusForbidden)
	}
}

// OwnerFolder is where a cluster keeps its state. The user has named it, so it may hold other things, too.
type OwnerFolder struct {
	Dir      string
	Readable []string // the cluster's folders in it that have something which their modes let others read
	Rest     []string // the names of all else that the cluster makes there
}

// Restrict makes the folder, and closes it to other users, or else opens it again. If it is not the cluster's alone, that is done to the readable
// folders in it.
func (f OwnerFolder) Restrict(closed bool) error {
	if err := os.MkdirAll(f.Dir, 0o755); err != nil {
		return err
	}
	info, err := os.Stat(f.Dir)
	if err != nil {
		return err
	}
	if f.dedicated(info) {
		return restrict(f.Dir, info, closed)
	}
	for _, name := range f.Readable {
		path := filepath.Join(f.Dir, name)
		if err := os.MkdirAll(path, 0o755); err != nil {
			return err
		}
		if info, err = os.Lstat(path); err == nil && info.IsDir() { // what a link leads to is not the cluster's
			err = restrict(path, info, closed)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// dedicated says whether the folder is this user's, is not one for everybody as /tmp is, and has nothing but what the cluster makes.
func (f OwnerFolder) dedicated(info fs.FileInfo) bool {
	entries, err := os.ReadDir(f.Dir)
	foreign := func(e fs.DirEntry) bool {
		return !slices.Contains(f.Readable, e.Name()) && !slices.Contains(f.Rest, e.Name())
	}
	return err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() && info.Mode()&fs.ModeSticky == 0 && !slices.ContainsFunc(entries, foreign)
}

func restrict(path string, info fs.FileInfo, closed bool) error {
	switch mode := info.Mode(); {
	case closed && mode&0o077 != 0:
		return os.Chmod(path, mode&^0o077)
	case !closed && mode&0o077 == 0:
		return os.Chmod(path, mode|0o055)
	}
	return nil
}
