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

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/roles/run"
)

const (
	// abandonWithin is how long a server without tasks may take to unmount and close its files. It stores nothing more.
	abandonWithin = 3 * time.Second
	// reportWithin is how long a host that cannot start waits for the others, to give them the reason.
	reportWithin = 10 * time.Second
	// startWithin is how long all hosts may take to start once they have met. Each step has a shorter limit, but a host may hang.
	startWithin = 10 * time.Minute
)

// jobHost is one host's part of the cache of goosefs run: a worker, a mount unless it is for --s3, and on one of the hosts the master. It is
// the cluster of goosefs mount, which a job of several hosts connects by TLS instead of Unix sockets.
//
// All hosts take the same steps, each of which ends with a [run.Exchange]:
//
//  1. They choose the master's host.
//  2. That host starts the master.
//  3. The others start their workers.
//  4. Each mounts. Only then do programs start, so every reader sees all workers.
//  5. They wait for all programs, and until the source has what those have written ([run.Host.Run]). Then each unmounts.
//  6. The master's host waits for the changes that came with that. Then all stop.
type jobHost struct {
	*sourceMount
	request    runRequest
	tasks      *run.Host
	group      *run.Group
	succession *succession

	masterHost int
	cluster    localCluster
	masters    *client.FS
	holder     Env
	patience   time.Duration // see [run.Offer]
	stuck      bool          // the latest flush of step 5 has failed
	cleanups   []func()
}

// serveTasks is the life of a host's server.
func (e Env) serveTasks(listener net.Listener, r runRequest, s *succession) error {
	ctx, tasks := run.Serve(listener, r.Task, cmp.Or(r.Mount.Point, r.Mount.Shown()))
	context.AfterFunc(ctx, func() { time.AfterFunc(abandonWithin, func() { os.Exit(1) }) })
	tasks.AwaitStarter()
	h := &jobHost{request: r, tasks: tasks, succession: s}
	h.sourceMount = &sourceMount{Request: r.Mount, attached: "/", root: "/", say: tasks.Say, store: s, resumed: s.resumes()}
	limit := r.Task.Timeout + startWithin
	late := time.AfterFunc(limit, func() {
		tasks.Finish(fmt.Errorf("the cache has not started within %s; see mount.log below %s on each host", limit, r.Mount.Cache))
		os.Exit(1)
	})
	offered, err := h.start(ctx, e)
	if late.Stop(); err == nil {
		err = h.serve(ctx, offered)
	}
	for _, cleanup := range slices.Backward(h.cleanups) {
		cleanup()
	}
	tasks.Finish(err)
	return err
}

func (h *jobHost) atEnd(cleanup func()) { h.cleanups = append(h.cleanups, cleanup) }

func (h *jobHost) hasMaster() bool { return h.masterHost == h.group.Host }

// Write passes warnings about the configuration to the user.
func (h *jobHost) Write(line []byte) (int, error) {
	h.say("%s", strings.TrimSpace(string(line)))
	return len(line), nil
}

// start takes the steps up to the start of the programs.
func (h *jobHost) start(ctx context.Context, e Env) (offered, error) {
	stop := run.Announce(h.say, "waiting for %s to answer", h.Shown())
	e, cfg, failure := h.probeSource(ctx, e)
	stop()
	o := run.Options{Placement: h.request.Task.Placement, Meeting: h.request.Task.Meeting, Token: pki.NewClusterToken(), Slots: h.tasks.Slots(), Say: h.say}
	if failure != nil {
		o.Timeout = min(o.Timeout, reportWithin)
	}
	var err error
	if h.group, err = run.Join(ctx, o); err != nil {
		return nil, cmp.Or(failure, err)
	}
	h.atEnd(h.group.Close)
	var own journal
	if failure == nil {
		own = journal{h.HasPending(h.identity), h.JournalTime(h.identity)}
	}
	journals, err := run.Exchange(ctx, h.group, own, failure)
	if err != nil {
		return nil, err
	}
	defer run.Announce(h.say, "waiting for the cache of %s to start", h.Shown())()
	h.patience, h.quiet = cfg.Duration(unmountProperty), h.group.Host > 0 || h.resumed
	if _, _, inCluster := h.Cluster(); inCluster {
		err = h.openCluster(ctx, e, cfg)
	} else {
		h.masterHost, h.alone = chooseMaster(journals), len(journals) == 1
		err = h.startRoles(ctx, e)
	}
	if err != nil {
		return nil, err
	}
	pendingBefore := h.folder.Record.Pending
	offered, err := h.offer(ctx)
	if err = h.barrier(ctx, err); err != nil {
		offered.withdraw()
		h.folder.Record.Pending = pendingBefore || h.resumed // no program has run
		h.save()
	}
	return offered, err
}

// startRoles starts the master, and then the workers of the other hosts.
func (h *jobHost) startRoles(ctx context.Context, e Env) (err error) {
	var own masterInfo
	if h.hasMaster() {
		own, err = h.startMaster(ctx, e)
	}
	all, err := run.Exchange(ctx, h.group, own, err)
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
	if p := h.request.Task.Placement; p.Slot > 0 && !p.ByRank || h.resumed {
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
	_, err = run.Exchange(ctx, h.group, struct{}{}, err)
	return err
}

// serve takes the remaining steps.
func (h *jobHost) serve(ctx context.Context, offered offered) error {
	if n := len(h.group.Hosts); n > 1 && h.hasMaster() {
		h.say("%d hosts share one cache; its master is on %s", n, h.group.Hosts[h.masterHost])
	}
	mayBePending := h.Writable || h.folder.Record.Pending
	flush := func(say func(string, ...any)) error {
		if !mayBePending {
			return nil
		}
		return h.flush(ctx, runFailingFor, progressAfterASecond(say))
	}
	service := run.Service{
		Offer: run.Offer{Folder: h.folder.Dir, Patience: h.patience},
		Flush: func(say func(string, ...any)) error {
			err := flush(say)
			if _, stuck := errors.AsType[*client.StuckError](err); err == nil || stuck { // the master answers
				err = errors.Join(err, h.checkLoss(ctx))
			}
			return errors.Join(err, offered.check())
		},
		Settle: func() {
			offered.awaitWriters(ctx)
			h.stuck = flush(h.say) != nil
		},
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	if h.replaceable() {
		service.Handover, service.Files = h.succession.handover(h.folder.Dir)
		go h.reportLosses(running)
	}
	go h.hurry(running)
	h.tasks.Run(h.group, service)
	defer run.Announce(h.say, "waiting until the cache has ended")()
	failure := offered.withdraw()
	h.barrier(ctx, nil) // Run has warned of hosts that have left, and the next step fails without the master's
	return errors.Join(failure, h.store(ctx))
}

// replaceable reports whether a successor could go on where this server is killed. It would have no other hosts, and show the source as it
// is by then.
func (h *jobHost) replaceable() bool {
	return len(h.group.Hosts) == 1 && !h.Frozen() && len(h.identity.Pins) == 0 && (h.Point == "" || h.succession.hasConnection())
}
