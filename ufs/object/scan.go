package object

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// lister finds out which keys a bucket has. It brings listings into order, corrects those that lag (late.go), and turns keys into the
// entries of directories (list.go, stat.go).
type lister struct {
	*bucket

	broken   atomic.Uint32 // the orders that a listing has broken
	recent   recentKeys
	changed  changedNames
	markings markings // what listings and markers have shown of directories
}

// No store says in which order it lists. A listing is passed on page by page while the store has kept an order that the caller can use.
// Once the store has broken it, the mount reads its listings to their end and sorts them.

// trialKeys is how many keys of a tree must have come in order before the first is passed on. Its reader takes a directory for
// complete when the keys leave it, so a break that comes later fails the listing. A listing that begins at a key has no trial:
// a store without an order fails that at its first page.
const trialKeys = 50 * mostKeys

// listed is what a listing says of a key, in a third of the bytes of a [store.Object].
type listed struct {
	key, etag, id, class string
	size                 int64
	modified             time.Time
}

func listedOf(o store.Object) listed {
	return listed{key: o.Key, etag: o.ETag, id: o.VersionID, class: o.StorageClass, size: o.Size, modified: o.LastModified}
}

func (l listed) object() store.Object {
	return store.Object{Key: l.key, ETag: l.etag, VersionID: l.id, StorageClass: l.class, Size: l.size, LastModified: l.modified}
}

// keeps is those of some orders that the store has never broken.
func (ls *lister) keeps(some orders) orders { return some &^ orders(ls.broken.Load()) }

// batch is some keys of a listing. Only the last may be empty.
type batch = rangePage[listed]

// scan yields all keys of a query in batches, each key once. The keys of a flat query are in one of the usable orders, of which byKey must
// be one. Those of a directory are so within each batch.
func (ls *lister) scan(ctx context.Context, op, name string, q query, usable orders) iter.Seq2[batch, error] {
	return func(yield func(batch, error) bool) {
		trial := 1
		if q.flat && q.after == "" {
			trial = trialKeys
		}
		var held []listed
		passed := "" // the last key that was yielded
		// rclone repeats the common prefixes of its first page on each later one.
		var first map[string]bool
		for page, err := range ls.pages(ctx, op, name, q) {
			if err != nil {
				yield(batch{}, err)
				return
			}
			ordered := ls.keeps(usable) != 0
			if !ordered && q.flat && passed != "" {
				text := "the store lists in an unexpected order: try again, and the listing will be sorted first"
				yield(batch{}, &fs.PathError{Op: op, Path: ls.path(name), Err: &ufs.Reason{Errno: syscall.EIO, Text: text, Temporary: true}})
				return
			}
			if q.after != "" && (!ordered || passed == "" && len(page.Items) > 0 && page.Items[0].key <= q.after) {
				yield(batch{}, ls.failed(op, name, syscall.ENOTSUP, noStartKey))
				return
			}
			for _, l := range page.Items {
				if l.key != passed && !first[l.key] && strings.HasPrefix(l.key, q.prefix) {
					held = append(held, l)
				}
			}
			if first == nil && !page.Last && !q.flat {
				first = commonPrefixes(held)
			}
			if !page.Last && (len(held) == 0 || !ordered || passed == "" && len(held) < trial) {
				continue
			}
			if !ordered {
				slices.SortFunc(held, compareKeys)
			}
			if held = slices.CompactFunc(held, func(a, b listed) bool { return a.key == b.key }); len(held) > 0 {
				passed = held[len(held)-1].key
			}
			if !yield(batch{Items: held, Last: page.Last}, nil) {
				return
			}
			held = nil
		}
	}
}

const noStartKey = "the store cannot begin a listing at a key"

func compareKeys(a, b listed) int { return strings.Compare(a.key, b.key) }

func commonPrefixes(keys []listed) map[string]bool {
	common := map[string]bool{}
	for _, l := range keys {
		if strings.HasSuffix(l.key, "/") {
			common[l.key] = true
		}
	}
	return common
}

