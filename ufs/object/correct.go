package object

import (
	"context"
	"slices"
	"strings"

	"goosefs/ufs/object/store"
)

// correction is how far one listing has been compared with the recent keys. See late.go.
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
func (u *UFS) correct(ctx context.Context, op, name string, q query, page []store.Object, more bool) ([]store.Object, error) {
	c := q.correction
	if c.revision == 0 && !q.confirm {
		return page, nil
	}
	sorted := u.keeps(byKey) != 0 && (&sequence{flat: q.flat}).add(page)&byKey == 0
	listed, highest := make(map[string]bool, len(page)), c.passed
	var suspects []*suspect
	page = slices.DeleteFunc(page, func(o store.Object) bool {
		listed[o.Key], highest = true, max(highest, o.Key)
		return c.added[o.Key]
	})
	for _, o := range page {
		_, common := q.entryOf(o.Key)
		k, noted := u.recent.get(o.Key, c.revision)
		if strings.HasPrefix(o.Key, q.prefix) && (q.confirm || noted && k.contradicts(o, common)) {
			suspects = append(suspects, &suspect{entry: o.Key, listed: true})
		}
	}
	if sorted || c.passed == "" && !more { // else a key that is missing may be on another page
		suspects = append(suspects, u.unlisted(q, listed, highest, more)...)
	}
	c.passed = highest
	if len(suspects) == 0 {
		return page, nil
	}
	err := inParallel(ctx, u, suspects, func(ctx context.Context, s *suspect) (err error) {
		s.found, err = u.lookUp(ctx, op, name, q, s)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, s := range suspects {
		if s.listed != (s.found.Key != "") { // the work of a predecessor, which a successor may not hear of otherwise
			u.changed.add(strings.TrimPrefix(s.entry, u.prefix))
		}
	}
	return c.merge(page, suspects, sorted), nil
}

// unlisted returns the entries that a page lacks although recent keys should make them. Unless it is the last, it ends at highest.
func (u *UFS) unlisted(q query, listed map[string]bool, highest string, more bool) (missing []*suspect) {
	passed := max(q.after, q.correction.passed)
	for from := max(q.prefix, passed); ; {
		k, ok := u.recent.next(from)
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
func (u *UFS) lookUp(ctx context.Context, op, name string, q query, s *suspect) (store.Object, error) {
	if _, common := q.entryOf(s.entry); !common {
		return u.observe(ctx, op, s.entry)
	}
	if s.witness != "" {
		if o, err := u.observe(ctx, op, s.witness); o.Key != "" || err != nil {
			return store.Object{Key: s.entry}, err
		}
	}
	below, _, _, err := u.page(ctx, op, name, query{prefix: s.entry, flat: true, most: 1, confirm: q.confirm})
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
