package worker

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// How long a failure is reported, unless a read succeeds. A source that is repaired may not be read again for long.
const (
	sourceFailsFor = 45 * time.Second
	failoverFor    = 10 * time.Minute // no probe finds such a failure again
)

// sourceHealth records which sources this worker cannot read, for the masters. A failure of one file is not reported, unless a client
// has then read that file from another host. mu is a leaf.
type sourceHealth struct {
	mu     sync.Mutex
	mounts map[int64]*sourceState
	round  int64 // of the last probes that have ended
}

type sourceState struct {
	lastError             string // of a read, whatever its scope
	read, failover, probe sourceFault
}

type sourceFault struct {
	text  string
	until time.Time
}

// failureScope is what the error of a read from a source applies to.
type failureScope int

const (
	scopeNone   failureScope = iota // not this host: the read was canceled or limited, or the version is gone everywhere
	scopeFile                       // one file, perhaps only on this host
	scopeSource                     // all files, perhaps only on this host
)

// scopeOf classifies an error of the source at uri.
func scopeOf(uri string, err error) failureScope {
	reason, _ := errors.AsType[*ufs.Reason](err)
	switch errno := ufs.Errno(err); {
	case errors.Is(err, link.ErrTurn), errors.Is(err, context.Canceled), errno == syscall.ECANCELED, ufs.Throttled(err) > 0, err == errRetired:
		return scopeNone
	case reason != nil && reason.Source, ufs.Retryable(err) && (reason == nil || !reason.Object):
		return scopeSource
	case errno != syscall.ENOENT && errno != syscall.ESTALE:
		return scopeFile
	case strings.HasPrefix(uri, "/") || strings.HasPrefix(uri, "file:"): // each host has its own view of a folder
		return scopeFile
	}
	return scopeNone
}

// noteRead records the result of a flight, and returns it as its readers are to get it.
func (h *sourceHealth) noteRead(src *source, err error) error {
	if !src.fromUFS() {
		return err
	}
	if err == nil {
		h.forget(src.GetMountId())
	} else if failure, ok := errors.AsType[*readError](err); ok && failure.cause != nil {
		return h.noteFailure(src.GetMountId(), scopeOf(src.uri, failure.cause), err, failure.cause)
	}
	return err
}

// noteFailure records the cause of err, and marks err so that clients fail over.
func (h *sourceHealth) noteFailure(mount int64, scope failureScope, err, cause error) error {
	if scope == scopeNone {
		return err
	}
	h.update(mount, func(s *sourceState) {
		if s.lastError = link.DescribeOutage(cause); scope == scopeSource {
			s.read = sourceFault{s.lastError, time.Now().Add(sourceFailsFor)}
		}
	})
	return &readError{text: err.Error(), at: &fs.PathError{Op: wire.OpReadSource, Path: placeOf(err, ""), Err: errnoOf(err)}}
}

// noteFailover has the last error reported, unless it already is.
func (h *sourceHealth) noteFailover(mount int64) {
	h.update(mount, func(s *sourceState) {
		if s.lastError != s.read.text {
			s.failover = sourceFault{s.lastError + ", for a file that other hosts can read", time.Now().Add(failoverFor)}
		}
	})
}

func (h *sourceHealth) noteProbe(mount int64, err error) {
	h.update(mount, func(s *sourceState) {
		if s.probe = (sourceFault{}); err != nil {
			s.probe = sourceFault{link.DescribeOutage(err), time.Now().Add(sourceFailsFor)}
		}
	})
}

func (h *sourceHealth) endRound(round int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.round = round
}

func (h *sourceHealth) update(mount int64, change func(*sourceState)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mounts == nil {
		h.mounts = make(map[int64]*sourceState)
	}
	if h.mounts[mount] == nil {
		h.mounts[mount] = new(sourceState)
	}
	change(h.mounts[mount])
}

func (h *sourceHealth) forget(mount int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.mounts, mount)
}

func (h *sourceHealth) forgetAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.mounts)
}

// failing lists the sources that fail, and the last round of probes that the list includes. It adds to causes, which has those
// that are known already.
func (h *sourceHealth) failing(causes map[int64]string) (found []*clusterpb.WorkerHealth_Source, round *int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, s := range h.mounts {
		for _, f := range []sourceFault{s.read, s.probe, s.failover} {
			if time.Now().Before(f.until) && causes[id] == "" {
				causes[id] = f.text
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(causes)) {
		found = append(found, &clusterpb.WorkerHealth_Source{MountId: id, Failure: causes[id]})
	}
	return found, new(h.round)
}

type failoverService struct {
	clusterpb.UnimplementedFailoversServer
	worker *Worker
}

// NoteFailover has the worker report its last error of the file's source, if there is one.
func (s failoverService) NoteFailover(_ context.Context, req *clusterpb.Failover) (*clusterpb.FailoverNoted, error) {
	if src := s.worker.sources.peek(req.GetFileId()); src != nil {
		s.worker.sources.health.noteFailover(src.GetMountId())
	}
	return &clusterpb.FailoverNoted{}, nil
}
