package roles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/roles/run"
)

const (
	// runFailingFor is how long changes may fail at the end of a job. Its disks may be wiped afterwards, so it waits longer than a mount.
	runFailingFor = 30 * time.Second
	// hurryEvery is the time between two flushes after a signal to stop.
	hurryEvery = 200 * time.Millisecond
	// lossEvery is how often the tasks learn of dropped writes, if the server may be killed without them.
	lossEvery = time.Second
)

// reportLosses passes on what a successor would not know, until ctx ends.
func (h *jobHost) reportLosses(ctx context.Context) {
	for h.Writable && ctx.Err() == nil {
		h.checkLoss(ctx)
		time.Sleep(lossEvery)
	}
}

// checkLoss fails if writes were dropped or parked, and tells all tasks.
func (h *jobHost) checkLoss(ctx context.Context) error {
	err := cmp.Or(h.checkWrites(ctx), h.parked())
	if ctx.Err() == nil {
		h.tasks.ReportLoss(err)
	}
	return err
}

// hurry has the source take all changes without their usual delay while a task has a signal to stop, until ctx ends.
func (h *jobHost) hurry(ctx context.Context) {
	for h.tasks.AwaitStopping(ctx); ctx.Err() == nil; h.tasks.AwaitStopping(ctx) {
		// A flush waits only for the changes before it, so later ones need the next. The last step reports failures.
		flushing, cancel := context.WithTimeout(ctx, hurryEvery)
		h.flush(flushing, runFailingFor, nil)
		<-flushing.Done()
		cancel()
	}
}

// progressAfterASecond returns the progress of a flush that says nothing if it is quick.
func progressAfterASecond(say func(string, ...any)) func(client.Backlog) {
	began, lines := time.Now(), client.ProgressLines(say)
	return func(left client.Backlog) {
		if time.Since(began) > time.Second {
			lines(left)
		}
	}
}

// flush waits until the source has what was written so far, or changes have failed for some time. progress may be nil.
func (h *jobHost) flush(ctx context.Context, failingFor time.Duration, progress func(client.Backlog)) error {
	_, path, inCluster := h.Cluster()
	switch {
	case !inCluster:
		return withJobRemedy(h.masters.Drain(ctx, "/", failingFor, progress))
	case h.Writable:
		return h.masters.Drain(ctx, path, failingFor, progress)
	}
	return nil
}

// checkWrites fails if a mount has dropped writes in the job's directory.
func (h *jobHost) checkWrites(ctx context.Context) error {
	if !h.Writable {
		return nil
	}
	return h.checkDropped(ctx, h.masters, wire.DroppedQuery{Path: h.root})
}

// checkCacheOnly fails if the job ends with files that were never meant for the source: its disks may be wiped now.
func (h *jobHost) checkCacheOnly(ctx context.Context) error {
	if _, _, inCluster := h.Cluster(); inCluster || !h.Writable {
		return nil
	}
	lacking, err := h.masters.Unstored(ctx, "/")
	if lacking.CacheOnly.Files > 0 {
		return fmt.Errorf("only the cache has %q; remove such files before the program ends, or store them by goosefs fs persist", lacking.CacheOnly.Example)
	}
	return err
}

// store is the last step. It clears the folder's record only if the master's host has said that nothing is pending.
func (h *jobHost) store(ctx context.Context) error {
	type outcome struct {
		Stored  bool
		Failure string
		Dropped string // which does not keep the folder's changes pending
	}
	var own outcome
	if h.hasMaster() {
		err := h.drain(ctx)
		if own.Stored = err == nil; err != nil {
			own.Failure = err.Error()
		}
		if err := errors.Join(cmp.Or(h.checkWrites(ctx), h.parked()), h.checkCacheOnly(ctx)); err != nil {
			own.Dropped = err.Error()
		}
	}
	all, err := run.Exchange(ctx, h.group, own, nil)
	if !h.hasMaster() {
		own = all[h.masterHost]
	}
	if own.Failure != "" {
		err = errors.New(own.Failure)
	}
	record := &h.folder.Record
	record.Pending, record.Stopping = record.Pending && !own.Stored, true
	h.save()
	switch _, _, inCluster := h.Cluster(); {
	case inCluster:
	case record.Pending:
		err = fmt.Errorf("changes may not have reached %s: %w\nKeep %s: the next run on these hosts goes on with them", h.Shown(), err, h.folder.Dir)
	default:
		err = nil
	}
	if own.Dropped != "" {
		err = errors.Join(err, errors.New(own.Dropped))
	}
	return err
}

// drain waits for all pending changes, and warns of what the source cannot hold.
func (h *jobHost) drain(ctx context.Context) error {
	if err := h.replayQueue(ctx, h.masters); err != nil {
		return err
	}
	failingFor := runFailingFor
	if h.stuck { // they have had their time
		failingFor = 0
	}
	err := h.flush(ctx, failingFor, progressAfterASecond(h.say))
	if err != nil || !h.folder.Record.Pending {
		return err
	}
	warning, err := unstoredWarning(ctx, h.masters)
	if warning != "" {
		h.say("%s", warning)
	}
	return err
}
