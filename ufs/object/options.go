package object

import (
	"crypto/x509"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/s3store"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// Options are the settings of one mount. Zero values mean the defaults.
type Options struct {
	URI      string // what errors call the mount: scheme://bucket/prefix, without secrets
	Endpoint string // host[:port][/path] of the store, without the bucket
	Plain    bool   // http instead of https
	Bucket   string
	Prefix   string // of all keys, without slashes at its ends
	Region   string // "": the store is asked
	Lookup   minio.BucketLookupType

	DualStack bool // reach Amazon by its names for IPv6 and IPv4, whatever Endpoint says

	Credentials *credentials.Credentials // nil: requests are not signed
	Encryption  encrypt.ServerSide       // of new objects; a key of the customer's own is sent with reads, too
	Storage     string                   // storage class of new objects; "": the bucket's

	InheritedACLs bool // an object without an ACL gets one from its bucket
	CannedACLs    bool // a write can name an ACL, but list no grants
	HidesTags     bool // a HEAD may count tags only for keys that may read them

	ACL         string         // canned ACL of new objects; "": none
	Authorities *x509.CertPool // that vouch for the store; nil: the system's
	NoKeys      string         // what to do if the store refuses a request for which no keys were found

	Dialect         Dialect // nil: S3's
	WholeCopies     bool    // the store copies no ranges
	PlainPartCopies bool    // the store takes no condition for a copy into a part
	EqualParts      bool    // all parts of an upload but the last must have one size
	SingleRemovals  bool    // the store removes one key in a request
	VersionHeader   string  // of answers, with the id of a version, if the store has a name of its own for that
	Generations     bool    // the store calls versions generations, as Google does

	Backend          store.Backend // for another protocol than S3's, in place of the fields about keys, encryption and dialects; nil: none
	OpaqueMarkers    bool          // a listing cannot begin after a key, but only where a page has ended
	UndatedDeletions bool          // the store keeps versions, but not when an object was deleted

	NoAttributes  bool // neither store nor read links, modes, times and extended attributes
	AllAttributes bool // read them of every object, whoever has written it
	RFC3339Times  bool // write times as dates, which the programs of the store expect
	ASCIIMetadata bool // the store refuses other bytes in headers
	Hub           bool // the store is the gateway of the Hugging Face hub, which keeps no metadata

	RequesterPays bool
	Versioned     bool // pin reads by version id, and list versions to know them
	ListV1        bool // list by marker
	Conditional   bool // the store may know If-None-Match and If-Match on writes, and ETags in removals
	Forbids       bool // the store knows x-cos-forbid-overwrite instead
	ForbidLapses  bool // but ignores it from when the bucket gets versioning, so that no test of it holds
	CRC32C        bool // the store may know that checksum of parts

	WriteInterval time.Duration // the least that the store wants between two writes of one key
	Listings      Consistency   // how soon listings show a change

	LongestKey   int // in bytes; default 1,024
	MostMetadata int // bytes of one object; default 2 KiB

	PartSize int64         // of an upload; default 8 MiB. See partPlan for files that need more
	Parallel int           // parts of one file at once; default: as many as the link and memory allow
	CleanAge time.Duration // of uploads that Sweep gives up; default: none
	MostCopy int64         // bytes that the store copies in one request; default 5 GiB

	CallTimeout time.Duration // of one operation, retries included, but for the bytes of objects; default 60 s
	IdleTimeout time.Duration // silence before an answer or within it; default 20 s
	DialTimeout time.Duration // default 5 s
	Retry       ufs.Retry
	Limits      link.MountLimits

	Allow []netip.Prefix // addresses to connect to although they are reserved
	Deny  []netip.Prefix // addresses not to connect to

	Transport http.RoundTripper // carries the requests of a Plain mount in place of connections, as to a store in memory; nil: none

	Logger *slog.Logger // nil: none
}

func (o Options) withDefaults() Options {
	if o.PartSize <= 0 {
		o.PartSize = 8 << 20
	}
	if o.LongestKey <= 0 {
		o.LongestKey = 1024
	}
	if o.MostMetadata <= 0 {
		o.MostMetadata = 2 << 10
	}
	if o.MostCopy <= 0 {
		o.MostCopy = 5 << 30
	}
	if o.CallTimeout <= 0 {
		o.CallTimeout = 60 * time.Second
	}
	if o.IdleTimeout <= 0 {
		o.IdleTimeout = 20 * time.Second
	}
	if o.DialTimeout <= 0 {
		o.DialTimeout = 5 * time.Second
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// backend returns the protocol of the store.
func (o Options) backend() store.Backend {
	if o.Backend != nil {
		return o.Backend
	}
	host, base, _ := strings.Cut(o.Endpoint, "/")
	s3 := s3store.Config{
		Endpoint: host, Base: base, Bucket: o.Bucket, Region: o.Region, Plain: o.Plain, DualStack: o.DualStack, Lookup: o.Lookup,
		Credentials: o.Credentials, Encryption: o.Encryption, ACL: o.ACL, NoKeys: o.NoKeys, RequesterPays: o.RequesterPays,
		Dialect: o.Dialect, VersionHeader: o.VersionHeader, Generations: o.Generations, ListV1: o.ListV1, Forbids: o.Forbids,
		InheritedACLs: o.InheritedACLs, CannedACLs: o.CannedACLs,
	}
	if o.Hub {
		return s3store.HubConfig{Config: s3}
	}
	return s3
}
