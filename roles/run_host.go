package roles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"goosefs/client"
	"goosefs/conf"
	"goosefs/internal/dropped"
	"goosefs/internal/pki"
	"goosefs/roles/internal/job"
)

const (
	// abandonWithin is how long a server without tasks may take to unmount and close its files. It stores nothing more.
	abandonWithin = 3 * time.Second
	// reportWithin is how long a host that cannot start waits for the others, to give them the reason.
	reportWithin = 10 * time.Second
	// runFailingFor is how long changes may fail at the end of a job. Its disks may be wiped afterwards, so it waits longer than a mount.
	runFailingFor = 30 * time.Second
	// hurryEvery is the time between two flushes after a signal to stop.
	hurryEvery = 200 * time.Millisecond
	// quietFor is how long a host waits for the programs of others before it says so.
	quietFor = 10 * time.Second
)

// jobHost is one host's part of the cache of goosefs run: a worker, a mount or a proxy, and on one of the hosts the master. It is the
// cluster of goosefs mount, which a job of several hosts connects by TLS instead of Unix sockets.
//
// All hosts take the same steps, each of which ends with a [job.Exchange]:
//
//  1. They choose the master's host: one whose journal has pending changes of an earlier run, or else the first.
//  2. That host starts the master.
//  3. The others start their workers.
//  4. Each mounts, or has its proxy ready. Only then do programs start, so every reader sees all workers.
//  5. Each waits for its programs, and unmounts.
//  6. The master's host waits until the source has all changes. Then all stop.
type jobHost struct {
	*sourceMount
	request runRequest
	tasks   *job.Host
	group   *job.Group

	masterHost int
	cluster    localCluster
	masters    *client.FS
	holder     Env
	key        client.AccessKey // of S3 clients
	cleanups   []func()
}

// serveTasks is the life of a host's server.
func (e Env) serveTasks(listener net.Listener, r runRequest) error {
	ctx, tasks := job.Serve(listener, r.Placement.Tasks, r.JoinTimeout)
	context.AfterFunc(ctx, func() { time.AfterFunc(abandonWithin, func() { os.Exit(1) }) })
	h := &jobHost{request: r, tasks: tasks}
	h.sourceMount = &sourceMount{Request: r.Mount, attached: "/", root: "/", say: tasks.Say, quiet: r.Placement.Host > 0}
	err := h.start(ctx, e)
	if err == nil {
		err = h.serve(ctx)
	}
	for _, cleanup := range slices.Backward(h.cleanups) {
		cleanup()
	}
	tasks.Finish(ctx, err)
	return err
}

func (h *jobHost) atEnd(cleanup func()) { h.cleanups = append(h.cleanups, cleanup) }

func (h *jobHost) hasMaster() bool { return h.masterHost == h.request.Placement.Host }

// Write passes warnings about the configuration to the user.
func (h *jobHost) Write(line []byte) (int, error) {
	h.say("%s", strings.TrimSpace(string(line)))
	return len(line), nil
}

// start takes the steps up to the start of all workers.
func (h *jobHost) start(ctx context.Context, e Env) error {
	e, cfg, failure := h.probeSource(ctx, e)
	o := job.Options{Placement: h.request.Placement, Name: fmt.Sprint(h.Source, h.Writable, h.request.S3Path), Dir: h.request.JobDir,
		Token: pki.NewClusterToken(), Timeout: h.request.JoinTimeout}
	_, _, inCluster := h.Cluster()
	if inCluster { // which is the one cache already
		o.Placement, h.masterHost = job.Alone(), h.request.Placement.Host
	}
	if failure != nil {
		o.Timeout = min(o.Timeout, reportWithin)
	}
	var err error
	if h.group, err = job.Join(ctx, o); err != nil {
		return cmp.Or(failure, err)
	}
	h.atEnd(h.group.Close)
	pending, err := job.Exchange(ctx, h.group, failure == nil && h.HasPending(h.identity), failure)
	switch {
	case err != nil:
		return err
	case inCluster:
		return h.openCluster(ctx, e, cfg)
	}
	h.masterHost, h.alone = max(slices.Index(pending, true), 0), len(pending) == 1
	var own masterInfo
	if h.hasMaster() {
		own, err = h.startMaster(ctx, e)
	}
	all, err := job.Exchange(ctx, h.group, own, err)
	if err != nil {
		return err
	}
	if !h.hasMaster() {
		err = h.startWorker(ctx, e, all[h.masterHost])
	}
	if err = h.barrier(ctx, err); err != nil {
		return err
	}
	return awaitWorkers(ctx, h.masters, len(all))
}

