package daemon

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/ufs/hidden"
)

// OwnState returns the places on this host's disks that no source may show: those of the server with a configuration, and of the other
// servers of its cluster that have run here. Without a configuration it returns nil.
func OwnState(c *conf.Conf) *hidden.Set { return newSet(c, HostRegistry) }

func newSet(c *conf.Conf, registry Registry) *hidden.Set {
	if c == nil {
		return nil
	}
	others, masters := map[hidden.Place]bool{}, c.MasterAddresses()
	return hidden.NewSet(func() []hidden.Place {
		records, _ := registry.List(func(uid int) bool { return uid == 0 || uid == os.Geteuid() }) // a silent one is heard next time
		for _, r := range records {
			if r.HasAnyMaster(masters) {
				for _, p := range r.State {
					others[p] = true
				}
			}
		}
		all := maps.Clone(others)
		for _, p := range OwnPlaces(c) {
			all[p] = true
		}
		return slices.Collect(maps.Keys(all))
	})
}

// OwnPlaces are the files and folders that a configuration names for both masters and workers, and those that goosefs join uses.
func OwnPlaces(c *conf.Conf) (places []hidden.Place) {
	add := func(shared bool, paths ...string) {
		for _, path := range paths {
			if abs, err := filepath.Abs(path); path != "" && err == nil && !isDescriptor(abs) {
				places = append(places, hidden.Place{Path: abs, Shared: shared})
			}
		}
	}
	journal, metastore, audit := c.String("goosefs.master.journal.folder"), c.String("goosefs.master.metastore.dir"), c.String("goosefs.master.audit.logging.file")
	add(false, "/proc", "/etc/goosefs", "/var/lib/goosefs/tls", c.File(), journal, metastore, audit)
	add(false, slices.Concat(beside(journal, ".aside-"), beside(metastore, ".aside-"), beside(audit, "."))...)
	for _, name := range []string{
		"goosefs.security.token.file", "goosefs.master.secrets.key.file", "goosefs.master.journal.init.from.backup", "goosefs.worker.data.folder",
	} {
		add(false, c.String(name))
	}
	for _, folder := range []string{c.String("goosefs.security.tls.folder"), c.String("goosefs.proxy.tls.folder")} {
		add(false, folder)
		add(false, filesIn(folder, pki.KeyFile, pki.AuthorityKeyFile, pki.TokenKeyFile, pki.SecretsKeyFile)...) // they may be links
	}
	add(true, "/var/lib/goosefs")
	for _, name := range []string{"goosefs.work.dir", "goosefs.conf.dir", "goosefs.master.backup.directory", "goosefs.fuse.drafts.folder"} {
		add(true, c.String(name))
	}
	caches := []string{c.String("goosefs.worker.spool.folder")}
	tiers, _ := c.Tiers() // no worker runs with wrong ones
	for _, t := range tiers {
		for _, d := range t.Dirs {
			caches = append(caches, d.Path)
		}
	}
	for _, folder := range caches {
		add(true, folder)
		add(false, filesIn(folder, "blocks", "quarantine", "aside", "catalog", "history", "lock", "goosefs-worker.json")...)
	}
	return places
}

// isDescriptor reports whether a path stands for whatever the process has open under some number.
func isDescriptor(path string) bool {
	return strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/dev/std") || strings.HasPrefix(path, "/proc/")
}

func filesIn(folder string, names ...string) (paths []string) {
	for _, name := range names {
		if folder != "" {
			paths = append(paths, filepath.Join(folder, name))
		}
	}
	return paths
}

// beside returns the paths that begin with path and infix.
func beside(path, infix string) (paths []string) {
	dir, name := filepath.Split(filepath.Clean(path))
	entries, _ := os.ReadDir(filepath.Clean(dir))
	for _, e := range entries {
		if path != "" && strings.HasPrefix(e.Name(), name+infix) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}
