package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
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

// sourceProbeWithin is less than the leader waits for the results.
const sourceProbeWithin = 8 * time.Second

// probeSources sends one request to each source, and reports the results.
func (w *Worker) probeSources(order *clusterpb.ProbeOrder) {
	var all sync.WaitGroup
	for _, m := range order.GetMounts() {
		all.Go(func() { w.sources.health.noteProbe(m.GetMountId(), w.sources.probe(m, sourceProbeWithin, link.Ping)) })
	}
	all.Wait()
	w.sources.health.endRound(order.GetRound())
	w.reports.reportNow()
}

// probe sends a request to a source. It opens the source anew, so no cache answers and no counter moves.
func (s *sources) probe(m *clusterpb.FileSource, within time.Duration, request func(context.Context, ufs.UFS) error) error {
	ctx, cancel := context.WithTimeout(s.ctx, within)
	defer cancel()
	done := make(chan error, 1)
	go func() { // a folder on a hung file system ignores ctx
		u, _, err := s.open(m.GetUfs(), m.GetOptions())
		if err == nil {
			err = request(ctx, u)
			if closer, ok := u.(io.Closer); ok {
				_ = closer.Close() // nothing was written
			}
		}
		done <- err
	}()
	select {
	case err := <-done:
		if ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}
	return fmt.Errorf("no answer within %v", within)
}

const (
	outageCheckEvery = time.Second
	outageProbeEvery = 5 * time.Second // of a source that nobody reads
	readProbeWithin  = 3 * time.Second
	readProbeGather  = 250 * time.Millisecond // callers within this time share a probe
)

// watchOutages logs the outages of sources. A link learns of an outage's end only from a request, so one without readers gets probes.
func (w *Worker) watchOutages() {
	for ufs.Sleep(w.ctx, outageCheckEvery) {
		for _, m := range w.sources.mounts() {
			status, src, now := m.link.Status(), m.lastFetched.Load(), time.Now()
			m.outageLog.Observe(w.log, m.uri, status)
			if status.Err == nil || src == nil || !m.IdleSince(now.Add(-outageCheckEvery)) || now.Sub(m.probed) < outageProbeEvery {
				continue
			}
			m.probed = now
			w.wg.Go(func() {
				if w.sources.probeRead(src) == nil {
					m.link.Note(now, nil)
				}
			})
		}
	}
}

// mounts returns the open sources by mount id.
func (s *sources) mounts() map[int64]*mounted {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.mu.ufs)
}

// outages returns the causes of the present outages by mount id.
func (s *sources) outages() map[int64]string {
	causes := make(map[int64]string)
	for id, m := range s.mounts() {
		if cause := link.OutageCause(m.link.Status()); cause != "" {
			causes[id] = cause
		}
	}
	return causes
}

// probeRead reads one byte of the file, or of another one in its source. The request begins after the call: an earlier one may have been
// lost in an outage that is over.
func (s *sources) probeRead(src *source) error {
	_, err, _ := src.probes.Do("", func() (any, error) {
		ufs.Sleep(s.ctx, readProbeGather)
		src.probes.Forget("")
		return nil, s.probe(src.FileSource, readProbeWithin, func(ctx context.Context, u ufs.UFS) error {
			r, err := u.Open(ctx, src.GetName(), ufs.Version(src.GetVersion()), 0, 1)
			if err != nil {
				return err
			}
			defer r.Close()
			_, err = io.Copy(io.Discard, r)
			return err
		})
	})
	return err
}

// CheckSource reports whether this worker reaches the source of a block.
func (s failoverService) CheckSource(ctx context.Context, req *clusterpb.SourceCheck) (*clusterpb.SourceState, error) {
	if req.GetBlockId() <= 0 {
		return nil, invalid(req.GetBlockId())
	}
	src, err := s.worker.sources.of(ctx, wire.FileID(req.GetBlockId()))
	if err != nil {
		return nil, err
	}
	if src.link == nil || !src.fromUFS() {
		return &clusterpb.SourceState{}, nil
	}
	if req.GetProbe() && s.worker.sources.probeRead(src) == nil {
		return &clusterpb.SourceState{Readable: true}, nil
	}
	status := src.link.Status()
	timedOut := errors.Is(status.Err, syscall.ETIMEDOUT) // which has taken its seconds before the link counts them
	return &clusterpb.SourceState{Outage: timedOut || link.OutageCause(status) != ""}, nil
}
