package fuse

import (
	"slices"
	"sync/atomic"
)

// writerGroups are the groups of [Options.WriterGroups], as last asked for. The kernel asks for a file's attributes anew before it
// denies access, so GetAttr alone has to refresh them.
type writerGroups struct{ known atomic.Pointer[[]uint32] }

func (w *writerGroups) refresh(ask func() []uint32) {
	if ask != nil {
		w.known.Store(new(ask()))
	}
}

// show returns the mode and the group that let the groups change a file as its owner may. That holds for what everybody may read, and
// for what one of the groups may; private files stay private.
func (w *writerGroups) show(mode, gid uint32) (shownMode, shownGID uint32) {
	known := w.known.Load()
	if known == nil || len(*known) == 0 {
		return mode, gid
	}
	const read = 4
	groups, owner, group, others := *known, mode>>6&7, mode>>3&7, mode&7
	member := slices.Contains(groups, gid)
	switch {
	case others&read == 0 && member && group&read != 0:
		return mode | owner<<3, gid
	case others&read == 0:
		return mode, gid
	case len(groups) == 1 && (member || group == others):
		return mode | owner<<3, groups[0]
	}
	return mode | owner<<3 | owner, gid // a file has one group only
}