// probeSource is [sourceMount.probe]. All hosts would give the same warnings, and make the same trial write, so only the first does.
func (h *jobHost) probeSource(ctx context.Context, e Env) (Env, *conf.Conf, error) {
	if h.quiet {
		defer func(say func(string, ...any), writable bool) { h.say, h.Writable = say, writable }(h.say, h.Writable)
		h.say, h.Writable = func(string, ...any) {}, false
	}
	e, cfg, err := h.probe(ctx, e, h)
	if h.request.S3Path != "" { // its namespace differs from that of a mount
		h.attached, h.identity.Text = h.request.S3Path, h.identity.Text+"\x00s3"
	}
	return e, cfg, err
}

func (h *jobHost) barrier(ctx context.Context, err error) error {
	_, err = job.Exchange(ctx, h.group, struct{}{}, err)
	return err
}

// serve takes the remaining steps.
func (h *jobHost) serve(ctx context.Context) error {
	pendingBefore := h.folder.Record.Pending
	endpoint, withdraw, err := h.offer(ctx)
	if err = h.barrier(ctx, err); err != nil {
		withdraw()
		h.folder.Record.Pending = pendingBefore // no program has run
		h.save()
		return err
	}
	if n := len(h.request.Placement.Hosts); n > 1 && h.cluster.master != nil {
		h.say("%d hosts share one cache; its master is on %s", n, h.request.Placement.Hosts[h.masterHost])
	}
	hurrying, stop := context.WithCancel(ctx)
	defer stop()
	go h.hurry(hurrying)
	h.tasks.Run(ctx, endpoint, h.programVariables(), func() error { return errors.Join(h.flush(ctx, nil), h.checkWrites(ctx)) })
	failure := withdraw()
	waits := time.AfterFunc(quietFor, func() { h.say("this host's programs have ended; it stays for the other hosts") })
	if err := h.barrier(ctx, nil); err != nil {
		h.say("warning: %v", err)
	}
	waits.Stop()
	return errors.Join(failure, h.store(ctx))
}

// hurry has the source take all changes without their usual delay, from the first signal to stop until ctx ends.
func (h *jobHost) hurry(ctx context.Context) {
	for next := h.tasks.Stopping(); ; {
		select {
		case <-ctx.Done():
			return
		case <-next:
		}
		// A flush waits only for the changes before it, so later ones need the next. The last step reports failures.
		flushing, cancel := context.WithTimeout(ctx, hurryEvery)
		h.flush(flushing, nil)
		<-flushing.Done()
		cancel()
	}
}

// flush waits until the source has what was written so far. progress may be nil.
func (h *jobHost) flush(ctx context.Context, progress func(client.Backlog)) error {
	_, path, inCluster := h.Cluster()
	switch {
	case !inCluster:
		return withJobRemedy(h.masters.Drain(ctx, "/", runFailingFor, progress))
	case h.Writable:
		return h.masters.Drain(ctx, path, runFailingFor, progress)
	}
	return nil
}

// checkWrites fails if a mount has dropped writes in the job's directory.
func (h *jobHost) checkWrites(ctx context.Context) error {
	if !h.Writable {
		return nil
	}
	return h.checkDropped(ctx, h.masters, dropped.Query{Path: h.root})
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
		if err := errors.Join(h.checkWrites(ctx), h.parked); err != nil {
			own.Dropped = err.Error()
		}
	}
	all, err := job.Exchange(ctx, h.group, own, nil)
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
	began, lines := time.Now(), client.ProgressLines(h.say)
	err := h.flush(ctx, func(left client.Backlog) {
		if time.Since(began) > time.Second {
			lines(left)
		}
	})
	if err != nil || !h.folder.Record.Pending {
		return err
	}
	warning, err := unstoredWarning(ctx, h.masters)
	if warning != "" {
		h.say("%s", warning)
	}
	return err
}
