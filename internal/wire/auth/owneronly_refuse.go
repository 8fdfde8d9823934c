package auth

import (
	"fmt"
	"html"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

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
