package worker

import (
	"maps"
	"sync"
	"time"
)

const (
	aheadMost  = 16 << 20        // bytes of readahead that a reader can ask for
	readerIdle = 3 * time.Second // after which a file no longer counts as being read
)

// readahead returns how many bytes to fetch from off on for a reader that asks for ahead bytes.
func (f *fills) readahead(x *file, off, ahead int64) int64 {
	if ahead == 0 {
		return 0
	}
	src, rest := f.sources.peek(x.info.ID), x.info.Length-off
	if src != nil {
		ahead = widen(ahead, src.pace.runway(f.share/f.segment)*f.segment)
	}
	f.readers.note(x.info.ID, rest, time.Now())
	ahead = min(ahead, f.aheadRoom())
	// The range ends at a segment border. Readers advance in small steps, and each would otherwise start a small fetch.
	if ahead >= rest {
		ahead = rest
	} else {
		ahead = max(0, (off+ahead)/f.segment*f.segment-off)
	}
	if src != nil {
		ahead = src.reach(f.self, f.node, x.copies, off, ahead)
	}
	return ahead
}

// aheadRoom is how many bytes may be fetched ahead of one reader.
func (f *fills) aheadRoom() int64 {
	return f.cache.UnreadRoom() / max(1, f.readers.count(time.Now()))
}

// widen decides how much of a source's runway a reader gets. It asks for twice what it has read, which is too little for a source
// with high latency. One that asks for the most has read far enough to get all of the runway.
func widen(ahead, runway int64) int64 {
	factor := int64(4)
	if ahead >= aheadMost {
		factor = 8
	}
	return max(ahead, min(factor*ahead, runway))
}

// sequentialReaders are the files that are being read in order. They share the cache's room for unread bytes equally: together they would
// otherwise fetch more than a small cache holds, and each would evict what the others are about to read. The zero value has none.
type sequentialReaders struct {
	mu       sync.Mutex
	lastRead map[int64]time.Time // by file id
	swept    time.Time
}

// note records a read after which a file has rest bytes left. Readers do not say when they are done, so a file stops counting when its
// reader is near the end.
func (r *sequentialReaders) note(file, rest int64, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if rest <= rangeReady {
		delete(r.lastRead, file)
		return
	}
	if r.lastRead == nil {
		r.lastRead = make(map[int64]time.Time)
	}
	r.lastRead[file] = now
}

// count returns how many files are being read. It forgets idle ones from time to time.
func (r *sequentialReaders) count(now time.Time) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.swept) >= readerIdle/3 {
		r.swept = now
		maps.DeleteFunc(r.lastRead, func(_ int64, last time.Time) bool { return now.Sub(last) >= readerIdle })
	}
	return int64(len(r.lastRead))
}
