package worker

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"goosefs/wire/clusterpb"
)

// sourceProbeWithin is less than the leader waits for the results.
const sourceProbeWithin = 8 * time.Second

// probeSources sends one request to each source, and reports the results.
func (w *Worker) probeSources(order *clusterpb.ProbeOrder) {
	var all sync.WaitGroup
	for _, m := range order.GetMounts() {
		all.Go(func() { w.sources.health.noteProbe(m.GetMountId(), w.sources.probe(m)) })
	}
	all.Wait()
	w.sources.health.endRound(order.GetRound())
	w.reports.reportNow()
}

// probe asks a source for its top directory. It opens the source anew, so no cache answers and no counter moves.
func (s *sources) probe(m *clusterpb.FileSource) error {
	ctx, cancel := context.WithTimeout(s.ctx, sourceProbeWithin)
	defer cancel()
	done := make(chan error, 1)
	go func() { // a folder on a hung file system ignores ctx
		u, _, err := s.open(m.GetUfs(), m.GetOptions())
		if err == nil {
			_, err = u.Stat(ctx, "")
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
	return fmt.Errorf("no answer within %v", sourceProbeWithin)
}
