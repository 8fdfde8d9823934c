// Package s3store implements [store.Store] for S3's protocol and its dialects, over minio-go.
//
// A call sends one request, and never repeats a failed one. It sends more only to learn the bucket's region once, to learn why a HEAD
// was refused or whether Ceph has lost an upload, and to get the stored bytes of an object that the store has unpacked. After a failure that it takes for temporary, the
// library pauses for up to 200 ms before it returns.
//
// Three round trippers below the library do what it has no options for: [paging], [asStored] and [amending]. A method talks to them
// through the [call] in its context.
package s3store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Config describes a bucket. Fields without a comment are those of object.Options.
type Config struct {
	Transport http.RoundTripper // carries all requests

	Endpoint, Bucket, Region string
	Base                     string // the path of the endpoint, without slashes at its ends
	Plain, DualStack         bool
	Lookup                   minio.BucketLookupType

	Credentials   *credentials.Credentials
	Encryption    encrypt.ServerSide
	ACL, NoKeys   string
	RequesterPays bool

	InheritedACLs, CannedACLs bool

	Dialect                      Dialect
	VersionHeader                string
	Generations, ListV1, Forbids bool
}

// Dialect is object.Dialect.
type Dialect interface {
	Request(*http.Request) error
	Answer(*http.Response)
}

// Store is one bucket. Make it with New.
type Store struct {
	cfg       Config
	core      *minio.Core
	transport *amending
}

var (
	_ store.Store          = (*Store)(nil)
	_ store.UploadLister   = (*Store)(nil)
	_ store.Tagger         = (*Store)(nil)
	_ store.ACLReader      = (*Store)(nil)
	_ store.Expirer        = (*Store)(nil)
	_ store.VersionRemover = (*Store)(nil)
)

// Open implements [store.Backend].
func (cfg Config) Open(transport http.RoundTripper) (store.Store, error) {
	cfg.Transport = transport
	return New(cfg)
}

// New returns the store of a bucket. It does not connect.
func New(cfg Config) (*Store, error) {
	if strings.HasSuffix(cfg.Bucket, "--x-s3") || strings.HasSuffix(cfg.Bucket, "--xa-s3") {
		return nil, errors.New("directory buckets (S3 Express) are not supported, as they sign and list in other ways: use a general purpose bucket")
	}
	transport := &amending{
		next: cfg.Transport, base: cfg.Base, keys: cfg.Credentials, pays: cfg.RequesterPays, noKeys: cfg.NoKeys, dialect: cfg.Dialect,
		versions: versionNames{header: cfg.VersionHeader, generations: cfg.Generations},
	}
	core, err := minio.NewCore(cfg.Endpoint, &minio.Options{
		Creds: cfg.Credentials, Secure: !cfg.Plain, Transport: paging{&asStored{next: transport}}, Region: cfg.Region, BucketLookup: cfg.Lookup,
		MaxRetries: 1, // attempts in all
	})
	if err != nil {
		return nil, fmt.Errorf("endpoint %s: %w", cfg.Endpoint, err)
	}
	s := &Store{cfg: cfg, core: core, transport: transport}
	s.keepEndpoint()
	return s, nil
}

// keepEndpoint keeps the library from replacing one of Amazon's endpoints by the dual-stack one of the bucket's region, which an
// interface endpoint or a firewall need not serve. It still leads from the global endpoint, or that of another region, to the region's.
func (s *Store) keepEndpoint() {
	at := url.URL{Host: s.cfg.Endpoint}
	dualStack := strings.Contains(at.Host, ".dualstack.")
	s.core.SetS3EnableDualstack(dualStack || s.cfg.DualStack)
	region := s3utils.GetRegionFromURL(at)
	ofBucket := region != "" && (s.cfg.Region == "" || s.cfg.Region == region) || strings.HasPrefix(at.Host, "s3-accelerate.")
	if ofBucket && (dualStack || !s.cfg.DualStack) && !strings.Contains(s.cfg.Bucket, ".") {
		// The library takes only this one as it is, with its port and in a region that it does not know. It allows no dots then.
		s.core.SetS3TransferAccelerate(at.Host)
	}
}

