package mount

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
	"goosefs/internal/wire/paths"
	"goosefs/roles/console"
	"goosefs/roles/daemon"
	"goosefs/roles/local"
	"goosefs/roles/master"
)

// `goosefs mount` is the cluster of `goosefs local` and the holder of `goosefs fuse` in one process; a child serves the mount. They talk
// over Unix sockets in the mount's folder. The mount ends first, then the source gets the pending changes, then the cluster ends.

const (
	draftsProperty = "goosefs.fuse.drafts.folder"
	queueProperty  = "goosefs.fuse.queue.folder"
)

// Server serves a [Request]: it takes a folder, runs the cluster in it, holds the mount, and waits for the pending changes. Package run takes
// these steps one by one, on each host of a job.
type Server struct {
	Request
	options  map[string]string // all those of the source
	Identity Identity
	Folder   *Folder
	Attached string                           // where its own cluster has the source
	Root     string                           // what it shows of the cluster
	Image    string                           // the frozen state that shows the same; empty: none
	Say      func(format string, args ...any) // to the user
	Alone    bool                             // its own cluster has no other host
	sole     bool                             // nor had one: unlike a job, whose last run may have left files on other hosts
	Quiet    bool                             // it does not announce the mount
	starter  *Starter                         // nil in the foreground
	Store    ConnectionStore                  // nil: the service manager
	Resumed  bool                             // the mount of a process that died is still there, with its open files and locks
	LeftOpen bool                             // files were still open when the mount ended
}

// runMount serves a request until it is unmounted, or the process is told to stop. Warnings and progress go to user.
func runMount(ctx context.Context, e daemon.Env, r Request, user io.Writer, starter *Starter) error {
	s := &Server{Request: r, Attached: "/", Root: "/", Alone: true, sole: true, Say: daemon.SayTo(user), starter: starter, Resumed: os.Getenv("LISTEN_FDS") != ""}
	e, cfg, err := s.Configure(ctx, e, user)
	if err != nil {
		return err
	}
	if s.Folder, err = Take(ctx, r, s.Identity, s.Say); err != nil {
		return err
	}
	defer s.Folder.Close()
	if starter != nil {
		if err := s.Folder.TakeOutput(); err != nil {
			return err
		}
	}
	if _, _, cluster := r.Cluster(); !cluster {
		return s.serve(ctx, e)
	}
	if e, err = s.PlanInCluster(ctx, e, cfg); err != nil {
		return err
	}
	return s.recordDroppedInCluster(cfg, s.Hold(ctx, e, nil, func() {}))
}

// Configure reads the configuration, and checks that the source can be mounted. It returns the Env for all further steps.
func (s *Server) Configure(ctx context.Context, e daemon.Env, warnings io.Writer) (daemon.Env, *conf.Conf, error) {
	daemon.SurviveLostReader()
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
	cfg, err := e.Load(conf.RoleFuse, warnings)
	if err != nil {
		return e, nil, err
	}
	e.Held = true // the warnings are printed
	s.options, s.Identity = master.UFSOptions(cfg), Identity{Text: s.Source}
	maps.Copy(s.options, s.Options)
	if cluster {
		return e, cfg, nil
	}
	if err = checkNesting(s.Request); err == nil {
		s.Identity, err = s.Probe(ctx, s.options, s.Say)
	}
	return e, cfg, err
}

