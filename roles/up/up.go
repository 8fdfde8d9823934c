package up

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/roles/apply"
	"goosefs/roles/daemon"
)

// startLimit is how long a group of pods may take until all of them answer.
const startLimit = 90 * time.Second

// session is one run of `goosefs up`.
type session struct {
	o        options
	layout   layout
	previous *Record // of an earlier `up` in this folder, or nil
	dataset  manifest.Dataset
	runtime  manifest.Runtime
	loads    []manifest.DataLoad
	plan     Plan
	noMount  error // why this host cannot mount; nil if it can
	network  string
	width    int           // of the longest name of a pod
	sample   *sampleServer // nil unless quick start
	ledger   *ledger
	pods     *supervisor
	masters  cluster
	served   bool            // masters and workers have answered, so changes may be pending
	patient  context.Context // ends when a stop is not to wait for pending changes

	mu struct {
		sync.Mutex // of what is written to Stdout
	}
}

// seams are where tests put something of their own; zero is the real thing.
type seams struct {
	binary string
	dial   func(masters []string, hosts map[string]string) (cluster, error)
	probe  func(context.Context, Pod) error
	tune   func(*supervisorOptions)
}

// run is `goosefs up`, from start to end. What it has started is stopped when it returns.
func run(ctx context.Context, o options) (err error) {
	l, err := newLayout(o.Dir, o.Mount)
	if err != nil {
		return err
	}
	u := &session{o: o, layout: l}
	if err := u.readManifests(); err != nil {
		return err
	}
	if err := checkInside(l, u.dataset.Mounts); err != nil {
		return err
	}
	lock, err := acquire(l)
	if err != nil {
		return err
	}
	defer lock.Unlock()
	if err := u.prepare(); err != nil {
		return err
	}
	defer u.publish()()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer u.listen(cancel)()
	defer func() { err = errors.Join(err, u.stop()) }()
	err = u.show(ctx)
	if errors.Is(context.Cause(ctx), errInterrupted) {
		return errInterrupted // whatever it looked like
	}
	if err != nil || o.Once {
		return err
	}
	u.suggest()
	<-ctx.Done()
	return nil
}

// publish lets the commands in this folder find the cluster, until stop is called.
func (u *session) publish() (stop func()) {
	stop, err := daemon.HostRegistry.Publish(daemon.Record{
		Role: "up", Masters: u.plan.Masters, Hosts: u.plan.Hosts, File: filepath.Join(u.layout.conf(), conf.SiteFile),
		StateDir: daemon.RealPath(u.layout.Dir), WorkDir: daemon.RealPath("."), OwnerOnly: u.plan.OwnerOnly,
	})
	if err != nil {
		u.warn("commands need GOOSEFS_CONF_DIR=%s to find this cluster: %v", u.layout.conf(), err)
		return func() {}
	}
	return stop
}

// show starts everything and demonstrates it. A demonstration that fails is no reason to stop a cluster that runs, unless
// it is all that was asked for.
func (u *session) show(ctx context.Context) error {
	if err := u.bringUp(ctx); err != nil {
		return err
	}
	if u.noMount != nil {
		u.explainNoMount()
		return nil
	}
	err := u.demonstrate(ctx)
	if err != nil && !u.o.Once {
		u.warn("%v", err)
		return nil
	}
	return err
}

// listen turns the first signal into the end of ctx and the second into impatience. The result ends it.
func (u *session) listen(cancel context.CancelCauseFunc) (end func()) {
	// With a handler, a closed pipe makes writes fail instead of ending us before the pods are stopped. It may not be
	// ignored, since children would inherit that.
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	done := make(chan struct{})
	var hurry context.CancelFunc
	u.patient, hurry = context.WithCancel(context.Background())
	go func() {
		defer hurry()
		for n := 0; ; {
			select {
			case got := <-u.o.Signals:
				if got == noWaitSignal {
					hurry()
					continue
				}
			case <-done:
				return
			}
			if n++; n == 1 {
				u.say("\nstopping; press Ctrl-C again to kill the processes")
				cancel(errInterrupted)
			} else {
				u.pods.kill()
				hurry()
			}
		}
	}()
	return func() {
		close(done)
		signal.Stop(pipe)
	}
}

// stop ends the proxy and the mount, waits for pending changes, ends the other pods, and writes that down.
func (u *session) stop() error {
	u.pods.stopRole(RoleProxy)
	u.pods.stopRole(RoleFuse)
	u.drain()
	u.pods.stop()
	_, err := clearOwnMount(u.layout.Mount) // nothing is left, unless the pod of the mount was killed
	if u.masters != nil {
		err = errors.Join(err, u.masters.Close())
	}
	if u.sample != nil {
		err = errors.Join(err, u.sample.close())
	}
	now := time.Now()
	err = errors.Join(err, u.ledger.update(func(r *Record) { r.Up, r.Stopped = nil, &now }))
	if err == nil {
		u.say("stopped; state and cache are kept in %s", short(u.layout.Dir))
	}
	return err
}

