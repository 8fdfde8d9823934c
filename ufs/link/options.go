package link

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/options"
)

// The options of a mount may set limits, which [ReadLimits] reads. A source keeps to them by its [Link].

// MountLimits are what one process may ask of one source. 0: no limit.
type MountLimits struct {
	Requests    float64 // that begin in a second
	Connections int     // at a time
	Bandwidth   int64   // bytes a second, each way
}

const (
	requestLimit   = "goosefs.underfs.requests.max"
	anyConnections = "goosefs.underfs.connections.max"
	bytes          = "goosefs.underfs.bandwidth.max"
)

// LimitOptions are the rows about limits in the table of a kind of under file system, whose users have names of their own for the
// number of connections.
func LimitOptions(connectionsDefault, connections string, aliases ...string) options.Table {
	return options.Table{
		{Name: connections, Aliases: append(aliases, anyConnections), Default: connectionsDefault, Meaning: "connections at a time, from one process"},
		{Name: requestLimit, Meaning: "requests a second, from one process, such as 100 or 0.5"},
		{Name: bytes, Meaning: "bytes a second, each way, from one process, such as 100MB"},
	}
}

// ReadLimits reads those options. connections is what the kind calls that one.
func ReadLimits(v options.Values, connections string) (l MountLimits, err error) {
	if text := v.Or(connections, ""); text != "" {
		if l.Connections, err = strconv.Atoi(text); err != nil || l.Connections < 1 {
			return MountLimits{}, refused(connections, text, "a number above 0")
		}
	}
	if text := v.Or(requestLimit, ""); text != "" {
		if l.Requests, err = strconv.ParseFloat(text, 64); err != nil || !(l.Requests > 0) {
			return MountLimits{}, refused(requestLimit, text, "a number above 0")
		}
	}
	if text := v.Or(bytes, ""); text != "" {
		if l.Bandwidth, err = v.Size(bytes); err != nil || l.Bandwidth < 1 {
			return MountLimits{}, refused(bytes, text, "bytes, such as 100MB")
		}
	}
	return l, nil
}

func refused(name, text, want string) error {
	return &ufs.Reason{Errno: syscall.EINVAL, Text: fmt.Sprintf("option %s=%s: want %s; without the option there is no limit", name, text, want)}
}

// NoAccess is the option of a mount whose under file system must not be used: people work on it.
const NoAccess = "goosefs.ufs.noaccess"

// NoAccessReason, beside NoAccess, is what masters tell workers of a mount that cannot be used for another reason.
const NoAccessReason = NoAccess + ".reason"

// Allowed says whether an under file system may be opened with the options of its mount. uri is for people: without secrets.
func Allowed(uri string, options map[string]string) error {
	if options[NoAccess] == "" {
		return nil
	}
	if reason := options[NoAccessReason]; reason != "" {
		return &fs.PathError{Op: "open", Path: uri, Err: &ufs.Reason{Errno: syscall.EACCES, Text: reason}}
	}
	return &fs.PathError{Op: "open", Path: uri, Err: &ufs.Reason{Errno: syscall.EACCES, Text: fmt.Sprintf(
		"operation not allowed on ufs path %s under maintenance mode noAccess; to end that, run: goosefs fsadmin ufs --mode readOnly %s, or readWrite", uri, uri)}}
}

// PageWait is long enough for one page of a listing under the default limit on silence. Azure works on one for up to 30 s.
const PageWait = pageFactor*defaultSilence + lookupSilence

// pagedContext is canceled by a timer that can be restarted. Its cause is then [context.DeadlineExceeded], and so is its own Err.
type pagedContext struct {
	context.Context
	outer *pagedContext // the nearest among its parents; may be nil
	limit time.Duration
	timer *time.Timer

	mu       sync.Mutex
	deadline time.Time
}

type pagedKey struct{}

// WithPagedTimeout is [context.WithTimeout], but the time begins anew with each page of a listing that arrives. A store may send empty pages
// for minutes, even to the lookup of one name. Derived contexts show the timeout only as their [context.Cause].
func WithPagedTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	inner, cancel := context.WithCancelCause(ctx)
	c := &pagedContext{Context: inner, outer: pagedOf(ctx), limit: limit, deadline: time.Now().Add(limit)}
	c.timer = time.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) })
	return c, func() {
		cancel(nil)
		c.timer.Stop()
	}
}

func pagedOf(ctx context.Context) *pagedContext {
	c, _ := ctx.Value(pagedKey{}).(*pagedContext)
	return c
}

// Prolong restarts each [WithPagedTimeout] of a context, for at least [PageWait].
func Prolong(ctx context.Context) {
	for c := pagedOf(ctx); c != nil; c = c.outer {
		c.mu.Lock()
		if wait := max(c.limit, PageWait); c.Context.Err() == nil {
			c.deadline = time.Now().Add(wait)
			c.timer.Reset(wait)
		}
		c.mu.Unlock()
	}
}

// explainTimeout corrects the error of a request that has taken a [WithPagedTimeout] for a cancellation.
func explainTimeout(ctx context.Context, err error) error {
	if !errors.Is(err, context.Canceled) || context.Cause(ctx) != context.DeadlineExceeded {
		return err
	}
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		return ufs.Ended(at.Op, at.Path, context.DeadlineExceeded)
	}
	return context.DeadlineExceeded
}

// Deadline implements [context.Context]. It may become later.
func (c *pagedContext) Deadline() (time.Time, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if outer, limited := c.Context.Deadline(); limited && outer.Before(c.deadline) {
		return outer, true
	}
	return c.deadline, true
}

// Err implements [context.Context].
func (c *pagedContext) Err() error {
	err := c.Context.Err()
	if err != nil && context.Cause(c.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// Value implements [context.Context].
func (c *pagedContext) Value(key any) any {
	if key == (pagedKey{}) {
		return c
	}
	return c.Context.Value(key)
}
