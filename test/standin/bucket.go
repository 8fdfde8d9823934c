package standin

import (
	"crypto/md5"
	"encoding/hex"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Object is one version of a key. It is never changed.
type Object struct {
	Data     []byte
	ETag     string // without quotes
	Header   http.Header
	Modified time.Time
}

// Bucket is a store with one bucket, of any name. Its methods other than RoundTrip are those of another program, whose changes are
// listed at once.
type Bucket struct {
	// Refuse, if not nil, is asked about each key of each request. An answer other than nil is sent in place of the store's.
	// It must not call the bucket.
	Refuse func(Request) *Refusal
	// Crash, if not nil, is asked about each completion. If it returns true the request fails, and the upload is gone without an object.
	// A repetition is then answered with success, as by MinIO when it was killed at that moment. It must not call the bucket.
	Crash func(Request) bool
	// DeniesTags says that the keys may neither read nor write tags. As at Amazon, a HEAD then counts none.
	DeniesTags bool

	rules Rules
	mu    struct {
		sync.Mutex
		objects   map[string]*Object
		past      map[string][]former // oldest first
		written   map[string]time.Time
		uploads   map[string]*upload
		crashed   map[string]bool // by the id of the upload
		begun     int
		versioned bool
		asked     map[Op]int
		throttled int
	}
}

// former is what listings show of a key until a time. object is nil if the key was free.
type former struct {
	object *Object
	until  time.Time
}

// New returns an empty bucket.
func New(rules Rules) *Bucket {
	b := &Bucket{rules: rules}
	b.mu.objects, b.mu.past, b.mu.written = map[string]*Object{}, map[string][]former{}, map[string]time.Time{}
	b.mu.uploads, b.mu.crashed, b.mu.asked = map[string]*upload{}, map[string]bool{}, map[Op]int{}
	return b
}

func newObject(data []byte, header http.Header) *Object {
	sum := md5.Sum(data)
	return &Object{Data: data, ETag: hex.EncodeToString(sum[:]), Header: header, Modified: time.Now().UTC().Truncate(time.Second)}
}

// Put writes an object. header has pairs of a name and a value.
func (b *Bucket) Put(key string, data []byte, header ...string) {
	h := http.Header{}
	for pair := range slices.Chunk(header, 2) {
		h.Set(pair[0], pair[1])
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.set(key, newObject(slices.Clone(data), h))
	delete(b.mu.past, key)
}

// Delete removes one key.
func (b *Bucket) Delete(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.set(key, nil)
	delete(b.mu.past, key)
}

// set gives a key an object, or none. The caller holds the lock.
func (b *Bucket) set(key string, o *Object) {
	old := b.mu.objects[key]
	if b.rules.ListingLag > 0 {
		b.mu.past[key] = append(b.mu.past[key], former{old, time.Now().Add(b.rules.ListingLag)})
	}
	if o != nil {
		b.mu.objects[key] = o
		return
	}
	delete(b.mu.objects, key)
	for _, u := range b.mu.uploads {
		u.overtaken = u.overtaken || u.key == key && old != nil
	}
}

// Objects returns all objects, by key.
func (b *Bucket) Objects() map[string]*Object {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.mu.objects)
}

// Keys returns all keys, in order.
func (b *Bucket) Keys() []string { return slices.Sorted(maps.Keys(b.Objects())) }

// Parts returns how many parts the unfinished uploads of each key have. A key without parts is left out.
func (b *Bucket) Parts() map[string]int {
	b.mu.Lock()
	defer b.mu.Unlock()
	parts := map[string]int{}
	for _, u := range b.mu.uploads {
		if len(u.parts) > 0 {
			parts[u.key] += len(u.parts)
		}
	}
	return parts
}

// Uploads returns how many uploads are neither complete nor aborted.
func (b *Bucket) Uploads() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.mu.uploads)
}

// Asked returns how many requests of a kind have come.
func (b *Bucket) Asked(op Op) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.asked[op]
}

// Throttled returns how many writes came too soon after another one of their key.
func (b *Bucket) Throttled() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.throttled
}

// EnableVersioning ends the effect of x-cos-forbid-overwrite. Nothing else shows it.
func (b *Bucket) EnableVersioning() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.versioned = true
}