// call is what a method and the round trippers tell each other about one request.
type call struct {
	extra       http.Header // of a write: what the library has no option for, or would drop
	subresource string      // see [Store.subresource]
	batch       *batch      // not nil: the request removes many keys
	cursor      *cursor     // not nil: the request lists keys or versions
	keepsBody   bool        // the method reads the lifecycle rules itself

	request       *http.Request // the last one that was answered
	status        int           // of its response
	header        http.Header
	body          []byte // with keepsBody or subresource, of a success
	retryAfter    time.Duration
	temporaryKeys bool // the request had a session token, or one of OAuth
	foreign       bool // no header of the response is a store's: something in between sent it
}

type callKey struct{}

func newCall(ctx context.Context) (context.Context, *call) {
	c := &call{}
	return context.WithValue(ctx, callKey{}, c), c
}

func callOf(r *http.Request) *call {
	if c, ok := r.Context().Value(callKey{}).(*call); ok {
		return c
	}
	return &call{}
}

// record notes what the library does not tell of a response.
func (c *call) record(r *http.Request, answer *http.Response) {
	h := answer.Header
	if r.Method == http.MethodHead {
		h = h.Clone() // the library decodes metadata in place
	}
	c.request, c.status, c.header, c.retryAfter = r, answer.StatusCode, h, link.RetryAfter(h, time.Now())
	c.temporaryKeys = r.Header.Get("X-Amz-Security-Token") != "" || strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ")
	c.foreign = h.Get("X-Amz-Request-Id") == "" && h.Get("X-Amzn-Requestid") == "" && h.Get("X-Cos-Request-Id") == "" &&
		!strings.Contains(h.Get("Content-Type"), "xml")
}

// made describes the object that the request has made.
func (c *call) made(etag string) store.Object {
	return store.Object{ETag: strings.Trim(etag, `"`), VersionID: c.header.Get("X-Amz-Version-Id"), LastModified: dateOf(c.header)}
}

func (c *call) server() store.Server {
	name := c.header.Get("Server")
	date, _ := http.ParseTime(c.header.Get("Date")) // zero without one
	return store.Server{
		Date:               date,
		ListsEmptyPrefixes: strings.HasPrefix(name, "SeaweedFS"),
		RedatesVersions:    strings.EqualFold(name, "versitygw"),
	}
}

// dateOf returns the time of a response; by this host's clock if it has none.
func dateOf(h http.Header) time.Time {
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		return date
	}
	return time.Now()
}

// classify turns the library's error into a [store.Error].
func (s *Store) classify(c *call, err error) error {
	if err == nil || errors.As(err, new(*fs.PathError)) {
		return err
	}
	e := &store.Error{Status: c.status, Err: err}
	var answer minio.ErrorResponse
	switch {
	case errors.As(err, &e.Reason):
	case errors.As(err, &answer):
		e.Reason, e.Code, e.Kind = s.answered(answer, c), answer.Code, kindOf(answer.Code)
		if r := e.Reason; r.Errno == syscall.EACCES && !r.Source && r.Text != store.Archived && c.request != nil {
			e.Denied = requestOf(c.request)
		}
	default:
		e.Reason = store.Unanswered(err)
	}
	return e
}

func kindOf(code string) store.Kind {
	switch code {
	case "NotImplemented", "MalformedXML", "InvalidArgument", "InvalidRequest":
		return store.NotUnderstood
	case "ConditionalRequestConflict":
		return store.Overtaken
	case "InvalidPart", "InvalidPartOrder", "EntityTooSmall":
		return store.PartsRefused
	}
	return store.Other
}

