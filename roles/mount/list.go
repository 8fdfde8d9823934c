package mount

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"goosefs/fuse"
	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/proc"
	"goosefs/roles/daemon"
)

// Mount is a mount of goosefs on this host, or what is left of one.
type Mount struct {
	Point, Source string
	ReadOnly      bool
	Cluster       bool   // its source is a directory of a cluster
	Mounted       bool   // the kernel has it at Point
	Folder        string // empty: unknown
	PID           int    // of the process of this user that has the folder; 0: none
}

// List returns the mounts of goosefs that this process sees, the ones that this user's processes still serve after an unmount, and the
// folders in the default cache that have been left with pending changes. It sends no request to any mount.
func List() ([]Mount, error) {
	table, err := proc.Mounts()
	if err != nil {
		return nil, err
	}
	folders := slices.DeleteFunc(servers(), func(c candidate) bool {
		return !c.here && !slices.ContainsFunc(table, func(m proc.Mount) bool { return c.shows(m.Dev) })
	})
	if cache, err := defaultCache(); err == nil {
		folders = append(folders, slices.DeleteFunc(candidates(cache, ""), func(c candidate) bool { return c.busy || !c.Pending })...)
	}
	return merge(table, folders), nil
}

// merge pairs the kernel's mounts with folders. Bind mounts are left out.
func merge(table []proc.Mount, folders []candidate) (all []Mount) {
	table = servedMounts(table)
	listed := map[string]bool{} // by device number
	for _, c := range folders {
		m := Mount{Point: c.Point, Source: c.Source, Cluster: strings.HasPrefix(c.Source, "goosefs://"), Folder: c.dir}
		if c.busy {
			m.PID = c.PID
		}
		at := slices.IndexFunc(table, func(t proc.Mount) bool { return c.matches(t) && t.Point == c.Point })
		if at >= 0 && !listed[c.Dev] {
			m.Mounted, m.ReadOnly, listed[c.Dev] = true, table[at].ReadOnly, true
		}
		all = append(all, m)
	}
	for _, t := range table {
		ofContainer := func(c candidate) bool { return c.busy && !c.here && c.matches(t) } // whose point has another path
		if !listed[t.Dev] && !slices.ContainsFunc(folders, ofContainer) {
			listed[t.Dev] = true
			all = append(all, Mount{Point: t.Point, Source: t.Source, ReadOnly: t.ReadOnly, Cluster: !ofSource(t.Source), Mounted: true})
		}
	}
	slices.SortStableFunc(all, func(a, b Mount) int { return cmp.Compare(a.Point, b.Point) })
	return all
}

// matches reports whether m is the folder's mount, or a bind mount of it. The device number alone does not prove that: the kernel reuses
// it as soon as a mount has ended, which is before its process can record that.
func (c candidate) matches(m proc.Mount) bool {
	return c.shows(m.Dev) && (m.Source == c.Source || c.busy && m.Point == c.Point) // an image, or the option fsname, shows another source
}

// servedMounts returns the mounts of goosefs. An image without its process is left out, because it would look healthy.
func servedMounts(table []proc.Mount) (ours []proc.Mount) {
	for _, m := range table {
		_, image := fuse.IsImage(m)
		if image {
			m.Source = "image" // and not the temporary link by which it was mounted
		}
		if image || m.Type == fuse.Type {
			ours = append(ours, m)
		}
	}
	return ours
}

// Locate finds the mount of a source that a path of this host is in, and returns the path within it. The Point is empty if there is none.
func Locate(path string) (m Mount, inner string, err error) {
	table, err := proc.Mounts()
	if err != nil {
		return Mount{}, "", err
	}
	at, inner := locate(table, path)
	if at.Point == "" {
		return Mount{}, "", nil
	}
	m = Mount{Point: at.Point, Source: at.Source, ReadOnly: at.ReadOnly, Mounted: true}
	for _, c := range serversOf(at.Point, at.Dev) {
		if c.shows(at.Dev) {
			m.Folder, m.PID = c.dir, c.PID
		}
	}
	return m, inner, nil
}

// locate follows symbolic links only on the way to a mount. Commands such as rm mean a link itself, not what it leads to.
func locate(table []proc.Mount, path string) (at proc.Mount, inner string) {
	isSource := func(m proc.Mount) bool { return m.Type == fuse.Type && ofSource(m.Source) }
	abs, err := filepath.Abs(path)
	if err != nil || !slices.ContainsFunc(table, isSource) {
		return proc.Mount{}, ""
	}
	names, resolved := strings.Split(abs, "/"), "/"
	for i, name := range names {
		next := filepath.Join(resolved, name)
		if !isSource(containing(table, next)) {
			target := proc.ResolvePoint(next)
			if i < len(names)-1 || containing(table, target).Point == target {
				next = target
			}
		}
		resolved = next
	}
	if at = containing(table, resolved); !isSource(at) {
		return proc.Mount{}, ""
	}
	return at, filepath.Join("/", strings.TrimPrefix(resolved, at.Point))
}

// containing returns the mount that a resolved path is in.
func containing(table []proc.Mount, path string) (deepest proc.Mount) {
	for _, m := range table {
		if len(m.Point) >= len(deepest.Point) && strings.HasPrefix(path+"/", strings.TrimSuffix(m.Point, "/")+"/") {
			deepest = m
		}
	}
	return deepest
}

// servers finds the folders that this user's processes have.
func servers() (found []candidate) {
	names, _ := host.FindIn("/proc", "[0-9]*/comm")
	for _, name := range names {
		if comm, _ := os.ReadFile(name); string(comm) != "goosefs\n" {
			continue
		}
		process := filepath.Dir(name)
		if !ours(process) { // another user could make root wait for ever
			continue
		}
		pid, _ := strconv.Atoi(filepath.Base(process))
		files, _ := host.FindIn(process+"/fd", "*")
		for _, file := range files {
			to, _ := os.Readlink(file)
			dir := filepath.Dir(to)
			if filepath.Base(to) == lockFile && inUse(dir) && !slices.ContainsFunc(found, func(c candidate) bool { return c.dir == dir }) {
				found = append(found, candidate{dir: dir, Record: readRecord(dir), busy: true, here: proc.SameNamespace(pid)})
			}
		}
	}
	return found
}

// publishMount lets commands on this host know which directory a mount point shows, until stop is called.
func publishMount(c *conf.Conf, point, root string) (stop func()) {
	r := daemon.RecordOf(conf.RoleFuse, c)
	r.Point, r.Root = point, cmp.Or(root, "/")
	if c.String(daemon.SocketsProperty) == "" {
		if stop, err := daemon.MountRegistry.Publish(r); err == nil { // publish has logged why that fails
			return stop
		}
	}
	return func() {}
}

// Roots returns, for each mount point of the configured cluster on this host, the directory of the namespace that it shows.
func Roots(c *conf.Conf) map[string]string {
	records, _ := daemon.MountRegistry.List(daemon.Trusted)
	roots := map[string]string{}
	for _, r := range records {
		ofCluster := r.HasAnyMaster(c.MasterAddresses())
		if m, mounted, _ := proc.MountAt(r.Point); ofCluster && mounted && m.Type == fuse.Type {
			roots[r.Point] = r.Root
		}
	}
	return roots
}
