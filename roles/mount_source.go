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

	"goosefs/client"
	"goosefs/conf"
	"goosefs/draft"
	"goosefs/fuse"
	"goosefs/fuse/mountinfo"
	"goosefs/internal/dropped"
	"goosefs/internal/kernel"
	"goosefs/internal/queue"
	"goosefs/raftlog"
	"goosefs/roles/master"
	"goosefs/roles/standalone"
	"goosefs/ufs/scheme"
)

// `goosefs mount` is the cluster of `goosefs local` and the holder of `goosefs fuse` in one process; a child serves the mount. They talk
// over Unix sockets in the mount's folder. The mount ends first, then the source gets the pending changes, then the cluster ends.

const (
	draftsProperty = "goosefs.fuse.drafts.folder"
	queueProperty  = "goosefs.fuse.queue.folder"
)

// sourceMount is a request that is being served.
type sourceMount struct {
	standalone.Request
	options  map[string]string // all those of the source
	identity standalone.Identity
	folder   *standalone.Folder
	attached string                           // where its own cluster has the source
	root     string                           // what it shows of the cluster
	image    string                           // the frozen state that shows the same; empty: none
	say      func(format string, args ...any) // to the user
	alone    bool                             // its own cluster has no other host
	quiet    bool                             // it does not announce the mount
	starter  *standalone.Starter              // nil in the foreground
	parked   error                            // see [sourceMount.replayQueue]
	leftOpen bool                             // files were still open when the mount ended
}

