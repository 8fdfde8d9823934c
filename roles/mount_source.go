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
	"goosefs/internal/kernel"
	"goosefs/raftlog"
	"goosefs/roles/master"
	"goosefs/roles/standalone"
	"goosefs/ufs/scheme"
)

// `goosefs mount` is the cluster of `goosefs local` and the holder of `goosefs fuse` in one process; a child serves the mount. They talk
// over Unix sockets in the mount's folder. The mount ends first, then the source gets the pending changes, then the cluster ends.

const draftsProperty = "goosefs.fuse.drafts.folder"

// sourceMount is a request that is being served.
type sourceMount struct {
	standalone.Request
	folder  *standalone.Folder
	root    string                           // what it shows of its own cluster
	image   string                           // the frozen state that shows the same; empty: none
	say     func(format string, args ...any) // to the user
	starter *standalone.Starter              // nil in the foreground
}

// runMount serves a request until it is unmounted, or the process is told to stop. Warnings and progress go to user.
func (e Env) runMount(ctx context.Context, r standalone.Request, user io.Writer, starter *standalone.Starter) error {
	surviveLostReader()
	if err := kernel.CheckMountLimits(1024); err != nil { // the cache alone keeps 512 files open
		return err
	}
	s := &sourceMount{Request: r, say: sayTo(user), starter: starter}
	e.Properties = r.Properties
	masters, path, cluster := r.Cluster()
	if !cluster {
		forgetConfiguration()
	} else if masters != "" {
		e.Properties = append([]string{"-Dgoosefs.master.rpc.addresses=" + masters}, e.Properties...)
	}
	cfg, err := e.load(conf.RoleFuse, user)
	if err != nil {
		return err
	}
	e.held = true // the warnings are printed
	options := master.UFSOptions(cfg)
	maps.Copy(options, r.Options)
	identity := standalone.Identity{Text: r.Source}
	if !cluster {
		if err := checkNesting(r); err != nil {
			return err
		}
		if identity, err = r.Probe(ctx, options, s.say); err != nil {
			return err
		}
	}
	if s.folder, err = standalone.Take(ctx, r, identity, s.say); err != nil {
		return err
	}
	defer s.folder.Close()
	if starter != nil {
		if err := s.folder.TakeOutput(); err != nil {
			return err
		}
	}
	if cluster && r.Snapshot != "" {
		shown, err := askForSnapshot(ctx, cfg, r.Snapshot, path)
		if err != nil {
			return err
		}
		if path = shown.root; s.mayUseImage() {
			s.image = shown.image
		}
	}
	if cluster {
		if cfg.String(draftsProperty) == "" && !strings.Contains(s.folder.Dir, "${") { // a property cannot have that
			e.Properties = append(e.Properties, "-D"+draftsProperty+"="+clearDrafts(s.folder.Dir))
		}
		return s.hold(ctx, e, path, nil, func() {})
	}
	return s.serve(ctx, e, options)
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
	if below(cache, r.Point) {
		return fmt.Errorf("the cache %s is inside of the mount point %s; name another folder by --cache", r.Cache, r.Point)
	}
	source, local := master.LocalFolder(r.Source)
	if !local {
		return nil
	}
	switch source = mountinfo.Resolve(source); {
	case below(source, r.Point) || below(r.Point, source):
		return fmt.Errorf("the mount point %s and the source %s are inside of each other; choose another mount point", r.Point, source)
	case below(cache, source):
		return fmt.Errorf("the cache %s is inside of the source %s; name another folder by --cache", r.Cache, source)
	}
	return nil
}

