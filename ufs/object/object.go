package object

import (
	"context"
	"crypto/x509"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/limit"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// Options are the settings of one mount. Zero values mean the defaults.
type Options struct {
	URI      string // what errors call the mount: scheme://bucket/prefix, without secrets
	Endpoint string // host or host:port of the store, without the bucket
	Plain    bool   // http instead of https
	Bucket   string
	Prefix   string // of all keys, without slashes at its ends
	Region   string // "": the store is asked
	Lookup   minio.BucketLookupType

	DualStack bool // reach Amazon by its names for IPv6 and IPv4, whatever Endpoint says

	Credentials *credentials.Credentials // nil: requests are not signed
	Encryption  encrypt.ServerSide       // of new objects; a key of the customer's own is sent with reads, too
	Storage     string                   // storage class of new objects; "": the bucket's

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

	NoAttributes bool // neither store nor read links, modes, times and extended attributes

	RequesterPays bool
	Versioned     bool // pin reads by version id, and list versions to know them
	ListV1        bool // list by marker
	Conditional   bool // the store may know If-None-Match and If-Match on writes, and ETags in removals
	Forbids       bool // the store knows x-cos-forbid-overwrite instead
	ForbidLapses  bool // but ignores it from when the bucket gets versioning, so that no test of it holds
	CRC32C        bool // the store may know that checksum of parts

	WriteInterval time.Duration // the least that the store wants between two writes of one key
	Listings      Consistency   // how soon listings show a change

	LongestKey int // in bytes; default 1,024

	PartSize int64         // of an upload; default 8 MiB. See partPlan for files that need more
	Parallel int           // parts of one file, or objects of one directory, at once; default 4
	CleanAge time.Duration // of uploads that Sweep gives up; default: none
	MostCopy int64         // bytes that the store copies in one request; default 5 GiB

	CallTimeout time.Duration // of one operation, retries included, but for the bytes of objects; default 60 s
	IdleTimeout time.Duration // silence before an answer or within it; default 20 s
	DialTimeout time.Duration // default 5 s
	Retry       ufs.Retry
	Limits      limit.Limits

	Allow []netip.Prefix // addresses to connect to although they are reserved
	Deny  []netip.Prefix // addresses not to connect to

	Transport http.RoundTripper // carries the requests of a Plain mount in place of connections, as to a store in memory; nil: none

	Logger *slog.Logger // nil: none
}

// UFS is one mounted prefix of a bucket. Make it with New.
type UFS struct {
	opt    Options
	log    *slog.Logger
	prefix string // of all keys: empty, or with a slash at its end
	store  minio.Core
	link   *transport

	unconditional atomic.Bool // the store refused If-None-Match as unknown
	onlyMD5       atomic.Bool // the store knows no other checksum of parts
	unmatched     atomic.Bool // the store refused to copy an object by its own ETag
	leftovers     atomic.Bool // the store lists directories that have no keys any more
	plainRemovals atomic.Bool // the store refused ETags in a removal
	equalParts    atomic.Bool // the store refused parts of different sizes
	unsummed      atomic.Bool // the store gave a copied part no CRC32C
	redates       atomic.Bool // the store changes the time of a version that is replaced

	markerMetadata trait // the store keeps the metadata of a directory's marker
	copyRenewsTime trait // a copy of an object onto itself gives it a new time

	broken atomic.Uint32 // the orders that a listing has broken

	ranges   trust              // in the condition and the range of a copy into a part
	trust    [requests][2]trust // in each request's condition: that a name is free, that it has a version
	removing removing
	recent   recentKeys
	changed  changedNames
	writes   spacing
	clock    storeClock
	markings markings
	marking  nameLocks // of directories that are getting a mark

	markerHistory markerHistory

	warned sync.Map // kinds of trouble already logged at warning level: string → struct{}
}

// New mounts a prefix of a bucket. It does not connect.
func New(opt Options) (*UFS, error) {
	opt = opt.withDefaults()
	u := &UFS{opt: opt, log: opt.Logger, link: newTransport(opt)}
	refuse := func(text string) (*UFS, error) {
		return nil, &fs.PathError{Op: "mount", Path: opt.URI, Err: &ufs.Reason{Errno: syscall.EINVAL, Text: text}}
	}
	if prefix, err := ufs.CleanName(opt.Prefix); err != nil {
		return refuse("the path has empty, dotted or unsafe elements")
	} else if prefix != "" {
		u.prefix = prefix + "/"
	}
	if strings.HasSuffix(opt.Bucket, "--x-s3") || strings.HasSuffix(opt.Bucket, "--xa-s3") {
		return refuse("directory buckets (S3 Express) are not supported, as they sign and list in other ways: use a general purpose bucket")
	}
	core, err := minio.NewCore(opt.Endpoint, &minio.Options{
		Creds: opt.Credentials, Secure: !opt.Plain, Transport: paging{&asStored{next: u.link}}, Region: opt.Region, BucketLookup: opt.Lookup, MaxRetries: 1, // this package repeats requests itself
	})
	if err != nil {
		return refuse("endpoint " + opt.Endpoint + ": " + err.Error())
	}
	u.store = *core
	u.keepEndpoint()
	if opt.WholeCopies || opt.PlainPartCopies {
		u.ranges.learn(refused)
	}
	return u, nil
}

// Close ends idle connections. Readers that are open go on.
func (u *UFS) Close() error {
	u.link.line.CloseIdleConnections()
	return nil
}

// CountOn implements [limit.Metered].
func (u *UFS) CountOn(m *limit.Meter) { u.link.line.CountOn(m) }

// key is the object's key for a clean name.
func (u *UFS) key(name string) string { return u.prefix + name }

// folder is what the keys of everything in a directory begin with.
func (u *UFS) folder(name string) string {
	if name == "" {
		return u.prefix
	}
	return u.prefix + name + "/"
}

// path is the full path of a name, for errors.
func (u *UFS) path(name string) string { return strings.TrimSuffix(u.opt.URI, "/") + "/" + name }

func (u *UFS) failed(op, name string, errno syscall.Errno, text string) error {
	if text == "" {
		return &fs.PathError{Op: op, Path: u.path(name), Err: errno}
	}
	return &fs.PathError{Op: op, Path: u.path(name), Err: &ufs.Reason{Errno: errno, Text: text}}
}

// enter checks the name of a call that begins.
func (u *UFS) enter(ctx context.Context, op, name string) (string, error) {
	cleaned, err := ufs.CleanName(name)
	if err != nil {
		return "", &fs.PathError{Op: op, Path: u.path(name), Err: err}
	}
	if ctx.Err() != nil {
		return "", ufs.Ended(op, u.path(cleaned), context.Cause(ctx))
	}
	return cleaned, nil
}

// enterTarget is enter for a name that is to be changed: the base is not.
func (u *UFS) enterTarget(ctx context.Context, op, name string) (string, error) {
	name, err := u.enter(ctx, op, name)
	if err == nil && name == "" {
		err = u.failed(op, name, syscall.EBUSY, "")
	}
	return name, err
}

// CheckName implements [ufs.NameChecker].
func (u *UFS) CheckName(op, name string) error {
	if n := len(u.key(name)); n > u.opt.LongestKey {
		return u.failed(op, name, syscall.ENAMETOOLONG, fmt.Sprintf("its key would have %d bytes, and the store takes %d: choose a shorter path", n, u.opt.LongestKey))
	}
	return nil
}

// enterNew is enterTarget for a file that is to be made.
func (u *UFS) enterNew(ctx context.Context, op, name string) (string, error) {
	name, err := u.enterTarget(ctx, op, name)
	if err == nil {
		err = u.CheckName(op, name)
	}
	return name, err
}

// warn logs the first trouble of a kind in this mount as a warning and the rest for debugging.
func (u *UFS) warn(kind string, args ...any) {
	level := slog.LevelDebug
	if _, known := u.warned.LoadOrStore(kind, struct{}{}); !known {
		level = slog.LevelWarn
	}
	u.log.Log(context.Background(), level, kind, args...)
}

func (o Options) withDefaults() Options {
	if o.PartSize <= 0 {
		o.PartSize = 8 << 20
	}
	if o.LongestKey <= 0 {
		o.LongestKey = 1024
	}
	if o.Parallel <= 0 {
		o.Parallel = 4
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
