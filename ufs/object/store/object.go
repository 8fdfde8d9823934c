package store

import (
	"io"
	"net/http"
	"time"
)

// FolderSuffix makes the key of a directory, without its slash, that of its marker in the convention of Hadoop's older clients.
const FolderSuffix = "_$folder$"

// Object describes an object, or another entry of a [Page]. A common prefix has only a Key.
type Object struct {
	Key          string
	ETag         string // without quotes
	VersionID    string
	StorageClass string
	Size         int64 // negative: not known
	LastModified time.Time

	// Only in pages of versions or uploads:
	IsLatest, IsDeleteMarker bool
	UploadID                 string
	Held                     string    // only among obstacles: what keeps it from being deleted, such as "a lease"
	Ended                    time.Time // when the version was replaced or deleted; zero: it is current, or the store does not tell

	// Only from Head and Get:
	Metadata      map[string]string // names have no vendor's prefix, and the form of [http.CanonicalHeaderKey]
	Content       Content
	Encryption    Encryption
	Date          time.Time // of the response, by the store's clock if it tells
	Tagged        bool
	InArchiveTier bool // of a storage class with several tiers
	Restored      bool // it is archived, and has a readable copy

	// Only from requests of their own; as in [Properties]:
	Tags map[string]string
	ACL  ACL
}

// Content holds the HTTP headers that an object is served with.
type Content struct {
	Type, Encoding, Language, Disposition string
	CacheControl, Expires, Redirect       string
}

// Encryption says how a store has encrypted an object with a key that it keeps. Only that store interprets it.
type Encryption map[string][]string

// ACL says who may use an object. Only its store interprets it.
type ACL map[string]string

// Properties are what a new object has besides its bytes.
type Properties struct {
	Metadata     map[string]string // as in [Object]
	Content      Content
	Tags         map[string]string // nil: a copy gets those of its source
	ACL          ACL               // nil: the configured one
	StorageClass string            // "": the bucket's
	Encryption   Encryption        // to keep from an earlier object, unless the configured one takes precedence; empty: the configured one
	Origin       Ref               // the object that the metadata comes from, if any
}

// Ref names an existing object.
type Ref struct {
	Key       string
	VersionID string // "": the current version
	ETag      string // that it must have, or the request fails with ESTALE; "": any
}

// Condition is what a write expects under its key. If it does not hold, the write fails with ESTALE. The zero value always holds.
type Condition struct {
	Absent bool
	ETag   string
}

// IsZero reports whether the write is unconditional.
func (c Condition) IsZero() bool { return c == Condition{} }

// Range is a range of bytes. The zero value is the whole object.
type Range struct{ Offset, Length int64 }

// Body is the response to a Get. Errors of Read are the transport's: see [Unanswered].
type Body struct {
	io.ReadCloser
	Object Object // its Size is that of the body
	Status int
	Header http.Header // callers read only the fields of standard HTTP
}

// Payload is the bytes of a request, with one checksum in base64. It can be sent again.
type Payload struct {
	Data   io.ReaderAt
	Size   int64
	MD5    string
	CRC32C string // only for the parts of an upload that was begun with it
}

// Upload names an upload in parts.
type Upload struct{ Key, ID string }

// Part is a stored part of an upload.
type Part struct {
	Number int // from 1
	ETag   string
	CRC32C string // in base64; "": none
}