// pages yields the pages of a query. Those of a directory are sorted by key.
func (ls *lister) pages(ctx context.Context, op, name string, q query) iter.Seq2[batch, error] {
	open := func(after string) rangeStream[listed] {
		q, seq := q, sequence{flat: q.flat}
		q.after = max(q.after, after)
		return func(ctx context.Context) (batch, error) {
			found, next, more, err := ls.page(ctx, op, name, q)
			q = next
			q.room = found
			ls.broken.Or(uint32(seq.add(found)))
			keys := make([]listed, 0, len(found))
			for _, o := range found {
				keys = append(keys, listedOf(o))
			}
			if !q.flat {
				slices.SortFunc(keys, compareKeys)
			}
			return batch{Items: keys, Last: !more}, err
		}
	}
	if !q.ahead {
		return listPlainly(ctx, open(""))
	}
	return listInRanges(ctx, rangeSource[listed]{Open: open, Key: func(l listed) string { return l.key }, Splits: ls.splits})
}

// startsAtKeys reports whether a listing can begin after any key, as far as is known.
func (ls *lister) startsAtKeys() bool { return !ls.opt.OpaqueMarkers && ls.keeps(byKey|byTree) != 0 }

// splits reports whether a long listing can be read in several ranges.
func (ls *lister) splits() bool { return ls.startsAtKeys() && ls.keeps(byKey) != 0 }

// keys yields all keys with a prefix, in their order. No page is older than its reader's wish for it, so a change can rely on it.
func (ls *lister) keys(ctx context.Context, op, name, prefix string) iter.Seq2[store.Object, error] {
	return ls.confirmedKeys(ctx, op, name, prefix, false)
}

// confirmedKeys is keys. With confirm, a HEAD confirms each key if the store lists late.
func (ls *lister) confirmedKeys(ctx context.Context, op, name, prefix string, confirm bool) iter.Seq2[store.Object, error] {
	return ls.objects(ctx, op, name, query{prefix: prefix, flat: true, confirm: confirm && ls.ListsLate()})
}

// objects yields the keys of a flat query, in their order.
func (ls *lister) objects(ctx context.Context, op, name string, q query) iter.Seq2[store.Object, error] {
	return func(yield func(store.Object, error) bool) {
		for batch, err := range ls.scan(ctx, op, name, q, byKey) {
			if err != nil {
				yield(store.Object{}, err)
				return
			}
			for _, l := range batch.Items {
				if !yield(l.object(), nil) {
					return
				}
			}
		}
	}
}

// identify finds the ids of the versions of a batch's objects, which are sorted by key and come behind q.after. The listing of versions
// alone would not do: it has directories in which everything was removed.
func (ls *lister) identify(ctx context.Context, op, name string, q query, batch []listed) error {
	at := map[string]int{}
	last := ""
	for i, l := range batch {
		if !strings.HasSuffix(l.key, "/") {
			at[l.key], last = i, l.key
		}
	}
	if last == "" {
		return nil
	}
	list := store.Query{Prefix: q.prefix, Flat: q.flat}
	sorted := ls.keeps(byKey) != 0
	if sorted {
		list.StartAfter = q.after
	}
	left := len(at)
	for o, err := range ls.versions(ctx, op, name, list) {
		if err != nil {
			return err
		}
		i, wanted := at[o.Key]
		if wanted && o.IsLatest && !o.IsDeleteMarker {
			batch[i] = listedOf(o)
			left--
		}
		if left == 0 || sorted && o.Key > last && !o.IsDeleteMarker && !strings.HasSuffix(o.Key, "/") { // some stores list those marks first
			break
		}
	}
	return nil
}

// behind is where a listing goes on after a key or a common prefix.
func (q query) behind(key string) string {
	if !q.flat && key != q.prefix && strings.HasSuffix(key, "/") {
		return key + string(rune(0x10ffff))
	}
	return key
}

// mostKeys is how many keys a store lists at once.
const mostKeys = store.MaxKeys