// sourceProperties are those that the cluster and the mount in a folder have in common, and then those of the cluster alone.
func sourceProperties(r standalone.Request, dir string, size int64) (common, cluster []string) {
	common = []string{
		socketsProperty + "=" + filepath.Join(dir, "sockets"),
		"goosefs.master.rpc.addresses=127.0.0.1:9200",
		draftsProperty + "=" + filepath.Join(dir, "drafts"),
	}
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

// serve runs the cluster and the mount. options are all those of the source.
func (s *sourceMount) serve(ctx context.Context, e Env, options map[string]string) error {
	dir, err := plainPath("--cache", s.folder.Dir)
	if err != nil {
		return err
	}
	common, own := sourceProperties(s.Request, dir, cmp.Or(s.Size, s.folder.Size()))
	if segment, small := s.folder.JournalSegment(); small {
		raftlog.SetSegmentBytes(segment)
		own = append(own, "goosefs.master.journal.space.reserved="+conf.FormatSize(2*segment))
	}
	l, err := newLocal(dir, nil, 1, slices.Concat(common, own, s.Properties))
	if err != nil {
		return err
	}
	// The options are not those of the mount in the namespace: its journal would keep the secrets, and use them after they have changed.
	l.adjust = func(o *master.Options) {
		o.RootUFS, o.RootReadOnly, o.UFSOptions = s.Source, !s.Writable, options
		o.NewMountsOnly, o.SyncAtStart = !mountIsKept(), true
	}
	if err := prepareFolder(dir, common); err != nil {
		return err
	}
	if draft.CheckDir("") != nil { // the worker buffers parts of uploads in TMPDIR
		os.Setenv("TMPDIR", filepath.Join(dir, "drafts"))
	}
	holder := e
	holder.Properties = []string{"-D" + spaceProperty + "=" + spaceOf(s.Source)}
	for _, p := range slices.Concat(common, s.Properties) { // every user can read the child's arguments
		p = strings.TrimPrefix(p, "-D")
		if name, _, _ := strings.Cut(p, "="); strings.HasPrefix(name, "goosefs.") && !strings.HasPrefix(name, "goosefs.underfs.") && !conf.IsSecret(name) {
			holder.Properties = append(holder.Properties, "-D"+p)
		}
	}
	e.Properties, l.mounts = l.master, 1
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
		if s.root = "/"; err == nil && s.Frozen() {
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
	if !mountIsKept() {
		os.RemoveAll(drafts) // what stays costs only space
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
	left, err := masters.Backlog(ctx, "/", 0)
	if err != nil {
		return err
	}
	pending := left.Total().Changes
	if s.folder.Record.Pending = pending > 0; pending > 0 {
		s.say("an earlier mount has left %s; goosefs status %s says whether the source takes them", counted(int(pending), "pending change"), s.Point)
	}
	want := !s.Writable && pending == 0
	is, err := rootReadOnly(ctx, masters)
	if err != nil || is == want {
		return err
	}
	if err := masters.UpdateMount(ctx, "/", client.MountOptions{ReadOnly: want}); err != nil {
		return err
	}
	if is, err = rootReadOnly(ctx, masters); is && s.Writable {
		s.say("warning: the mount is read-only: %s cannot be written", s.Shown())
	}
	return err
}

func rootReadOnly(ctx context.Context, masters *client.FS) (bool, error) {
	mounts, err := masters.Mounts(ctx)
	return slices.ContainsFunc(mounts, func(m client.MountPoint) bool { return m.Path == "/" && m.ReadOnly }), err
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
	defaults := append(s.ownerOptions(), "no_allow_other")
	held := s.hold(holding, holder, s.root, defaults, ready)
	record, manager := &s.folder.Record, newManager(log)
	if record.Dev == "" || errors.Is(held, errSecondSignal) {
		return held
	}
	manager.stopping()
	err := masters.Drain(lives, "/", localFailingFor, client.ProgressLines(func(format string, args ...any) {
		record.Status = fmt.Sprintf(format, args...)
		s.say("%s", record.Status)
		manager.tell(manager.StillStopping(record.Status))
		s.save()
	}))
	if lives.Err() != nil {
		err = m.Err()
	}
	if record.Unstored = ""; err == nil && record.Pending {
		record.Unstored, err = unstoredWarning(lives, masters)
	}
	if record.Unstored != "" {
		s.say("%s", record.Unstored)
	}
	record.Status = ""
	if record.Pending = record.Pending && err != nil; record.Pending {
		record.Failure = fmt.Sprintf("%v\nFor the remedy, mount again and run: goosefs status %s", err, s.Point)
		err = errors.New(record.Left(s.folder.Dir))
	}
	s.save()
	return errors.Join(held, err)
}

// hold mounts a path of the cluster, and returns when the mount has ended. defaults are options that the user's override.
func (s *sourceMount) hold(ctx context.Context, e Env, path string, defaults []string, ready func()) error {
	if err := makeMountPoint(s.Point); err != nil {
		return fmt.Errorf("cannot make the mount point: %v; choose a folder of your own", err)
	}
	_, _, cluster := s.Cluster()
	announce := func() {
		s.say("%s is mounted at %s; %s", s.Shown(), s.Point, s.whereabouts(cluster))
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
	mount := ownMount(s.Point, path, slices.Concat(defaults, []string{standalone.Escape("fsname=" + s.Shown())}, s.Fuse))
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
		held.ready = announce
		return held, nil
	})
	s.folder.Record.Stopping = true
	s.save()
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
	return err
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