// answered is the table from a store's refusals to errnos.
func (s *Store) answered(answer minio.ErrorResponse, c *call) *ufs.Reason {
	status := answer.StatusCode
	if status == 0 || status == http.StatusOK { // an error in the body of a success
		status = c.status
	}
	reason := &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("the store answered %d %s", status, strings.TrimPrefix(answer.Code, fmt.Sprint(status, " ")))}
	if answer.Message != "" && answer.Message != answer.Code {
		reason.Text += ": " + answer.Message
	}
	switch answer.Code {
	case "NoSuchKey", "NoSuchVersion", "NoSuchUpload":
		if status == http.StatusNotFound && !c.foreign {
			reason.Errno = syscall.ENOENT
		}
	case "NoSuchBucket":
		reason.Text, reason.Source, reason.Final = "the store has no bucket "+s.cfg.Bucket+" at "+s.cfg.Endpoint, true, !c.foreign
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "RequestTimeTooSkewed", "AccountProblem", "AllAccessDisabled":
		reason.Errno, reason.Source = syscall.EACCES, true
		if c.temporaryKeys && answer.Code == "InvalidAccessKeyId" { // as some stores call keys that have expired
			s.expireKeys()
		}
	case "InvalidObjectState":
		reason.Errno, reason.Text = syscall.EACCES, store.Archived
	case "ExpiredToken", "InvalidToken", "TokenRefreshRequired", "SecurityTokenExpired":
		reason.Errno, reason.Temporary, reason.Source = syscall.EACCES, true, true
		s.expireKeys()
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion", "IllegalLocationConstraintException":
		reason.Errno = syscall.EINVAL
		if answer.Region != "" {
			reason.Text = "the bucket is in region " + answer.Region + ": set it as the mount's region, by an option or AWS_REGION"
		}
	case "NotImplemented": // some stores say it with 400
		reason.Errno = syscall.EOPNOTSUPP
	case "AccessDenied": // for one key of many it comes without a status
		reason.Errno = syscall.EACCES
	case "PreconditionFailed", "FileAlreadyExists":
		reason.Errno, reason.Text = syscall.ESTALE, "the object changed"
	case "ObjectParentIsFile": // stores that keep objects as files
		reason.Errno = syscall.ENOTDIR
	case "ExistingObjectIsDirectory":
		reason.Errno = syscall.EEXIST
	case "PathStyleDomainForbidden":
		reason.Errno = syscall.EINVAL
	case "KeyTooLongError", "KeyTooLong":
		reason.Errno = syscall.ENAMETOOLONG
	case "MetadataTooLarge":
		reason.Errno, reason.Text = syscall.EINVAL, reason.Text+": shorten the object's metadata or extended attributes"
	case "EntityTooLarge":
		reason.Errno = syscall.EFBIG
	case "QuotaExceeded", "InsufficientStorage", "XMinioStorageFull":
		reason.Errno = syscall.ENOSPC
	case "SlowDown", "ServiceUnavailable", "TooManyRequests", "RequestLimitExceeded", "QpsLimitExceeded",
		"Throttling", "ThrottlingException", "RequestThrottled", "KMS.ThrottlingException":
		reason.Errno, reason.Temporary, reason.Busy = syscall.EAGAIN, true, true
	case "RequestTimeout", "UserNetworkTooSlow":
		reason.Errno, reason.Temporary = syscall.ETIMEDOUT, true
	case "InternalError", "OperationAborted", "ConditionalRequestConflict", "BadDigest", "IncompleteBody",
		"PathConflict", "UploadConflict", "XAmzContentSHA256Mismatch", "KMS.KMSInternalException", "KMS.DependencyTimeoutException":
		reason.Temporary = true
	default:
		store.JudgeStatus(reason, status)
		reason.Final = reason.Errno == syscall.EIO && !c.foreign && store.IsFinal(status)
	}
	if reason.Temporary {
		reason.RetryAfter = c.retryAfter
	}
	return reason
}

// expireKeys has the next request get its keys anew.
func (s *Store) expireKeys() {
	if s.cfg.Credentials != nil {
		s.cfg.Credentials.Expire()
	}
}
