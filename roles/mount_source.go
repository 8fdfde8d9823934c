package roles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/proc"
	"goosefs/internal/wire"
	"goosefs/roles/master"
	"goosefs/roles/mount"
)

// `goosefs mount` is the cluster of `goosefs local` and the holder of `goosefs fuse` in one process; a child serves the mount. They talk
// over Unix sockets in the mount's folder. The mount ends first, then the source gets the pending changes, then the cluster ends.

const (
	draftsProperty = "goosefs.fuse.drafts.folder"
	queueProperty  = "goosefs.fuse.queue.folder"
)

// sourceMount is a request that is being served.
type sourceMount struct {
	mount.Request
	options  map[string]string // all those of the source
	identity mount.Identity
	folder   *mount.Folder
	attached string                           // where its own cluster has the source
	root     string                           // what it shows of the cluster
	image    string                           // the frozen state that shows the same; empty: none
	say      func(format string, args ...any) // to the user
	alone    bool                             // its own cluster has no other host
	sole     bool                             // nor had one: unlike a job, whose last run may have left files on other hosts
	quiet    bool                             // it does not announce the mount
	starter  *mount.Starter                   // nil in the foreground
	store    connectionStore                  // nil: the service manager
	resumed  bool                             // the mount of a process that died is still there, with its open files and locks
	leftOpen bool                             // files were still open when the mount ended
}

// runMount serves a request until it is unmounted, or the process is told to stop. Warnings and progress go to user.
func (e Env) runMount(ctx context.Context, r mount.Request, user io.Writer, starter *mount.Starter) error {
	s := &sourceMount{Request: r, attached: "/", root: "/", alone: true, sole: true, say: sayTo(user), starter: starter, resumed: os.Getenv("LISTEN_FDS") != ""}
	e, cfg, err := s.probe(ctx, e, user)
	if err != nil {
		return err
	}
	if s.folder, err = mount.Take(ctx, r, s.identity, s.say); err != nil {
		return err
	}
	defer s.folder.Close()
	if starter != nil {
		if err := s.folder.TakeOutput(); err != nil {
			return err
		}
	}
	if _, _, cluster := r.Cluster(); !cluster {
		return s.serve(ctx, e)
	}
	if e, err = s.planInCluster(ctx, e, cfg); err != nil {
		return err
	}
	return s.recordDroppedInCluster(cfg, s.hold(ctx, e, nil, func() {}))
}

// probe reads the configuration, and checks that the source can be mounted. It returns the Env for all further steps.
func (s *sourceMount) probe(ctx context.Context, e Env, warnings io.Writer) (Env, *conf.Conf, error) {
	surviveLostReader()
	if err := host.CheckMountLimits(1024); err != nil { // the cache alone keeps 512 files open
		return e, nil, err
	}
	e.Properties = s.Properties
	masters, _, cluster := s.Cluster()
	if !cluster {
		forgetConfiguration()
	} else if masters != "" {
		e.Properties = append([]string{"-Dgoosefs.master.rpc.addresses=" + masters}, e.Properties...)
	}
	cfg, err := e.load(conf.RoleFuse, warnings)
	if err != nil {
		return e, nil, err
	}
	e.held = true // the warnings are printed
	s.options, s.identity = master.UFSOptions(cfg), mount.Identity{Text: s.Source}
	maps.Copy(s.options, s.Options)
	if cluster {
		return e, cfg, nil
	}
	if err = checkNesting(s.Request); err == nil {
		s.identity, err = s.Probe(ctx, s.options, s.say)
	}
	return e, cfg, err
}

// planInCluster finds what a mount of another cluster's directory shows, and returns the Env of its holder.
func (s *sourceMount) planInCluster(ctx context.Context, e Env, cfg *conf.Conf) (Env, error) {
	if _, s.root, _ = s.Cluster(); s.Snapshot != "" {
		shown, err := askForSnapshot(ctx, cfg, s.Snapshot, s.root)
		if err != nil {
			return e, err
		}
		if s.root = shown.root; s.mayUseImage() {
			s.image = shown.image
		}
	}
	if cfg.String(draftsProperty) == "" && !strings.Contains(s.folder.Dir, "${") { // a property cannot have that
		e.Properties = append(e.Properties, "-D"+draftsProperty+"="+takeDrafts(s.folder.Dir, s.resumed))
	}
	return e, nil
}

// forgetConfiguration hides the configuration of this host from this process and its children. It may be that of a cluster, and name
// that cluster's masters, journal and caches.
func forgetConfiguration() {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "GOOSEFS_") {
			os.Unsetenv(name)
		}
	}
	for _, p := range conf.Table() {
		os.Unsetenv(p.Env)
	}
	os.Setenv("GOOSEFS_CONFIG_FILE", os.DevNull)
}