// query asks for the keys with a prefix.
type query struct {
	prefix string
	after  string // only keys behind this one, if the store lists by key
	flat   bool   // all keys; else those that continue behind the next slash count as one, which ends in it
	most   int    // in one page; 0: mostKeys

	ahead      bool        // pages may be requested before they are wanted, and in several ranges
	mayBeEmpty bool        // a page without keys is returned, too
	confirm    bool        // a HEAD has to confirm each entry
	correction *correction // nil: the listing has not begun

	token       string // where the page begins, in the store's words; "": at the beginning, or behind after
	afterListed bool   // after is from an earlier page. Otherwise it may be made up
	seen        seenPages

	room []store.Object // for the answer; may be nil
}

// page asks for the next keys. They are in the store's order, perhaps objects before common prefixes, and there are none only at the end.
// next is the query for the rest; more says whether there may be any.
//
// After a key that does not exist, some releases of MinIO read one key too many, and may return a token that lies behind it. So the second
// page of a listing that began at a key begins at the last key of the first. Later pages go by token, which stores serve faster.
func (ls *lister) page(ctx context.Context, op, name string, q query) (found []store.Object, next query, more bool, err error) {
	if q.correction == nil {
		q.correction = &correction{revision: ls.recent.revision(), added: map[string]bool{}}
	}
	for {
		found, q.token, more, err = ls.onePage(ctx, op, name, q)
		found = slices.DeleteFunc(found, q.startsIn)
		listed, last := len(found), ""
		if q.after != "" && !q.afterListed && ls.startsAtKeys() {
			last = q.lastKey(found, ls.keeps(byKey|byTree))
		}
		repeated := more && listed > 1 && q.seen.repeats(position{key: found[0].Key}, position{key: found[listed-1].Key})
		if err == nil {
			found, err = ls.correct(ctx, op, name, q, found, more)
		}
		if err != nil || !more {
			return found, q, false, err
		}
		if listed > 0 && len(found) == 0 { // all were gone, and many more may be
			q.most = min(16*q.most, mostKeys)
		}
		if last != "" {
			q.after, q.afterListed, q.token = last, true, ""
		} else if q.token == "" || repeated || q.seen.repeats(position{key: q.token}) {
			return nil, q, false, ls.failed(op, name, syscall.EIO, repeatedPage)
		}
		if len(found) > 0 || q.mayBeEmpty {
			return found, q, true, nil
		}
	}
}

// startsIn reports whether an entry is a directory that q.after is in. A store repeats those.
func (q query) startsIn(o store.Object) bool {
	return strings.HasSuffix(o.Key, "/") && strings.HasPrefix(q.after, o.Key)
}

// lastKey returns the entry at which a page ends, in a store that may have any of some orders. It returns "" if that depends on the order,
// or if the page has not got beyond q.after.
func (q query) lastKey(page []store.Object, possible orders) (last string) {
	seq := sequence{flat: q.flat, last: [2]string{q.after, q.after}}
	possible &^= seq.add(page)
	for i, highest := range seq.last {
		if possible&(1<<i) == 0 {
			continue
		}
		if highest == q.after || last != "" && last != highest {
			return ""
		}
		last = highest
	}
	return last
}

// onePage is one request of a listing. token is where the next one begins.
func (ls *lister) onePage(ctx context.Context, op, name string, q query) (found []store.Object, token string, more bool, err error) {
	list := store.Query{Prefix: q.prefix, StartAfter: q.after, Flat: q.flat, Limit: q.most, Token: q.token, Buffer: q.room}
	var page store.Page
	err = ls.do(ctx, op, name, func(ctx context.Context) (err error) {
		page, err = ls.store.List(ctx, list)
		return err
	})
	ls.noteServer(page.Server)
	return page.Objects, page.Next, page.More, err
}

// holdsKeys says whether any key has a prefix.
func (ls *lister) holdsKeys(ctx context.Context, op, name, prefix string) (bool, error) {
	keys, _, _, err := ls.page(ctx, op, name, query{prefix: prefix, flat: true, most: 1})
	return len(keys) > 0, err
}