// PlanInCluster finds what a mount of another cluster's directory shows, and returns the Env of its holder.
func (s *Server) PlanInCluster(ctx context.Context, e daemon.Env, cfg *conf.Conf) (daemon.Env, error) {
	if _, s.Root, _ = s.Cluster(); s.Snapshot != "" {
		shown, err := askForSnapshot(ctx, cfg, s.Snapshot, s.Root)
		if err != nil {
			return e, err
		}
		if s.Root = shown.root; s.mayUseImage() {
			s.Image = shown.image
		}
	}
	if cfg.String(draftsProperty) == "" && !strings.Contains(s.Folder.Dir, "${") { // a property cannot have that
		e.Properties = append(e.Properties, "-D"+draftsProperty+"="+takeDrafts(s.Folder.Dir, s.Resumed))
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
func checkNesting(r Request) error {
	cache := proc.ResolvePoint(r.Cache)
	if r.Point != "" && paths.Within(cache, r.Point) {
		return fmt.Errorf("the cache %s is inside of the mount point %s; name another folder by --cache", r.Cache, r.Point)
	}
	source, local := master.LocalFolder(r.Source)
	if !local {
		return nil
	}
	switch source = proc.ResolvePoint(source); {
	case r.Point != "" && (paths.Within(source, r.Point) || paths.Within(r.Point, source)):
		return fmt.Errorf("the mount point %s and the source %s are inside of each other; choose another mount point", r.Point, source)
	case paths.Within(cache, source):
		return fmt.Errorf("the cache %s is inside of the source %s; name another folder by --cache", r.Cache, source)
	}
	return nil
}

// serve runs the cluster and the mount.
func (s *Server) serve(ctx context.Context, e daemon.Env) error {
	l, holder, err := s.Plan(e, SocketProperties(s.Folder.Dir))
	if err != nil {
		return err
	}
	e.Properties = l.Master
	return e.Run(ctx, conf.RoleMaster, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (daemon.Service, error) {
		c, err := local.Start(ctx, e, l, cfg, log)
		if err != nil {
			return daemon.Service{}, err
		}
		holder.Properties = append(holder.Properties, fmt.Sprintf("-D%s=%d", daemon.MemoryProperty, c.Memory.Mount))
		masters, err := local.Client(cfg)
		if err != nil {
			return daemon.Service{}, errors.Join(err, c.Stop())
		}
		stop := func() error { return errors.Join(masters.Close(), c.Stop()) }
		if err = local.AwaitWorkers(ctx, masters, 1); err == nil {
			err = s.SetAccess(ctx, masters)
		}
		if err == nil && s.Frozen() {
			err = s.PrepareSnapshot(ctx, masters)
		}
		if err != nil {
			return daemon.Service{}, errors.Join(err, stop())
		}
		ready, ended := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(ended)
			err = s.holdAndDrain(ctx, holder, c.Master, masters, log, func() { close(ready) })
			err = errors.Join(err, stop())
		}()
		wait := func() error { <-ended; return err }
		select {
		case <-ready:
		case <-ended:
			return daemon.Service{}, cmp.Or(err, errors.New("stopped before the mount was ready"))
		}
		return daemon.Service{Ready: func() {}, Ended: ended, Err: wait, Stop: wait, Does: daemon.Duty{Alive: c.Master.Alive}, Pages: c.Pages(), Console: console.Of(c.Master, e.Build)}, nil
	})
}

// SetAccess lets the cluster change the source only if the mount is writable, or an earlier one has left changes.
func (s *Server) SetAccess(ctx context.Context, masters *client.FS) error {
	defer s.checkWritable(ctx, masters, s.Attached)
	if err := s.ReplayQueue(ctx, masters); err != nil {
		return err
	}
	if err := s.Parked(); err != nil {
		s.Say("warning: %v", err)
	}
	if drafts := filepath.Join(s.Folder.Dir, "drafts"); !s.Writable && draft.HasAbandoned(drafts) {
		s.Say("warning: %s has writes to files that an earlier mount had open; to publish them, mount with -o rw", drafts)
	}
	left, err := masters.Backlog(ctx, "/", 0)
	if err != nil {
		return err
	}
	pending := left.Total().Changes
	if s.Folder.Record.Pending = pending > 0; pending > 0 {
		advice := ""
		if s.Point != "" {
			advice = fmt.Sprintf("; goosefs status %s says whether the source takes them", s.Point)
		}
		s.Say("an earlier mount has left %s%s", daemon.Counted(int(pending), "pending change"), advice)
	}
	want := !s.Writable && pending == 0
	is, err := s.readOnly(ctx, masters)
	if err != nil || is == want {
		return err
	}
	if err := masters.UpdateMount(ctx, s.Attached, client.MountOptions{ReadOnly: want}); err != nil {
		return err
	}
	if is, err = s.readOnly(ctx, masters); is && s.Writable {
		s.Say("warning: the mount is read-only: %s cannot be written", s.Shown())
	}
	return err
}

// writeCheckWait is how long the start of a mount waits for the result of [Server.checkWritable]. Writes wait for it in any case.
const writeCheckWait = 3 * time.Second

// checkWritable has the masters ask the source whether it takes writes, and warns if it does not.
func (s *Server) checkWritable(ctx context.Context, masters *client.FS, path string) {
	if !s.Writable {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, writeCheckWait)
	defer cancel()
	if refusal, _ := masters.CheckWrites(ctx, path); refusal != "" {
		s.Say("warning: these keys cannot write at the top of %s, so writes there fail: %s", s.Shown(), refusal)
	}
}

func (s *Server) readOnly(ctx context.Context, masters *client.FS) (bool, error) {
	mounts, err := masters.Mounts(ctx)
	return slices.ContainsFunc(mounts, func(m client.MountPoint) bool { return m.Path == s.Attached && m.ReadOnly }), err
}

// OwnOptions returns the default FUSE options of a mount that has its own cluster.
func (s *Server) OwnOptions() []string {
	options := append(s.ownerOptions(), "no_allow_other")
	if s.Temporary {
		options = append(options, "fsync_source")
	}
	return options
}

// ownerOptions returns the FUSE options that give this user what the source has, since the store decides access by the credentials.
func (s *Server) ownerOptions() []string {
	switch _, local := master.LocalFolder(s.Source); {
	case local:
		return nil
	case s.Frozen() || strings.HasPrefix(strings.ToLower(s.Source), "hdfs:"): // their owners are users of other hosts
		return []string{fmt.Sprintf("uid=%d,gid=%d", os.Geteuid(), os.Getegid())}
	}
	return []string{"default_owner"}
}

// holdAndDrain holds the mount until it ends or the master fails, and then waits for the pending changes.
func (s *Server) holdAndDrain(ctx context.Context, holder daemon.Env, m *master.Master, masters *client.FS, log *slog.Logger, ready func()) error {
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
	held := s.Hold(holding, holder, s.OwnOptions(), ready)
	record, manager := &s.Folder.Record, daemon.NewNotifier(log)
	if record.Dev == "" || errors.Is(held, daemon.ErrSecondSignal) {
		return held
	}
	manager.Stopping()
	err := s.ReplayQueue(lives, masters)
	if err == nil {
		err = masters.Drain(lives, "/", local.FailingFor, client.ProgressLines(func(format string, args ...any) {
			record.Status = fmt.Sprintf(format, args...)
			s.Say("%s", record.Status)
			manager.Tell(manager.StillStopping(record.Status))
			s.Save()
		}))
	}
	if lives.Err() != nil {
		err = m.Err()
	}
	if record.Unstored = ""; err == nil && record.Pending {
		record.Unstored, err = UnstoredWarning(lives, masters)
	}
	if record.Unstored != "" {
		s.Say("%s", record.Unstored)
	}
	var lost error
	if s.Writable && lives.Err() == nil {
		lost = s.CheckDropped(lives, masters, wire.DroppedQuery{Path: "/"})
	}
	lost = cmp.Or(lost, s.Parked())
	record.Status, record.Pending = "", record.Pending && err != nil
	switch {
	case record.Pending:
		record.Failure = errors.Join(fmt.Errorf("%v\nFor the remedy, mount again and run: goosefs status %s", err, s.Point), lost).Error()
		err = errors.New(record.Left(s.Folder.Dir))
	case lost != nil:
		record.Failure, err = lost.Error(), errors.Join(err, lost)
	}
	s.Save()
	return errors.Join(held, err)
}

// Hold mounts s.root, and returns when the mount has ended. defaults are options that the user's override.
func (s *Server) Hold(ctx context.Context, e daemon.Env, defaults []string, ready func()) error {
	if err := MakeMountPoint(s.Point); err != nil {
		return fmt.Errorf("cannot make the mount point: %v; choose a folder of your own", err)
	}
	_, _, cluster := s.Cluster()
	announce := func() {
		if !s.Quiet {
			s.Say("%s is mounted at %s; %s", s.Shown(), s.Point, s.Whereabouts(cluster))
		}
		if s.starter != nil {
			s.starter.Ready()
		}
		ready()
	}
	if s.Image != "" {
		mounted, err := s.holdImage(ctx, e, announce)
		if mounted {
			return err
		}
		s.Say("mounting through FUSE, because the snapshot's image cannot be mounted: %v", err)
	}
	mount := ownMount(s.Point, s.Root, slices.Concat(defaults, []string{Escape("fsname=" + s.Shown())}, s.Fuse), s.Store)
	err := holdMount(ctx, e, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (heldMount, error) {
		waits := time.AfterFunc(masterSilent, func() {
			if cluster && s.starter != nil { // the log says it in the foreground
				s.Say("waiting for a master of %s", strings.Join(cfg.MasterAddresses(), ", "))
			}
		})
		held, err := mount(ctx, cfg, log)
		waits.Stop()
		if err != nil {
			return held, err
		}
		if cluster && s.Writable {
			_, _ = withClient(ctx, cfg, log, func(masters *client.FS) (any, error) { // the mount has just made such a client
				s.checkWritable(ctx, masters, s.Root)
				return nil, masters.Close()
			})
		}
		if err := s.Folder.Mounted(s.Writable && !cluster); err != nil { // before anything can be written
			held.leave()
			return held, err
		}
		connection, leave := held.Connection, held.leave
		held.unmounted = s.noteStopping // so that umount waits for the queue
		held.ready, held.leave = announce, func() {
			s.LeftOpen = s.LeftOpen || connection.Connected()
			leave()
		}
		return held, nil
	})
	s.noteStopping()
	if err != nil && s.starter != nil && s.Folder.Record.Dev != "" {
		err = fmt.Errorf("%w; see %s", err, s.Folder.Log())
	}
	return err
}

// Whereabouts tells the user where the mount has its folder and cache.
func (s *Server) Whereabouts(cluster bool) string {
	if cluster {
		return "its folder is " + s.Folder.Dir
	}
	return fmt.Sprintf("up to %s are cached in %s", conf.FormatSize(cmp.Or(s.Size, s.Folder.Size())), s.Folder.Dir)
}

func (s *Server) noteStopping() {
	s.Folder.Record.Stopping = true
	s.Save()
}

// Save writes the record. Nothing but messages depend on it by then.
func (s *Server) Save() {
	if err := s.Folder.Save(); err != nil {
		s.Say("warning: %v", err)
	}
}
