package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/fuse"
	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/secrets"
	"goosefs/raftlog"
	"goosefs/roles/daemon"
	"goosefs/roles/local"
	"goosefs/roles/master"
	"goosefs/ufs/scheme"
)

// SocketProperties connect the processes of a folder by Unix sockets.
func SocketProperties(dir string) []string {
	return []string{daemon.SocketsProperty + "=" + filepath.Join(dir, "sockets"), "goosefs.master.rpc.addresses=127.0.0.1:9200"}
}

// sourceProperties are those that the cluster and the mount in a folder have in common, and then those of the cluster alone. network says
// how they reach each other.
func sourceProperties(r Request, dir string, size int64, network []string) (common, cluster []string) {
	common = append(slices.Clone(network), draftsProperty+"="+filepath.Join(dir, "drafts"), "goosefs.user.file.replication.durable=1")
	interval := "-1"
	switch {
	case r.Refresh == AtOnce: // each lookup brings fresh attributes, so only fstat lags
		interval = "1ms"
		common = append(common, "goosefs.fuse.attribute.timeout=1s", "goosefs.fuse.entry.timeout=0ms")
	case master.RefreshesInBackground(r.Refresh): // and notifies the mount of what has changed
		interval = fmt.Sprintf("%dms", r.Refresh.Milliseconds())
	case r.Refresh != Never: // the kernel believes the mount for one half, and the master its own knowledge for the other
		interval = fmt.Sprintf("%dms", r.Refresh.Milliseconds()/2)
		common = append(common, "goosefs.fuse.attribute.timeout="+interval, "goosefs.fuse.entry.timeout="+interval)
	}
	return common, []string{
		"goosefs.user.file.metadata.sync.interval=" + interval,
		"goosefs.worker.tieredstore.level0.dirs.quota=" + conf.FormatSize(size),
	}
}

// Plan prepares the folder, and returns the plan of its cluster, and the Env of the mount's holder.
func (s *Server) Plan(e daemon.Env, network []string) (l local.Plan, holder daemon.Env, err error) {
	dir, err := local.PlainPath("--cache", s.Folder.Dir)
	if err != nil {
		return l, e, err
	}
	common, own := sourceProperties(s.Request, dir, cmp.Or(s.Size, s.Folder.Size()), network)
	if s.Alone {
		common = append(common, queueProperty+"="+s.queueDir())
	}
	if s.Temporary && s.Attached != "/" { // S3 has no fsync: the answer to a PUT makes that promise
		common = append(common, daemon.WriteTypeProperty+"=CACHE_THROUGH")
	}
	if segment, small := s.Folder.JournalSegment(); small {
		raftlog.SetSegmentBytes(segment)
		own = append(own, "goosefs.master.journal.space.reserved="+conf.FormatSize(2*segment))
	}
	if l, err = local.NewPlan(dir, nil, 1, slices.Concat(common, own, s.Properties)); err != nil {
		return l, e, err
	}
	// The options are not those of the mount in the namespace: its journal would keep the secrets, and use them after they have changed.
	l.Adjust = func(o *master.Options) {
		o.RootUFS, o.RootReadOnly, o.UFSOptions = s.Source, !s.Writable, s.options
		o.NewMountsOnly, o.SyncAtStart, o.SoleWorker = !s.Resumed, true, s.sole
		if s.Attached != "/" {
			o.RootUFS, o.RootReadOnly = "", false
		}
	}
	if err := prepareFolder(dir, common, s.Resumed); err != nil {
		return l, e, err
	}
	if draft.CheckDir(os.TempDir()) != nil { // the worker buffers parts of uploads in TMPDIR
		os.Setenv("TMPDIR", filepath.Join(dir, "drafts"))
	}
	holder = e
	holder.Properties = []string{"-D" + spaceProperty + "=" + spaceOf(s.Source)}
	holder.Properties = append(holder.Properties, PropertiesForClients(slices.Concat(common, s.Properties))...)
	l.Mounts = 1
	return l, holder, nil
}

