package roles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"goosefs/fuse"
	"goosefs/internal/proc"
	"goosefs/roles/mount"
	"goosefs/roles/run"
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
	if !h.quiet {
		h.say("%s is served as s3:/%s; %s", h.Shown(), h.request.S3Path, h.whereabouts(false))
	}
	return noMount{}, h.folder.Mounted(h.Writable)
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
		defaults = h.ownOptions()
	}
	holder := h.holder
	holder.Properties = append(holder.Properties, fmt.Sprintf("-D%s=%dms", unmountProperty, unmountWithin.Milliseconds()))
	holding, release := context.WithCancel(ctx)
	m, ready := &jobMount{jobHost: h, below: h.openCovered(), release: release, ended: make(chan error, 1)}, make(chan struct{})
	go func() {
		err := h.hold(holding, holder, defaults, func() { close(ready) })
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
		if checkMounted(h.Point) != nil && makeMountPoint(h.Point) == nil {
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
		m.warned.Do(func() { m.say("warning: %v", err) })
		return nil
	}
	return err
}

func (m *jobMount) awaitWriters(ctx context.Context) {
	if m.Writable {
		run.AwaitWriters(ctx, m.Point, m.patience, m.say)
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
		return errors.Join(fmt.Errorf("%w; see %s", err, m.folder.Log()), m.checkCovered())
	case m.leftOpen && len(writers) > 0:
		return fmt.Errorf("processes were still writing in %s, so their files may be incomplete: %s", m.Point, writers)
	case m.leftOpen && m.Writable && len(users) == 0:
		return fmt.Errorf("processes of another user or container still use %s, so their writes may be incomplete; see %s", m.Point, m.folder.Log())
	}
	return m.checkCovered()
}
