package sources

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

const (
	optionalOutage = time.Second            // after which a lookup that can do with what is known no longer waits
	outagePoll     = 100 * time.Millisecond // of such a lookup
)

// Await runs a lookup in the source of a mount. One that is optional is given up when the source fails, so that cached files stay fast.
func (s *Pool) Await(ctx context.Context, m metastore.Mount, optional bool, lookUp func(context.Context) error) error {
	src := s.Entry(m)
	if optional {
		return src.unlessFailing(ctx, lookUp)
	}
	err := lookUp(ctx)
	l := src.link.Load()
	if _, passing := errors.AsType[*passingError](err); !passing || l == nil || src.builtIn || l.Status().Outage >= src.patience.Deadline {
		return err
	}
	// A source without a link of its own does not continue a listing, so that begins anew.
	_ = l.Do(link.WithPatience(ctx, src.patience), func(context.Context) error {
		err = lookUp(ctx)
		if passing, ok := errors.AsType[*passingError](err); ok {
			return passing.cause
		}
		return nil
	})
	return err
}

// unlessFailing runs a lookup until the source is known to fail. During an outage one such lookup a second is begun, which finds its end.
func (src *Source) unlessFailing(ctx context.Context, lookUp func(context.Context) error) error {
	if err := src.outage(); err != nil {
		last, now := src.probed.Load(), time.Now().UnixNano()
		if now-last < int64(optionalOutage) || !src.probed.CompareAndSwap(last, now) {
			return err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done, poll := make(chan error, 1), time.NewTicker(outagePoll)
	defer poll.Stop()
	go func() { done <- lookUp(ctx) }()
	for {
		select {
		case err := <-done:
			return err
		case <-poll.C:
			if err := src.outage(); err != nil {
				cancel()
				<-done
				return err
			}
		}
	}
}

// outage returns the failure of a source that has had nothing else for a while.
func (src *Source) outage() error {
	if status := src.status(); status.Outage >= optionalOutage {
		return src.Failure(fmt.Errorf("the under file system of %s keeps failing: %w", src.mount.Path, ufs.WithoutPath(status.Err)))
	}
	return nil
}

func (src *Source) status() link.Status {
	if l := src.link.Load(); l != nil {
		return l.Status()
	}
	return link.Status{}
}

// LogOutages logs the outages that have begun or ended since the last call. Only one goroutine may call it.
func (s *Pool) LogOutages(log *slog.Logger) {
	s.mu.Lock()
	all := maps.Clone(s.mu.byMount)
	s.mu.Unlock()
	for _, src := range all {
		src.outageLog.Observe(log, src.mount.UFS, src.status())
	}
}

// Failing reports whether the last call to the source of a mount has failed, not long ago.
func (s *Pool) Failing(m metastore.Mount) bool { return s.Entry(m).status().Err != nil }

// OutageWait returns how long callers wait for a source that is out of reach.
func (s *Pool) OutageWait() time.Duration { return s.wait }
