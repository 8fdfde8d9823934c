package object

import (
	"context"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Some stores answer a HEAD with the present state of a key, but list it as it was a while ago. A mount of such a store notes each
// key that it changes ([recentKeys]), and compares every page of a listing with these notes. Where the two differ, a HEAD
// decides, since another program may have changed the key again. So a listing that is up to date costs no further request, and the
// rest of this package sees its own changes as if the store were consistent.

// Consistency says how soon the listings of a store show a change.
type Consistency int

const (
	// CurrentListings show it at once.
	CurrentListings Consistency = iota
	// UnknownListings are corrected for the mount's own changes.
	UnknownListings
	// LateListings are known to lag. They are corrected too, and a HEAD confirms each lookup and each object that is to be removed.
	LateListings
)

var _ ufs.LateLister = (*UFS)(nil)

// ListsLate implements [ufs.LateLister].
func (b *bucket) ListsLate() bool { return b.opt.Listings == LateListings }

// Recheck implements [ufs.LateLister].
func (ls *lister) Recheck(names ...string) {
	for _, name := range names {
		ls.noteKey(recentKey{key: ls.key(name), presence: uncertain}, nil)
	}
}

// changedNames collects names for [UFS.TakeChanged].
type changedNames struct {
	mu struct {
		sync.Mutex
		wanted bool
		names  []string
	}
}

func (c *changedNames) add(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.wanted {
		c.mu.names = append(c.mu.names, name)
	}
}

// TakeChanged implements [ufs.LateLister].
func (ls *lister) TakeChanged() (names []string) {
	c := &ls.changed
	c.mu.Lock()
	defer c.mu.Unlock()
	names, c.mu.names, c.mu.wanted = c.mu.names, nil, true
	return names
}

// Exists implements [ufs.LateLister].
func (ls *lister) Exists(ctx context.Context, name string, dir bool) (bool, error) {
	const op = "stat"
	name, err := ls.enterTarget(ctx, op, name)
	if err != nil {
		return false, err
	}
	if !dir {
		o, err := ls.observe(ctx, op, ls.key(name))
		return o.Key != "", err
	}
	marker, err := ls.observe(ctx, op, ls.folder(name))
	if marker.Key != "" || err != nil {
		return err == nil, err
	}
	keys, _, _, err := ls.page(ctx, op, name, query{prefix: ls.folder(name), flat: true, most: 1, confirm: true})
	if len(keys) > 0 || err != nil {
		return err == nil, err
	}
	marker, err = ls.folderMarker(ctx, op, name)
	return marker.Key != "", err
}

func (ls *lister) noteKey(k recentKey, replaces func(old recentKey) bool) {
	if ls.opt.Listings != CurrentListings {
		ls.recent.note(k, replaces)
	}
}

// noteWrite records the outcome of a request that gives a name an object. The ETag may be empty.
func (ls *lister) noteWrite(name, etag string, err error) {
	if err == nil {
		ls.writes.note(name, ls.opt.WriteInterval)
	}
	ls.noteOutcome(recentKey{key: ls.key(name), presence: present, etag: strings.Trim(etag, `"`)}, err)
}

// noteRemoval records the outcome of a request that removes a key.
func (ls *lister) noteRemoval(key string, err error) {
	ls.noteOutcome(recentKey{key: key, presence: absent}, err)
}

func (ls *lister) noteOutcome(intended recentKey, err error) {
	switch {
	case err == nil:
		ls.noteKey(intended, nil)
	case ufs.Retryable(err) || ufs.Errno(err) == syscall.ECANCELED:
		ls.noteKey(recentKey{key: intended.key, presence: uncertain}, nil)
	default:
		return
	}
	ls.changed.add(strings.TrimPrefix(intended.key, ls.prefix))
}

// noteVacated records that a directory loses keys, and so may vanish, with the directories in it that lead to these keys.
func (ls *lister) noteVacated(dir string, keys ...store.Object) {
	top := ls.folder(dir)
	seen := map[string]bool{top: true}
	for _, o := range keys {
		for i := len(top); i < len(o.Key); i++ {
			if o.Key[i] == '/' {
				seen[o.Key[:i+1]] = true
			}
		}
	}
	for folder := range seen {
		ls.noteKey(recentKey{key: folder, presence: vacated}, func(old recentKey) bool { return old.presence == vacated })
		ls.changed.add(strings.TrimPrefix(folder, ls.prefix))
	}
}

// observe looks a key up by a HEAD, and notes what it finds. It describes the object as a listing would; the Key is empty if there
// is none.
func (ls *lister) observe(ctx context.Context, op, key string) (store.Object, error) {
	before := ls.recent.revision()
	o, err := ls.head(ctx, op, strings.TrimPrefix(key, ls.prefix))
	found := recentKey{key: key, presence: present, etag: o.ETag}
	switch {
	case err == nil:
		o.Key = key
	case ufs.Errno(err) == syscall.ENOENT:
		o, found = store.Object{}, recentKey{key: key, presence: absent}
	default:
		return store.Object{}, err
	}
	ls.noteKey(found, func(old recentKey) bool { return old.last <= before }) // else a request has changed it meanwhile
	return o, nil
}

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

// correction is how far one listing has been compared with the recent keys.
type correction struct {
	revision uint64          // of the recent keys when the listing began; what was first changed later need not be shown
	passed   string          // the highest entry of the pages so far
	added    map[string]bool // entries that the store had not listed, and may on a later page
}

// suspect is an entry of a page that has to be looked up: an object, or a common prefix.
type suspect struct {
	entry   string
	witness string // of a common prefix that is not listed: a key below it that should be there
	listed  bool

	found store.Object // no Key: it is not there
}

// entryOf returns the entry under which a query shows a key, and whether that is a common prefix.
func (q query) entryOf(key string) (entry string, common bool) {
	rest, inside := strings.CutPrefix(key, q.prefix)
	if slash := strings.IndexByte(rest, '/'); inside && slash >= 0 && !q.flat {
		return q.prefix + rest[:slash+1], true
	}
	return key, false
}

// contradicts reports whether a note speaks against an entry of a listing.
func (k recentKey) contradicts(listed store.Object, common bool) bool {
	switch k.presence {
	case present:
		return !common && k.etag != "" && listed.ETag != "" && k.etag != listed.ETag
	case vacated:
		return common
	}
	return true
}

// correct returns a page of a listing as it should be. more says that it is not the last.
func (ls *lister) correct(ctx context.Context, op, name string, q query, page []store.Object, more bool) ([]store.Object, error) {
	c := q.correction
	if c.revision == 0 && !q.confirm {
		return page, nil
	}
	sorted := ls.keeps(byKey) != 0 && (&sequence{flat: q.flat}).add(page)&byKey == 0
	listed, highest := make(map[string]bool, len(page)), c.passed
	var suspects []*suspect
	page = slices.DeleteFunc(page, func(o store.Object) bool {
		listed[o.Key], highest = true, max(highest, o.Key)
		return c.added[o.Key]
	})
	for _, o := range page {
		_, common := q.entryOf(o.Key)
		k, noted := ls.recent.get(o.Key, c.revision)
		if strings.HasPrefix(o.Key, q.prefix) && (q.confirm || noted && k.contradicts(o, common)) {
			suspects = append(suspects, &suspect{entry: o.Key, listed: true})
		}
	}
	if sorted || c.passed == "" && !more { // else a key that is missing may be on another page
		suspects = append(suspects, ls.unlisted(q, listed, highest, more)...)
	}
	c.passed = highest
	if len(suspects) == 0 {
		return page, nil
	}
	err := inParallel(ctx, ls.Link(), suspects, func(ctx context.Context, s *suspect) (err error) {
		s.found, err = ls.lookUp(ctx, op, name, q, s)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, s := range suspects {
		if s.listed != (s.found.Key != "") { // the work of a predecessor, which a successor may not hear of otherwise
			ls.changed.add(strings.TrimPrefix(s.entry, ls.prefix))
		}
	}
	return c.merge(page, suspects, sorted), nil
}

// unlisted returns the entries that a page lacks although recent keys should make them. Unless it is the last, it ends at highest.
func (ls *lister) unlisted(q query, listed map[string]bool, highest string, more bool) (missing []*suspect) {
	passed := max(q.after, q.correction.passed)
	for from := max(q.prefix, passed); ; {
		k, ok := ls.recent.next(from)
		if !ok || !strings.HasPrefix(k.key, q.prefix) {
			return missing
		}
		entry, common := q.entryOf(k.key)
		switch {
		case more && entry > highest:
			return missing
		case entry <= passed || listed[entry]:
		case k.first > q.correction.revision || k.presence == absent || k.presence == vacated:
			from = k.key + "\x00"
			continue
		default:
			missing = append(missing, &suspect{entry: entry, witness: k.key})
		}
		from = entry + "\x00"
		if common {
			from = max(entry+"\xff", k.key+"\x00") // behind all keys that are UTF-8
		}
	}
}

// lookUp finds out what the store has for an entry.
func (ls *lister) lookUp(ctx context.Context, op, name string, q query, s *suspect) (store.Object, error) {
	if _, common := q.entryOf(s.entry); !common {
		return ls.observe(ctx, op, s.entry)
	}
	if s.witness != "" {
		if o, err := ls.observe(ctx, op, s.witness); o.Key != "" || err != nil {
			return store.Object{Key: s.entry}, err
		}
	}
	below, _, _, err := ls.page(ctx, op, name, query{prefix: s.entry, flat: true, most: 1, confirm: q.confirm})
	if len(below) == 0 {
		return store.Object{}, err
	}
	return store.Object{Key: s.entry}, nil
}

// merge puts what was found in the place of the suspects. sorted says that the store lists by key.
func (c *correction) merge(page []store.Object, suspects []*suspect, sorted bool) []store.Object {
	replaced, grown := map[string]store.Object{}, false
	for _, s := range suspects {
		if s.listed {
			replaced[s.entry] = s.found
		} else if s.found.Key != "" {
			page, grown = append(page, s.found), true
			c.added[s.entry] = true
		}
	}
	for i, o := range page {
		if found, ok := replaced[o.Key]; ok {
			page[i] = found
		}
	}
	page = slices.DeleteFunc(page, func(o store.Object) bool { return o.Key == "" })
	compare := compareByTree
	if sorted {
		compare = strings.Compare
	}
	if grown {
		slices.SortFunc(page, func(a, b store.Object) int { return compare(a.Key, b.Key) })
	}
	return page
}