// dial makes the client that `up` itself uses.
func (u *session) dial() (cluster, error) {
	if u.o.seams.dial != nil {
		return u.o.seams.dial(u.plan.Masters, u.plan.Hosts)
	}
	return dial(u.plan.Masters, u.plan.Hosts, 20*time.Second)
}

// dial makes a client of the cluster with these masters. It asks nothing yet.
func dial(masters []string, hosts map[string]string, retryFor time.Duration) (cluster, error) {
	return client.New(client.Config{Masters: masters, Network: wire.TCP{Hosts: hosts}, Login: auth.Self(), RetryFor: retryFor})
}

// say writes a line of the story.
func (u *session) say(format string, args ...any) {
	u.mu.Lock()
	defer u.mu.Unlock()
	fmt.Fprintf(u.o.Stdout, format+"\n", args...)
}

// warn writes a line that does not belong to the story.
func (u *session) warn(format string, args ...any) {
	u.mu.Lock()
	defer u.mu.Unlock()
	fmt.Fprintf(u.o.Stderr, "warning: "+format+"\n", args...)
}

// table writes the rows of a kind.
func (u *session) table(k kind, v view) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	io.WriteString(u.o.Stdout, "\n")
	return k.print(v, query{}, u.o.Stdout)
}

// progressEvery is the time between two lines about long work.
const progressEvery = 10 * time.Second

// bringUp starts the pods, mounts the dataset, and shows what there is.
func (u *session) bringUp(ctx context.Context) error {
	u.introduce()
	u.pods.start(u.plan.of(RoleMaster))
	if err := u.pods.await(ctx, startLimit); err != nil {
		return err
	}
	if err := u.pinClients(ctx); err != nil {
		return err
	}
	u.pods.start(u.plan.of(RoleWorker))
	u.pods.start(u.plan.of(RoleFuse))
	u.pods.start(u.plan.of(RoleProxy))
	if err := u.pods.await(ctx, startLimit); err != nil {
		return err
	}
	u.served = true
	if err := u.mountDataset(ctx); err != nil {
		return err
	}
	if err := u.countDataset(ctx); err != nil {
		return err
	}
	if err := apply.StartLoads(ctx, u.masters, u.loads, u.say); err != nil {
		return err
	}
	return u.showTables(ctx)
}

// pinClients adds the cluster's id to the properties for clients. While the cluster is stopped, another one may take its addresses.
func (u *session) pinClients(ctx context.Context) error {
	id, err := u.masters.ClusterID(ctx)
	if err != nil {
		return fmt.Errorf("ask for the cluster's id: %w", err)
	}
	u.plan.Client["goosefs.master.cluster.id"] = id
	return u.writeClientFile()
}

// introduce says what is going to be run, and what was decided differently from the manifest.
func (u *session) introduce() {
	if u.previous == nil {
		u.say("cluster %s in %s: %d masters, %d workers, addresses in %s", u.plan.Name, short(u.layout.Dir), u.runtime.Master.Replicas, u.runtime.Replicas, u.network)
	} else {
		u.say("cluster %s in %s, warm start: state and cache of %s ago are kept", u.plan.Name, short(u.layout.Dir), formatAge(time.Since(u.previous.Started)))
	}
	if u.sample != nil {
		u.say("dataset: %s, a web server in this process over %s", u.sample.url, short(u.layout.sample()))
	}
	for _, note := range u.plan.Notes {
		u.say("%s", strings.ReplaceAll(note, u.layout.Dir, short(u.layout.Dir)))
	}
	disks, err := disksOf(u.plan.tiers, u.runtime.Replicas)
	if err != nil {
		u.warn("%v", err)
	}
	for _, w := range checkDisks(disks) {
		u.warn("%s", w)
	}
	u.say("")
}

// report tells the story of a pod.
func (u *session) report(e event) {
	switch e.kind {
	case podReady:
		again := ""
		if e.restarts > 0 {
			again = fmt.Sprintf("   restarts %d", e.restarts)
		}
		u.say("%-*s   Running   %.1fs%s", u.width, e.pod, e.took.Seconds(), again)
	case podDied:
		last := "it printed nothing"
		if e.last != "" {
			last = "its last line: " + e.last
		}
		u.say("%s ended: %s; %s; restart %d in %s", e.pod, e.exit, last, e.restarts, e.took)
	case podStopped:
		u.say("%-*s   stopped", u.width, e.pod)
	case podKilled:
		u.warn("%s did not stop on SIGTERM and was killed", e.pod)
	}
}

// mountDataset makes the mount table as the manifest has it.
func (u *session) mountDataset(ctx context.Context) error {
	have, err := u.masters.Mounts(ctx)
	if err != nil {
		return fmt.Errorf("mount table: %w", err)
	}
	var ours []MountRecord
	if u.previous != nil {
		ours = u.previous.Dataset.Mounts
	}
	wanted := apply.Records(u.plan.Dataset)
	steps := apply.Decide(have, u.plan.Dataset, ours)
	// Until all is done, both may be there.
	if err := u.ledger.update(func(r *Record) {
		r.Dataset.Mounts = apply.Union(ours, wanted)
		r.Dataset.Complete = r.Dataset.Complete && apply.Unchanged(steps, ours, wanted)
	}); err != nil {
		return err
	}
	u.say("")
	if err := apply.Perform(ctx, u.masters, steps, u.say); err != nil {
		return err
	}
	return u.ledger.update(func(r *Record) { r.Dataset.Mounts = wanted })
}

