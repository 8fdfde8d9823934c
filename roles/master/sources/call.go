package sources

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"goosefs/internal/secrets"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// Call runs one call on the under file system, about one object. The call may be repeated.
func (src *Source) Call(ctx context.Context, call func(context.Context, ufs.UFS) error) error {
	return src.run(ctx, func(src *Source) error {
		ctx, cancel := link.WithDefaultTimeout(link.WithPatience(ctx, src.patience), src.patience.Silence)
		defer cancel()
		release := take(ctx, src.slots)
		if release == nil {
			return src.crowded(src.patience.Silence)
		}
		defer release()
		began := time.Now()
		err := src.request(ctx, call)
		if ctx.Err() == context.DeadlineExceeded && src.patience.Deadline == 0 { // the link takes that for a caller who has left
			src.link.Load().Note(began, err)
		}
		return err
	})
}

func (src *Source) request(ctx context.Context, call func(context.Context, ufs.UFS) error) error {
	u, l := src.Shared.UFS(), src.link.Load()
	if src.builtIn {
		return call(ctx, u)
	}
	return l.Do(ctx, func(ctx context.Context) error {
		return l.Request(ctx, link.Stream, func(ctx context.Context) error { return call(ctx, u) })
	})
}

// CallFor runs a listing, or another call with a time limit of its own; 0 is none. Such calls never hold up a [Source.Call]. The call is not
// repeated, but sources continue a listing from the page that has failed.
func (src *Source) CallFor(ctx context.Context, limit time.Duration, call func(context.Context, ufs.UFS) error) error {
	return src.run(ctx, func(src *Source) error {
		ctx := link.WithPatience(ctx, link.Patience{Deadline: src.patience.Deadline})
		if limit > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, limit)
			defer cancel()
		}
		release := src.takeListingSlot(ctx)
		if release == nil {
			return src.crowded(limit)
		}
		defer release()
		began := time.Now()
		err := call(ctx, src.Shared.UFS())
		if !src.builtIn && ctx.Err() == nil {
			src.link.Load().Note(began, err)
		}
		return err
	})
}

// run makes a call on the present source. When that fails for reasons of the under file system itself, the error is EIO: it must not
// look like a busy or slow master.
func (src *Source) run(ctx context.Context, call func(*Source) error) error {
	src, err := src.present()
	if err != nil {
		return err
	}
	defer src.Shared.Release()
	switch err = call(src); {
	case err != nil && ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, new(*metastore.Error)) || !ufs.Retryable(err):
		return err
	}
	return &passingError{src.Failure(err), err}
}

// passingError is the [Source.Failure] of a call that may succeed later.
type passingError struct {
	error
	cause error
}

func (e *passingError) Unwrap() error { return e.error }

func (src *Source) crowded(limit time.Duration) error {
	return src.Failure(fmt.Errorf("%d calls to %s are running and none finished within %s", cap(src.slots), secrets.MaskURI(src.mount.UFS), limit))
}

// listingSlots bound the listings of a source, if the user has set a limit. Nobody knows in advance which are long, so each begins in a slot for short ones, and
// leaves that after longAfter if there is a slot for long ones.
type listingSlots struct{ short, long chan struct{} }

const (
	longAfter    = time.Second
	longPerShort = 8
)

func newListingSlots(calls int) listingSlots {
	return listingSlots{make(chan struct{}, calls), make(chan struct{}, calls*longPerShort)}
}

// take waits for a slot. release is nil if ctx ends first.
func take(ctx context.Context, slots chan struct{}) (release func()) {
	if slots == nil {
		return func() {}
	}
	select {
	case slots <- struct{}{}:
		return func() { <-slots }
	case <-ctx.Done():
		return nil
	}
}

func (src *Source) takeListingSlot(ctx context.Context) (release func()) {
	releaseShort := take(ctx, src.listings.short)
	if releaseShort == nil {
		return nil
	}
	running, end := context.WithCancel(context.Background())
	timer := time.AfterFunc(longAfter, func() {
		releaseLong := take(running, src.listings.long)
		if releaseShort(); releaseLong != nil {
			context.AfterFunc(running, releaseLong)
		}
	})
	return func() {
		if end(); timer.Stop() {
			releaseShort()
		}
	}
}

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
