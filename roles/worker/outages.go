package worker

import (
	"context"
	"errors"
	"io"
	"maps"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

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