// PropertiesForClients returns those that are for a client of the cluster, as arguments. None is secret: every user can read arguments.
func PropertiesForClients(all []string) (args []string) {
	for _, p := range all {
		p = strings.TrimPrefix(p, "-D")
		if name, _, _ := strings.Cut(p, "="); strings.HasPrefix(name, "goosefs.") && !strings.HasPrefix(name, "goosefs.underfs.") && !conf.IsSecret(name) {
			args = append(args, "-D"+p)
		}
	}
	return args
}

// spaceOf returns what df shows for a source. The size of the cache is no limit, because stored data is evicted.
func spaceOf(source string) string {
	folder := scheme.Folder(source)
	if folder == "" || strings.Contains(folder, "${") { // a property cannot have that
		return fuse.UnlimitedSpace
	}
	return folder
}

// takeDrafts returns the drafts folder of a mount's folder. No other mount uses it, so what is in it is abandoned, unless the mount is resumed.
func takeDrafts(dir string, resumed bool) string {
	drafts := filepath.Join(dir, "drafts")
	if !resumed {
		draft.AbandonAll(drafts)
	}
	return drafts
}

// prepareFolder makes the drafts folder, and writes the properties by which commands reach the cluster.
func prepareFolder(dir string, properties []string, resumed bool) error {
	text := strings.ReplaceAll(strings.Join(properties, "\n"), `\`, `\\`) + "\n"
	return errors.Join(os.MkdirAll(takeDrafts(dir, resumed), 0o700), secrets.WriteFile(filepath.Join(dir, conf.SiteFile), []byte(text)))
}

// ServeSource runs the cluster of goosefs mount for one command: in a temporary folder, and without a mount. [OpenFolder] reaches it.
func ServeSource(ctx context.Context, e daemon.Env, source string) (folder string, stop func() error, err error) {
	if folder, err = os.MkdirTemp("", "goosefs-"); err != nil {
		return "", nil, err
	}
	c, err := startSource(ctx, e, Request{Source: source, Refresh: Never, Cache: folder})
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(folder))
	}
	return folder, func() error { return errors.Join(c.Stop(), os.RemoveAll(folder)) }, nil
}

func startSource(ctx context.Context, e daemon.Env, r Request) (c local.Cluster, err error) {
	const cacheSize = 1 << 30
	forgetConfiguration()
	common, own := sourceProperties(r, r.Cache, cacheSize, SocketProperties(r.Cache))
	l, err := local.NewPlan(r.Cache, nil, 1, slices.Concat(common, own, e.Properties))
	if err == nil {
		err = prepareFolder(r.Cache, common, false)
	}
	if err != nil {
		return c, err
	}
	e.Properties = l.Master
	cfg, err := e.Load(conf.RoleMaster, io.Discard)
	if err != nil {
		return c, err
	}
	options := master.UFSOptions(cfg)
	if _, err := r.Probe(ctx, options, daemon.SayTo(os.Stderr)); err != nil {
		return c, err
	}
	l.Adjust = func(o *master.Options) { o.RootUFS, o.UFSOptions, o.NewMountsOnly = r.Source, options, true }
	masters, err := local.Client(cfg)
	if err != nil {
		return c, err
	}
	defer masters.Close()
	if c, err = local.Start(ctx, e, l, cfg, slog.New(slog.DiscardHandler)); err != nil {
		return c, err
	}
	if err := local.AwaitWorkers(ctx, masters, 1); err != nil {
		return c, errors.Join(err, c.Stop())
	}
	return c, nil
}

// FolderConf reads the configuration by which a command reaches the mount of goosefs mount that runs in a folder. The host's own
// configuration has no part in it.
func FolderConf(e daemon.Env, dir string) (*conf.Conf, error) {
	args := slices.Concat([]string{"goosefs.user.rpc.retry.max.duration=10s"}, e.Properties)
	cfg, _, err := conf.Load(conf.Input{ConfDir: dir, Env: func(string) string { return "" }, Args: args, Role: conf.RoleUser})
	return cfg, err
}

// OpenFolder makes a client of that mount.
func OpenFolder(e daemon.Env, dir string) (*client.FS, error) {
	cfg, err := FolderConf(e, dir)
	if err != nil {
		return nil, err
	}
	return daemon.NewClient(cfg, io.Discard)
}
