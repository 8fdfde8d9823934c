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
	"errors"
	"fmt"
	"net/http"
	"strings"

	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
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
