package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

const (
	directFor   = 500 * time.Millisecond // how long a worker on this host may take to answer
	directPause = 2 * time.Second        // before a socket that could not be reached is tried again
)

// Direct gives a descriptor of the whole file, if a worker on this host holds it: its bytes are those of this version,
// and stay, whatever becomes of the cache and the worker, until the descriptor and all its copies are closed. The caller
// closes it. The error says why there is none; reading goes on through [File.ReadAt] then. EAGAIN means that there will be one once
// the file has been read. Nobody verifies what is read through the descriptor, so a file on a disk is [ErrVerifiedOnly] by default.
func (x *File) Direct(ctx context.Context) (*os.File, error) {
	refused := func(why error) error { return &fs.PathError{Op: "open directly", Path: x.info.Path, Err: why} }
	switch {
	case x.fs.cfg.NoShortCircuit:
		return nil, refused(errors.New("goosefs.user.short.circuit.enabled is false"))
	case x.checked:
		return nil, refused(errors.New("it was opened for checked reads"))
	case x.info.Patched:
		return nil, refused(errors.New("it was changed in part, and is not persisted yet"))
	}
	var holders []Location
	if len(x.info.Blocks) > 0 {
		holders = x.info.Blocks[0].Locations // a worker that holds the whole file holds its first block
	}
	keeper, _ := nearKeeper(x.fs.workers.here(ctx), x.info.ID)
	last, asked := errors.New("no worker on this host holds the file"), map[string]bool{"": true}
	for _, at := range append(slices.Clip(holders), keeper) {
		if asked[at.Socket] || x.fs.workers.isElsewhere(at) || x.fs.workers.failedLately(at) {
			continue
		}
		f, err := x.fs.sockets.requestFile(ctx, at.Socket, x.info)
		if err == nil {
			return f, nil
		}
		if errors.Is(err, ErrVerifiedOnly) {
			return nil, refused(err)
		}
		last, asked[at.Socket] = x.explainRefusal(err, keeper), true
	}
	return nil, refused(last)
}

// explainRefusal adds whether a worker that lacks a part of the file is going to have all of it, or why not.
func (x *File) explainRefusal(err error, keeper Location) error {
	var r *refusal
	if !errors.As(err, &r) || !r.partial || !x.cached() {
		return err
	}
	own := slices.DeleteFunc(slices.Clone(x.info.Blocks), func(b Block) bool { return !slices.ContainsFunc(b.Locations, Location{WorkerID: r.worker}.is) })
	switch {
	case r.worker == keeper.WorkerID || len(own) == len(x.info.Blocks):
		r.cause = syscall.EAGAIN
		return err
	case len(own) == 0:
		return fmt.Errorf("the file belongs to a worker on another host: %w", err)
	}
	return fmt.Errorf("the file is spread over several workers: %d of its %d blocks belong to the worker on this host: %w", len(own), len(x.info.Blocks), err)
}

// Directly says whether a worker on this host holds all of the file that info describes, so that programs here read it
// from the disk: nil, or why not.
func (f *FS) Directly(ctx context.Context, info Info) error {
	x := f.OpenInfo(info)
	defer x.Close()
	file, err := x.Direct(ctx)
	if err == nil {
		err = file.Close()
	}
	if errors.Is(err, ErrVerifiedOnly) {
		return nil
	}
	return err
}

// sockets keeps connections to each worker of this host.
type sockets struct {
	mu struct {
		sync.Mutex
		at     map[string]*socket
		closed bool
	}
}

// socketConns is how many questions one worker is asked at a time: each takes a connection of its own. None waits for a source.
const socketConns = 8

// socket is a worker's.
type socket struct {
	path  string
	turns chan struct{} // holds one for each connection that is in use
	lends chan struct{} // the same for blocks that are written, which readers are not to wait for
	mu    struct {
		sync.Mutex
		idle   []*net.UnixConn
		failed time.Time // when it could not be reached
		err    error
	}
}

func (s *sockets) close() {
	s.mu.Lock()
	s.mu.closed = true
	list := s.mu.at
	s.mu.at = nil
	s.mu.Unlock()
	for _, one := range list {
		one.close()
	}
}

// of is the socket of a path.
func (s *sockets) of(path string) *socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.mu.at[path]
	if one == nil {
		one = &socket{path: path, turns: make(chan struct{}, socketConns), lends: make(chan struct{}, socketConns)}
		if s.mu.closed {
			one.close()
		} else {
			setKey(&s.mu.at, path, one)
		}
	}
	return one
}

// requestFile asks the worker at a socket for a descriptor.
func (s *sockets) requestFile(ctx context.Context, path string, info Info) (*os.File, error) {
	reply, file, err := s.request(ctx, path, directFor, &clusterpb.HandoutRequest{ClusterId: info.ClusterID, FileId: info.ID}, nil)
	switch {
	case err != nil:
		return nil, err
	case reply.GetHeld():
		return nil, &refusal{text: reply.GetRefused(), cause: ErrVerifiedOnly}
	case file == nil:
		return nil, &refusal{text: reply.GetRefused(), worker: reply.GetWorkerId(), partial: reply.GetPartial() || reply.GetLater()}
	}
	if err := checkDescriptor(file, info); err != nil {
		return nil, err
	}
	return file, nil
}

