package object

import (
	"crypto/x509"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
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
	CRC32C        bool // the store may know that checksum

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

// A Dialect translates for a store whose headers are not S3's. Its methods are called concurrently.
type Dialect interface {
	// Request changes the headers of a request, before it is signed. With [Options.Forbids], it gets [Forbid] to translate.
	Request(*http.Request) error
	// Answer changes the headers of an answer.
	Answer(*http.Response)
}

// Forbid is the header by which a request says that it must not replace an object.
const Forbid = s3store.Forbid

// Profile is what one vendor's store can do, as the vendor documents it. The fields from Conditional on mean what they mean in
// [Options]. Where a profile says that a store may know something, the mount tests it and falls back.
type Profile struct {
	Name    string
	Domains []string // of the store's endpoints
	Sources []string // the documents that the entry is taken from

	Conditional, Forbids bool
	ForbidLapses         bool
	CRC32C               bool
	ListV1               bool
	Listings             Consistency
	WriteInterval        time.Duration
	LongestKey           int
	MostMetadata         int
	InheritedACLs        bool
	CannedACLs           bool
	HidesTags            bool
	MostCopy             int64
	WholeCopies          bool
	PlainPartCopies      bool
	EqualParts           bool
	SingleRemovals       bool
	VersionHeader        string
	Generations          bool
	Hub                  bool
}

// Profiles is the table of stores. The last entry is for any other store with S3's protocol.
func Profiles() []Profile {
	return []Profile{
		{
			Name: "amazon", Domains: []string{"amazonaws.com", "amazonaws.com.cn"},
			Sources: []string{
				"https://docs.aws.amazon.com/AmazonS3/latest/userguide/qfacts.html",
				"S3 API reference: CompleteMultipartUpload, CopyObject, HeadObject",
			},
			Conditional: true, CRC32C: true, LongestKey: 1024, MostCopy: 5 << 30, HidesTags: true,
		},
		{
			Name: "cos", Domains: []string{"myqcloud.com", "tencentcos.cn"},
			Sources: []string{
				"https://intl.cloud.tencent.com/document/product/436/13324",
				"COS documentation 436/7734 (GET Bucket), 436/7749 (PUT Object)",
			},
			Forbids: true, ForbidLapses: true, ListV1: true, Listings: LateListings, LongestKey: 850, MostCopy: 5 << 30,
			VersionHeader: "X-Cos-Version-Id", InheritedACLs: true, HidesTags: true,
		},
		{
			Name: "oss", Domains: []string{"aliyuncs.com"},
			Sources: []string{
				"https://help.aliyun.com/en/oss/developer-reference/uploadpartcopy",
				"https://help.aliyun.com/en/oss/developer-reference/prevent-objects-from-being-overwritten-by-objects-that-have-the-same-names-2",
			},
			Forbids: true, ForbidLapses: true, ListV1: true, LongestKey: 1023, MostCopy: 1 << 30,
			VersionHeader: "X-Oss-Version-Id", MostMetadata: 8 << 10, CannedACLs: true, HidesTags: true,
		},
		{
			Name: "google", Domains: []string{"googleapis.com"},
			Sources: []string{"https://cloud.google.com/storage/quotas"},
			ListV1:  true, LongestKey: 1024, MostCopy: 5 << 40, WholeCopies: true, SingleRemovals: true,
			WriteInterval: time.Second, VersionHeader: "X-Goog-Generation", Generations: true,
			MostMetadata: 8 << 10, InheritedACLs: true, CannedACLs: true,
		},
		{
			Name: "r2", Domains: []string{"r2.cloudflarestorage.com"},
			Sources: []string{
				"https://developers.cloudflare.com/r2/platform/limits",
				"R2 documentation: S3 API compatibility; error codes 10048 and 10058",
			},
			Conditional: true, CRC32C: true, LongestKey: 1024, MostCopy: mostPart, PlainPartCopies: true, EqualParts: true,
			WriteInterval: time.Second,
		},
		{
			Name: "hub", Domains: []string{"s3.hf.co"},
			Sources:     []string{"https://huggingface.co/docs/hub/storage-buckets-s3"},
			Conditional: true, LongestKey: 1024, MostCopy: 5 << 30, WholeCopies: true, Hub: true,
		},
		{
			Name:        "generic",
			Sources:     []string{"Amazon's protocol and limits, without its guarantees"},
			Conditional: true, CRC32C: true, Listings: UnknownListings, LongestKey: 1024, MostCopy: 5 << 30, HidesTags: true,
		},
	}
}

// ProfileNamed returns the profile of a name, or else the generic one.
func ProfileNamed(name string) Profile {
	return findProfile(func(p Profile) bool { return p.Name == name })
}

// ProfileAt returns the profile of the store at host[:port][/path].
func ProfileAt(endpoint string) Profile {
	endpoint, _, _ = strings.Cut(endpoint, "/")
	host := "." + strings.TrimSuffix(strings.ToLower((&url.URL{Host: endpoint}).Hostname()), ".")
	return findProfile(func(p Profile) bool {
		return slices.ContainsFunc(p.Domains, func(domain string) bool { return strings.HasSuffix(host, "."+domain) })
	})
}

func findProfile(match func(Profile) bool) Profile {
	all := Profiles()
	if i := slices.IndexFunc(all, match); i >= 0 {
		return all[i]
	}
	return all[len(all)-1]
}

// Apply returns the options with the store's abilities and limits. A wish to list by marker is kept.
func (p Profile) Apply(o Options) Options {
	o.Conditional, o.Forbids, o.ForbidLapses, o.CRC32C = p.Conditional, p.Forbids, p.ForbidLapses, p.CRC32C
	o.ListV1, o.Listings, o.WriteInterval = o.ListV1 || p.ListV1, p.Listings, p.WriteInterval
	o.LongestKey, o.MostCopy = p.LongestKey, p.MostCopy
	o.MostMetadata, o.InheritedACLs, o.CannedACLs, o.HidesTags = p.MostMetadata, p.InheritedACLs, p.CannedACLs, p.HidesTags
	o.WholeCopies, o.SingleRemovals = p.WholeCopies, p.SingleRemovals
	o.PlainPartCopies, o.EqualParts = p.PlainPartCopies, p.EqualParts
	o.VersionHeader, o.Generations = p.VersionHeader, p.Generations
	o.Hub, o.NoAttributes = p.Hub, o.NoAttributes || p.Hub
	return o
}
