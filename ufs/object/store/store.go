// Package store is the interface between package object, which makes a file system of a bucket, and the protocol of an object store.
package store

import (
	"context"
	"net/http"
	"time"
)

// Store makes single requests to one bucket. It is safe for concurrent use.
//
// Each call is one attempt: the caller repeats it, limits it, and finds out whether the store honors a condition. Keys are whole keys
// of the bucket. Errors are classified: see [Error].
//
// Put, Copy and Commit describe the new object by ETag, VersionID and LastModified only. The ETag is empty if the response has none.
type Store interface {
	// Head describes a version of an object, or with an empty id the current one.
	Head(ctx context.Context, key, versionID string) (Object, error)
	// Get opens a range of an object. The caller checks that the response is of that version and range.
	Get(ctx context.Context, from Ref, r Range) (Body, error)
	Put(ctx context.Context, key string, data Payload, p Properties, c Condition) (Object, error)
	// Copy copies an object within the bucket. The properties replace the source's.
	Copy(ctx context.Context, from Ref, key string, p Properties, c Condition) (Object, error)

	// Begin starts an upload in parts. With wantCRC it offers CRC32C checksums of parts; crc reports whether the store confirmed that.
	Begin(ctx context.Context, key string, p Properties, wantCRC bool) (id string, crc bool, err error)
	PutPart(ctx context.Context, to Upload, number int, data Payload) (Part, error)
	// CopyPart makes a part of a range, which is not empty.
	CopyPart(ctx context.Context, to Upload, number int, from Ref, r Range) (Part, error)
	// Commit makes the object of parts, which are sorted by number.
	Commit(ctx context.Context, upload Upload, parts []Part, c Condition) (Object, error)
	Abort(ctx context.Context, upload Upload) error

	Remove(ctx context.Context, key string) error
	// RemoveMatching removes the current object if it has the ETag. ENOENT says that it was gone, where the store tells that.
	RemoveMatching(ctx context.Context, o Ref) error
	// RemoveMany removes up to MaxKeys current objects, and returns an error for each. It ignores version ids and missing keys.
	RemoveMany(ctx context.Context, objects []Ref) []error

	// List returns one page of current objects.
	List(ctx context.Context, q Query) (Page, error)
	// ListVersions returns one page of versions and delete markers.
	ListVersions(ctx context.Context, q Query) (Page, error)
	// Versioning returns the bucket's setting. Its Server is valid after a refusal, too.
	Versioning(ctx context.Context) (Versioning, error)
}

// UploadLister is a [Store] that keeps the parts of an unfinished upload until it is aborted.
type UploadLister interface {
	// ListUploads returns one page of the uploads with a prefix: their Key, UploadID, and as LastModified their start. token is as in
	// [Query].
	ListUploads(ctx context.Context, prefix, token string) (Page, error)
}

// Tagger is a [Store] whose objects have tags.
type Tagger interface {
	// Tags returns those of a version, or with an empty id of the current one.
	Tags(ctx context.Context, key, versionID string) (map[string]string, error)
	// CheckTags returns an error if the protocol does not allow these tags. It makes no request.
	CheckTags(tags map[string]string) error
	// SetTags replaces all tags of a version.
	SetTags(ctx context.Context, key, versionID string, tags map[string]string) error
}

// ACLReader is a [Store] whose objects may have ACLs.
type ACLReader interface {
	// ACL returns what gives another object the ACL of a version, or with an empty id of the current one.
	ACL(ctx context.Context, key, versionID string) (ACL, error)
}

// Backend makes the [Store] of another protocol than S3's.
type Backend interface {
	// Open returns a store whose requests go through transport. It does not connect.
	Open(transport http.RoundTripper) (Store, error)
	// IsSlow reports whether the store may work for long before it responds to a request.
	IsSlow(*http.Request) bool
}

// KeyChecker is a [Store] that cannot keep all keys as they are.
type KeyChecker interface {
	// CheckKey returns an error if no object can be made under a key. It makes no request.
	CheckKey(key string) error
}

// ObstacleLister is a [Store] whose listings can show what would stop the move of an object.
type ObstacleLister interface {
	// ListObstacles returns one page of the objects with a prefix that are Held or Tagged. token is as in [Query].
	ListObstacles(ctx context.Context, prefix, token string) (Page, error)
}

// PartMatcher is a [Store] that keeps no metadata, so that only its bytes show which upload has made an object.
type PartMatcher interface {
	// IsMadeOf reports whether an object that Head has described has the bytes of some parts. It reads up to the first that differs.
	IsMadeOf(ctx context.Context, o Object, parts []Part) (bool, error)
}

// MetadataLister is a [Store] whose listings show the attributes in the metadata of objects and markers.
type MetadataLister interface {
	// Listed returns what a response has shown of a key from a time on. An object without attributes has no Key. If known is false, only
	// a HEAD can tell. It makes no request.
	Listed(key string, since time.Time) (o Object, known bool)
}

// VersionRemover is a [Store] that can remove a version or a delete marker for good.
type VersionRemover interface {
	RemoveVersion(ctx context.Context, key, versionID string) error
}

// Expirer is a [Store] that shows the lifecycle rules of its bucket.
type Expirer interface {
	// Expiries returns the rules that remove old versions.
	Expiries(ctx context.Context) ([]Expiry, error)
}

// Expiry is a rule by which versions of keys with a prefix may be removed, some days after they were replaced or deleted. It may have
// further conditions.
type Expiry struct {
	Prefix string
	Days   int
}
