package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/proc"
	"goosefs/internal/wire"
	"goosefs/roles/mount"
)

const (
	unmountProperty = "goosefs.fuse.umount.timeout"
	// unmountWithin is how long the mount of a run outlasts its unmount. Writers have had their time before, and others get none.
	unmountWithin = 2 * time.Second
)

// offered is the source as this host's programs have it.
type offered interface {
	// check fails if something that was written has missed the cache.
	check() error
	// awaitWriters waits a while for processes that still write.
	awaitWriters(context.Context)
	// withdraw takes the source away. It fails like check.
	withdraw() error
}

// offer mounts the source, unless it is for --s3. The result is never nil.
func (h *jobHost) offer(ctx context.Context) (offered, error) {
	if h.request.S3Path == "" {
		return h.offerMount(ctx)
	}
	if !h.Quiet {
		h.Say("%s is served as s3:/%s; %s", h.Shown(), h.request.S3Path, h.Whereabouts(false))
	}
	return noMount{}, h.Folder.Mounted(h.Writable)
}

// noMount has nothing to watch: an endpoint acknowledges only what the cache has.
type noMount struct{}

func (noMount) check() error                 { return nil }
func (noMount) awaitWriters(context.Context) {}
func (noMount) withdraw() error              { return nil }

// jobMount is the mount of a run.
type jobMount struct {
	*jobHost
	below   mount.CoveredFolder
	release context.CancelFunc
	ended   chan error
	warned  sync.Once
}

func (h *jobHost) offerMount(ctx context.Context) (offered, error) {
	var defaults []string
	if _, _, inCluster := h.Cluster(); !inCluster {
		defaults = h.OwnOptions()
	}
	holder := h.holder
	holder.Properties = append(holder.Properties, fmt.Sprintf("-D%s=%dms", unmountProperty, unmountWithin.Milliseconds()))
	holding, release := context.WithCancel(ctx)
	m, ready := &jobMount{jobHost: h, below: h.openCovered(), release: release, ended: make(chan error, 1)}, make(chan struct{})
	go func() {
		err := h.Hold(holding, holder, defaults, func() { close(ready) })
		if err == nil && holding.Err() == nil {
			err = unmountedError(h.Point)
		}
		m.ended <- err
	}()
	select {
	case <-ready:
		return m, nil
	case err := <-m.ended:
		release()
		return noMount{}, h.explainOccupied(cmp.Or(err, ctx.Err()))
	}
}

// openCovered returns the folder that the mount is going to cover. The mount reports what is wrong with it.
func (h *jobHost) openCovered() mount.CoveredFolder {
	s := h.succession
	if !s.resumes() {
		s.Since = time.Now()
		if checkMounted(h.Point) != nil && mount.MakeMountPoint(h.Point) == nil {
			if f, err := mount.OpenCovered(h.Point); err == nil {
				s.covered, s.Since = f.Dir, f.Since
			}
		}
	}
	return mount.CoveredFolder{Point: h.Point, Dir: s.covered, Since: s.Since}
}

// explainOccupied replaces the error of a mount whose point has one of goosefs. The usual remedy is to unmount that, and a job may be using it.
func (h *jobHost) explainOccupied(err error) error {
	if !errors.Is(err, syscall.EBUSY) && !errors.Is(err, syscall.EACCES) || checkMounted(h.Point) != nil {
		return err
	}
	at, _, _ := proc.MountAt(h.Point)
	return fmt.Errorf("%s has a mount of %s that this run cannot share: that of goosefs mount, of another user, or of another container. "+
		"Choose another mount point, such as %[1]s-$USER", h.Point, at.Source)
}

// checkMounted fails unless a mount of goosefs is at a point.
func checkMounted(point string) error {
	at, _, err := proc.MountAt(point)
	if image, _ := fuse.IsImage(at); err == nil && at.Type != fuse.Type && !image {
		return unmountedError(point)
	}
	return err
}

func unmountedError(point string) error {
	return fmt.Errorf("%s was unmounted while a run used it", point)
}

func (m *jobMount) check() error {
	err := checkMounted(m.Point)
	if m.below.Dir == nil && err == nil {
		return nil
	}
	return errors.Join(err, m.checkCovered())
}

// checkCovered only warns if the mount is read-only, since nothing was to be stored.
func (m *jobMount) checkCovered() error {
	err := m.below.Check()
	if err != nil && !m.Writable {
		m.warned.Do(func() { m.Say("warning: %v", err) })
		return nil
	}
	return err
}

func (m *jobMount) awaitWriters(ctx context.Context) {
	if m.Writable {
		AwaitWriters(ctx, m.Point, m.patience, m.Say)
	}
}

func (m *jobMount) withdraw() error {
	var users, writers proc.ProcessTable
	if m.Writable {
		users = proc.Processes().Using(m.Point)
		writers = users.Writing(m.Point)
	}
	m.release()
	switch err := <-m.ended; {
	case err != nil:
		return errors.Join(fmt.Errorf("%w; see %s", err, m.Folder.Log()), m.checkCovered())
	case m.LeftOpen && len(writers) > 0:
		return fmt.Errorf("processes were still writing in %s, so their files may be incomplete: %s", m.Point, writers)
	case m.LeftOpen && m.Writable && len(users) == 0:
		return fmt.Errorf("processes of another user or container still use %s, so their writes may be incomplete; see %s", m.Point, m.Folder.Log())
	}
	return m.checkCovered()
}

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
	err := cmp.Or(h.checkWrites(ctx), h.Parked())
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
	return h.CheckDropped(ctx, h.masters, wire.DroppedQuery{Path: h.Root})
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
		if err := errors.Join(cmp.Or(h.checkWrites(ctx), h.Parked()), h.checkCacheOnly(ctx)); err != nil {
			own.Dropped = err.Error()
		}
	}
	all, err := Exchange(ctx, h.group, own, nil)
	if !h.hasMaster() {
		own = all[h.masterHost]
	}
	if own.Failure != "" {
		err = errors.New(own.Failure)
	}
	record := &h.Folder.Record
	record.Pending, record.Stopping = record.Pending && !own.Stored, true
	h.Save()
	switch _, _, inCluster := h.Cluster(); {
	case inCluster:
	case record.Pending:
		err = fmt.Errorf("changes may not have reached %s: %w\nKeep %s: the next run on these hosts goes on with them", h.Shown(), err, h.Folder.Dir)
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
	if err := h.ReplayQueue(ctx, h.masters); err != nil {
		return err
	}
	failingFor := runFailingFor
	if h.stuck { // they have had their time
		failingFor = 0
	}
	err := h.flush(ctx, failingFor, progressAfterASecond(h.Say))
	if err != nil || !h.Folder.Record.Pending {
		return err
	}
	warning, err := mount.UnstoredWarning(ctx, h.masters)
	if warning != "" {
		h.Say("%s", warning)
	}
	return err
}
