package azstore

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/lease"
)

// A folder blob "d" is listed before "d-1" and "d.txt", but its key "d/" belongs behind them. So it is held back until the listing has
// got that far, if need be in the token of the next page. A hierarchical namespace lists name by name, where it is in its place already.
//
// The listing of the prefix "d/" does not show the blob "d" at all. A HEAD beside its first page finds that.

// pageBlobs is how many entries a page has at most.
const pageBlobs = 5000

// entry is a blob of a listing.
type entry struct {
	store.Object
	name      string // a folder's has no slash, unlike its Key
	directory bool   // of a hierarchical namespace
}

// blobPage is a page as Azure gives it.
type blobPage struct {
	blobs    []entry
	prefixes []store.Object
	marker   string // of the next page; "": none
	date     time.Time
}

// cursor is what a token encodes.
type cursor struct {
	Marker string
	Held   []store.Object `json:",omitempty"` // folders, in descending order
}

// List implements [store.Store]. A listing cannot begin at a key, so StartAfter saves no request.
func (s *Store) List(ctx context.Context, q store.Query) (store.Page, error) {
	var at cursor
	if q.Token != "" && json.Unmarshal([]byte(q.Token), &at) != nil {
		return store.Page{}, failure(syscall.EINVAL, "not a token of a listing")
	}
	var (
		own     properties
		missing error
		head    sync.WaitGroup
	)
	if name, isDir := strings.CutSuffix(q.Prefix, "/"); isDir && q.Token == "" && q.StartAfter < q.Prefix {
		head.Go(func() { own, missing = s.stat(ctx, name, "") })
	}
	found, err := s.fetchPage(ctx, q, at.Marker, false)
	head.Wait()
	// The folder of the mount itself may be outside of what the credentials allow.
	if errno := ufs.Errno(missing); err == nil && errno != syscall.ENOENT && (errno != syscall.EACCES || q.Prefix != s.cfg.Prefix) {
		err = missing
	}
	if err != nil {
		return store.Page{}, err
	}
	page := store.Page{Objects: q.Buffer[:0], More: found.marker != "", Server: store.Server{Date: found.date}}
	if own.folder {
		page.Objects = append(page.Objects, own.Object)
	}
	page.Objects, at.Held = arrange(page.Objects, found, at.Held, q.Flat)
	page.Objects = slices.DeleteFunc(page.Objects, func(o store.Object) bool { return o.Key <= q.StartAfter })
	s.listed.add(found.date, page.Objects...)
	if at.Marker = found.marker; page.More {
		token, _ := json.Marshal(at) // strings, numbers and times
		page.Next = string(token)
	}
	return page, nil
}

// arrange appends the entries of a page in the order of their keys, each once. held are the folders that earlier pages have held back, and
// rest those for later ones.
func arrange(to []store.Object, page blobPage, held []store.Object, flat bool) (objects, rest []store.Object) {
	entries := page.blobs
	if !flat {
		for _, o := range page.prefixes {
			entries = append(entries, entry{Object: o, name: o.Key})
		}
		slices.SortStableFunc(entries, func(a, b entry) int { return strings.Compare(a.name, b.name) })
	}
	add := func(o store.Object) { // a folder comes before the common prefix of the same key, and has more to say
		if len(to) == 0 || to[len(to)-1].Key != o.Key {
			to = append(to, o)
		}
	}
	release := func(upTo string, all bool) {
		for len(held) > 0 && (all || held[len(held)-1].Key <= upTo) {
			add(held[len(held)-1])
			held = held[:len(held)-1]
		}
	}
	for _, e := range entries {
		if release(e.name, false); e.Key != e.name && !e.directory {
			held = append(held, e.Object)
		} else {
			add(e.Object)
		}
	}
	release("", page.marker == "")
	return to, held
}