const repeatedPage = "the store gives the same page of its listing again"

// versions yields the versions and delete markers of a query.
func (b *bucket) versions(ctx context.Context, op, name string, q store.Query) iter.Seq2[store.Object, error] {
	return itemsOf(listPlainly(ctx, b.versionStream(op, name, q)))
}

func (b *bucket) versionStream(op, name string, q store.Query) rangeStream[store.Object] {
	return b.entryStream(op, name, func(ctx context.Context, token string) (store.Page, error) {
		q.Token = token
		return b.store.ListVersions(ctx, q)
	})
}

// entries yields the entries of all pages of versions or uploads.
func (b *bucket) entries(ctx context.Context, op, name string, list func(ctx context.Context, token string) (store.Page, error)) iter.Seq2[store.Object, error] {
	return itemsOf(listPlainly(ctx, b.entryStream(op, name, list)))
}

// entryStream returns the pages of versions or uploads. Each is retried by itself. A listing without progress fails.
func (b *bucket) entryStream(op, name string, list func(ctx context.Context, token string) (store.Page, error)) rangeStream[store.Object] {
	var seen seenPages
	token := ""
	return func(ctx context.Context) (rangePage[store.Object], error) {
		var page store.Page
		err := b.do(ctx, op, name, func(ctx context.Context) (err error) {
			page, err = list(ctx, token)
			return err
		})
		if err == nil && page.More && seen.repeatsPage(page) {
			err = b.failed(op, name, syscall.EIO, repeatedPage)
		}
		token = page.Next
		return rangePage[store.Object]{Items: page.Objects, Last: !page.More}, err
	}
}

func itemsOf(pages iter.Seq2[rangePage[store.Object], error]) iter.Seq2[store.Object, error] {
	return func(yield func(store.Object, error) bool) {
		for page, err := range pages {
			if err != nil {
				yield(store.Object{}, err)
				return
			}
			for _, o := range page.Items {
				if !yield(o, nil) {
					return
				}
			}
		}
	}
}

// position is a key, with the id of one of its versions or uploads.
type position struct{ key, id string }

// seenPages holds hashes of the markers and the contents of a listing's pages. The zero value is empty.
type seenPages map[uint64]bool

// repeats adds a marker or a page's entries, and reports whether they were added before.
func (s *seenPages) repeats(positions ...position) bool {
	hash := fnv.New64a()
	for _, p := range positions {
		fmt.Fprintf(hash, "%s\x00%s\x00", p.key, p.id)
	}
	if *s == nil {
		*s = seenPages{}
	}
	before := (*s)[hash.Sum64()]
	(*s)[hash.Sum64()] = true
	return before
}

// repeatsPage adds a page, and reports whether its token or its entries were added before.
func (s *seenPages) repeatsPage(page store.Page) bool {
	entries := make([]position, len(page.Objects))
	for i, o := range page.Objects {
		entries[i] = position{o.Key, o.VersionID + o.UploadID}
	}
	return s.repeats(position{key: page.Next}) || len(entries) > 1 && s.repeats(entries...)
}

// orders is a set of orders in which keys may come. Amazon and COS list by key, SeaweedFS by tree, rclone by neither.
type orders uint32

const (
	byKey  orders = 1 << iota // byte by byte: a-b/x before a/x
	byTree                    // name by name: a/x before a-b/x
)

// compareByTree compares keys as if the slash were the lowest byte.
func compareByTree(a, b string) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}

// sequence judges the pages of one listing.
type sequence struct {
	flat bool
	last [2]string // the highest key so far, by key and by tree
}

// add takes the next page, and returns the orders that it breaks. Objects and common prefixes come as two lists, each with its own order.
// A key may come twice in a row.
func (s *sequence) add(page []store.Object) (broken orders) {
	for i, compare := range []func(a, b string) int{strings.Compare, compareByTree} {
		object, common := s.last[i], s.last[i]
		for _, o := range page {
			last := &object
			if !s.flat && strings.HasSuffix(o.Key, "/") {
				last = &common
			}
			if compare(o.Key, *last) < 0 {
				broken |= 1 << i
			}
			*last = o.Key
		}
		if s.last[i] = object; compare(common, object) > 0 {
			s.last[i] = common
		}
	}
	return broken
}

