package join

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"goosefs/internal/client"
)

// A host may leave with changes pending as long as a master and a worker stay. The last master or worker has them stored first.

const (
	failingFor = 10 * time.Second // how long changes may fail before leave refuses, as for goosefs down
	askWithin  = 5 * time.Second  // for a cluster that may be broken
)

// pendingChanges is what leave uses of a [client.FS].
type pendingChanges interface {
	Backlog(ctx context.Context, path string, most int) (client.Backlog, error)
	Drain(ctx context.Context, path string, patience time.Duration, progress func(client.Backlog)) error
	Unstored(ctx context.Context, path string) (client.Unstored, error)
}

// anotherWorkerStays reports whether a worker other than this host's can take over.
func anotherWorkerStays(workers []client.Worker, own func(client.Worker) bool) bool {
	return slices.ContainsFunc(workers, func(w client.Worker) bool { return w.Live && !w.Silent && !w.Leaves && !own(w) })
}

var errNoProgress = errors.New("no progress")

// drain returns when the sources have the changes that are pending now. It also gives up when nothing moves although nothing fails, as when the
// bytes are on a worker that is away.
func (h *localHost) drain(ctx context.Context, f pendingChanges) error {
	moving, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	stalled := time.AfterFunc(h.wait, func() { giveUp(errNoProgress) })
	defer stalled.Stop()
	var left client.MountBacklog
	lines := client.ProgressLines(h.say)
	err := f.Drain(moving, "/", failingFor, func(b client.Backlog) {
		now := b.Total()
		if now.Changes != left.Changes || now.Bytes != left.Bytes {
			stalled.Reset(h.wait)
		}
		left = now
		lines(b)
	})
	_, stuck := errors.AsType[*client.StuckError](err)
	switch {
	case err == nil, stuck:
		return err
	case ctx.Err() != nil:
		return errInterrupted
	case context.Cause(moving) == errNoProgress:
		return fmt.Errorf("%s are pending, and none was stored for %s: see goosefs fsadmin doctor, or give a longer --wait", describeBacklog(left), h.wait)
	}
	return fmt.Errorf("cannot tell whether changes are pending: %w", err)
}

// drainAll is drain until nothing is pending, also of what other hosts change meanwhile.
func (h *localHost) drainAll(ctx context.Context, f pendingChanges) error {
	for began := time.Now(); ; {
		if err := h.drain(ctx, f); err != nil {
			return err
		}
		left, err := f.Backlog(ctx, "/", 0)
		switch {
		case err != nil:
			return fmt.Errorf("cannot tell whether changes are pending: %w", err)
		case left.Total().Changes == 0:
			return nil
		case time.Since(began) > h.wait:
			return errors.New("other programs keep changing files: end the mounts that goosefs fsadmin report clients lists")
		}
	}
}

// checkCacheOnly refuses to take the last worker away from files that no source is going to get.
func checkCacheOnly(ctx context.Context, f pendingChanges) error {
	switch u, err := f.Unstored(ctx, "/"); {
	case err != nil:
		return fmt.Errorf("cannot tell whether all files are stored: %w", err)
	case u.CacheOnly.Bytes > 0:
		return fmt.Errorf("no other worker stays, and %s are only in the cache: store them with goosefs fs persist, or remove them", describeFiles(u.CacheOnly))
	case u.Sourceless.Bytes > 0:
		return fmt.Errorf("no other worker stays, and %s are outside all sources: move them into one with goosefs fs distributedMv, or remove them", describeFiles(u.Sourceless))
	}
	return nil
}

// unstored lists what the sources lack.
func unstored(ctx context.Context, f pendingChanges) (list []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	b, err := f.Backlog(ctx, "/", 1)
	if err != nil {
		return nil, err
	}
	if total := b.Total(); total.Changes > 0 {
		text := describeBacklog(total) + " that are pending"
		if len(b.Changes) > 0 {
			text += fmt.Sprintf(", such as %s %q", b.Changes[0].Kind, b.Changes[0].Path)
		}
		list = append(list, text)
	}
	u, err := f.Unstored(ctx, "/")
	for _, kind := range []struct {
		files client.FileTotal
		state string
	}{{u.CacheOnly, "only in the cache"}, {u.Sourceless, "outside all sources"}, {u.Unclosed, "still being written"}} {
		if kind.files.Files > 0 {
			list = append(list, describeFiles(kind.files)+" that are "+kind.state)
		}
	}
	if u.String() != "" {
		list = append(list, u.String())
	}
	return list, err
}

// sayUnstored warns of what stays unstored. folders are those with this host's data.
func (h *localHost) sayUnstored(ctx context.Context, f pendingChanges, folders string) {
	list, err := unstored(ctx, f)
	for _, text := range list {
		h.say("warning: not stored: %s", text)
	}
	if err != nil {
		h.say("warning: cannot tell whether changes are pending: %v", err)
	}
	if len(list) > 0 || err != nil {
		h.say("This host may have the only copy, so keep %s: goosefs join with the same flags goes on with what is pending.", folders)
	}
}

func describeBacklog(b client.MountBacklog) string {
	return fmt.Sprintf("%d change(s) with %.1f MiB", b.Changes, float64(b.Bytes)/(1<<20))
}

func describeFiles(t client.FileTotal) string {
	if t.Example == "" {
		return fmt.Sprintf("%d file(s)", t.Files)
	}
	return fmt.Sprintf("%d file(s) such as %q", t.Files, t.Example)
}
