package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/client"
	"goosefs/internal/namesonly"
)

const (
	autoListAfter   = 16 // names that were asked for one by one before their directory is listed
	autoListAgain   = 2  // the same, at least, for a directory whose listing has grown old
	autoListEntries = 64 // entries that are read for each of these: they cost about what it did
)

// autoList decides when a directory is listed for the directory cache though nobody reads it: who asks for many of its names one by
// one asks for more of them, and again when the kernel has forgotten them. It never costs much more than the questions
// did. The zero value has seen nothing.
type autoList struct {
	asked   int // names, since the last whole listing
	next    int // studied again at so many
	running bool
}

// missed notes that a name was asked for. The directory is to be listed, up to so many entries; 0: not now.
// had is how many entries its old listing has; 0: there is none.
func (s *autoList) missed(had int) (most int) {
	after := autoListAfter
	if had > 0 {
		after = min(after, max(autoListAgain, had/autoListEntries+1))
	}
	s.asked++
	if s.running || s.asked < max(after, s.next) {
		return 0
	}
	s.running = true
	return s.asked * autoListEntries
}

// ended notes whether the listing was kept: it is not if the directory has more entries, or changed meanwhile.
func (s *autoList) ended(kept bool) {
	s.running = false
	s.next = 2 * s.asked
	if kept {
		*s = autoList{}
	}
}

// autoListsMax is of how many directories is known what was asked for. An epoch in random order visits all of its own in turn.
const autoListsMax = 50_000

// missed notes that a name of the directory was asked for.
func (n node) missed() {
	if !n.m.trust.confirmed(n.m.trust.now()) || n.m.nameTimeout() == 0 {
		return // nothing would be kept
	}
	had := 0
	if old := n.lastListing(); old != nil {
		had = old.list.count
	}
	n.m.autoLists.changeBounded(n.id, autoListsMax, func(s *autoList) {
		if most := s.missed(had); most > 0 {
			go n.listNames(most)
		}
	})
}

// listNames lists the directory for the directory cache, up to so many entries.
func (n node) listNames(most int) {
	at := n.path()
	kept := at != "" && n.m.listUpTo(n.m.serving, at, n.ino(), most)
	n.m.autoLists.change(n.id, func(s *autoList) { s.ended(kept) })
}

// listUpTo caches the listing of a directory, unless it has more than most entries.
func (m *view) listUpTo(ctx context.Context, at string, ino uint64, most int) (kept bool) {
	m.stats.lists.Add(1)
	return m.listAndCache(ctx, at, ino, func(client.Info, error) bool {
		most--
		return most >= 0
	})
}

// listAndCache lists a directory, and puts the listing into the directory cache if it comes whole. Each entry is told, or the error
// that ends the listing, until each returns false.
func (m *view) listAndCache(ctx context.Context, at string, ino uint64, each func(client.Info, error) bool) (kept bool) {
	entry, asked, learned := m.dirs.begin(at, ino), m.trust.now(), time.Now()
	defer m.dirs.abandon(entry)
	usual := true
	for info, err := range m.entries(ctx, at) {
		if err == nil && info.Path == at && !info.Dir {
			err = syscall.ESTALE // it became a file
		}
		if err == nil && !validName(info.Name) {
			m.log.Warn("hiding an entry that has an invalid name", "path", info.Path)
			continue
		}
		if !each(info, err) || err != nil {
			return false
		}
		if usual = usual && !namesonly.Placeholder(info.ID) && entry.list.bytes < m.dirs.most/2 && entry.list.add(info) == nil; !usual {
			entry.list = encodedDir{path: at}
		}
	}
	entry.list.trim()
	return usual && m.trust.confirmed(asked) && ctx.Err() == nil && m.dirs.commit(entry, asked, learned)
}