// collation turns keys, by key or by tree, into what a file system shows. An object "a" waits until it is certain that no
// key begins with "a/": between the two there are only keys that begin with "a", so few wait at a time.
type collation struct {
	bucket *bucket
	prefix string
	yield  func(ufs.Info)

	waiting []ufs.Info // each name is the beginning of the next one's; Name is the path below prefix
	dir     string     // the directory that the last key was in
	taken   []string   // the names so far that the last key begins with; a folder marker of one comes before the keys leave it
}

// add takes the next key.
func (c *collation) add(o store.Object) {
	rel := o.Key[len(c.prefix):]
	if rel == "" {
		return // the marker of the directory itself
	}
	c.release(rel)
	for len(c.taken) > 0 && !strings.HasPrefix(rel, c.taken[len(c.taken)-1]) {
		c.taken = c.taken[:len(c.taken)-1]
	}
	name, marker := strings.CutSuffix(rel, "/")
	if folder, marks := folderOf(o); marks {
		if name, marker = folder[len(c.prefix):], true; slices.Contains(c.taken, name) {
			return
		}
	}
	at := 0 // where an element begins
	for element := range strings.SplitSeq(name, "/") {
		_, mark := parseMark(element)
		hidden := ufs.IsStaged(element) || mark && at+len(element) < len(rel)
		if !hidden && !ufs.ValidElement(element) {
			c.bucket.warn("a key that cannot be shown was left out of a listing", "bucket", c.bucket.opt.Bucket, "key", o.Key)
			c.enter(strings.TrimSuffix(name[:at], "/"))
			c.omit(name[:at], rel[at:], "cannot be a path")
			return
		}
		if hidden {
			c.enter(strings.TrimSuffix(name[:at], "/")) // which it made all the same
			return
		}
		at += len(element) + 1
	}
	dir := name
	if !marker {
		dir = ufs.Parent(name)
	}
	c.enter(dir)
	if !marker {
		info := c.bucket.info(name, o)
		info.Name = name
		c.waiting, c.taken = append(c.waiting, info), append(c.taken, name)
	}
}

// omit yields a key that no path can name. dir is empty or ends with a slash, and rest is the key from there on.
func (c *collation) omit(dir, rest, why string) {
	c.yield(ufs.Info{Name: dir, Omitted: &ufs.Reason{Errno: syscall.EILSEQ, Text: fmt.Sprintf("the key %.100q %s", rest, why)}})
}

// enter yields the directories on the way to dir that have not been.
func (c *collation) enter(dir string) {
	if dir == "" || dir == c.dir || strings.HasPrefix(c.dir, dir+"/") {
		return
	}
	c.enter(ufs.Parent(dir))
	c.dir, c.taken = dir, append(c.taken, dir)
	c.yield(ufs.Info{Name: dir, Dir: true})
}

// release yields the objects that no directory can take the name of any more, now that the key rel has come; all, if it is empty.
func (c *collation) release(rel string) {
	for last := len(c.waiting) - 1; last >= 0; last-- {
		name := c.waiting[last].Name
		if strings.HasPrefix(rel, name) && rel < name+"/" {
			return
		}
		c.settle(last, strings.HasPrefix(rel, name+"/"))
	}
}

// settle yields a waiting object, or omits it if a directory has its name.
func (c *collation) settle(i int, hidden bool) {
	object := c.waiting[i]
	if c.waiting = slices.Delete(c.waiting, i, i+1); !hidden {
		c.yield(object)
		return
	}
	c.bucket.warn("an object with the name of a directory was left out of a listing", "bucket", c.bucket.opt.Bucket, "key", c.prefix+object.Name)
	name := ufs.Base(object.Name)
	c.omit(strings.TrimSuffix(object.Name, name), name, "has the name of a directory")
}