// checkNesting refuses folders that are in each other: the process would wait for its own mount, or cache its cache.
func checkNesting(r mount.Request) error {
	cache := proc.ResolvePoint(r.Cache)
	if r.Point != "" && below(cache, r.Point) {
		return fmt.Errorf("the cache %s is inside of the mount point %s; name another folder by --cache", r.Cache, r.Point)
	}
	source, local := master.LocalFolder(r.Source)
	if !local {
		return nil
	}
	switch source = proc.ResolvePoint(source); {
	case r.Point != "" && (below(source, r.Point) || below(r.Point, source)):
		return fmt.Errorf("the mount point %s and the source %s are inside of each other; choose another mount point", r.Point, source)
	case below(cache, source):
		return fmt.Errorf("the cache %s is inside of the source %s; name another folder by --cache", r.Cache, source)
	}
	return nil
}

// serve runs the cluster and the mount.
func (s *sourceMount) serve(ctx context.Context, e Env) error {
	l, holder, err := s.plan(e, socketProperties(s.folder.Dir))
	if err != nil {
		return err
	}
	e.Properties = l.master
	return e.run(ctx, conf.RoleMaster, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (service, error) {
		c, err := e.startLocal(ctx, l, cfg, log)
		if err != nil {
			return service{}, err
		}
		holder.Properties = append(holder.Properties, fmt.Sprintf("-D%s=%d", memoryProperty, c.memory.Mount))
		masters, err := localClient(cfg)
		if err != nil {
			return service{}, errors.Join(err, c.stop())
		}
		stop := func() error { return errors.Join(masters.Close(), c.stop()) }
		if err = awaitWorkers(ctx, masters, 1); err == nil {
			err = s.setAccess(ctx, masters)
		}
		if err == nil && s.Frozen() {
			err = s.prepareSnapshot(ctx, masters)
		}
		if err != nil {
			return service{}, errors.Join(err, stop())
		}
		ready, ended := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(ended)
			err = s.holdAndDrain(ctx, holder, c.master, masters, log, func() { close(ready) })
			err = errors.Join(err, stop())
		}()
		wait := func() error { <-ended; return err }
		select {
		case <-ready:
		case <-ended:
			return service{}, cmp.Or(err, errors.New("stopped before the mount was ready"))
		}
		return service{ready: func() {}, ended: ended, err: wait, stop: wait, does: duty{alive: c.master.Alive}, pages: c.pages(), master: c.master}, nil
	})
}

// setAccess lets the cluster change the source only if the mount is writable, or an earlier one has left changes.
func (s *sourceMount) setAccess(ctx context.Context, masters *client.FS) error {
	defer s.checkWritable(ctx, masters, s.attached)
	if err := s.replayQueue(ctx, masters); err != nil {
		return err
	}
	if err := s.parked(); err != nil {
		s.say("warning: %v", err)
	}
	if drafts := filepath.Join(s.folder.Dir, "drafts"); !s.Writable && draft.HasAbandoned(drafts) {
		s.say("warning: %s has writes to files that an earlier mount had open; to publish them, mount with -o rw", drafts)
	}
	left, err := masters.Backlog(ctx, "/", 0)
	if err != nil {
		return err
	}
	pending := left.Total().Changes
	if s.folder.Record.Pending = pending > 0; pending > 0 {
		advice := ""
		if s.Point != "" {
			advice = fmt.Sprintf("; goosefs status %s says whether the source takes them", s.Point)
		}
		s.say("an earlier mount has left %s%s", counted(int(pending), "pending change"), advice)
	}
	want := !s.Writable && pending == 0
	is, err := s.readOnly(ctx, masters)
	if err != nil || is == want {
		return err
	}
	if err := masters.UpdateMount(ctx, s.attached, client.MountOptions{ReadOnly: want}); err != nil {
		return err
	}
	if is, err = s.readOnly(ctx, masters); is && s.Writable {
		s.say("warning: the mount is read-only: %s cannot be written", s.Shown())
	}
	return err
}

// writeCheckWait is how long the start of a mount waits for the result of [sourceMount.checkWritable]. Writes wait for it in any case.
const writeCheckWait = 3 * time.Second

// checkWritable has the masters ask the source whether it takes writes, and warns if it does not.
func (s *sourceMount) checkWritable(ctx context.Context, masters *client.FS, path string) {
	if !s.Writable {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, writeCheckWait)
	defer cancel()
	if refusal, _ := masters.CheckWrites(ctx, path); refusal != "" {
		s.say("warning: these keys cannot write at the top of %s, so writes there fail: %s", s.Shown(), refusal)
	}
}

func (s *sourceMount) readOnly(ctx context.Context, masters *client.FS) (bool, error) {
	mounts, err := masters.Mounts(ctx)
	return slices.ContainsFunc(mounts, func(m client.MountPoint) bool { return m.Path == s.attached && m.ReadOnly }), err
}

// ownOptions returns the default FUSE options of a mount that has its own cluster.
func (s *sourceMount) ownOptions() []string {
	options := append(s.ownerOptions(), "no_allow_other")
	if s.Temporary {
		options = append(options, "fsync_source")
	}
	return options
}

// ownerOptions returns the FUSE options that give this user what the source has, since the store decides access by the credentials.
func (s *sourceMount) ownerOptions() []string {
	switch _, local := master.LocalFolder(s.Source); {
	case local:
		return nil
	case s.Frozen() || strings.HasPrefix(strings.ToLower(s.Source), "hdfs:"): // their owners are users of other hosts
		return []string{fmt.Sprintf("uid=%d,gid=%d", os.Geteuid(), os.Getegid())}
	}
	return []string{"default_owner"}
}

