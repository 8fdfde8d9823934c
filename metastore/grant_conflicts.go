package metastore

import "path"

// grantsAgainst returns the grants that have to end before a command is applied.
func (t *tree) grantsAgainst(c command) (grants []Grant) {
	set := t.s.mu.state.grants
	if set == nil {
		return nil
	}
	if list, is := c.(ApplyList); is {
		for _, change := range list.Changes {
			for _, e := range change.Expected {
				grants = set.around(grants, e.Path, ReachTree, list.Queue)
			}
		}
		return grants
	}
	paths, reach := t.reachOf(c)
	own := t.header.Queue
	if t.surprisesHolder(c) {
		own = 0
	}
	for _, p := range paths {
		grants = set.around(grants, path.Clean(p), reach, own)
	}
	return grants
}

// reachOf returns where a command changes what a holder relies on.
func (t *tree) reachOf(c command) ([]string, Reach) {
	paths, trees := changedPaths(c)
	paths = append(paths, t.pathsOfFile(c)...)
	switch c := c.(type) {
	case LoadEntries:
		return t.alteredBy(c), ReachTree
	case Link:
		paths = append(paths, t.pathsOfFile(PatchFile{Number: c.Number})...)
	case BeginUpload:
		if c.Early != 0 {
			paths = append(paths, t.pathsOfFile(PatchFile{Number: c.Early})...)
		}
	case SetACL:
		paths, trees = []string{c.Path}, c.Recursive
	case UpdateMount:
		paths, trees = []string{c.Path}, true
	case RemoveMount:
		paths, trees = []string{c.Path}, true
	}
	if trees {
		return paths, ReachTree
	}
	return paths, ReachEntry
}

// surprisesHolder reports whether a command ends a grant although its holder has asked for it. It would change the paths or the rules of
// directories in which changes are being queued, or make those wait.
func (t *tree) surprisesHolder(c command) bool {
	switch c := c.(type) {
	case Rename:
		src, err := t.existing(c.name(), c.Src)
		if err == nil && src.inode.Dir {
			return true
		}
	case SetAttribute:
		if f, err := t.existing(c.name(), c.Path); err == nil && f.inode.Dir && len(c.SetXattr)+len(c.RemoveXattr) > 0 {
			return true
		}
	case SetACL, BeginUpload:
		return true
	}
	return t.header.Wait
}

// alteredBy returns the paths at which a reading of the UFS contradicts what a holder may know. The first listing of a directory does not.
func (t *tree) alteredBy(c LoadEntries) (paths []string) {
	f, err := t.existing(c.name(), c.Dir)
	if err != nil {
		return nil
	}
	for _, g := range c.Gone {
		paths = append(paths, join(f.path, g.Name))
	}
	complete := f.inode.ChildrenLoaded || f.inode.Persistence != Persisted
	for _, e := range c.Entries {
		alters := complete
		if old := t.child(f.inode.ID, e.Name); old != nil {
			alters = !old.unpersisted() && (old.Dir != e.Dir || old.FollowedLink != e.FollowedLink || complete && !e.Dir && !e.is(old))
		}
		if alters {
			paths = append(paths, join(f.path, e.Name))
		}
	}
	return paths
}
