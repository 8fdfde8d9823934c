package metasync

import (
	"sync"
	"time"
)

// pagedReaders has a timer for each directory of which a client has read some pages, but not the last. The zero value is empty.
type pagedReaders struct {
	mu     sync.Mutex
	timers map[string]*time.Timer
}

// expect has giveUp called unless the next page of a directory is read within a time. A nil giveUp expects none.
func (s *pagedReaders) expect(dir string, within time.Duration, giveUp func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.timers[dir]; t != nil {
		t.Stop()
		delete(s.timers, dir)
	}
	if giveUp == nil {
		return
	}
	if s.timers == nil {
		s.timers = map[string]*time.Timer{}
	}
	s.timers[dir] = time.AfterFunc(within, func() {
		s.expect(dir, 0, nil)
		giveUp()
	})
}

// BeginListing is called before a directory or a page of it is listed for a client. end says what was sent, and whether all of that arrived.
//
// The refresh follows a directory once it was read to its end. A reader who stops early must not have it list a large one in every round.
// Then nothing keeps the entries fresh that mounts have got, so they are told to drop them before they are too old.
func (l *Syncer) BeginListing(p string, max MaxAge) (end func(page Page, sent bool)) {
	t := l.refreshing(max)
	if t == nil {
		return func(Page, bool) {}
	}
	r, _ := l.store.Resolve(p)
	followed := r.Inode != nil && t.Listed(r.Inode.ID)
	return func(page Page, sent bool) {
		dir := page.Dir
		if followed || dir.Inode == nil || !dir.Inode.Dir {
			return
		}
		drop := func() { l.leader.Push([]string{dir.Path}) }
		switch {
		case page.More:
			t.Unlist(dir.Inode.ID)
			l.readers.expect(dir.Path, time.Duration(max)/2, drop)
		case !sent && t.Unlist(dir.Inode.ID), page.Whole == nil && page.Names == nil && !dir.Inode.ChildrenLoaded:
			drop()
		case sent && page.Whole == nil:
			l.readers.expect(dir.Path, 0, nil)
		}
	}
}