// countDataset adds the dataset up. The first time it makes the masters know all of it, which costs the source requests for
// every file; later starts count what the masters know. If the source does not answer, a dataset that is known from before
// still serves what is cached.
func (u *session) countDataset(ctx context.Context) error {
	var total DatasetRecord
	next := time.Now().Add(progressEvery)
	progress := func(files int64) {
		if now := time.Now(); now.After(next) {
			next = now.Add(progressEvery)
			u.say("              %d files so far", files)
		}
	}
	known, complete := u.ledger.record().Dataset.Complete, true
	for _, m := range u.plan.Dataset {
		t, err := count(ctx, u.masters, m.AlluxioPath(), !known, progress)
		if err != nil && u.previous != nil && ctx.Err() == nil {
			u.warn("cannot compare %s with its source: %v; its old metadata remains", m.AlluxioPath(), err)
			complete = false
			t, err = count(ctx, u.masters, m.AlluxioPath(), false, progress)
		}
		if err != nil {
			return fmt.Errorf("load the names of %s: %w", m.AlluxioPath(), err)
		}
		total.Files += t.files
		total.UFSTotal += t.bytes
		for _, example := range t.examples {
			u.warn("left out of %s", example)
		}
		if more := t.incomplete - len(t.examples); more > 0 {
			u.warn("entries are left out of %d more folders below %s; goosefs fs ls FOLDER says which", more, m.AlluxioPath())
		}
	}
	return u.ledger.update(func(r *Record) {
		r.Dataset.Counted, r.Dataset.Files, r.Dataset.UFSTotal = true, total.Files, total.UFSTotal
		r.Dataset.Complete = complete
	})
}

// showTables prints what `kubectl get` would: pods, the runtime, the dataset; and the masters.
func (u *session) showTables(ctx context.Context) error {
	v := look(ctx, u.ledger.record())
	if v.ask(ctx, u.masters); v.problem != nil {
		return fmt.Errorf("no master answers: %w", v.problem)
	}
	for _, k := range kinds() {
		if err := u.table(k, v); err != nil {
			return err
		}
	}
	u.say("\n$ goosefs fs masterInfo\n%s", masterInfo(v.masters))
	return nil
}

// failingFor is how long changes may fail before a stop no longer waits for them.
const failingFor = 10 * time.Second

// noWaitSignal tells a running `up` to stop without waiting for pending changes.
const noWaitSignal = syscall.SIGUSR1

// drain waits until the under file systems have all pending changes. Masters that do not answer at once are not waited for.
func drain(ctx context.Context, c cluster, say func(format string, args ...any)) error {
	soon, cancel := context.WithTimeout(ctx, silent)
	defer cancel()
	b, err := c.Backlog(soon, "/", 0)
	if err != nil || len(b.Mounts) == 0 {
		return err
	}
	return c.Drain(ctx, "/", failingFor, client.ProgressLines(say))
}

// drain is the part of a stop between the end of the mount and that of the workers. What is not stored by then stays in the folder.
func (u *session) drain() {
	if !u.served {
		return
	}
	if err := drain(u.patient, u.masters, u.say); err != nil {
		if u.patient.Err() != nil {
			err = errors.New("did not wait for pending changes")
		}
		u.warn("%v; keep %s: the next `goosefs up` goes on with what is pending", err, short(u.layout.Dir))
	}
}

// beforeDown waits for the pending changes of a running cluster, and refuses its stop if they are stuck. Without wait it only tells
// `up` not to wait either.
func beforeDown(ctx context.Context, l layout, wait bool, out io.Writer, dial func(*Record) (cluster, error)) error {
	r, err := loadRecord(l.record())
	if err != nil || r == nil {
		return err
	}
	say := daemon.SayTo(out)
	unknown := func(why any) { say("cannot tell whether changes are pending, so keep %s: %v", short(l.Dir), why) }
	if !r.Up.alive() {
		if r.Up != nil {
			unknown("`goosefs up` has died; to store them, run it again, and then `goosefs down`")
		}
		return nil
	}
	if !wait {
		return r.Up.signal(noWaitSignal, false)
	}
	c, err := dial(r)
	if err != nil {
		return err
	}
	defer c.Close()
	err = drain(ctx, c, say)
	if _, stuck := errors.AsType[*client.StuckError](err); stuck {
		return fmt.Errorf("%w; or add --no-wait to stop the cluster and keep the changes in %s for the next `goosefs up`", err, short(l.Dir))
	}
	if err != nil { // a broken cluster can be stopped, too
		unknown(err)
	}
	return ctx.Err()
}
