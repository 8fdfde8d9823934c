package worker

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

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
