package roles

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/fuse"
	"goosefs/fuse/draft"
	"goosefs/internal/conf"
	"goosefs/internal/secrets"
	"goosefs/raftlog"
	"goosefs/roles/master"
	"goosefs/roles/mount"
	"goosefs/ufs/scheme"
)

// socketProperties connect the processes of a folder by Unix sockets.
func socketProperties(dir string) []string {
	return []string{socketsProperty + "=" + filepath.Join(dir, "sockets"), "goosefs.master.rpc.addresses=127.0.0.1:9200"}
}

// sourceProperties are those that the cluster and the mount in a folder have in common, and then those of the cluster alone. network says
// how they reach each other.
func sourceProperties(r mount.Request, dir string, size int64, network []string) (common, cluster []string) {
	common = append(slices.Clone(network), draftsProperty+"="+filepath.Join(dir, "drafts"), "goosefs.user.file.replication.durable=1")
	interval := "-1"
	switch {
	case r.Refresh == mount.AtOnce: // each lookup brings fresh attributes, so only fstat lags
		interval = "1ms"
		common = append(common, "goosefs.fuse.attribute.timeout=1s", "goosefs.fuse.entry.timeout=0ms")
	case master.RefreshesInBackground(r.Refresh): // and notifies the mount of what has changed
		interval = fmt.Sprintf("%dms", r.Refresh.Milliseconds())
	case r.Refresh != mount.Never: // the kernel believes the mount for one half, and the master its own knowledge for the other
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
	if s.Temporary && s.attached != "/" { // S3 has no fsync: the answer to a PUT makes that promise
		common = append(common, writeTypeProperty+"=CACHE_THROUGH")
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
		o.NewMountsOnly, o.SyncAtStart, o.SoleWorker = !s.resumed, true, s.sole
		if s.attached != "/" {
			o.RootUFS, o.RootReadOnly = "", false
		}
	}
	if err := prepareFolder(dir, common, s.resumed); err != nil {
		return l, e, err
	}
	if draft.CheckDir(os.TempDir()) != nil { // the worker buffers parts of uploads in TMPDIR
		os.Setenv("TMPDIR", filepath.Join(dir, "drafts"))
	}
	holder = e
	holder.Properties = []string{"-D" + spaceProperty + "=" + spaceOf(s.Source)}
	holder.Properties = append(holder.Properties, propertiesForClients(slices.Concat(common, s.Properties))...)
	l.mounts = 1
	return l, holder, nil
}

// propertiesForClients returns those that are for a client of the cluster, as arguments. None is secret: every user can read arguments.
func propertiesForClients(all []string) (args []string) {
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