// runMount serves a request until it is unmounted, or the process is told to stop. Warnings and progress go to user.
func (e Env) runMount(ctx context.Context, r standalone.Request, user io.Writer, starter *standalone.Starter) error {
	s := &sourceMount{Request: r, attached: "/", root: "/", alone: true, say: sayTo(user), starter: starter}
	e, cfg, err := s.probe(ctx, e, user)
	if err != nil {
		return err
	}
	if s.folder, err = standalone.Take(ctx, r, s.identity, s.say); err != nil {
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
	if err := kernel.CheckMountLimits(1024); err != nil { // the cache alone keeps 512 files open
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
	s.options, s.identity = master.UFSOptions(cfg), standalone.Identity{Text: s.Source}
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
		e.Properties = append(e.Properties, "-D"+draftsProperty+"="+clearDrafts(s.folder.Dir))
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
func checkNesting(r standalone.Request) error {
	cache := mountinfo.Resolve(r.Cache)
	if r.Point != "" && below(cache, r.Point) {
		return fmt.Errorf("the cache %s is inside of the mount point %s; name another folder by --cache", r.Cache, r.Point)
	}
	source, local := master.LocalFolder(r.Source)
	if !local {
		return nil
	}
	switch source = mountinfo.Resolve(source); {
	case r.Point != "" && (below(source, r.Point) || below(r.Point, source)):
		return fmt.Errorf("the mount point %s and the source %s are inside of each other; choose another mount point", r.Point, source)
	case below(cache, source):
		return fmt.Errorf("the cache %s is inside of the source %s; name another folder by --cache", r.Cache, source)
	}
	return nil
}

// socketProperties connect the processes of a folder by Unix sockets.
func socketProperties(dir string) []string {
	return []string{socketsProperty + "=" + filepath.Join(dir, "sockets"), "goosefs.master.rpc.addresses=127.0.0.1:9200"}
}

// sourceProperties are those that the cluster and the mount in a folder have in common, and then those of the cluster alone. network says
// how they reach each other.
func sourceProperties(r standalone.Request, dir string, size int64, network []string) (common, cluster []string) {
	common = append(slices.Clone(network), draftsProperty+"="+filepath.Join(dir, "drafts"), "goosefs.user.file.replication.durable=1")
	interval := "-1"
	switch {
	case r.Refresh == standalone.AtOnce: // each lookup brings fresh attributes, so only fstat lags
		interval = "1ms"
		common = append(common, "goosefs.fuse.attribute.timeout=1s", "goosefs.fuse.entry.timeout=0ms")
	case master.RefreshesInBackground(r.Refresh): // and notifies the mount of what has changed
		interval = fmt.Sprintf("%dms", r.Refresh.Milliseconds())
	case r.Refresh != standalone.Never: // the kernel believes the mount for one half, and the master its own knowledge for the other
		interval = fmt.Sprintf("%dms", r.Refresh.Milliseconds()/2)
		common = append(common, "goosefs.fuse.attribute.timeout="+interval, "goosefs.fuse.entry.timeout="+interval)
	}
	return common, []string{
		"goosefs.user.file.metadata.sync.interval=" + interval,
		"goosefs.worker.tieredstore.level0.dirs.quota=" + conf.FormatSize(size),
	}
}

// plan prepares the folder, and returns the plan of its cluster, and the Env of the mount's holder.
func (s *sourceMount) plan(e Env, network []string) (l local, holder Env, err error) {
	dir, err := plainPath("--cache", s.folder.Dir)
	if err != nil {
		return l, e, err
	}
	common, own := sourceProperties(s.Request, dir, cmp.Or(s.Size, s.folder.Size()), network)
	if s.alone {
		common = append(common, queueProperty+"="+s.queueDir())
	}
	if segment, small := s.folder.JournalSegment(); small {
		raftlog.SetSegmentBytes(segment)
		own = append(own, "goosefs.master.journal.space.reserved="+conf.FormatSize(2*segment))
	}
	if l, err = newLocal(dir, nil, 1, slices.Concat(common, own, s.Properties)); err != nil {
		return l, e, err
	}
	// The options are not those of the mount in the namespace: its journal would keep the secrets, and use them after they have changed.
	l.adjust = func(o *master.Options) {
		o.RootUFS, o.RootReadOnly, o.UFSOptions = s.Source, !s.Writable, s.options
		o.NewMountsOnly, o.SyncAtStart = !mountIsKept(), true
		if s.attached != "/" {
			o.RootUFS, o.RootReadOnly = "", false
		}
	}
	if err := prepareFolder(dir, common); err != nil {
		return l, e, err
	}
	if draft.CheckDir("") != nil { // the worker buffers parts of uploads in TMPDIR
		os.Setenv("TMPDIR", filepath.Join(dir, "drafts"))
	}
	holder = e
	holder.Properties = []string{"-D" + spaceProperty + "=" + spaceOf(s.Source)}
	for _, p := range slices.Concat(common, s.Properties) { // every user can read the child's arguments
		p = strings.TrimPrefix(p, "-D")
		if name, _, _ := strings.Cut(p, "="); strings.HasPrefix(name, "goosefs.") && !strings.HasPrefix(name, "goosefs.underfs.") && !conf.IsSecret(name) {
			holder.Properties = append(holder.Properties, "-D"+p)
		}
	}
	l.mounts = 1
	return l, holder, nil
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

// spaceOf returns what df shows for a source. The size of the cache is no limit, because stored data is evicted.
func spaceOf(source string) string {
	folder := scheme.Folder(source)
	if folder == "" || strings.Contains(folder, "${") { // a property cannot have that
		return fuse.UnlimitedSpace
	}
	return folder
}

// mountIsKept says whether systemd has kept the mount of a process that died, with its open files and locks.
func mountIsKept() bool { return os.Getenv("LISTEN_FDS") != "" }

// clearDrafts returns the drafts folder of a mount's folder, without the files that a killed mount had open: their writers were never
// told that they are stored.
func clearDrafts(dir string) string {
	drafts := filepath.Join(dir, "drafts")
	left, _ := os.ReadDir(drafts)
	for _, e := range left {
		if !mountIsKept() && !queue.Keeps(e.Name()) {
			os.RemoveAll(filepath.Join(drafts, e.Name())) // what stays costs only space
		}
	}
	return drafts
}

// prepareFolder makes the drafts folder, and writes the properties by which commands reach the cluster.
func prepareFolder(dir string, properties []string) error {
	text := strings.ReplaceAll(strings.Join(properties, "\n"), `\`, `\\`) + "\n"
	return errors.Join(os.MkdirAll(clearDrafts(dir), 0o700), os.WriteFile(filepath.Join(dir, conf.SiteFile), []byte(text), 0o600))
}

// setAccess lets the cluster change the source only if the mount is writable, or an earlier one has left changes.
func (s *sourceMount) setAccess(ctx context.Context, masters *client.FS) error {
	if err := s.replayQueue(ctx, masters); err != nil {
		return err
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

func (s *sourceMount) readOnly(ctx context.Context, masters *client.FS) (bool, error) {
	mounts, err := masters.Mounts(ctx)
	return slices.ContainsFunc(mounts, func(m client.MountPoint) bool { return m.Path == s.attached && m.ReadOnly }), err
}

// ownOptions returns the default FUSE options of a mount that has its own cluster.
func (s *sourceMount) ownOptions() []string { return append(s.ownerOptions(), "no_allow_other") }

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
	holding, release := context.WithCancel(ctx)
	defer release()
	go func() {
		select {
		case <-m.Failed():
			end()
			release()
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
		lost = s.checkDropped(lives, masters, dropped.Query{Path: "/"})
	}
	lost = errors.Join(lost, s.parked)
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
	mount := ownMount(s.Point, s.root, slices.Concat(defaults, []string{standalone.Escape("fsname=" + s.Shown())}, s.Fuse))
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

// save writes the record. Nothing but messages depend on it by then.
func (s *sourceMount) noteStopping() {
	s.folder.Record.Stopping = true
	s.save()
}

func (s *sourceMount) save() {
	if err := s.folder.Save(); err != nil {
		s.say("warning: %v", err)
	}
}

// flushSource waits for the pending changes of the mount that runs in a folder.
func flushSource(ctx context.Context, dir string, say func(format string, args ...any)) error {
	masters, err := Env{}.OpenFolder(dir)
	if err != nil {
		return err
	}
	defer masters.Close()
	if err := masters.Drain(ctx, "/", localFailingFor, client.ProgressLines(say)); err != nil {
		return err
	}
	warning, err := unstoredWarning(ctx, masters)
	if warning != "" {
		say("%s", warning)
	}
	if err != nil {
		return err
	}
	files, err := masters.Dropped(ctx, dropped.Query{Path: "/"})
	return cmp.Or(err, droppedError(files, "/", ""))
}

// unstoredWarning says what the source of a mount cannot hold; it is empty if the source has all.
func unstoredWarning(ctx context.Context, masters *client.FS) (string, error) {
	lacking, err := masters.Unstored(ctx, "/")
	return describeUnstored(lacking), err
}

// describeUnstored returns a warning for each kind of entry that a source lacks, one on a line.
func describeUnstored(lacking client.Unstored) string {
	var lines []string
	if only := lacking.CacheOnly; only.Files > 0 {
		lines = append(lines, fmt.Sprintf("warning: the source lacks %s with the write type MUST_CACHE, such as %q; the mount's folder has the only copy",
			counted(int(only.Files), "file"), only.Example))
	}
	if lacking.String() != "" {
		lines = append(lines, fmt.Sprintf("warning: the source lacks %s; other hosts will not see them", lacking))
	}
	return strings.Join(lines, "\n")
}