// holdAndDrain holds the mount until it ends or the master fails, and then waits for the pending changes.
func (s *sourceMount) holdAndDrain(ctx context.Context, holder Env, m *master.Master, masters *client.FS, log *slog.Logger, ready func()) error {
	lives, end := context.WithCancel(context.Background())
	defer end()
	holding, release := context.WithCancelCause(ctx)
	defer release(nil)
	go func() {
		select {
		case <-m.Failed():
			end()
			release(errClusterFailed)
		case <-lives.Done():
		}
	}()
	held := s.hold(holding, holder, s.ownOptions(), ready)
	record, manager := &s.folder.Record, newManager(log)
	if record.Dev == "" || errors.Is(held, errSecondSignal) {
		return held
	}
	manager.stopping()
	err := s.replayQueue(lives, masters)
	if err == nil {
		err = masters.Drain(lives, "/", localFailingFor, client.ProgressLines(func(format string, args ...any) {
			record.Status = fmt.Sprintf(format, args...)
			s.say("%s", record.Status)
			manager.tell(manager.StillStopping(record.Status))
			s.save()
		}))
	}
	if lives.Err() != nil {
		err = m.Err()
	}
	if record.Unstored = ""; err == nil && record.Pending {
		record.Unstored, err = unstoredWarning(lives, masters)
	}
	if record.Unstored != "" {
		s.say("%s", record.Unstored)
	}
	var lost error
	if s.Writable && lives.Err() == nil {
		lost = s.checkDropped(lives, masters, wire.DroppedQuery{Path: "/"})
	}
	lost = cmp.Or(lost, s.parked())
	record.Status, record.Pending = "", record.Pending && err != nil
	switch {
	case record.Pending:
		record.Failure = errors.Join(fmt.Errorf("%v\nFor the remedy, mount again and run: goosefs status %s", err, s.Point), lost).Error()
		err = errors.New(record.Left(s.folder.Dir))
	case lost != nil:
		record.Failure, err = lost.Error(), errors.Join(err, lost)
	}
	s.save()
	return errors.Join(held, err)
}

// hold mounts s.root, and returns when the mount has ended. defaults are options that the user's override.
func (s *sourceMount) hold(ctx context.Context, e Env, defaults []string, ready func()) error {
	if err := makeMountPoint(s.Point); err != nil {
		return fmt.Errorf("cannot make the mount point: %v; choose a folder of your own", err)
	}
	_, _, cluster := s.Cluster()
	announce := func() {
		if !s.quiet {
			s.say("%s is mounted at %s; %s", s.Shown(), s.Point, s.whereabouts(cluster))
		}
		if s.starter != nil {
			s.starter.Ready()
		}
		ready()
	}
	if s.image != "" {
		mounted, err := s.holdImage(ctx, e, announce)
		if mounted {
			return err
		}
		s.say("mounting through FUSE, because the snapshot's image cannot be mounted: %v", err)
	}
	mount := ownMount(s.Point, s.root, slices.Concat(defaults, []string{mount.Escape("fsname=" + s.Shown())}, s.Fuse), s.store)
	err := e.holdMount(ctx, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (heldMount, error) {
		waits := time.AfterFunc(masterSilent, func() {
			if cluster && s.starter != nil { // the log says it in the foreground
				s.say("waiting for a master of %s", strings.Join(cfg.MasterAddresses(), ", "))
			}
		})
		held, err := mount(ctx, cfg, log)
		waits.Stop()
		if err != nil {
			return held, err
		}
		if cluster && s.Writable {
			_, _ = withClient(ctx, cfg, log, func(masters *client.FS) (any, error) { // the mount has just made such a client
				s.checkWritable(ctx, masters, s.root)
				return nil, masters.Close()
			})
		}
		if err := s.folder.Mounted(s.Writable && !cluster); err != nil { // before anything can be written
			held.leave()
			return held, err
		}
		connection, leave := held.Connection, held.leave
		held.unmounted = s.noteStopping // so that umount waits for the queue
		held.ready, held.leave = announce, func() {
			s.leftOpen = s.leftOpen || connection.Connected()
			leave()
		}
		return held, nil
	})
	s.noteStopping()
	if err != nil && s.starter != nil && s.folder.Record.Dev != "" {
		err = fmt.Errorf("%w; see %s", err, s.folder.Log())
	}
	return err
}

func (s *sourceMount) whereabouts(cluster bool) string {
	if cluster {
		return "its folder is " + s.folder.Dir
	}
	return fmt.Sprintf("up to %s are cached in %s", conf.FormatSize(cmp.Or(s.Size, s.folder.Size())), s.folder.Dir)
}

func (s *sourceMount) noteStopping() {
	s.folder.Record.Stopping = true
	s.save()
}

// save writes the record. Nothing but messages depend on it by then.
func (s *sourceMount) save() {
	if err := s.folder.Save(); err != nil {
		s.say("warning: %v", err)
	}
}
