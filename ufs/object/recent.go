package object

import (
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/ufs"
)

// presence is what a mount knows of a key that it has changed.
type presence uint8

const (
	uncertain presence = iota // a request may have changed it
	present
	absent
	vacated // the keys below this directory were removed; nothing is known of its marker
)

// recentKey is a key for which listings may not be up to date.
type recentKey struct {
	key      string
	presence presence
	etag     string // if present; "": any

	first, last uint64 // revisions at which it was noted
	noted       time.Time
}

// recentKeys is a sorted set of the keys that were noted within [ufs.ListingLag]. The zero value is empty.
type recentKeys struct {
	mu struct {
		sync.Mutex
		chunks   [][]recentKey // none is empty
		revision uint64
		swept    time.Time
	}
}

// chunkKeys bounds the keys that an insertion moves.
const chunkKeys = 256

// locate returns the position of the first key that is not below key. It is behind the end of the last chunk if there is none.
func (r *recentKeys) locate(key string) (chunk, index int, found bool) {
	chunks := r.mu.chunks
	if len(chunks) == 0 {
		return 0, 0, false
	}
	chunk, _ = slices.BinarySearchFunc(chunks[:len(chunks)-1], key, func(c []recentKey, key string) int { return strings.Compare(c[len(c)-1].key, key) })
	index, found = slices.BinarySearchFunc(chunks[chunk], key, func(k recentKey, key string) int { return strings.Compare(k.key, key) })
	return chunk, index, found
}

// note records the state of a key. If the key is in the set and replaces is not nil, that decides whether the state is recorded.
func (r *recentKeys) note(k recentKey, replaces func(old recentKey) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sweep()
	r.mu.revision++
	k.first, k.last, k.noted = r.mu.revision, r.mu.revision, time.Now()
	if len(r.mu.chunks) == 0 {
		r.mu.chunks = [][]recentKey{{k}}
		return
	}
	chunk, index, found := r.locate(k.key)
	keys := r.mu.chunks[chunk]
	if found {
		if old := keys[index]; replaces == nil || replaces(old) {
			k.first = old.first
			keys[index] = k
		}
		return
	}
	keys = slices.Insert(keys, index, k)
	r.mu.chunks[chunk] = keys
	if len(keys) > chunkKeys {
		half := len(keys) / 2
		r.mu.chunks = slices.Replace(r.mu.chunks, chunk, chunk+1, slices.Clone(keys[:half]), slices.Clone(keys[half:]))
	}
}

// sweep drops old keys, at most once a minute.
func (r *recentKeys) sweep() {
	now := time.Now()
	if now.Sub(r.mu.swept) < time.Minute {
		return
	}
	r.mu.swept = now
	for i, keys := range r.mu.chunks {
		r.mu.chunks[i] = slices.DeleteFunc(keys, func(k recentKey) bool { return now.Sub(k.noted) > ufs.ListingLag })
	}
	r.mu.chunks = slices.DeleteFunc(r.mu.chunks, func(keys []recentKey) bool { return len(keys) == 0 })
}

// revision returns a number that no later note has reached.
func (r *recentKeys) revision() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sweep()
	return r.mu.revision
}

// next returns the first key that is not below from.
func (r *recentKeys) next(from string) (k recentKey, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	chunk, index, _ := r.locate(from)
	if len(r.mu.chunks) == 0 || index == len(r.mu.chunks[chunk]) {
		return k, false
	}
	return r.mu.chunks[chunk][index], true
}

// get returns a key, if it was first noted up to a revision.
func (r *recentKeys) get(key string, revision uint64) (k recentKey, ok bool) {
	k, ok = r.next(key)
	return k, ok && k.key == key && k.first <= revision
}
