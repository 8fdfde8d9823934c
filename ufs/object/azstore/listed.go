package azstore

import (
	"sync"
	"time"

	"goosefs/ufs/object/store"
)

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
