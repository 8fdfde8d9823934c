package run

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"time"

	"goosefs/internal/wire"

	"golang.org/x/sys/unix"
)

// Request is what a task tells its server first.
type Request struct {
	Placement
	Meeting
	// Ask has all that must be equal among the tasks of a server. Its keys are the words by which a refusal names a difference.
	Ask   map[string]string
	Cache string // where the task would keep its cache by itself
}

// progress is how far a task's program has come.
type progress struct {
	Started  bool `json:",omitempty"` // a server has let it start
	Group    int  `json:",omitempty"` // its process group; 0: that of the task
	Stopping bool `json:",omitempty"` // a signal has asked it to end
	Done     bool `json:",omitempty"` // it has ended
	Failed   bool `json:",omitempty"` // with Done: its exit code is not 0
}

// taskMessage goes from a task to its server. The first one has a Request.
type taskMessage struct {
	Request  *Request `json:",omitempty"`
	Starter  bool     `json:",omitempty"` // the task has started this server
	Progress progress
}

// Offer is what a server has ready for the programs.
type Offer struct {
	Folder   string        // of the cache
	Patience time.Duration // how long processes may go on writing after their program has ended
	Shared   bool          // another job has started it
	Handover *Handover     // nil: the server cannot have a successor
}

// hostMessage goes from a server to a task. The first one has Server.
type hostMessage struct {
	Server  int     `json:",omitempty"` // its process id
	Say     string  `json:",omitempty"` // for the user
	Ready   *Offer  `json:",omitempty"` // the program may start; the files of a Handover come with it
	Loss    *string `json:",omitempty"` // see [Host.ReportLoss]
	End     bool    `json:",omitempty"` // the task may exit when the connection closes
	Last    bool    `json:",omitempty"` // with End: the server exits, too
	Failure string  `json:",omitempty"` // with End
}

// quietFor is how long a wait may last before the user learns of it.
const quietFor = 3 * time.Second

// Announce says what the caller waits for, unless stop is called soon.
func Announce(say func(string, ...any), format string, args ...any) (stop func() bool) {
	return time.AfterFunc(quietFor, func() { say(format, args...) }).Stop
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func errorOf(text string) error {
	if text == "" {
		return nil
	}
	return errors.New(text)
}

// mostFiles is how many files can go with one message.
const mostFiles = 8

// peer is a connection that carries JSON values. A Unix socket carries files, too.
type peer struct {
	net.Conn
	decoder *json.Decoder
	files   []*os.File // that have arrived, and that nobody has taken; for the goroutine that receives
}

func newPeer(conn net.Conn) *peer {
	p := &peer{Conn: conn}
	p.decoder = json.NewDecoder(p)
	p.limitSilence(silentFor)
	return p
}

// Read collects the files that come with the bytes.
func (p *peer) Read(b []byte) (int, error) {
	socket, ok := p.Conn.(*net.UnixConn)
	if !ok {
		return p.Conn.Read(b)
	}
	control := make([]byte, unix.CmsgSpace(4*mostFiles))
	n, length, _, _, err := socket.ReadMsgUnix(b, control)
	messages, _ := unix.ParseSocketControlMessage(control[:length])
	for _, m := range messages {
		fds, _ := unix.ParseUnixRights(&m)
		for _, fd := range fds {
			p.files = append(p.files, os.NewFile(uintptr(fd), "handover"))
		}
	}
	return max(n, 0), err
}

func (p *peer) send(message any, files ...*os.File) error {
	line, err := json.Marshal(message)
	if err != nil {
		return err
	}
	line = append(line, '\n')
	if len(files) > 0 {
		var fds []int
		for _, f := range files { // Fd would make a socket blocking, for all processes that have it
			raw, err := f.SyscallConn()
			if err == nil {
				err = raw.Control(func(fd uintptr) { fds = append(fds, int(fd)) })
			}
			if err != nil {
				return err
			}
		}
		n, _, err := p.Conn.(*net.UnixConn).WriteMsgUnix(line, unix.UnixRights(fds...), nil)
		runtime.KeepAlive(files)
		if line = line[max(n, 0):]; err != nil || len(line) == 0 {
			return err
		}
	}
	_, err = p.Write(line)
	return err
}

func (p *peer) receive(message any) error { return p.decoder.Decode(message) }

// takeFiles returns the files that have come with the messages so far.
func (p *peer) takeFiles() (files []*os.File) {
	files, p.files = p.files, nil
	return files
}

// How long a host of a group may be silent before it counts as gone. A job should outlast an outage of its network, but one that has failed
// has a launcher that waits to restart it.
const (
	silentFor        = 150 * time.Second
	silentForFailing = 8 * time.Second
)

// limitSilence has the kernel end a connection between two hosts when the other has acknowledged nothing for a time.
func (p *peer) limitSilence(limit time.Duration) {
	secure, ok := p.Conn.(*tls.Conn)
	if !ok {
		return
	}
	socket := secure.NetConn().(*net.TCPConn)
	socket.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: limit / 8, Interval: limit / 8, Count: 8})
	if raw, err := socket.SyscallConn(); err == nil { // keepalive does not cover bytes that are on their way
		raw.Control(func(fd uintptr) {
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
		})
	}
}

// checkOwner refuses a Unix connection to a process of another user.
func checkOwner(conn net.Conn) error {
	uid, err := wire.Peer(conn.(*net.UnixConn))
	if err == nil && int(uid) != os.Geteuid() {
		err = fmt.Errorf("the socket %s belongs to user %d", conn.RemoteAddr(), uid)
	}
	return err
}

// acceptPause is the wait after a connection could not be accepted, for example for lack of file descriptors.
const acceptPause = 100 * time.Millisecond

// accept calls serve in a new goroutine for each connection, until the listener is closed. failed gets the first error of each series.
func accept(l net.Listener, serve func(*peer), failed func(error)) {
	failing := false
	for {
		conn, err := l.Accept()
		switch {
		case err == nil:
			go serve(newPeer(conn))
		case errors.Is(err, net.ErrClosed):
			return
		case !failing:
			failed(err)
		}
		failing = err != nil
		if failing {
			time.Sleep(acceptPause)
		}
	}
}