// fetchPage is one request of a listing.
func (s *Store) fetchPage(ctx context.Context, q store.Query, marker string, versions bool) (page blobPage, err error) {
	options := container.ListBlobsFlatOptions{
		Prefix: &q.Prefix, Marker: optional(marker), MaxResults: new(int32(cmp.Or(q.Limit, pageBlobs))),
		Include: container.ListBlobsInclude{Metadata: true, Versions: versions},
	}
	var items []*container.BlobItem
	if q.Flat {
		answer, err := s.container.NewListBlobsFlatPager(&options).NextPage(ctx)
		if err != nil || answer.Segment == nil {
			return page, s.classify(cmp.Or(err, errNoListing()))
		}
		items, page.marker, page.date = answer.Segment.BlobItems, value(answer.NextMarker), value(answer.Date)
	} else {
		answer, err := s.container.NewListBlobsHierarchyPager("/", new(container.ListBlobsHierarchyOptions(options))).NextPage(ctx)
		if err != nil || answer.Segment == nil {
			return page, s.classify(cmp.Or(err, errNoListing()))
		}
		items, page.marker, page.date = answer.Segment.BlobItems, value(answer.NextMarker), value(answer.Date)
		for _, prefix := range answer.Segment.BlobPrefixes {
			o := store.Object{Key: value(prefix.Name)}
			if prefix.Properties != nil { // a directory of a hierarchical namespace, whose metadata the library drops
				o.Size = -1
			}
			page.prefixes = append(page.prefixes, o)
		}
	}
	for _, item := range items {
		if item.Properties == nil {
			return page, errNoListing()
		}
		page.blobs = append(page.blobs, entryOf(item))
	}
	return page, nil
}

// firstBlobs returns the first page of a flat listing that is not empty, or the last one.
func (s *Store) firstBlobs(ctx context.Context, q store.Query, versions bool) (page blobPage, err error) {
	for seen := map[string]bool{}; !seen[page.marker]; {
		seen[page.marker] = true
		if page, err = s.fetchPage(ctx, q, page.marker, versions); err != nil || len(page.blobs) > 0 || page.marker == "" {
			return page, err
		}
	}
	return page, failure(syscall.EIO, "Azure gives the same page of its listing again")
}

// errNoListing is a success whose body is something else, such as a proxy's page. It must not pass for an empty container.
func errNoListing() error { return failure(syscall.EIO, "the answer is not a listing of blobs") }

func entryOf(item *container.BlobItem) entry {
	p := item.Properties
	e := entry{name: value(item.Name), directory: value(p.ResourceType) == "directory"}
	e.Object = store.Object{
		Key: e.name, ETag: strings.Trim(string(value(p.ETag)), `"`), Size: value(p.ContentLength), LastModified: value(p.LastModified).UTC(),
		VersionID: value(item.VersionID), IsLatest: item.VersionID == nil || value(item.IsCurrentVersion),
	}
	if !value(p.AccessTierInferred) {
		e.StorageClass = string(value(p.AccessTier))
	}
	folder := false
	if len(item.Metadata) > 0 {
		e.Metadata, folder = decodeMetadata(item.Metadata)
	}
	if e.directory || folder && e.Size == 0 {
		e.Key = strings.TrimSuffix(e.name, "/") + "/"
	}
	return e
}

// ListVersions implements [store.Store]. Folders are in the place of their blobs. There are no delete markers: a deleted blob only has no
// latest version. A blob that was last written before the account got versioning has no id.
func (s *Store) ListVersions(ctx context.Context, q store.Query) (store.Page, error) {
	found, err := s.fetchPage(ctx, q, q.Token, true)
	page := store.Page{More: found.marker != "", Next: found.marker, Server: store.Server{Date: found.date}}
	for _, e := range found.blobs {
		page.Objects = append(page.Objects, e.Object)
	}
	page.Objects = slices.DeleteFunc(append(page.Objects, found.prefixes...), func(o store.Object) bool { return o.Key <= q.StartAfter })
	return page, err
}

// Versioning implements [store.Store]. Only Azure's management API shows the setting, so this reports whether a blob of the first page has
// the id of a version. Such a version stays also if the setting is turned off.
func (s *Store) Versioning(ctx context.Context) (store.Versioning, error) {
	found, err := s.firstBlobs(ctx, store.Query{Prefix: s.cfg.Prefix, Flat: true}, true)
	if store.Details(err).Status == http.StatusBadRequest || ufs.Errno(err) == syscall.EOPNOTSUPP { // a hierarchical namespace has none
		err = nil
	}
	kept := slices.ContainsFunc(found.blobs, func(e entry) bool { return e.VersionID != "" })
	return store.Versioning{Configured: kept, Enabled: kept, Server: store.Server{Date: found.date}}, err
}

