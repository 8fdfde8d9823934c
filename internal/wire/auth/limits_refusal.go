package auth

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"syscall"
	"time"

	"goosefs/internal/wire"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

// property is where people raise the limit.
func (r reason) property() string {
	switch r {
	case tooManyCalls:
		return "goosefs.limits.user.calls"
	case tooManySessions:
		return "goosefs.limits.user.sessions"
	case tooFast:
		return "goosefs.master.limits.user.calls.per.second"
	}
	return "goosefs.limits.user.streams"
}

// overLimit is the text of a refusal. Clients that do not wait report it as EDQUOT.
type overLimit string

func (e overLimit) Error() string { return string(e) }
func (e overLimit) Unwrap() error { return syscall.EDQUOT }

// status is RESOURCE_EXHAUSTED. Its RetryInfo tells it from a full disk or quota, and says that nothing was done.
func (r *refusal) status(of account) error {
	what := "open " + r.reason.String()
	if r.reason == tooFast {
		what = "calls a second"
	}
	s := status.Convert(wire.Status(overLimit(fmt.Sprintf("the limit of %d %s is reached for %s: try again later, or raise %s on the server",
		r.limit, what, of, r.reason.property()))))
	if with, err := s.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(r.after)}); err == nil {
		s = with
	}
	return s.Err()
}

// LimitRefused says whether a server has refused a call for a limit, so that nothing was done, and how long it will do so at least.
func LimitRefused(err error) (after time.Duration, refused bool) {
	if s, ok := status.FromError(err); ok && s.Code() == codes.ResourceExhausted {
		for _, detail := range s.Details() {
			if info, ok := detail.(*errdetails.RetryInfo); ok {
				return info.GetRetryDelay().AsDuration(), true
			}
		}
	}
	return 0, false
}

const (
	firstPause = 5 * time.Millisecond
	longPause  = 250 * time.Millisecond
	warnAfter  = 30 * time.Second // of waiting
)

// LimitWait makes a call until it is not [LimitRefused], however long that takes. It returns the call's error, or the status of the end of ctx.
func LimitWait(ctx context.Context, log *slog.Logger, call func() error) error {
	var waited time.Duration
	for pause := firstPause; ; pause = min(2*pause, longPause) {
		err := call()
		after, refused := LimitRefused(err)
		if !refused {
			return err
		}
		d := min(max(after, 0), time.Second) + pause - rand.N(pause/2) // not all callers at the same moment
		if waited < warnAfter && waited+d >= warnAfter {
			log.Warn("a call is waiting for a limit of the server", "for", warnAfter, "reason", status.Convert(err).Message())
		}
		waited += d
		select {
		case <-time.After(d):
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}
