package metasync

import "goosefs/ufs"

const (
	listingMemory = 256 << 20 // bytes, for all listings of a master
	pageBytes     = 256 << 10 // that a page of a source is taken to have
)

// memory is the bound on what listings keep together: the page that each load is at, the pages that sources request ahead, and the lists of
// names in loads and in the cache. Pages ahead may take half of it.
//
// No load waits for room, since one load may depend on another, and a source may hang. So each load that somebody waits for can exceed
// the bound by its page and by fewestNames twice.
type memory struct {
	limit int
	ahead *ufs.PageBudget
}

func newMemory(limit int) memory {
	return memory{limit: limit, ahead: ufs.NewPageBudget(limit / 2 / pageBytes)}
}

// makeRoom is called by a load that has taken a page. It evicts from the cache of names first. If that is not enough, the largest goes
// first of the loads that nobody waits for, and the caller's own list, which loses its older half. Their readers go on at their cursors.
func (l *Syncer) makeRoom(caller *load) {
	l.loads.mu.Lock()
	defer l.loads.mu.Unlock()
	for {
		used, largest := l.loads.usageLocked(caller)
		room := l.memory.limit - l.memory.ahead.Held()*pageBytes - used
		evicted := l.names.shrink(room)
		switch {
		case evicted: // a load may still have what was evicted
		case room >= 0 || largest == nil:
			return
		case largest == caller:
			caller.names = caller.names.newerHalf()
		default:
			largest.endLocked()
		}
	}
}

// usageLocked returns the bytes of all loads, and the largest load that can give some up for the caller. That may be nil.
func (s *loads) usageLocked(caller *load) (used int, largest *load) {
	most := 0
	for _, loads := range s.byPath {
		for _, ld := range loads {
			bytes := ld.bytesLocked()
			used += bytes
			yields := ld != caller && ld.waiters == 0 || ld == caller && ld.names.divisible()
			if yields && bytes > most {
				most, largest = bytes, ld
			}
		}
	}
	return used, largest
}

// bytesLocked leaves out a list that the cache counts.
func (ld *load) bytesLocked() (bytes int) {
	if ld.canceled {
		return 0
	}
	if !ld.done {
		bytes = pageBytes
	}
	if ld.names != nil && !ld.names.cached.Load() {
		bytes += ld.names.size()
	}
	return bytes
}
