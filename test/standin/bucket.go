// Package standin is a bucket in memory that speaks S3's protocol with the delays and refusals that one vendor documents for its
// store. It checks no signatures. Its rules are kept apart from the profiles of ufs/object, so that a wrong profile fails a test.
//
// A [Bucket] is an http.RoundTripper that needs no network, so it also works in simulated time. Buckets are addressed by path.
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

// Describe gives an object other headers. It keeps its ETag and its time.
func (b *Bucket) Describe(key string, header http.Header) {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := *b.mu.objects[key]
	o.Header = header
	b.mu.objects[key] = &o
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

// Object returns the object of a key, or nil.
func (b *Bucket) Object(key string) *Object {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.objects[key]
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

// Rules are the ways in which a store differs from one that takes every request and ignores all conditions of writes.
type Rules struct {
	Name string // of the profile

	Conditions   bool // If-None-Match and If-Match hold for writes
	DeleteByETag bool // ETags in removals hold
	Forbid       bool // x-cos-forbid-overwrite holds, until the bucket gets versioning
	Overtaken    bool // an upload whose key was deleted after it began cannot be completed on a condition

	ListingLag    time.Duration // for which listings show a key as it was before a request changed it
	WriteInterval time.Duration // within which a second write of a key gets 429

	EqualParts      bool // all parts but a shorter last one must have one length
	NoPartCopies    bool
	PlainPartCopies bool // a copy into a part is refused if it has a condition
	NoBatchDelete   bool
	NoListV2        bool
	LongestKey      int
	MostMetadata    int // bytes of names and values
	ACLs            bool

	NoMetadata bool // and an ETag depends on the bytes alone
	NoMarkers  bool // a key that ends in a slash is refused
	Redirects  bool // a read is sent to another host, which takes no credentials and no conditions
}

// Stores returns the rules for each profile. The sources are those that object.Profiles names.
func Stores() []Rules {
	return []Rules{
		{Name: "amazon", Conditions: true, DeleteByETag: true, Overtaken: true, LongestKey: 1024, MostMetadata: 2 << 10, ACLs: true},
		{Name: "cos", Forbid: true, ListingLag: 20 * time.Second, NoListV2: true, LongestKey: 850},
		{Name: "oss", Forbid: true, LongestKey: 1023},
		{Name: "google", WriteInterval: time.Second, NoPartCopies: true, NoBatchDelete: true, LongestKey: 1024},
		{Name: "r2", Conditions: true, WriteInterval: time.Second, EqualParts: true, PlainPartCopies: true, LongestKey: 1024},
		{Name: "hub", Conditions: true, NoPartCopies: true, NoMetadata: true, NoMarkers: true, Redirects: true, LongestKey: 1024},
		{Name: "generic", LongestKey: 1024},
	}
}

// Store returns the rules of one profile.
func Store(name string) Rules {
	for _, rules := range Stores() {
		if rules.Name == name {
			return rules
		}
	}
	panic("no stand-in for the profile " + name)
}
