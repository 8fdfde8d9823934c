// Package store is the interface between package object, which makes a file system of a bucket, and the protocol of an object store.
package store

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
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

	CheckedCRC bool // only from Put: the store has confirmed the payload's CRC32C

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

// Payload is the bytes of a request, with checksums in base64. It can be sent again.
type Payload struct {
	Data   io.ReaderAt
	Size   int64
	MD5    string
	CRC32C string // for a part only if its upload was begun with it
}

// Upload names an upload in parts.
type Upload struct{ Key, ID string }

// Part is a stored part of an upload.
type Part struct {
	Number int // from 1
	ETag   string
	CRC32C string // in base64; "": none
}

// MaxKeys is how many keys one request lists or removes, at most.
const MaxKeys = 1000

// Query asks for one page of a listing.
type Query struct {
	Prefix     string
	StartAfter string // only keys after this one, if the store lists by key
	Flat       bool   // all keys; otherwise those with a further slash are grouped into common prefixes
	Limit      int    // 0: MaxKeys
	Token      string // Next of the previous page of the same query; "": the first page

	Buffer []Object // that the page may overwrite and use; may be nil
}

// Page is one page of a listing. It may be empty without being the last. A faulty store may repeat pages without end.
type Page struct {
	Objects []Object // in the store's order, perhaps objects before common prefixes
	More    bool
	Next    string // opaque token, if More
	Server  Server
}

// Versioning is whether a bucket keeps versions.
type Versioning struct {
	Configured bool // it is enabled or suspended
	Enabled    bool
	Server     Server
}

// Server is what a response reveals about the store.
type Server struct {
	Date time.Time // by its clock; zero: not known

	ListsEmptyPrefixes bool // it goes on listing directories that have lost their keys
	RedatesVersions    bool // it changes the time of a version that is replaced
}

// Error is the failure of a request. If the transport fails with a [ufs.Reason], that is its Reason. An [fs.PathError], as from a
// payload's file or a context's cause, is returned without an Error.
type Error struct {
	Reason *ufs.Reason
	Status int    // of the HTTP response, which may have begun as a success; 0: none came
	Code   string // the store's own name for it
	Kind   Kind
	Err    error // of the library or the transport

	Denied RightsRequest // that the credentials, which are valid, may not make; else zero
}

// Kind tells apart the refusals that a caller can work around.
type Kind int

// The kinds of refusals.
const (
	Other         Kind = iota
	NotUnderstood      // the store may not know an argument of the request
	Overtaken          // another write of the key came between; an upload cannot be committed after that
	PartsRefused       // the upload cannot be committed with these parts
)

// Archived is the text of the Reason for an object that cannot be read until it is restored.
const Archived = "the object is archived: restore it first"

// Error implements error.
func (e *Error) Error() string { return e.Reason.Error() }

// Unwrap returns the reason first, so that errors.As finds its errno.
func (e *Error) Unwrap() []error { return []error{e.Reason, e.Err} }

// Details returns the [Error] in err, or the zero value.
func Details(err error) Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return *e
	}
	return Error{}
}

// Unanswered is the reason of a request that brought no answer, or one that makes no sense.
func Unanswered(err error) *ufs.Reason {
	reason := &ufs.Reason{Errno: syscall.EIO, Text: withoutKey(err), Temporary: true}
	var (
		closed  *link.DeniedAddress
		timeout net.Error
	)
	switch {
	case errors.As(err, &closed):
		reason = &ufs.Reason{Errno: syscall.EACCES, Text: closed.Error(), Source: true}
	case errors.As(err, &timeout) && timeout.Timeout():
		reason.Errno = syscall.ETIMEDOUT
	case isCertificate(err):
		reason.Temporary, reason.Source = false, true
	}
	return reason
}

// isCertificate reports an error of TLS that waiting does not mend.
func isCertificate(err error) bool {
	var (
		verification *tls.CertificateVerificationError
		unknown      x509.UnknownAuthorityError
		host         x509.HostnameError
		record       tls.RecordHeaderError
	)
	return errors.As(err, &verification) || errors.As(err, &unknown) || errors.As(err, &host) || errors.As(err, &record)
}

// withoutKey returns the text of an error with only the store's address in place of the request's URL. The cause of an outage is shown to
// all users of a source, who may not know of that key.
func withoutKey(err error) string {
	if request, ok := errors.AsType[*url.Error](err); ok {
		if at, invalid := url.Parse(request.URL); invalid == nil {
			return strings.ReplaceAll(err.Error(), request.URL, at.Scheme+"://"+at.Host)
		}
	}
	return err.Error()
}

// IsFinal reports whether a store that gives this status, with no code that says more, objects to the request itself.
func IsFinal(status int) bool {
	const clientClosed = 499
	return status >= 400 && status < clientClosed && status != http.StatusTooEarly && status != http.StatusMisdirectedRequest
}

// JudgeStatus judges a refusal whose code says nothing.
func JudgeStatus(reason *ufs.Reason, status int) {
	switch {
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		reason.Errno = syscall.EACCES
	case status == http.StatusPreconditionFailed || status == http.StatusRequestedRangeNotSatisfiable:
		reason.Errno, reason.Text = syscall.ESTALE, "the object changed"
	case status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable:
		reason.Errno, reason.Temporary, reason.Busy = syscall.EAGAIN, true, true
	case status == http.StatusRequestTimeout || status == http.StatusGatewayTimeout:
		reason.Errno, reason.Temporary = syscall.ETIMEDOUT, true
	case status == http.StatusNotImplemented:
		reason.Errno = syscall.EOPNOTSUPP
	case status >= 500:
		reason.Temporary = true
	}
}
