package client

import (
	"container/list"
	"sync"
	"time"
)

// sharedAhead shares the memory for what is fetched ahead among the files that are read: [Config].ReadAheadTotal. The zero value
// sets no limit.
type sharedAhead struct {
	most int64 // pages of all files

	mu struct {
		sync.Mutex
		files map[*File]*list.Element
		order list.List // of *aheadFile, the one read last in front
		held  int64     // their pages
	}
}

// aheadFile is a file that is read, or was and is still open.
type aheadFile struct {
	file *File
	held int64     // pages
	last time.Time // it was read
}

// aheadFor is how long a file counts as being read after a read.
const aheadFor = time.Second

// pagesRead is how many pages a file has that are not ahead: the one that is read, and the one before.
const pagesRead = 2

// read notes that a file is read, and how many pages it has. It may have so many ahead; idle files are to give up theirs.
func (s *sharedAhead) read(x *File, held int64, now time.Time) (ahead int64, idle []*File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.mu.files[x]
	if at == nil {
		if s.mu.files == nil {
			s.mu.files = make(map[*File]*list.Element)
		}
		at = s.mu.order.PushFront(&aheadFile{file: x})
		s.mu.files[x] = at
	}
	s.mu.order.MoveToFront(at)
	one := at.Value.(*aheadFile)
	s.mu.held += held - one.held
	one.held, one.last = held, now
	for s.mu.held > s.most {
		last := s.mu.order.Back().Value.(*aheadFile)
		if now.Sub(last.last) <= aheadFor {
			break
		}
		s.removeLocked(last.file)
		idle = append(idle, last.file)
	}
	return max(1, s.most/s.sharersLocked(now)-pagesRead), idle
}

// sharersLocked is how many files are being read in sequence, at least 1. Others have a page at most.
func (s *sharedAhead) sharersLocked(now time.Time) (n int64) {
	for at := s.mu.order.Front(); at != nil && n < s.most; at = at.Next() {
		one := at.Value.(*aheadFile)
		if now.Sub(one.last) > aheadFor {
			break
		}
		if one.held > 1 {
			n++
		}
	}
	return max(1, n)
}

func (s *sharedAhead) remove(x *File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeLocked(x)
}

func (s *sharedAhead) removeLocked(x *File) {
	if at := s.mu.files[x]; at != nil {
		s.mu.held -= s.mu.order.Remove(at).(*aheadFile).held
		delete(s.mu.files, x)
	}
}

// shareAhead sets how much the file may fetch ahead.
func (x *File) shareAhead() {
	s := x.fs.ahead
	if s.most == 0 {
		return
	}
	x.mu.Lock()
	if x.ctx.Err() != nil {
		x.mu.Unlock()
		return
	}
	ahead, idle := s.read(x, int64(max(1, len(x.mu.pages))), time.Now()) // this read may be the last, and leave a page
	x.mu.window.ahead = min(ahead, max(0, x.fs.cfg.ReadAhead/pageSize))
	x.mu.Unlock()
	for _, other := range idle {
		other.dropPages()
	}
}

// dropPages gives up what was fetched and not read. Who reads on fetches it again.
func (x *File) dropPages() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, pg := range x.mu.pages {
		x.dropLocked(pg)
	}
	x.mu.pages = make(map[int64]*page) // one that is emptied keeps its memory
}