// checkDescriptor closes a file that is not what it should be, or that would leave the process too few descriptors. A new one has the lowest
// free number, which tells how many are in use.
func checkDescriptor(file *os.File, info Info) error {
	st, err := file.Stat()
	if err == nil && (!st.Mode().IsRegular() || st.Size() != info.Length) {
		err = fmt.Errorf("the worker's file has %d bytes, expected %d: %w", st.Size(), info.Length, syscall.EIO)
	}
	if limit := new(syscall.Rlimit); syscall.Getrlimit(syscall.RLIMIT_NOFILE, limit) == nil && uint64(file.Fd()) > limit.Cur/3 {
		err = fmt.Errorf("a third of the process's %d descriptors are in use: %w", limit.Cur, syscall.EMFILE)
	}
	if err != nil {
		err = errors.Join(err, file.Close())
	}
	return err
}

// request asks the worker at a socket. There is a file if and only if the reply says so.
// lent is a descriptor for the worker, or nil.
func (s *sockets) request(ctx context.Context, path string, within time.Duration, req *clusterpb.HandoutRequest, lent *os.File) (*clusterpb.HandoutReply, *os.File, error) {
	reply, file, err := s.of(path).request(ctx, within, req, lent)
	if err == nil && reply.GetForeign() {
		err = errForeign
	}
	return reply, file, err
}

// request asks on a connection that is idle or, if there is none or the worker closed it meanwhile, on a new one.
func (s *socket) request(ctx context.Context, within time.Duration, req *clusterpb.HandoutRequest, lent *os.File) (*clusterpb.HandoutReply, *os.File, error) {
	turns := s.turns
	if lent != nil {
		turns = s.lends
	}
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	until := time.Now().Add(within)
	if end, ok := ctx.Deadline(); ok && end.Before(until) {
		until = end
	}
	for {
		conn, idle, err := s.connect()
		if err != nil {
			return nil, nil, err
		}
		conn.SetDeadline(until)
		reply, file, err := exchange(conn, req, lent)
		if err == nil {
			s.keep(conn)
			return reply, file, nil
		}
		conn.Close() // a late answer must not be taken for that to the next question
		closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
		switch {
		case closed && idle: // try the next
		case closed:
			return nil, nil, fmt.Errorf("the worker at %s closed the connection; it accepts only root and its own user: %w", s.path, syscall.ECONNRESET)
		default:
			return nil, nil, fmt.Errorf("the worker at %s: %w", s.path, err)
		}
	}
}

// exchange sends a question and receives the answer. There is a file if and only if the reply says so.
func exchange(conn *net.UnixConn, req *clusterpb.HandoutRequest, lent *os.File) (*clusterpb.HandoutReply, *os.File, error) {
	var reply clusterpb.HandoutReply
	if err := wire.SendPacket(conn, req, lent); err != nil {
		return nil, nil, err
	}
	file, err := wire.ReceivePacket(conn, &reply)
	if err == nil && (file != nil) != reply.GetHere() {
		err = syscall.EPROTO
	}
	if err != nil && file != nil {
		file.Close()
		file = nil
	}
	return &reply, file, err
}

// keep puts a connection by.
func (s *socket) keep(conn *net.UnixConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(s.mu.err, fs.ErrClosed) {
		conn.Close()
		return
	}
	s.mu.idle = append(s.mu.idle, conn)
}

// connect takes an idle connection or makes one, if that has not failed too lately.
func (s *socket) connect() (conn *net.UnixConn, idle bool, err error) {
	s.mu.Lock()
	if n := len(s.mu.idle); n > 0 {
		defer s.mu.Unlock()
		conn = s.mu.idle[n-1]
		s.mu.idle = s.mu.idle[:n-1]
		return conn, true, nil
	}
	err, failed := s.mu.err, s.mu.failed
	s.mu.Unlock()
	if err != nil && time.Since(failed) < directPause {
		return nil, false, err
	}
	conn, err = wire.DialHandouts(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("no worker on this host serves the file: the socket %s does not exist: %w", s.path, syscall.ENOENT)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !errors.Is(s.mu.err, fs.ErrClosed) {
		s.mu.failed, s.mu.err = time.Now(), err
	} else if err == nil {
		conn.Close()
		err = fs.ErrClosed
	}
	return conn, false, err
}

// close ends the connections: those in use end with their questions.
func (s *socket) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.mu.idle {
		conn.Close()
	}
	s.mu.idle, s.mu.failed, s.mu.err = nil, time.Now().Add(time.Hour), fs.ErrClosed
}

// refusal is a worker's answer that there is no descriptor.
type refusal struct {
	text    string
	worker  int64
	partial bool // for it does not hold all of the file, or does not know yet if what it holds is right
	cause   error
}

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return r.cause }

// ErrVerifiedOnly says that a worker on this host holds the whole file, and lends it only to readers that verify, as [File.ReadAt] does.
var ErrVerifiedOnly = errors.New("reads of the worker's file have to be verified")

// errForeign says that worker and client are not of the same cluster.
var errForeign = errors.New("the worker on this host belongs to another cluster")
