package conf

import (
	"maps"
	"slices"
	"strings"
)

// Reload is what is in force in a running process that has read its configuration again: of what was read, the properties that
// can change in a running process, see [Property.Live], and of the rest what was in force before.
func (c *Conf) Reload(read *Conf) *Conf {
	now := *c
	now.file, now.set, now.values = read.file, maps.Clone(c.set), maps.Clone(c.values)
	if now.set == nil {
		now.set = map[string]setting{}
	}
	sameFolders := slices.Equal(c.tierFolders(), read.tierFolders())
	for _, name := range c.names(read) {
		if c.schema.live(name) && (sameFolders || !isQuota(name)) {
			replace(now.set, read.set, name)
			replace(now.values, read.values, name)
		}
	}
	return &now
}

// IsLive says whether a running process takes over a change of a property when it reads its configuration again.
func IsLive(name string) bool { return newSchema(Table()).live(name) }

// Changes lists the properties that processes of a role read and that newer gives another value, sorted by name.
func (c *Conf) Changes(newer *Conf, role Role) (changed []Entry) {
	for _, name := range c.names(newer) {
		old, _ := c.Lookup(name)
		e, known := newer.Lookup(name)
		if !known { // it is not set any more, and not in the table
			e = Entry{Name: name, Secret: old.Secret}
		}
		if old.Value != e.Value && c.schema.reads(role, name) {
			changed = append(changed, e)
		}
	}
	return changed
}

// names are the properties that either configuration has a value of, sorted.
func (c *Conf) names(other *Conf) []string {
	all := maps.Clone(c.values)
	maps.Copy(all, other.values)
	return sortedKeys(all)
}

func replace[V any](in, from map[string]V, name string) {
	if v, ok := from[name]; ok {
		in[name] = v
	} else {
		delete(in, name)
	}
}

// tierFolders are the folders of all tiers in their order.
func (c *Conf) tierFolders() (paths []string) {
	tiers, _ := c.Tiers()
	for _, t := range tiers {
		for _, d := range t.Dirs {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// isQuota tells the properties that list a value for each folder of a tier.
func isQuota(name string) bool {
	return strings.HasSuffix(name, ".dirs.quota") || name == "goosefs.worker.ramdisk.size"
}

// live says whether a running process takes over a change of the property.
func (s *schema) live(name string) bool {
	p, known := s.find(name)
	return known && p.Live || !known && isStoreOption(name)
}

// reads says whether processes of a role look at the property.
func (s *schema) reads(role Role, name string) bool {
	p, known := s.find(name)
	switch {
	case !known:
		return isStoreOption(name) && role == RoleMaster
	case p.Ignored != "":
		return false
	case p.Scope == Master:
		return role == RoleMaster
	case p.Scope == Worker:
		return role == RoleWorker
	case p.Scope == Client:
		return role != RoleMaster
	}
	return true
}

// isStoreOption tells the properties of Hadoop and Amazon, which are passed on to under file systems though the table lacks them.
func isStoreOption(name string) bool {
	return strings.HasPrefix(name, "fs.") || strings.HasPrefix(name, "aws.")
}