const (
	// generationBlobs exceeds the entries that a listing holds before it passes them on.
	generationBlobs = 1 << 16
	generationAge   = time.Minute
)

// listedBlobs remembers the blobs with attributes that responses have shown lately, in two generations. Other blobs take no memory: one
// that was listed after forgotten, and is not here, has no attributes.
type listedBlobs struct {
	mu            sync.Mutex
	recent, older map[string]listedBlob
	turned        time.Time // when recent was begun
	forgotten     time.Time // what was listed before may have been dropped
}

type listedBlob struct {
	etag           string
	size           int64 // negative: the listing did not show its metadata
	metadata       map[string]string
	modified, date time.Time // by the store's clock
	seen           time.Time
}

// add notes the entries of a response.
func (l *listedBlobs) add(date time.Time, objects ...store.Object) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if len(l.recent) >= generationBlobs || now.Sub(l.turned) > generationAge {
		if len(l.older) > 0 {
			l.forgotten = l.turned
		}
		l.recent, l.older, l.turned = map[string]listedBlob{}, l.recent, now
	}
	for _, o := range objects {
		var attributes map[string]string
		for name, text := range o.Metadata {
			if store.IsKey(name) {
				if attributes == nil {
					attributes = map[string]string{}
				}
				attributes[name] = text
			}
		}
		if attributes != nil || o.Size < 0 {
			l.recent[o.Key] = listedBlob{o.ETag, o.Size, attributes, o.LastModified, date, now}
		}
	}
}

// Listed implements [store.MetadataLister].
func (s *Store) Listed(key string, since time.Time) (o store.Object, known bool) {
	l := &s.listed
	l.mu.Lock()
	defer l.mu.Unlock()
	b, found := l.recent[key]
	if !found {
		b = l.older[key]
	}
	if b.seen.IsZero() || b.seen.Before(since) {
		return o, since.After(l.forgotten)
	}
	return store.Object{Key: key, ETag: b.etag, Size: b.size, Metadata: b.metadata, LastModified: b.modified, Date: b.date}, b.size >= 0
}

// ListObstacles implements [store.ObstacleLister].
func (s *Store) ListObstacles(ctx context.Context, prefix, token string) (store.Page, error) {
	options := container.ListBlobsFlatOptions{
		Prefix: &prefix, Marker: optional(token), MaxResults: new(int32(pageBlobs)),
		Include: container.ListBlobsInclude{Snapshots: true, LegalHold: true, ImmutabilityPolicy: true},
	}
	answer, err := s.container.NewListBlobsFlatPager(&options).NextPage(ctx)
	if err = s.classify(err); store.Details(err).Status == http.StatusBadRequest || ufs.Errno(err) == syscall.EOPNOTSUPP {
		options.Include = container.ListBlobsInclude{} // a hierarchical namespace has none of them
		answer, err = s.container.NewListBlobsFlatPager(&options).NextPage(ctx)
		err = s.classify(err)
	}
	if err != nil {
		return store.Page{}, err
	}
	if answer.Segment == nil {
		return store.Page{}, errNoListing()
	}
	page := store.Page{Next: value(answer.NextMarker), More: value(answer.NextMarker) != ""}
	for _, item := range answer.Segment.BlobItems {
		p := value(item.Properties)
		if o := (store.Object{Key: value(item.Name), Tagged: value(p.TagCount) > 0, Held: heldBy(item, p)}); o.Tagged || o.Held != "" {
			page.Objects = append(page.Objects, o)
		}
	}
	return page, nil
}

func heldBy(item *container.BlobItem, p container.BlobProperties) string {
	switch {
	case value(item.Snapshot) != "":
		return "a snapshot"
	case value(p.LeaseStatus) == lease.StatusTypeLocked:
		return "a lease"
	case value(p.LegalHold):
		return "a legal hold"
	case value(p.ImmutabilityPolicyExpiresOn).After(time.Now()):
		return "an immutability policy"
	}
	return ""
}
